//! The owner's trust on disk: one consent for each device. Only the command line creates them, so
//! no request to the daemon can. specs/protocol/trust.md.

use crate::home::layout::TRUST;
use pocketmesh_io::{
    atomic_file::{self, Access},
    consent,
};
use pocketmesh_types::{JobId, PeerId};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

/// The extension of a [`Suspension`].
const SUSPENDED: &str = "suspended";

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

/// The trusted devices, with the names that they had then. A damaged or copied file trusts nobody.
pub fn read(dir: &Path) -> BTreeMap<PeerId, String> {
    let given = files(dir, "").filter_map(|(peer, path)| Some((peer, consent::read(&path)?)));
    given.collect()
}

pub fn suspensions(dir: &Path) -> BTreeMap<PeerId, Suspension> {
    let note_in = |path| serde_json::from_slice(&fs::read(path).ok()?).ok();
    let notes = files(dir, SUSPENDED).filter_map(|(peer, path)| Some((peer, note_in(path)?)));
    notes.collect()
}

/// Trusts a device, also after a suspension.
pub fn give(dir: &Path, peer: &PeerId, name: &str) -> io::Result<()> {
    atomic_file::remove(&file(dir, peer).with_extension(SUSPENDED))?;
    consent::write(&file(dir, peer), name)
}

/// No longer trusts a device, and forgets its suspension.
pub fn withdraw(dir: &Path, peer: &PeerId) -> io::Result<()> {
    consent::withdraw(&file(dir, peer))?;
    atomic_file::remove(&file(dir, peer).with_extension(SUSPENDED))
}

/// The consent goes first, which works even on a full disk.
pub(super) fn suspend(dir: &Path, peer: &PeerId, note: &Suspension) -> io::Result<()> {
    consent::withdraw(&file(dir, peer))?;
    let path = file(dir, peer).with_extension(SUSPENDED);
    atomic_file::replace(&path, &serde_json::to_vec(note)?, Access::Owner)
}

fn file(dir: &Path, peer: &PeerId) -> PathBuf {
    TRUST.path(dir).join(peer.to_string())
}

fn files(dir: &Path, extension: &str) -> impl Iterator<Item = (PeerId, PathBuf)> {
    let all = consent::list(&TRUST.path(dir)).into_iter();
    all.filter(move |path| path.extension().unwrap_or_default() == extension)
        .filter_map(|path| Some((path.file_stem()?.to_str()?.parse().ok()?, path)))
}
