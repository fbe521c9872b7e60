//! Disk space reserved for the journal. specs/protocol/journal.md §7.
//!
//! A file occupies the space. When the journal finds the disk full, we remove the file and repeat
//! the write. So work in progress can still be recorded.

use pocketmesh_io::{
    atomic_file::Access,
    files::{Disk, Files, System},
};
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::{
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
};

const FILE_NAME: &str = "journal.reserve";

/// The size of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    /// Bytes that this user can still write.
    pub free: u64,
    pub total: u64,
}

impl Capacity {
    /// The capacity of the disk that holds `folder`.
    pub fn of(folder: &Path) -> io::Result<Self> {
        let disk = statvfs(folder)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Ok(Self {
            free: bytes(disk.f_bavail),
            total: bytes(disk.f_blocks),
        })
    }
}

/// The reserve of one data folder.
#[derive(Debug, Clone)]
pub struct Reserve(PathBuf);

impl Reserve {
    /// The reserve of this folder, which may not exist yet.
    pub fn of(folder: &Path) -> Self {
        Self(folder.join(FILE_NAME))
    }

    /// Occupies `bytes` of the disk, unless the reserve exists already. Returns whether it was
    /// created.
    pub fn fill(&self, bytes: u64) -> io::Result<bool> {
        if self.0.try_exists()? {
            return Ok(false);
        }
        let mut file = System.create(&self.0, Access::Owner)?;
        let allocated = allocate(&mut file, bytes);
        if allocated.is_err() {
            self.release();
        }
        allocated.map(|()| true)
    }

    /// Frees the space. Returns whether there was a reserve.
    pub fn release(&self) -> bool {
        fs::remove_file(&self.0).is_ok()
    }
}

fn allocate(file: &mut File, bytes: u64) -> io::Result<()> {
    match fallocate(&*file, FallocateFlags::empty(), 0, bytes) {
        Ok(()) => Ok(()),
        Err(rustix::io::Errno::NOSPC | rustix::io::Errno::DQUOT) => {
            Err(io::ErrorKind::StorageFull.into())
        }
        // Not every file system supports `fallocate`. Write the bytes instead.
        Err(_) => io::copy(&mut io::repeat(1).take(bytes), file).map(drop),
    }
}

/// A file whose writes may use up the reserve.
pub(crate) struct WithReserve<D> {
    pub disk: D,
    pub reserve: Reserve,
}

impl<D: Disk> Disk for WithReserve<D> {
    /// A write that finds no space has written nothing, so it can be repeated. A failed sync
    /// cannot.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.disk.write(bytes) {
            Err(error) if is_disk_full(&error) && self.reserve.release() => {
                tracing::warn!("the disk is full: the journal now uses its reserved space");
                self.disk.write(bytes)
            }
            result => result,
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.disk.sync()
    }
}

/// Whether the error means a full disk or an exhausted quota.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk that is full as long as the reserve exists.
    struct Full(PathBuf, Vec<u8>);

    impl Disk for Full {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.0.exists() {
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.1.extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn sync(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_write_to_a_full_disk_uses_the_reserve() {
        let home = tempfile::tempdir().unwrap();
        let reserve = Reserve::of(home.path());
        assert!(reserve.fill(1 << 20).unwrap());
        assert!(!reserve.fill(1 << 20).unwrap(), "it exists already");
        let path = home.path().join(FILE_NAME);
        assert_eq!(fs::metadata(&path).unwrap().len(), 1 << 20);
        let mut disk = WithReserve {
            disk: Full(path.clone(), Vec::new()),
            reserve: reserve.clone(),
        };
        assert_eq!(disk.write(b"record").unwrap(), 6);
        assert_eq!(disk.disk.1, b"record");
        assert!(!path.exists() && !reserve.release());
    }
}
