//! The commands that run a mesh on this machine, as clap parses them.

use clap::{Args, Subcommand};
use pocketmesh_cli::args::path;
use std::path::PathBuf;

/// `testnet`
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Testnet {
    #[command(subcommand)]
    pub command: Option<Newcomer>,
    /// Let other machines join, at this host name or address [default: this machine's address]
    ///
    /// The peers then run the tasks of anybody in their sandboxes. They keep their addresses and their
    /// data folders for the next start.
    #[arg(long, value_name = "HOST", num_args = 0..=1)]
    pub open: Option<Option<String>>,
    /// With --open: the port of the first peer; the others, the chain and the downloads follow it
    #[arg(long, default_value_t = 21001, requires = "open",
        value_parser = clap::value_parser!(u16).range(1..=65_000))]
    pub port: u16,
    /// With --open: be a part of the testnet that has a peer at this address; can be repeated
    #[arg(long, value_name = "MULTIADDR", requires = "open")]
    pub bootstrap: Vec<String>,
    /// Also run a test chain, on which work is paid in tokens without value
    #[arg(long)]
    pub chain: bool,
    /// The number of peers, from 2 to 100
    #[arg(long, value_name = "N", default_value_t = 5,
        value_parser = clap::value_parser!(u16).range(2..=100))]
    pub peers: u16,
    /// Keep the peers' data folders in this folder [default: a temporary folder, removed at the
    /// end; with --open, one beside your data folder]
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub dir: Option<PathBuf>,
    #[command(flatten)]
    pub cheats: Cheats,
}

/// What a device does that has joined a testnet.
#[derive(Debug, Subcommand)]
pub enum Newcomer {
    /// Run a first job on the testnet that this device has joined, and tell its story
    Try,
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
