//! The arguments of `config` and `key`: the settings and the identity of a peer.

use clap::Subcommand;
use pocketmesh_cli::args::path;
use std::path::PathBuf;

/// `config`
#[derive(Debug, Subcommand)]
pub enum Config {
    /// List all settings; -v explains them
    List,
    /// Print the value of a setting; -v explains it
    Get {
        /// The setting, e.g. provide.cores
        key: String,
    },
    /// Change a setting
    Set {
        /// The setting, e.g. rules.run_on_batteries
        key: String,
        /// Its value, e.g. false, 2GiB or '["steam", "zoom"]'
        #[arg(allow_negative_numbers = true)]
        value: String,
    },
    /// Restore the default of a setting
    Unset {
        /// The setting, e.g. provide.cores
        key: String,
    },
    /// Open config.toml in $VISUAL or $EDITOR, and check it afterwards
    Edit,
}

/// `key`
#[derive(Debug, Subcommand)]
pub enum Key {
    /// Write the peer's secret key to a file, which is not encrypted
    ///
    /// Other peers know this one by its key. Its own accounts, jobs and fleet are in the data
    /// folder: to keep those too, stop the daemon and copy the whole folder.
    Export {
        /// The file to write; it must not exist
        #[arg(value_parser = path())]
        file: PathBuf,
    },
    /// Create a peer with an exported key, in a new data folder
    Import {
        /// The file that `key export` wrote
        #[arg(value_parser = path())]
        file: PathBuf,
    },
}
