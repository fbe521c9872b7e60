//! The command that gives a project a share of this device, as clap parses it.

use clap::{Args, value_parser};

/// `support`
#[derive(Debug, Args)]
pub struct Support {
    /// The project's peer id, short name, or name in a closed mesh; without one, list the projects and all gifts
    #[arg(requires = "share")]
    pub project: Option<String>,
    /// The project's share when other work is waiting too, in percent; 0 ends the support
    #[arg(long, value_name = "PERCENT", requires = "project")]
    #[arg(value_parser = value_parser!(u8).range(..=100))]
    pub share: Option<u8>,
    /// Accept the project's tasks even if they may take longer than `provide.max_task_time`
    #[arg(long, requires = "project")]
    pub long_tasks: bool,
}
