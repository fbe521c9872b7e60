//! `study try`: the work of all holders and of the researcher, in this process.

use super::{
    file::{self, Draft},
    holder::misfits,
    result, work,
};
use crate::{
    cli::study::TryStudy,
    context::Context,
    exit::{Error, Outcome},
    quantity,
    terminal::one_line,
};
use pocketmesh_node::{
    local::PrivateSandbox,
    study::{
        answer::{self, Task},
        learner::Sums,
        noise::Dice,
        table::Table,
        terms::Work,
    },
};
use pocketmesh_types::PeerId;
use std::{
    path::Path,
    time::{Duration, Instant},
};

pub async fn run(context: &Context, args: TryStudy) -> Outcome {
    let Draft {
        terms,
        mut learner,
        test,
    } = file::read(context, &args.file, PeerId([0; 32]), args.holders).await?;
    result::check_folder(args.output.as_deref())?;
    let sandbox = PrivateSandbox::for_trial(context.home().ok().as_ref());
    let read = |path: &Path, person| {
        let mut table = work(context, "reading the data", || {
            Table::read(path, &terms.columns, person)
        })?;
        misfits(&table).for_each(|it| context.note(it));
        work(
            context,
            "compiling or embedding; that may take minutes",
            || answer::prepare(&terms, &mut table, &sandbox, &|| true),
        )
        .map(|()| table)
    };
    let table = read(&args.sample, args.person.as_deref())?;
    let test = test.map(|it| read(&it, None)).transpose()?;
    let shares = Vec::from_iter((0..terms.holders).map(|holder| {
        Vec::from_iter(
            table
                .units
                .iter()
                .skip(holder)
                .step_by(terms.holders)
                .cloned(),
        )
    }));
    let mut dice = Dice::secret();
    let mut clipped = 0;
    let mut slowest = Duration::ZERO;
    for round in 1..=terms.rounds as usize {
        let mut failures = Vec::new();
        let answer = |units: &Vec<_>| {
            answer::check_units(&terms, units.len())?;
            let began = Instant::now();
            let mut summed = Task {
                terms: &terms,
                table: &table,
                units,
                model: &learner.model,
                goes_on: &|| true,
            }
            .run(&sandbox, &mut dice)?;
            summed.sum.add(&terms.mechanism().noise(&mut dice));
            slowest = slowest.max(began.elapsed());
            failures.extend(summed.failed);
            clipped += summed.clipped;
            Ok(summed.sum)
        };
        let sums = work(context, "answering", || shares.iter().map(answer).collect())?;
        report(context, &failures, table.units.len())?;
        learner.begin(&terms);
        learner.end(&terms, terms.holders, Ok(Sums::Each(sums)), test.as_ref());
        context.note(result::round(&learner.report, round));
    }
    context.note(format!(
        "a trial spends nothing; a holder's work took {:.2} s here, and round_time is {}",
        slowest.as_secs_f64(),
        quantity::about(terms.round_time())
    ));
    if clipped > 0 && matches!(terms.work, Work::Program(_)) {
        context.note(format!(
            "{clipped} outputs were scaled down, which changes the sums: raise `clip`"
        ));
    }
    result::deliver(context, &terms, &learner, args.output.as_deref())
}

/// Fails if the program has failed for all `units`.
fn report(context: &Context, failures: &[(usize, String)], units: usize) -> Result<(), Error> {
    if let Some((_, why)) = failures.first() {
        let failed: usize = failures.iter().map(|it| it.0).sum();
        let text = one_line(&format!(
            "the program failed for {failed} of {units} rows or persons, which count as zeros: {why}"
        ));
        if failed == units {
            return Err(Error::failed(text));
        }
        context.note(text);
    }
    Ok(())
}
