//! Moves a data folder to another network, as long as it has never met a peer.
//!
//! The journal's hashes depend on the network in which the folder was created. The folder keeps
//! that name, so the journal is never rewritten, and the owner's jobs and results stay.

use super::folder::{FIRST_NETWORK, Folder, NETWORK};
use super::{EditError, Home, config};
use crate::disk::{
    journal::{self, Entry},
    peers,
    upgrade::version_1::translating,
};
use pocketmesh_ledger::record::Content;
use pocketmesh_store::atomic_file::{self, Access};
use pocketmesh_store::journal::{BoxError, scan};
use pocketmesh_store::{FolderLock, Index};

/// Only the short list of known peers is read from the index.
const INDEX_CACHE_BYTES: u64 = 1 << 20;

/// Opens the locked data folder for the network `wanted`, and moves it there if necessary. A
/// second call completes one that was interrupted.
pub fn open_in_network(lock: &FolderLock, wanted: &str) -> Result<Home, EditError> {
    config::check_network(wanted).map_err(|error| EditError::Value(error.to_string()))?;
    let folder = Folder(lock.path());
    let mut home = Home::read(lock.path().into())?;
    let actual = folder.network(NETWORK, &home.config.network)?;
    if actual != wanted {
        if has_met_peers(&home, lock).map_err(EditError::History)? {
            return Err(EditError::Settled {
                dir: home.dir,
                actual,
                wanted: wanted.into(),
            });
        }
        write_name(&home, FIRST_NETWORK, &home.first_network)?;
        write_name(&home, NETWORK, wanted)?;
    }
    if home.config.network != wanted {
        home.change_setting("network", Some(wanted))?;
    }
    Ok(home)
}

fn write_name(home: &Home, file: &str, network: &str) -> Result<(), EditError> {
    let path = home.dir.join(file);
    atomic_file::replace(&path, network.as_bytes(), Access::Owner)
        .map_err(|error| EditError::Io(path, error))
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
    let look = translating(|_, payload| {
        if let Entry::Credit { record, .. } = Entry::decode(payload)? {
            // A job that ran only here leaves these two as well.
            names_a_peer |= !matches!(record.content, Content::Closed(_) | Content::Spent { .. });
        }
        Ok(())
    });
    let context = journal::context(&home.first_network, &home.seed()?.peer());
    scan(&home.dir, context, look)?;
    Ok(names_a_peer)
}
