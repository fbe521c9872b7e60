//! The owner's trust: one consent for each device, or a note on its suspension.
//! specs/protocol/trust.md.

use crate::home::layout::TRUST;
use pocketmesh_io::{
    atomic_file::{self, Access},
    consent::{self, ByPeer},
};
use pocketmesh_types::{JobId, PeerId};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

/// Follows the id of the peer in the name of a [`Suspension`].
const SUSPENDED: &str = ".suspended";

/// The note that takes the place of a consent after a wrong result, until the owner has decided.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Suspension {
    /// The job with the wrong result.
    pub job: JobId,
    /// The device's unchecked results at that time, in all jobs.
    pub results: u64,
    /// The number of jobs with such results.
    pub jobs: u64,
}

/// The trusted devices, with the names that they had then.
pub fn read(dir: &Path) -> BTreeMap<PeerId, String> {
    consents(dir).read()
}

pub fn suspensions(dir: &Path) -> BTreeMap<PeerId, Suspension> {
    let files = consent::list(&TRUST.path(dir));
    files.iter().filter_map(|path| note_in(path)).collect()
}

/// Trusts a device, also after a suspension.
pub fn give(dir: &Path, peer: &PeerId, name: &str) -> io::Result<()> {
    atomic_file::remove(&note_file(dir, peer))?;
    consents(dir).give(peer, &name.to_owned())
}

/// No longer trusts a device, and forgets its suspension.
pub fn withdraw(dir: &Path, peer: &PeerId) -> io::Result<()> {
    consents(dir).withdraw(peer)?;
    atomic_file::remove(&note_file(dir, peer))
}

/// The consent goes first, which works even on a full disk.
pub(super) fn suspend(dir: &Path, peer: &PeerId, note: &Suspension) -> io::Result<()> {
    consents(dir).withdraw(peer)?;
    let bytes = serde_json::to_vec(note)?;
    atomic_file::replace(&note_file(dir, peer), &bytes, Access::Owner)
}

fn consents(dir: &Path) -> ByPeer<String> {
    ByPeer::new(TRUST.path(dir))
}

fn note_file(dir: &Path, peer: &PeerId) -> PathBuf {
    TRUST.path(dir).join(format!("{peer}{SUSPENDED}"))
}

fn note_in(path: &Path) -> Option<(PeerId, Suspension)> {
    let peer = path.file_name()?.to_str()?.strip_suffix(SUSPENDED)?;
    let note = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
    Some((peer.parse().ok()?, note))
}
