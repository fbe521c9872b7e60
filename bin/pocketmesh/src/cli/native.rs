//! The arguments of `native`, and those of `run` for native jobs.

use super::path;
use clap::{Args, Subcommand};
use std::path::PathBuf;

/// The arguments of `run` that concern only the sandbox, or strangers.
const NOT_NATIVE: [&str; 10] = [
    "program",
    "confidence",
    "assume_saboteurs",
    "audit",
    "check",
    "replicas",
    "max_price",
    "per_gib",
    "budget",
    "no_fleet_only",
];

/// `native`
#[derive(Debug, Subcommand)]
pub enum Native {
    /// Let a device of your fleet run any command here, as you
    Allow {
        /// A member's name or peer id, or self for the jobs of this device
        #[arg(value_name = "NAME|PEER|self")]
        device: String,
        /// Do not ask after the warning
        #[arg(short, long)]
        yes: bool,
    },
    /// Take that back, and kill the device's commands
    Deny {
        /// A member's name or peer id, or self for the jobs of this device
        #[arg(value_name = "NAME|PEER|self")]
        device: String,
    },
    /// Show who may run commands here, and where this device may
    List,
    /// Show the commands that have run here
    Log {
        /// How many of the newest to show
        #[arg(long, value_name = "N", default_value_t = 50)]
        last: usize,
    },
}

/// What makes a job native.
#[derive(Debug, Args)]
pub struct NativeJob {
    /// Run ARGS as a command, outside the sandbox, on those of your devices that allow it
    ///
    /// Nobody checks the results, and a task may run twice. A task finds the files of -i SRC:DST in
    /// its current folder, and leaves its own in out/. A command such as ./simulate is sent along.
    /// By default a task may take 30 days by the clock, and write 1GiB.
    #[arg(long, requires = "args", conflicts_with_all = NOT_NATIVE)]
    pub native: bool,
    /// Give a native command this Python, e.g. 3.12; each device needs uv
    #[arg(
        long,
        value_name = "VERSION",
        requires = "native",
        conflicts_with = "program"
    )]
    pub python: Option<String>,
    /// Give a native command a Python with the packages of this requirements.txt
    ///
    /// For a project of uv, write that file with `uv export --no-hashes --no-emit-project`.
    #[arg(long, value_name = "FILE", value_parser = path())]
    #[arg(requires = "native", conflicts_with = "program")]
    pub requirements: Option<PathBuf>,
}
