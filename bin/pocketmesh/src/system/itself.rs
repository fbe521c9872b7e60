//! Lets one command run another, in a process of its own.

use std::{io, path::Path};
use tokio::process::Command;

/// This binary, for a data folder. The process ends when its future is dropped.
pub fn command(data_dir: &Path) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--data-dir").arg(data_dir).kill_on_drop(true);
    Ok(command)
}
