//! `storage backup`: a run with a snapshot for each source, for a person or for a schedule.

use super::{
    put::{self, Request},
    sources::{self, Runs},
    tally,
};
use crate::{
    args::{Backup, Policy, Put},
    entries,
};
use pocketmesh_backup::{Ending, Report, put::Mode};
use pocketmesh_cli::{
    context::Context,
    format::terminal::{EscapedFields, one_line},
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use std::{
    fs::{File, TryLockError},
    io, mem,
    os::unix::fs::FileExt,
    path::Path,
    process::{ExitStatus, Stdio},
    time::Duration,
};
use tokio::{process::Command, time::sleep};
use tracing_subscriber::{filter::Targets, fmt, layer::SubscriberExt, util::SubscriberInitExt};

/// How much of the end of a failed command's output is quoted.
const QUOTED_BYTES: u64 = 300;
const LOCK_POLL: Duration = Duration::from_millis(200);

pub async fn run(context: &Context, args: Backup) -> Outcome {
    if args.scheduled {
        return run_scheduled(context, args.put).await;
    }
    let mut runs = Runs::new(args.put, args.sources)?;
    if runs.is_list {
        return run_each(context, runs.each, &args.policy).await;
    }
    let (report, line) = run_one(context, runs.each.remove(0), &args.policy).await?;
    tally::conclude(context, &report, line)
}

/// A source that fails does not keep the others from their turn.
async fn run_each(context: &Context, runs: Vec<Put>, policy: &Policy) -> Outcome {
    let mut reports = Vec::new();
    for args in runs {
        let source = args.source.display().to_string();
        let (report, line) = run_one(context, args, policy)
            .await
            .unwrap_or_else(|error| {
                let report = Report {
                    problems: vec![format!("{source}: {}", error.message())],
                    ..Report::default()
                };
                (report, format!("the backup of {source} has not succeeded"))
            });
        context.note(one_line(&tally::complete(context, &report, line)));
        reports.push(report);
    }
    if context.json {
        output::json(&reports)?;
    }
    let is_whole = reports.iter().all(|it| it.problems.is_empty());
    Ok(if is_whole {
        Exit::Complete
    } else {
        Exit::Partial
    })
}

/// A run by hand has the settings of its folder's schedule too. Both make snapshots of one series,
/// and what the schedule excludes may be private.
async fn run_one(
    context: &Context,
    mut args: Put,
    policy: &Policy,
) -> Result<(Report, String), Error> {
    let mut settings = sources::settings(&args.selection, Some(policy))?;
    if let Some(schedule) = sources::schedule_of(context, &args)? {
        context.note("this run has the options of the folder's schedule too");
        let own = mem::replace(&mut settings, schedule.run_settings());
        settings.extend(own);
        args.source = schedule.source.into();
        args.path = Some(format!("storage:/{}", schedule.path));
    }
    let request = Request {
        args: &args,
        mode: Mode::Backup,
        settings,
    };
    let _turn = begin(context, &request).await?;
    put::perform(context, &request).await
}

async fn run_scheduled(context: &Context, mut args: Put) -> Outcome {
    log_phases();
    // The daemon may have a terminal, at which nobody waits.
    args.selection.yes = true;
    let stored = async {
        let schedule = sources::schedule_of(context, &args)?;
        let schedule = schedule.ok_or_else(|| Error::failed("its schedule has ended"))?;
        let request = Request {
            args: &args,
            mode: Mode::Backup,
            settings: schedule.run_settings(),
        };
        let _turn = begin(context, &request).await?;
        put::store(context, &request).await
    };
    output::json(&match stored.await {
        Ok((_, report)) => Ending::Stored(report.into()),
        Err(error) => Ending::Failed(error.message().into()),
    })?;
    Ok(Exit::Complete)
}

/// Has the phases of a run or a fetch written to standard error.
pub fn log_phases() {
    let filter = Targets::new().with_target("pocketmesh_backup", tracing::Level::DEBUG);
    let lines = fmt::layer()
        .fmt_fields(EscapedFields)
        .with_ansi(false)
        .with_writer(io::stderr);
    // With -vv, this has happened already.
    let _ = tracing_subscriber::registry()
        .with(filter)
        .with(lines.log_internal_errors(false))
        .try_init();
}

/// Waits for any other backup of the source, and runs `--before`. The next waits for the result.
async fn begin(context: &Context, request: &Request<'_>) -> Result<Option<File>, Error> {
    if request.args.dry_run {
        return Ok(None);
    }
    let source = &request.args.source;
    // Without a lock, a run still names each file that another has taken from it.
    let lock = entries::folders(&context.dir)
        .lock_of(&sources::normal(source)?)
        .ok();
    let is_taken = |lock: &File| matches!(lock.try_lock(), Err(TryLockError::WouldBlock));
    if lock.as_ref().is_some_and(is_taken) {
        let activity = Activity::new(context, &[]);
        activity.show("waiting for another backup of this folder");
        let free = async {
            while lock.as_ref().is_some_and(is_taken) {
                sleep(LOCK_POLL).await;
            }
        };
        activity.wait_for(free).await;
    }
    before(context, request.settings.before.as_deref(), source).await?;
    Ok(lock)
}

/// Runs the command of `--before`, if there is one.
pub async fn before(context: &Context, command: Option<&str>, source: &Path) -> Result<(), Error> {
    let Some(command) = command else {
        return Ok(());
    };
    let activity = Activity::new(context, &[]);
    activity.show("running the command of --before");
    let why = match activity
        .wait_for(shell(command, &sources::normal(source)?))
        .await
    {
        Ok((status, _)) if status.success() => return Ok(()),
        Ok((status, said)) if said.is_empty() => status.to_string(),
        Ok((status, said)) => format!("{status}; {said}"),
        Err(error) => error.to_string(),
    };
    Err(Error::failed(format!(
        "nothing was stored, because the command of --before has failed ({why})"
    )))
}

/// Also returns the last line of its output.
async fn shell(command: &str, source: &Path) -> io::Result<(ExitStatus, String)> {
    // A pipe would stay open if the command leaves a process behind, as `mount` may.
    let said = tempfile::tempfile()?;
    // A person and the daemon start in different folders.
    let folder = std::env::home_dir().filter(|home| home.is_dir());
    let status = Command::new("sh")
        .args(["-c", command])
        .current_dir(folder.unwrap_or("/".into()))
        .env("POCKETMESH_SOURCE", source)
        .stdin(Stdio::null())
        .stdout(said.try_clone()?)
        .stderr(said.try_clone()?)
        .kill_on_drop(true)
        .status()
        .await?;
    Ok((status, last_line(&said)?))
}

fn last_line(file: &File) -> io::Result<String> {
    let len = file.metadata()?.len();
    let mut end = vec![0; len.min(QUOTED_BYTES) as usize];
    file.read_exact_at(&mut end, len.saturating_sub(QUOTED_BYTES))?;
    let end = String::from_utf8_lossy(&end);
    Ok(end.trim().lines().last().unwrap_or_default().into())
}
