//! The arguments of `grants`, `trust`, `lend` and `custody`, and those with which a job uses trust.

use clap::{Args, Subcommand};
use pocketmesh_cli::args::Grantees;
use pocketmesh_cli::{args::path, format::quantity};
use pocketmesh_home::Size;
use pocketmesh_types::Credits;
use std::{path::PathBuf, time::Duration};

/// `grants`
#[derive(Debug, Subcommand)]
pub enum GrantsCommand {
    /// List the grants and denials for single devices, also those of removed ones
    Table,
    /// End one grant, or all that a person or a device has of its own
    ///
    /// `grants` shows the label of each grant, and after `#` the command that this runs. What
    /// everybody, all members or your fleet may do has only a label.
    Revoke {
        /// A label, an owner, OWNER/DEVICE, or a peer id
        #[arg(value_name = "NAME")]
        name: String,
        /// Do not ask before several grants end
        #[arg(long, short)]
        yes: bool,
    },
    /// Give a member's new or returned device the permissions that its owner had here before
    ///
    /// Permissions to run code, to be trusted, or to use your exit or your models end when a device
    /// is removed. First ask the owner whether this is their device.
    Confirm {
        /// An owner, OWNER/DEVICE, or a peer id
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Do not give it these permissions, and stop asking
    Decline {
        /// An owner, OWNER/DEVICE, or a peer id
        #[arg(value_name = "NAME")]
        name: String,
    },
}

/// What `lend` adds to the system's programs.
#[derive(Debug, Args)]
#[group(requires = "devices", conflicts_with = "remove")]
pub struct Extras {
    /// Let tasks read this folder, e.g. /opt/conda or a data set; can be repeated
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub folder: Vec<PathBuf>,
    /// Let tasks reach the internet and your local network, through a proxy
    #[arg(long)]
    pub network: bool,
    /// Let tasks use the GPU; also sets the label gpu
    #[arg(long)]
    pub gpu: bool,
    /// A label for which jobs can ask with `run --needs label=L`; can be repeated
    #[arg(long, value_name = "L")]
    pub label: Vec<String>,
    /// The disk limit for each task, and for a borrower's packages [default: 20GiB]
    #[arg(long, value_name = "SIZE")]
    pub disk: Option<Size>,
}

/// `custody`
#[derive(Debug, Args)]
pub struct Custody {
    #[command(flatten)]
    pub guests: Grantees,
    /// All peers that you have not named; they share one set of limits
    #[arg(long, group = "devices")]
    pub anybody: bool,
    /// The most that a guest's jobs may cost you in all, in nano-credits
    #[arg(long, value_name = "X", default_value = "10000000", value_parser = quantity::amount)]
    pub budget: Credits,
    /// The disk limit for a guest's inputs and results
    #[arg(long, value_name = "SIZE", default_value = "1GiB")]
    pub disk: Size,
    /// How long from now a guest's jobs may run
    #[arg(long = "for", value_name = "T", default_value = "7d", value_parser = quantity::duration)]
    pub time: Duration,
    /// Withdraw your own consent to a custodian
    #[arg(long, value_name = "NAME", conflicts_with = "devices")]
    pub forget: Option<String>,
}
