//! Ties a journal to the identity and the network of its data folder.

use pocketmesh_ledger::journal::{HeaderError::OtherContext, ReadError::Header};
use pocketmesh_store::journal::{OpenError, scan};
use pocketmesh_types::{Hash, PeerId};
use std::path::Path;

/// The context of a journal's hashes. It ties a data folder to one network and one peer.
pub fn journal_context(network: &str, peer: &PeerId) -> Hash {
    Hash::of_parts("pocketmesh journal 1", &[network.as_bytes(), &peer.0])
}

/// Whether the folder `dir` has the journal of another network or another peer.
pub fn is_foreign_journal(dir: &Path, network: &str, peer: &PeerId) -> bool {
    let scanned = scan(dir, journal_context(network, peer), |_, _| {
        Err("only the header counts".into())
    });
    matches!(
        scanned,
        Err(OpenError::Unreadable {
            source: Header(OtherContext { .. }),
            ..
        })
    )
}
