//! The file system as durable writes use it. A crash can happen before each of these calls.
//!
//! [`System`] is the real one. Tests replace it with one in memory that records every call, and
//! then simulate a crash at each.

use crate::atomic_file::Access;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::{
    ffi::OsString,
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

/// A file open for writing.
pub trait Disk: Send + 'static {
    /// Writes some of `bytes` at the current position, and returns their number.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize>;
    /// Returns once all written data would survive a power cut.
    fn sync(&mut self) -> io::Result<()>;
}

/// A file open for reading and writing.
pub trait OpenFile: Disk {
    /// Reads some bytes at the current position; 0 at the end of the file.
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize>;
    /// Moves to the offset `at`.
    fn seek(&mut self, at: u64) -> io::Result<()>;
    /// Truncates the file to `len` bytes.
    fn truncate(&mut self, len: u64) -> io::Result<()>;
    /// Like [`Disk::sync`], but including all metadata.
    fn sync_all(&mut self) -> io::Result<()>;
    /// Ensures that later reads return what is on the disk: specs/protocol/journal.md §5, step 2.
    fn sync_and_drop_cache(&mut self) -> io::Result<()>;
}

/// A file system.
pub trait Files {
    /// An open file of this file system.
    type File: OpenFile;
    /// Whether there is a file with this name.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Creates a file. Fails if there is one already.
    fn create(&self, path: &Path, access: Access) -> io::Result<Self::File>;
    /// Opens an existing file.
    fn open(&self, path: &Path) -> io::Result<Self::File>;
    /// Renames a file and replaces an existing one.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Renames a file. Fails if there is one with the new name.
    fn rename_new(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Gives a file a second name (a hard link), or a synced copy where links are refused. Fails
    /// if the name is taken.
    fn link(&self, path: &Path, second: &Path) -> io::Result<()>;
    /// Removes a name, and the file with its last name.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// The names in a folder, with the lengths of the files.
    fn list(&self, folder: &Path) -> io::Result<Vec<(OsString, u64)>>;
    /// Makes the names in a folder durable. Syncing a file does not cover its name.
    fn sync_folder(&self, path: &Path) -> io::Result<()>;
}

/// The file system of this machine.
#[derive(Debug, Clone, Copy)]
pub struct System;

impl Disk for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Write::write(self, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.sync_data()
    }
}

impl OpenFile for File {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        Read::read(self, bytes)
    }

    fn seek(&mut self, at: u64) -> io::Result<()> {
        Seek::seek(self, SeekFrom::Start(at)).map(drop)
    }

    fn truncate(&mut self, len: u64) -> io::Result<()> {
        self.set_len(len)
    }

    fn sync_all(&mut self) -> io::Result<()> {
        Self::sync_all(self)
    }

    fn sync_and_drop_cache(&mut self) -> io::Result<()> {
        Self::sync_all(self)?;
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&*self, 0, None, rustix::fs::Advice::DontNeed)?;
        Ok(())
    }
}

impl Files for System {
    type File = File;

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn create(&self, path: &Path, access: Access) -> io::Result<File> {
        let mode = match access {
            Access::Owner => 0o600,
            Access::Everyone => 0o666,
        };
        OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(path)
    }

    fn open(&self, path: &Path) -> io::Result<File> {
        OpenOptions::new().read(true).write(true).open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn rename_new(&self, from: &Path, to: &Path) -> io::Result<()> {
        match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
            // NFS, 9p, ZFS before 2.2 and many drivers for FUSE lack the flag.
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => rename_by_link(from, to),
            renamed => Ok(renamed?),
        }
    }

    fn link(&self, path: &Path, second: &Path) -> io::Result<()> {
        // Android denies hard links to apps, and some file systems have none. The error differs.
        fs::hard_link(path, second).or_else(|_| copy_new(path, second))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<(OsString, u64)>> {
        fs::read_dir(folder)?
            .map(|entry| entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?.len()))))
            // Other threads save files here, by way of names that soon vanish.
            .filter(|it| !matches!(it, Err(error) if error.kind() == io::ErrorKind::NotFound))
            .collect()
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        match File::open(path)?.sync_all() {
            // Some network file systems have no such call. Their server keeps the names.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => Ok(()),
            synced => synced,
        }
    }
}

/// Renames without replacing. Unlike a plain rename, a link fails if its name is taken.
fn rename_by_link(from: &Path, to: &Path) -> io::Result<()> {
    if fs::hard_link(from, to).is_ok() {
        return fs::remove_file(from);
    }
    // Without links, as on exFAT, the check and the rename are two steps. The peer's key and
    // journal are created under the folder's lock, so nobody comes between them.
    match unless_absent(fs::symlink_metadata(to))? {
        Some(_) => Err(Errno::EXIST.into()),
        None => fs::rename(from, to),
    }
}

/// Copies a file to a new one that only its owner can read, and syncs that.
fn copy_new(from: &Path, to: &Path) -> io::Result<()> {
    let mut original = File::open(from)?;
    let mut copy = System.create(to, Access::Owner)?;
    let copied = io::copy(&mut original, &mut copy).and_then(|_| copy.sync_all());
    // Half a copy would only take space, on a disk that is probably full.
    copied.inspect_err(|_| drop(fs::remove_file(to)))
}

/// Writes all of `bytes`. A short write is no error by itself: the next one returns the reason.
pub fn write_all(disk: &mut impl Disk, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match disk.write(bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => bytes = &bytes[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Syncs the file system of `folder`, which is far quicker than syncing thousands of files.
pub fn sync_all_of(folder: &Path) -> io::Result<()> {
    let folder = File::open(folder)?;
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(&folder)?;
    #[cfg(not(target_os = "linux"))]
    rustix::fs::sync();
    folder.sync_all()
}

/// Turns the error "not found" into `None`.
pub fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_linked_is_copied_but_replaces_nothing() {
        let elsewhere = Path::new("/proc/self/cmdline");
        let folder = tempfile::tempdir().unwrap();
        let second = folder.path().join("second");
        System.link(elsewhere, &second).unwrap();
        let taken = System.link(elsewhere, &second).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(second).unwrap(), fs::read(elsewhere).unwrap());
    }

    #[test]
    fn a_rename_without_the_flag_replaces_nothing_with_or_without_links() {
        // No file system links a folder.
        let makers: [fn(&Path) -> io::Result<()>; 2] =
            [|path| fs::write(path, ""), |path| fs::create_dir(path)];
        for make in makers {
            let folder = tempfile::tempdir().unwrap();
            let from = folder.path().join("from");
            let to = folder.path().join("to");
            make(&from).unwrap();
            rename_by_link(&from, &to).unwrap();
            assert!(to.exists() && !from.exists());
            make(&from).unwrap();
            let taken = rename_by_link(&from, &to).unwrap_err();
            assert_eq!(taken.kind(), io::ErrorKind::AlreadyExists);
            assert!(from.exists());
        }
    }

    #[test]
    fn a_folder_is_listed_while_files_in_it_come_and_go() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("brief");
        let writer = std::thread::spawn(move || {
            (0..2000).try_for_each(|_| fs::write(&file, "").and_then(|()| fs::remove_file(&file)))
        });
        while !writer.is_finished() {
            assert!(System.list(folder.path()).is_ok());
        }
        writer.join().expect("no panic").expect("written");
    }
}
