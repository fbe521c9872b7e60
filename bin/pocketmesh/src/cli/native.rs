//! The arguments of `native`.

use clap::Subcommand;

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
    /// Revoke `native allow` for a device, and kill its running commands
    Deny {
        /// A member's name or peer id, or self for the jobs of this device
        #[arg(value_name = "NAME|PEER|self")]
        device: String,
    },
    /// Show who may run commands here, and where this device may run commands
    List,
    /// Show the commands that have run here
    Log {
        /// How many recent commands to show
        #[arg(long, value_name = "N", default_value_t = 50)]
        last: usize,
    },
}
