//! `storage backup`: one run with a snapshot, for a person or for a schedule.

use super::{put, schedule};
use crate::{
    cli::storage::Backup,
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_backup::{Ending, put::Mode};
use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    process::{ExitStatus, Stdio},
};
use tokio::process::Command;

/// How much of the end of a failed command's output is quoted.
const QUOTED_BYTES: u64 = 300;

pub async fn run(context: &Context, mut args: Backup) -> Outcome {
    if !args.scheduled {
        schedule::inherit(context, &mut args)?;
    }
    let mode = Mode::Backup(args.policy.keep);
    let command = args.policy.before.filter(|_| !args.put.dry_run);
    let prepared = before(context, command.as_deref(), &args.put.source).await;
    if !args.scheduled {
        prepared?;
        return put::run(context, &args.put, mode).await;
    }
    // The daemon may have a terminal, at which nobody waits.
    args.put.selection.yes = true;
    let stored = async {
        prepared?;
        put::store(context, &args.put, mode).await
    };
    output::json(&match stored.await {
        Ok((_, report)) => Ending::Stored(report.into()),
        Err(error) => Ending::Failed(error.message().into()),
    })?;
    Ok(Exit::Complete)
}

/// Runs the command of `--before`, if there is one.
pub async fn before(context: &Context, command: Option<&str>, source: &Path) -> Result<(), Error> {
    let Some(command) = command else {
        return Ok(());
    };
    let activity = Activity::new(context, &[]);
    activity.show("running the command of --before");
    let why = match activity
        .wait_for(shell(command, &put::absolute(source)?))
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
