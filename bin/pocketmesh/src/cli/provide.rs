//! The arguments of `provide`: when this device works for others.

use clap::{Args, Subcommand};
use pocketmesh_cli::format::quantity;
use std::time::Duration;

/// `provide`
#[derive(Debug, Subcommand)]
pub enum Provide {
    /// Work despite your rules, even on battery and on mobile data
    ///
    /// Your limits on temperature, speed and daily data still hold.
    Always(Period),
    /// Work when your rules in config.toml allow it
    Auto(Period),
    /// Abort other peers' running tasks, and accept no more
    Never(Period),
    /// Complete running tasks, and accept no more
    Finish,
}

/// How long a mode holds.
#[derive(Debug, Args)]
pub struct Period {
    /// Go back to the previous mode after this time, e.g. 2h
    #[arg(value_parser = quantity::duration)]
    pub duration: Option<Duration>,
}
