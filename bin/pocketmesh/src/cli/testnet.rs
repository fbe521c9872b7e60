//! The commands that run a mesh on this machine, as clap parses them.

use super::path;
use clap::Args;
use std::path::PathBuf;

/// `testnet`
#[derive(Debug, Args)]
pub struct Testnet {
    /// The number of peers, from 2 to 100
    #[arg(long, value_name = "N", default_value_t = 5,
        value_parser = clap::value_parser!(u16).range(2..=100))]
    pub peers: u16,
    /// Keep the peers' data folders in this folder [default: a temporary folder, removed at the
    /// end]
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub dir: Option<PathBuf>,
    #[command(flatten)]
    pub cheats: Cheats,
}

/// How many peers of a mesh on this machine are saboteurs, and of which kind.
#[derive(Debug, Default, Args)]
pub struct Cheats {
    /// How many peers return wrong results [default: --sleepers plus --colluders; in `demo` at
    /// least 1]
    #[arg(long, value_name = "K")]
    pub saboteurs: Option<u16>,
    /// How many of the saboteurs are honest for their first few tasks
    #[arg(long, value_name = "K", default_value_t = 0)]
    pub sleepers: u16,
    /// How many of the saboteurs agree on the same wrong result
    #[arg(long, value_name = "K", default_value_t = 0)]
    pub colluders: u16,
}

/// `demo`
#[derive(Debug, Args)]
pub struct Demo {
    /// The number of peers, from 5 to 50
    #[arg(long, value_name = "N", default_value_t = 9,
        value_parser = clap::value_parser!(u16).range(5..=50))]
    pub peers: u16,
    /// The folder for the picture
    #[arg(long, value_name = "DIR", default_value = ".", value_parser = path())]
    pub out: PathBuf,
    /// Keep the peers' data folders, with the proofs of fraud, in this folder [default: a temporary
    /// folder, removed at the end]
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub dir: Option<PathBuf>,
    #[command(flatten)]
    pub cheats: Cheats,
}
