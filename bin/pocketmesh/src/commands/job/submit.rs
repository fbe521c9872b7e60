//! `job submit`: runs the steps of a job file, one after the other. specs/guides/job-files.md.

mod detached;
mod earlier;

use crate::cli::Submit;
use earlier::EarlierSteps;
use pocketmesh_api::{Chance, RefutedClaim, job::DESCRIBE_JOB};
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Exit, Outcome},
};
use pocketmesh_jobs::{
    inputs::InputArgs,
    job_files::{self, Step},
    program::Program,
    result_folder::ResultFolder,
    run::{self, Plan},
    script::Packages,
    sources::Source,
    staged,
};
use pocketmesh_types::JobId;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf, absolute};
use std::time::Instant;

/// Checks all steps, and runs them or hands them over.
pub async fn submit(context: &Context, args: &Submit) -> Outcome {
    let mut steps = job_files::read(&args.file)?;
    share_risks(&mut steps);
    if let Some(id) = args.handed_over {
        let finished = detached::take_up(id, &mut steps)?;
        let skipped = Vec::from_iter(steps.drain(..finished));
        apply_flags(context, args, &mut steps)?;
        let context = &detached::context_of(context, id);
        return tokio::select! {
            ended = run_steps(context, &skipped, steps) => ended,
            error = detached::abandoned() => Err(error),
        };
    }
    let count = steps.len();
    let first = args.from;
    if !(1..=count).contains(&first) {
        return Err(Error::usage(format!(
            "there is no step {first}: use --from with 1 to {count}"
        )));
    }
    let skipped = Vec::from_iter(steps.drain(..first - 1));
    let is_handed_over = hands_over(args, &steps);
    if is_handed_over {
        detached::require_portable(&steps)?;
    }
    apply_flags(context, args, &mut steps)?;
    let file = args
        .file
        .canonicalize()
        .unwrap_or_else(|_| args.file.clone());
    enter_folder_of(context, &args.file, &mut steps)?;
    let packages = if is_handed_over {
        Packages::Given
    } else {
        Packages::Installed
    };
    let files = check(context, &steps, packages)?;
    if args.submitting.dry_run {
        let steps = quantity::count(steps.len() as u64, "step");
        context.note(format!("{steps} checked; nothing was submitted"));
        return Ok(Exit::Complete);
    }
    if is_handed_over {
        let name = file.file_name().unwrap_or_default().into();
        return detached::hand_over(context, args.submitting, (name, files), &steps).await;
    }
    run_steps(context, &skipped, steps).await
}

/// Whether a daemon is to run the steps. A single one is an ordinary detached job.
fn hands_over(args: &Submit, steps: &[Step]) -> bool {
    (args.submitting.detach || args.submitting.id_only) && args.from == 1 && steps.len() > 1
}

/// Runs the `steps` that follow the `skipped` ones, until one has no complete result.
async fn run_steps(context: &Context, skipped: &[Step], steps: Vec<Step>) -> Outcome {
    let first = skipped.len() + 1;
    let count = skipped.len() + steps.len();
    let mut earlier = EarlierSteps::default();
    for (number, step) in (1..).zip(skipped) {
        earlier
            .add(context, number, step.run.output.as_deref())
            .await?;
    }
    for (number, Step { mut run, places }) in (first..).zip(steps) {
        // A step can read an earlier one in too many ways to tell: by a link, an import or a native
        // command. So all are checked as a whole.
        if count > 1 {
            let step = earlier.next(count);
            run.step = Some(step);
            let doubt = match step.earlier_risk {
                Some(_) => "",
                None => "; one wrong result of an earlier step can change its result",
            };
            context.note(run::row("step", format!("{number} of {count}{doubt}")));
        }
        let context = Context {
            started: Instant::now(),
            ..context.clone()
        };
        let output = run.output.clone();
        let requester = run::custodian::of(&context, &run).await?;
        run.custodian = None;
        let mut job = None;
        let ended = run::run_and_tell(&requester, run, |id| job = Some(id)).await;
        let exit = ended.as_ref().map_or_else(|error| error.exit, |exit| *exit);
        if exit == Exit::Complete {
            if number < count {
                earlier.add(&context, number, output.as_deref()).await?;
            } else if let Some(job) = job.filter(|_| count > 1) {
                earlier.refute(&refuted_in(&requester, job).await?)?;
            }
            continue;
        }
        if number < count && matches!(exit, Exit::Partial | Exit::Interrupted) {
            context.note(format!(
                "later steps have not started: when this step's `output` folder has its result, \
                 continue with `--from {}`",
                number + 1
            ));
        } else if number > 1 && exit != Exit::Interrupted {
            context.note(format!("`--from {number}` skips the steps that are done"));
        }
        return match ended {
            Err(error) if exit == Exit::Usage => Err(error.at(places.step())),
            ended => ended,
        };
    }
    Ok(Exit::Complete)
}

/// Makes each `answer_risk` hold for its step and those before it together.
fn share_risks(steps: &mut [Step]) {
    let mut share: Option<u64> = None;
    for (index, Step { run, .. }) in steps.iter_mut().enumerate().rev() {
        let asked = run.trust.answer_risk;
        let own = asked.map(|risk| u64::from(risk.ppb()) / (index as u64 + 1));
        share = share.into_iter().chain(own).min();
        if !run.command.native && run.trust.replicas.is_none() {
            run.trust.answer_risk = share.and_then(Chance::of_ppb);
        }
    }
}

/// The claims that a job has refuted.
async fn refuted_in(requester: &Context, job: JobId) -> Result<Vec<RefutedClaim>, Error> {
    let client = requester.client();
    let detail = client.call(DESCRIBE_JOB, &job.to_string()).await?;
    Ok(detail.cost.claims)
}

fn apply_flags(context: &Context, args: &Submit, steps: &mut [Step]) -> Result<(), Error> {
    let mut flags = args.submitting;
    if hands_over(args, steps) {
        flags.detach = false;
        flags.id_only = false;
    }
    let detaches = flags.detach || flags.id_only;
    if detaches && (steps.len() > 1 || steps.iter().any(|step| step.run.output.is_some())) {
        return Err(Error::usage(
            "this command has to stay for `output`, unless it runs a whole file with several \
             steps: leave out --detach and --id-only",
        ));
    }
    for step in &mut *steps {
        step.run.submitting = flags;
        if args.custodian.is_some() {
            step.run.custodian.clone_from(&args.custodian);
        }
    }
    if let (Some(output), Some(last)) = (&args.output, steps.last_mut()) {
        last.run.output = Some(match staged::output(context, output) {
            Some(_) => output.clone(),
            None => absolute(output).map_err(Error::usage)?,
        });
    }
    Ok(())
}

/// Makes paths relative to the job file. Joining them would not do: a `*` or `:` in the name of its
/// folder would change what an input means.
fn enter_folder_of(context: &Context, file: &Path, steps: &mut [Step]) -> Result<(), Error> {
    // A pipe is in no folder.
    let file = file.canonicalize().unwrap_or_default();
    let here = std::env::current_dir().unwrap_or_default();
    let Some(folder) = file.parent().filter(|&folder| folder != here) else {
        return Ok(());
    };
    // Messages name these folders to a person who is somewhere else.
    for output in steps.iter_mut().flat_map(|step| &mut step.run.output) {
        if staged::output(context, output).is_none() {
            *output = folder.join(&*output);
        }
    }
    std::env::set_current_dir(folder)
        .map_err(|error| Error::unreadable("the folder", folder, &error))
}

/// Finds the mistakes in later steps before earlier ones have cost anything. Returns the files that
/// the steps read, without the results of earlier ones.
fn check(
    context: &Context,
    steps: &[Step],
    packages: Packages,
) -> Result<BTreeSet<PathBuf>, Error> {
    let mut files = BTreeSet::new();
    let mut outputs = BTreeSet::new();
    for (number, step) in (1..).zip(steps) {
        files.extend(check_inputs(context, step, &outputs, packages)?);
        let place = step.places.of("output");
        let Some(output) = &step.run.output else {
            if number < steps.len() {
                let message = "this step's result would be lost: name a folder with `output`";
                return Err(Error::usage(message).at(place));
            }
            continue;
        };
        if staged::output(context, output).is_none() {
            ResultFolder::begin(output).map_err(|error| error.at(place))?;
        }
        let output = absolute(output).map_err(Error::usage)?;
        if !outputs.insert(output) {
            let message = "an earlier step has the same `output`: name another folder";
            return Err(Error::usage(message).at(place));
        }
    }
    Ok(files)
}

/// Checks what a step reads, except for the `outputs` of earlier steps, which do not exist yet.
fn check_inputs(
    context: &Context,
    Step { run, places }: &Step,
    outputs: &BTreeSet<PathBuf>,
    packages: Packages,
) -> Result<Vec<PathBuf>, Error> {
    let mut files = Vec::new();
    if let Some(check) = &run.trust.check {
        let program = Program::read(check, "the checking program")
            .map_err(|error| error.at(places.of("check")))?;
        files.extend(program.files(check));
    }
    let mut present = run.input.clone();
    present.retain(|input| staged::input(context, input).is_none());
    present.retain(|input| !InputArgs::may_read(input, outputs));
    let inputs = InputArgs::new(&present)
        .and_then(|inputs| inputs.find(&[], u64::MAX))
        .and_then(|inputs| inputs.refuse_data_folders().map(|()| inputs))
        .map_err(|error| error.at(places.of("input")))?;
    files.extend(inputs.files.files().iter().map(|file| file.path.clone()));
    files.extend(inputs.streams.into_iter().map(|source| match source {
        Source::File(path) => path,
        other => other.shown().into(),
    }));
    for (path, what, key) in [
        (&run.program, "the program", "program"),
        (&run.reduce, "the reduce program", "reduce"),
    ] {
        if let Some(path) = path {
            let program = Program::read_or_script(path, what, &present, packages)
                .map_err(|error| error.at(places.of(key)))?;
            files.extend(program.files(path));
        }
    }
    // An earlier step may write or return what a later one sends.
    let flags = &run.command;
    let sends = !flags.native && (flags.rows.is_some() || !flags.send.is_empty());
    if present.len() == run.input.len() && (outputs.is_empty() || !sends) {
        Plan::check(run).map_err(|error| error.at(places.step()))?;
    }
    Ok(files)
}
