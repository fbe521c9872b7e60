//! Which paths return, and what the owner has at them.

use pocketmesh_types::{
    BlobId, Hash, Output, UnixTime,
    folder::{self, is_within},
};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// Whether a path lies in one of the `roots` that its task returns.
pub fn is_returned(roots: &[String], path: &str) -> bool {
    roots.iter().any(|root| is_within(path, root))
}

/// Goes by the inode's time, because `mv` and `cp -p` bring an old file to a path.
pub(super) fn is_written_since(file: &Path, time: UnixTime) -> bool {
    let about = file.symlink_metadata().ok().filter(Metadata::is_file);
    let changed = about.map(|about| {
        let nanos = i128::from(about.ctime()) * 1_000_000_000 + i128::from(about.ctime_nsec());
        UNIX_EPOCH + folder::time_from_nanos(nanos)
    });
    // A time in the future says nothing.
    changed
        .is_some_and(|at| at > UNIX_EPOCH + Duration::from_millis(time.0) && at.elapsed().is_ok())
}

pub(super) fn content_of(file: &Path) -> io::Result<Output> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(File::open(file)?)?;
    let id = BlobId(Hash(hasher.finalize().into()));
    let len = hasher.count();
    Ok(Output { id, len })
}
