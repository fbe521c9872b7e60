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
    write_original(&folder(dir), &peer.to_string(), "")
}

/// Writes a file of which [`read_original`] takes no copy.
pub fn write_original(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    let stamp = stamp(&file.as_file().metadata()?);
    file.write_all((stamp + text).as_bytes())?;
    file.persist(folder.join(name))?.sync_all()?;
    File::open(folder)?.sync_all()
}

/// The text of a file that [`write_original`] has written in this very place.
pub fn read_original(path: &Path) -> Option<String> {
    fs::symlink_metadata(path)
        .ok()
        .filter(|it| it.is_file() && it.len() < 1 << 20)?;
    let file = File::open(path).ok()?;
    let stamp = stamp(&file.metadata().ok()?);
    io::read_to_string(file)
        .ok()?
        .strip_prefix(&stamp)
        .map(String::from)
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
    read_original(path)?.is_empty().then_some(peer)
}

/// What a copy of a file does not share with it. So no restored file brings back a consent that the
/// owner has withdrawn since.
fn stamp(about: &Metadata) -> String {
    let created = about.created().unwrap_or(UNIX_EPOCH);
    let created = created.duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{} {}\n", about.ino(), created.as_nanos())
}
