//! The command that gives a project a share of this device, as clap parses it.

use clap::{Args, value_parser};

/// `support`
#[derive(Debug, Args)]
pub struct Support {
    /// The project's peer id, short name, or name in a closed mesh; without one, list the projects and all gifts
    #[arg(requires = "share")]
    pub project: Option<String>,
    /// Its share of this device while others wait too, in percent; 0 ends the support
    #[arg(long, value_name = "PERCENT", requires = "project")]
    #[arg(value_parser = value_parser!(u8).range(..=100))]
    pub share: Option<u8>,
    /// Accept its tasks even if they may take longer than `provide.max_task_time`
    #[arg(long, requires = "project")]
    pub long_tasks: bool,
}
