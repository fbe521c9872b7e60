//! The commands for the lists of requesters and programs, as clap parses them.

use clap::Subcommand;

/// `allow` and `deny`
#[derive(Debug, Subcommand)]
pub enum Admission {
    /// Show the list
    List,
    /// Add a requester or a program
    Add {
        /// A peer's id or short name, a program's hash, or its file
        #[arg(value_name = "PEER|PROGRAM")]
        name: String,
    },
    /// Remove a requester or a program
    Rm {
        /// A peer's id or short name, a program's hash, or its file
        #[arg(value_name = "PEER|PROGRAM")]
        name: String,
    },
}
