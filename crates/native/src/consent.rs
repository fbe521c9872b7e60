//! The owner's consent on disk: one file for each allowed peer. Only the command line creates
//! them, so no request to the daemon can. specs/protocol/native.md §1.

use pocketmesh_io::consent;
use pocketmesh_types::PeerId;
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

/// The peers that are allowed in the data folder `dir`. A damaged or copied file allows nobody.
pub fn read(dir: &Path) -> BTreeSet<PeerId> {
    let files = consent::list(&folder(dir));
    files.iter().filter_map(|path| peer_of(path)).collect()
}

/// Allows a peer.
pub fn give(dir: &Path, peer: &PeerId) -> io::Result<()> {
    consent::write(&folder(dir).join(peer.to_string()), "")
}

/// No longer allows a peer, also after a power cut.
pub fn withdraw(dir: &Path, peer: &PeerId) -> io::Result<()> {
    consent::withdraw(&folder(dir).join(peer.to_string()))
}

fn folder(dir: &Path) -> PathBuf {
    dir.join(crate::FOLDER).join("allowed")
}

fn peer_of(path: &Path) -> Option<PeerId> {
    let peer = path.file_name()?.to_str()?.parse().ok()?;
    consent::read(path)?.is_empty().then_some(peer)
}
