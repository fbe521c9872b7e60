//! Ensures that only one daemon uses a data folder.
//!
//! Uses an advisory lock. The kernel releases it when the process ends, so a killed daemon leaves
//! nothing to clean up.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Read, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

const LOCK_NAME: &str = "lock";
/// More digits than any process id has.
const PID_BYTES_MAX: u64 = 20;

/// A locked data folder. The lock is released when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct FolderLock {
    path: PathBuf,
    _file: Arc<LockedFile>,
}

#[derive(Debug)]
struct LockedFile(File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Unlock explicitly. Closing alone would leave the lock with a child process that has been
        // forked but has not yet called exec.
        let _ = self.0.unlock();
    }
}

/// Why a data folder could not be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    #[error(
        "another pocketmesh daemon{} is using {}; stop it first, or choose another folder with \
         --data-dir",
        process(.pid),
        .path.display()
    )]
    InUse {
        path: PathBuf,
        /// The process id of the other daemon; empty if it could not be read.
        pid: String,
    },
    #[error("failed to open the data folder {}: {source}", .path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl FolderLock {
    /// Creates the folder if necessary, accessible to its owner alone, and locks it.
    pub fn acquire(path: impl Into<PathBuf>) -> Result<Self, LockError> {
        let path = path.into();
        match Self::try_acquire(&path) {
            Ok(Ok(file)) => Ok(Self {
                path,
                _file: Arc::new(LockedFile(file)),
            }),
            Ok(Err(pid)) => Err(LockError::InUse { path, pid }),
            Err(source) => Err(LockError::Io { path, source }),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether a process has locked this folder. Creates nothing.
    pub fn is_held(path: &Path) -> bool {
        let Ok(file) = File::open(path.join(LOCK_NAME)) else {
            return false;
        };
        // Unlocked before this returns. Otherwise the next daemon might find the folder in use.
        let file = LockedFile(file);
        matches!(file.0.try_lock_shared(), Err(TryLockError::WouldBlock))
    }

    /// Returns the locked file, or the id of the process that holds the lock.
    fn try_acquire(path: &Path) -> io::Result<Result<File, String>> {
        create_private_folder(path)?;
        let name = path.join(LOCK_NAME);
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(name)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let mut pid = String::new();
                // The process id is only informative. Any other contents of the file are not shown.
                let _ = file.take(PID_BYTES_MAX).read_to_string(&mut pid);
                return Ok(Err(pid
                    .trim()
                    .parse::<u32>()
                    .map(|pid| pid.to_string())
                    .unwrap_or_default()));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        // On a full disk the folder is locked without the process id.
        let _ = file
            .set_len(0)
            .and_then(|()| writeln!(file, "{}", std::process::id()));
        Ok(Ok(file))
    }
}

#[cfg(unix)]
fn create_private_folder(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
}

fn process(pid: &str) -> String {
    if pid.is_empty() {
        String::new()
    } else {
        format!(" (process {pid})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stays_locked_until_the_last_clone_is_dropped() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("new/folder");
        let lock = FolderLock::acquire(&folder).unwrap();
        let clone = lock.clone();
        drop(lock);
        let error = FolderLock::acquire(&folder).unwrap_err().to_string();
        assert!(error.starts_with(&format!(
            "another pocketmesh daemon (process {}) is using ",
            std::process::id()
        )));
        drop(clone);
        FolderLock::acquire(&folder).unwrap();
    }

    #[test]
    fn others_can_see_whether_a_folder_is_locked() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("new");
        assert!(!FolderLock::is_held(&folder) && !folder.exists());
        let lock = FolderLock::acquire(&folder).unwrap();
        assert!(FolderLock::is_held(&folder));
        drop(lock);
        assert!(!FolderLock::is_held(&folder));
    }

    #[test]
    fn the_error_names_a_folder_that_cannot_be_created() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("file");
        fs::write(&file, "").unwrap();
        let error = FolderLock::acquire(file.join("folder")).unwrap_err();
        assert!(error.to_string().contains("file/folder"), "{error}");
    }
}
