//! Syncs thousands of small files with one call.

use std::{fs::File, io, path::Path};

/// A file system that can be synced as a whole. That also waits for what other programs have
/// written, so it pays only for many files.
#[derive(Debug)]
pub struct FileSystem(File);

#[cfg(target_os = "linux")]
impl FileSystem {
    /// The kinds for which `syncfs` reaches the disk: ext4, XFS, Btrfs, F2FS, overlayfs and tmpfs.
    /// FUSE and some network file systems do not pass it on to their server.
    const KINDS: [i128; 6] = [
        0xef53,
        0x5846_5342,
        0x9123_683e,
        0xf2f5_2010,
        0x794c_7630,
        0x0102_1994,
    ];

    /// That of `folder`, or `None` if each of its files needs its own sync. Call this before the
    /// files are written: [`sync`](Self::sync) reports the writes that fail from here on.
    pub fn of(folder: &Path) -> Option<Self> {
        let folder = File::open(folder).ok()?;
        let kind = rustix::fs::fstatfs(&folder).ok()?.f_type;
        Self::KINDS.contains(&kind.into()).then_some(Self(folder))
    }

    /// Waits until all files and their names are on disk.
    pub fn sync(&self) -> io::Result<()> {
        Ok(rustix::fs::syncfs(&self.0)?)
    }
}

#[cfg(not(target_os = "linux"))]
impl FileSystem {
    /// This system has no call that waits for a whole file system.
    pub fn of(_: &Path) -> Option<Self> {
        None
    }

    pub fn sync(&self) -> io::Result<()> {
        self.0.sync_all()
    }
}
