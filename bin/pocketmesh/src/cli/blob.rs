//! The arguments of `blob`.

use clap::Subcommand;
use pocketmesh_cli::args::path;
use pocketmesh_types::PeerId;
use std::path::PathBuf;

/// `blob`
#[derive(Debug, Subcommand)]
pub enum Blob {
    /// Store files as blobs, keep them, and announce them to the mesh
    Add {
        /// The files to store; `-` is standard input
        #[arg(value_name = "FILE", required = true, value_parser = path())]
        files: Vec<PathBuf>,
        /// Do not pin or announce the blobs; they can be evicted when space is needed
        #[arg(long)]
        no_keep: bool,
    },
    /// Fetch a blob from the peers that have it, and write it out
    Get {
        /// The blob's hash; for a local blob, the first six digits are enough
        #[arg(value_name = "HASH", value_parser = digits)]
        id: String,
        /// Write to this file instead of standard output
        #[arg(short, long, value_name = "FILE", value_parser = path())]
        output: Option<PathBuf>,
        /// Also ask this peer; can be repeated
        #[arg(long, value_name = "PEER")]
        from: Vec<PeerId>,
    },
    /// List all blobs
    Ls,
    /// Show one blob
    Stat {
        /// The blob's hash; for a local blob, the first six digits are enough
        #[arg(value_name = "HASH", value_parser = digits)]
        id: String,
    },
    /// Keep a blob even when space is needed, and announce it to the mesh
    Pin {
        /// The blob's hash; for a local blob, the first six digits are enough
        #[arg(value_name = "HASH", value_parser = digits)]
        id: String,
    },
    /// Stop keeping a blob: it can be removed when space is needed
    Unpin {
        /// The blob's hash; for a local blob, the first six digits are enough
        #[arg(value_name = "HASH", value_parser = digits)]
        id: String,
    },
    /// Remove all blobs that are neither kept nor needed by a job
    Gc {
        /// Also check the remaining blobs against their hashes, and move damaged ones aside
        #[arg(long)]
        check: bool,
    },
}

fn digits(text: &str) -> Result<String, &'static str> {
    let is_hash = (6..=64).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_hexdigit());
    (is_hash.then(|| text.to_lowercase()))
        .ok_or("a hash has 64 hexadecimal digits: give all of them, or at least the first six")
}
