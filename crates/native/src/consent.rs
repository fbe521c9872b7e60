//! The owner's consent on disk: one file for each allowed peer. Only the command line creates
//! them, so no request to the daemon can. specs/native.md §1.

use pocketmesh_types::PeerId;
use std::{
    collections::BTreeSet,
    fs::{self, File, Metadata},
    io::{self, ErrorKind, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

/// The peers that are allowed in the data folder `dir`. A file that cannot be read allows nobody.
pub fn read(dir: &Path) -> BTreeSet<PeerId> {
    let entries = fs::read_dir(folder(dir)).into_iter().flatten().flatten();
    entries.filter_map(|entry| peer_of(&entry.path())).collect()
}

/// Allows a peer.
pub fn give(dir: &Path, peer: &PeerId) -> io::Result<()> {
    let folder = folder(dir);
    fs::create_dir_all(&folder)?;
    let mut file = tempfile::NamedTempFile::new_in(&folder)?;
    let stamp = stamp(&file.as_file().metadata()?);
    file.write_all(stamp.as_bytes())?;
    file.persist(folder.join(peer.to_string()))?.sync_all()?;
    File::open(folder)?.sync_all()
}

/// No longer allows a peer, also after a power cut.
pub fn withdraw(dir: &Path, peer: &PeerId) -> io::Result<()> {
    let folder = folder(dir);
    match fs::remove_file(folder.join(peer.to_string())) {
        Ok(()) => File::open(folder)?.sync_all(),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

fn folder(dir: &Path) -> PathBuf {
    dir.join(crate::FOLDER).join("allowed")
}

fn peer_of(path: &Path) -> Option<PeerId> {
    let peer = path.file_name()?.to_str()?.parse().ok()?;
    let about = fs::symlink_metadata(path).ok()?;
    let stamp = stamp(&about);
    let is_original = about.len() == stamp.len() as u64 && fs::read(path).ok()? == stamp.as_bytes();
    is_original.then_some(peer)
}

/// What a copy of a file does not share with it. So no restored file brings back a consent that the
/// owner has withdrawn since.
fn stamp(about: &Metadata) -> String {
    let created = about.created().unwrap_or(UNIX_EPOCH);
    let created = created.duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{} {}\n", about.ino(), created.as_nanos())
}
