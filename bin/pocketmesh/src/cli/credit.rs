//! The arguments of `wallet`, `receipts` and `ledger`: who owes whom, and what was paid.

use clap::{Args, Subcommand};
use pocketmesh_cli::args::path;
use std::path::PathBuf;

/// `wallet`
#[derive(Debug, Subcommand)]
pub enum Wallet {
    /// Show how much each peer owes, and how much work was done for it
    Balance,
    /// List payments, oldest first
    History {
        /// How many of the newest payments to show
        #[arg(long, value_name = "N", default_value_t = 50)]
        last: usize,
        /// List the movements of tokens instead, with their transactions
        #[cfg(feature = "chain")]
        #[arg(long)]
        chain: bool,
    },
    /// Print all payments for a spreadsheet: as CSV, or as JSON with --json
    Export,
    #[cfg(feature = "chain")]
    #[command(flatten)]
    OnChain(pocketmesh_chain_service::args::Wallet),
}

/// `price`
#[cfg(feature = "chain")]
#[derive(Debug, Subcommand)]
pub enum Price {
    /// Compare this peer's receipts of the last day with the list prices of a cloud
    Index {
        /// What a token is worth in US dollars; without it, nothing is compared
        #[arg(long, value_name = "DOLLARS")]
        token_usd: Option<f64>,
    },
}

/// `receipts`
#[derive(Debug, Subcommand)]
pub enum Receipts {
    /// Show what was paid for each job
    List,
    /// Check a file of receipts, such as receipts.cbor in a result folder
    ///
    /// Needs no daemon and no data folder. The exit code is 0 if every receipt is good, and 1 if
    /// not.
    Verify {
        /// The file to check
        #[arg(value_name = "FILE", value_parser = path())]
        file: PathBuf,
    },
    /// Write a job's receipts to a file
    Export {
        /// The job's id, or its first digits
        job: String,
        /// Write the receipt of this task's result instead, which anybody can replay
        ///
        /// It contains the program and the task's input. The daemon must be running.
        #[arg(long, value_name = "N")]
        task: Option<u64>,
        /// The file to write; it must not exist
        #[arg(short, long, value_name = "FILE", default_value = "receipts.cbor")]
        #[arg(value_parser = path())]
        output: PathBuf,
    },
    /// Run the task of a receipt from `export --task` again, and print its output
    ///
    /// Needs no daemon. The exit code is 0 if the result is the same to the bit, 1 if it differs, 3
    /// if this machine cannot run the task, and 2 if the file is not such a receipt.
    Replay(Replay),
    /// Replay a proof of fraud on this machine
    ///
    /// Needs no daemon. The exit code is 0 if the claim is wrong, 1 if the claim is right and the
    /// accuser wrong, 3 if this machine cannot decide it, and 2 if the file is not an intact proof.
    VerifyFraud(Replay),
    /// List the proofs of fraud in the data folder
    ListFraud,
}

/// `receipts replay` and `receipts verify-fraud`
#[derive(Debug, Args)]
pub struct Replay {
    /// The file to replay
    #[arg(value_name = "FILE", value_parser = path())]
    pub file: PathBuf,
    /// A large input that the file names only by its hash, such as a model; can be repeated
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub with: Vec<PathBuf>,
    /// Run the task in this process instead of a sealed child process
    ///
    /// For emulators, and only for files that you trust: their program is a stranger's.
    #[arg(long)]
    pub in_process: bool,
}

/// `ledger`
#[derive(Debug, Subcommand)]
pub enum Ledger {
    /// Check every hash and signature in the journal, and recompute all balances
    ///
    /// Works with or without a running daemon. If a record is bad, the exit code is 1 and the
    /// message names the first one.
    Audit {
        /// The data folder to audit [default: that of --data-dir]
        #[arg(value_name = "DATA-DIR", value_parser = path())]
        folder: Option<PathBuf>,
    },
    /// Print the journal's records, one JSON object per line; the daemon must not be running
    Show,
}
