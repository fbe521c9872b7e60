//! `study try`: the work of all holders and of the researcher, in this process.

use super::{file, holder::misfits, result};
use crate::{args::TryStudy, commands::steps::work, sandbox::PrivateSandbox};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Error, Outcome},
};
use pocketmesh_study::{
    answer,
    file::Draft,
    table::{Mapping, Table},
    terms::{Terms, Work},
    trial::{Trial, spread},
};
use pocketmesh_types::PeerId;
use std::path::Path;

/// The extremes of so many runs enclose nine results in ten.
const REGRESSION_RUNS: u16 = 20;

pub async fn run(context: &Context, args: TryStudy) -> Outcome {
    let Draft {
        terms,
        learner: first,
        test,
    } = file::read(context, &args.file, PeerId([0; 32]), args.holders).await?;
    result::check_folder(args.output.as_deref())?;
    let sandbox = PrivateSandbox::for_trial(context.home().ok().as_ref());
    let read = |path: &Path, person, mapping: Mapping| {
        let mut table = work(context, "reading the data", || {
            Table::read_mapped(path, &terms.columns, person, &mapping)
        })?;
        misfits(&table).for_each(|misfit| context.note(misfit));
        work(
            context,
            "compiling or embedding; that may take minutes",
            || answer::prepare(&terms, &mut table, &sandbox, &|| true),
        )
        .map(|()| table)
    };
    let table = read(
        &args.sample,
        args.person.as_deref(),
        args.mapping.clone().into(),
    )?;
    let test = test
        .map(|path| read(&path, None, Mapping::default()))
        .transpose()?;
    let mut trial = Trial::new(&terms, &table, test.as_ref(), args.seed);
    let mut learner = first.clone();
    for round in 1..=terms.rounds as usize {
        let failed = work(context, "answering", || trial.round(&mut learner, &sandbox))?;
        if let Some((failed, why)) = failed {
            return Err(Error::failed(one_line(&format!(
                "the program failed for {failed} of {} rows or persons: {why}",
                table.units.len()
            ))));
        }
        context.note(result::round(&learner.report, round));
    }
    context.note(format!(
        "a trial spends nothing; a holder's work took {:.2} s here, and round_time is {}",
        trial.slowest().as_secs_f64(),
        quantity::about(terms.round_time())
    ));
    check_clipping(context, &terms, trial.clipped)?;
    let is_noisy_regression = terms.epsilon.is_some() && terms.regression().is_some();
    let count = args.runs.unwrap_or(if is_noisy_regression {
        REGRESSION_RUNS
    } else {
        1
    });
    let mut runs = vec![learner.report.clone()];
    for _ in 1..count {
        let again = work(context, "running again, for the spread", || {
            trial.run(&first, &sandbox)
        })?;
        runs.push(again.report);
    }
    learner.report.spread = spread(&runs);
    let unconverged = runs
        .iter()
        .filter(|run| run.converged == Some(false))
        .count();
    if count > 1 && unconverged > 0 {
        learner
            .report
            .warnings
            .push(format!("{unconverged} of {count} runs have not converged"));
    }
    result::deliver(context, &terms, &learner, args.output.as_deref())
}

/// A model learns from clipped updates too, but a single round's sums are the result.
fn check_clipping(context: &Context, terms: &Terms, clipped: usize) -> Result<(), Error> {
    if clipped == 0 || !matches!(terms.work, Work::Program(_)) {
        return Ok(());
    }
    let text = format!("{clipped} outputs were scaled down, which changes the sums: raise `clip`");
    if !terms.learns() {
        return Err(Error::failed(text));
    }
    context.note(text);
    Ok(())
}
