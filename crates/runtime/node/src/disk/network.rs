//! Decides from the index and the journal whether a data folder may still change its network.

use super::peers;
use crate::journal::{Entry, replay};
use pocketmesh_home::{EditError, Home, change_network, journal_context};
use pocketmesh_ledger::record::Content;
use pocketmesh_store::{FolderLock, Index, journal::BoxError};

/// Only the short list of known peers is read from the index.
const INDEX_CACHE_BYTES: u64 = 1 << 20;

/// Opens the locked data folder for the network `wanted`, and moves it there if necessary. A
/// second call completes one that was interrupted.
pub fn open_in_network(lock: &FolderLock, wanted: &str) -> Result<Home, EditError> {
    change_network(lock, wanted, has_met_peers)
}

/// A backup has no index, so the journal counts too.
fn has_met_peers(home: &Home, lock: &FolderLock) -> Result<bool, BoxError> {
    Ok(knows_peers(home, lock)? || has_accounts(home)?)
}

fn knows_peers(home: &Home, lock: &FolderLock) -> Result<bool, BoxError> {
    if !home.index().exists() {
        return Ok(false);
    }
    let (index, _) = Index::open(lock, INDEX_CACHE_BYTES)?;
    Ok(!peers::load(&index.tree(peers::TREE)?).is_empty())
}

fn has_accounts(home: &Home) -> Result<bool, BoxError> {
    if !home.journal().exists() {
        return Ok(false);
    }
    let mut names_a_peer = false;
    let context = journal_context(home.first_network(), &home.seed()?.peer());
    replay::entries(home.dir(), context, |entry| {
        if let Entry::Credit { record, .. } = entry {
            // A job that ran only here leaves these two as well.
            names_a_peer |= !matches!(record.content, Content::Closed(_) | Content::Spent { .. });
        }
    })?;
    Ok(names_a_peer)
}
