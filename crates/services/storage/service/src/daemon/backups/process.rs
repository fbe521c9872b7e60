//! The processes of a schedule. Each is killed when its future is dropped.
//!
//! A run is `storage backup` itself. So it treats files exactly as that command does, and neither the
//! memory for a large tree nor a hanging mount stays with the daemon. It reads its settings from the
//! schedule's file.

use futures::future::OptionFuture;
use pocketmesh_api::Finding;
use pocketmesh_backup::{Ending, Schedule};
use pocketmesh_io::this_binary;
use std::{
    io,
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{ChildStderr, Command},
    time::timeout,
};

/// A command that hangs must not hold up later alerts.
const ALERT_TIMEOUT: Duration = Duration::from_secs(300);

pub async fn back_up(data_folder: &Path, schedule: &Schedule) -> Ending {
    match output_of_run(data_folder, schedule).await {
        Ok(output) => serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|_| Ending::Failed(format!("it has ended with {}", output.status))),
        Err(error) => Ending::Failed(format!("cannot start `storage backup`: {error}")),
    }
}

async fn output_of_run(data_folder: &Path, schedule: &Schedule) -> io::Result<Output> {
    let mut child = Command::new(this_binary()?)
        .arg0("pocketmesh")
        .arg("--data-dir")
        .arg(data_folder)
        .args(["--quiet", "storage", "backup", "--scheduled"])
        .arg(&schedule.source)
        .arg(format!("storage:/{}", schedule.path))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let log = child
        .stderr
        .take()
        .map(|it| log_lines(it, &schedule.source));
    let (output, _) = tokio::join!(child.wait_with_output(), OptionFuture::from(log));
    output
}

/// A run says there how far it is, and what it leaves out.
async fn log_lines(stderr: ChildStderr, source: &str) {
    let mut lines = BufReader::new(stderr).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        tracing::debug!(source, "backup: {}", String::from_utf8_lossy(&line));
    }
}

/// Runs the owner's command, if there is one. A finding may quote file names and keepers, so it
/// goes into the environment, and never into the command.
pub async fn alert(schedule: &Schedule, finding: &Finding) -> io::Result<()> {
    let Some(command) = &schedule.on_alert else {
        return Ok(());
    };
    let message = format!("{}: {}", finding.text, finding.remedy);
    let mut child = Command::new("sh")
        .arg("-c")
        .arg(command)
        .env("POCKETMESH_ALERT", &finding.code)
        .env("POCKETMESH_MESSAGE", message.replace(char::is_control, " "))
        .env("POCKETMESH_SOURCE", &schedule.source)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let status = timeout(ALERT_TIMEOUT, child.wait()).await??;
    if !status.success() {
        return Err(io::Error::other(status.to_string()));
    }
    Ok(())
}
