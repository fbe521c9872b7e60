//! The commands for the lists of peers and programs, as clap parses them.

use clap::Subcommand;

/// `allow` and `deny`
#[derive(Debug, Subcommand)]
pub enum Admission {
    /// Show the list
    List,
    /// Add a peer or a program
    Add {
        /// A peer's id or short name, a program's hash, or its file
        #[arg(value_name = "PEER|PROGRAM")]
        name: String,
    },
    /// Remove a peer or a program
    Rm {
        /// A peer's id or short name, a program's hash, or its file
        #[arg(value_name = "PEER|PROGRAM")]
        name: String,
    },
}
