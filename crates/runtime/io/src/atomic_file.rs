//! Writes files atomically and durably.
//!
//! The new contents are written and synced under a temporary name, the file is renamed, and the
//! folder is synced. After any crash either the old or the new file exists, never a mixture. Use
//! [`replace`] for contents that are in memory, and a [`PendingFile`] for those that are streamed.

use crate::files::{Files, OpenFile, System, unless_absent, write_all};
use std::{
    ffi::{OsStr, OsString},
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

/// Who may read a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Only its owner (mode 0600): keys, tokens, everything about credit.
    Owner,
    /// Everybody whom the umask permits (mode 0666 less the umask).
    Everyone,
}

/// Writes `bytes` to `path` and replaces an existing file.
pub fn replace(path: &Path, bytes: &[u8], access: Access) -> io::Result<()> {
    replace_in(&System, path, bytes, access)
}

/// Writes `bytes` to a new file. Fails with [`io::ErrorKind::AlreadyExists`] if there is a file
/// already, which stays unchanged. Of several concurrent callers exactly one succeeds.
pub fn create(path: &Path, bytes: &[u8], access: Access) -> io::Result<()> {
    create_in(&System, path, bytes, access)
}

/// Changes the contents of an existing file that its owner may keep elsewhere.
///
/// Follows links, and keeps the file's mode. Some files cannot be replaced: one that is mounted by
/// itself, or one in a folder where this process may not write. Such a file is overwritten, which
/// is not atomic.
pub fn edit(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    let permissions = fs::metadata(&path)?.permissions();
    match replace(&path, bytes, Access::Owner) {
        Ok(()) => fs::set_permissions(&path, permissions),
        Err(error) if cannot_replace(&error) => overwrite(&path, bytes),
        Err(error) => Err(error),
    }
}

/// Whether the place of a file is the reason why it could not be replaced.
fn cannot_replace(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ResourceBusy
            | io::ErrorKind::CrossesDevices
            | io::ErrorKind::PermissionDenied
            | io::ErrorKind::ReadOnlyFilesystem
    )
}

/// Writes the new contents before it cuts off the rest of the old ones, so the file is never empty.
fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = fs::OpenOptions::new().write(true).open(path)?;
    write_all(&mut file, bytes)?;
    file.set_len(bytes.len() as u64)?;
    file.sync_all()
}

/// A file that is written piece by piece, and gets its name when it is complete. Dropping it before
/// that removes it.
#[derive(Debug)]
pub struct PendingFile {
    file: fs::File,
    temporary: PathBuf,
}

impl PendingFile {
    /// How the names of unfinished files begin. A crash may leave some, which can be deleted.
    pub const PREFIX: &str = ".tmp";

    /// Begins a file in an existing folder, on the same file system as its later name.
    pub fn new_in(folder: &Path, access: Access) -> io::Result<Self> {
        let temporary = folder.join(format!("{}{:016x}", Self::PREFIX, random()?));
        let file = System.create(&temporary, access)?;
        Ok(Self { file, temporary })
    }

    /// The file, which is open for writing only.
    pub fn as_file(&self) -> &fs::File {
        &self.file
    }

    /// Makes the file durable as `path`, and replaces an existing file.
    pub fn commit(self, path: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        rename(&self.temporary, path)
    }

    /// Makes the file durable as `path`. Fails if there is a file with that name.
    pub fn commit_new(self, path: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        System.rename_new(&self.temporary, path)?;
        sync_folder(folder_of(path))
    }
}

impl io::Write for PendingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::Write::write(&mut self.file, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for PendingFile {
    fn drop(&mut self) {
        // After a commit, no file has this name.
        discard(&System, &self.temporary);
    }
}

/// Renames a file, replaces an existing one, and makes the new name durable.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    System.rename(from, to)?;
    sync_folder(folder_of(to))
}

/// Removes a file durably, if it exists.
pub fn remove(path: &Path) -> io::Result<()> {
    match unless_absent(System.remove(path))? {
        Some(()) => sync_folder(folder_of(path)),
        None => Ok(()),
    }
}

/// Creates a folder and those above it, durably and for their owner alone, unless it exists.
pub fn create_folder(path: &Path) -> io::Result<()> {
    if path.try_exists()? {
        return Ok(());
    }
    create_folder(folder_of(path))?;
    // With `recursive`, it is no error if another thread was faster.
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)?;
    sync_folder(folder_of(path))
}

/// Makes the names in a folder durable. Syncing a file does not cover its name.
pub fn sync_folder(path: &Path) -> io::Result<()> {
    System.sync_folder(path)
}

/// [`replace`] in any file system.
pub fn replace_in(files: &impl Files, path: &Path, bytes: &[u8], access: Access) -> io::Result<()> {
    let temporary = write_temporary(files, path, bytes, access)?;
    finish(files, path, &temporary, files.rename(&temporary, path))
}

/// [`create`] in any file system.
pub fn create_in(files: &impl Files, path: &Path, bytes: &[u8], access: Access) -> io::Result<()> {
    let temporary = write_temporary(files, path, bytes, access)?;
    finish(files, path, &temporary, files.rename_new(&temporary, path))
}

fn write_temporary(
    files: &impl Files,
    path: &Path,
    bytes: &[u8],
    access: Access,
) -> io::Result<PathBuf> {
    let temporary = temporary_name(path)?;
    let mut file = files.create(&temporary, access)?;
    let written = write_all(&mut file, bytes).and_then(|()| file.sync_all());
    written.inspect_err(|_| discard(files, &temporary))?;
    Ok(temporary)
}

fn finish(
    files: &impl Files,
    path: &Path,
    temporary: &Path,
    renamed: io::Result<()>,
) -> io::Result<()> {
    renamed.inspect_err(|_| discard(files, temporary))?;
    files.sync_folder(folder_of(path))
}

/// A temporary name that no other process or thread uses. It is random, so a file that a crashed
/// process left behind is never in the way.
fn temporary_name(path: &Path) -> io::Result<PathBuf> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let name = path
        .file_name()
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the path names no file"))?;
    let random = random()?;
    let mut temporary = OsString::from(".");
    temporary.push(name);
    temporary.push(format!(
        ".{random:016x}-{}",
        COUNT.fetch_add(1, Ordering::Relaxed)
    ));
    Ok(path.with_file_name(temporary))
}

pub(crate) fn random() -> io::Result<u64> {
    getrandom::u64().map_err(|error| io::Error::other(error.to_string()))
}

/// Whether `name` is a temporary file that a crash left behind while `target` was being written.
/// Such a file can be deleted.
pub fn is_left_over(name: &OsStr, target: &str) -> bool {
    let rest = name.to_str().and_then(|name| {
        name.strip_prefix('.')?
            .strip_prefix(target)?
            .strip_prefix('.')
    });
    let Some((random, count)) = rest.and_then(|rest| rest.split_once('-')) else {
        return false;
    };
    random.len() == 16
        && random.bytes().all(|byte| byte.is_ascii_hexdigit())
        && count.parse::<u64>().is_ok()
}

pub(crate) fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if !folder.is_empty() => folder,
        _ => Path::new("."),
    }
}

/// Removes the temporary file after an error. That error is the one to report, so a failure here is
/// ignored.
fn discard(files: &impl Files, temporary: &Path) {
    let _ = files.remove(temporary);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn names(folder: &Path) -> Vec<OsString> {
        fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect()
    }

    #[test]
    fn replace_leaves_the_new_contents_and_no_other_file() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("anchors");
        replace(&path, b"old", Access::Everyone).unwrap();
        replace(&path, b"new", Access::Everyone).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(names(home.path()), ["anchors"]);
    }

    #[test]
    fn a_pending_file_changes_nothing_unless_it_is_committed() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("block");
        let begin = |bytes: &[u8]| {
            let mut pending = PendingFile::new_in(home.path(), Access::Owner).unwrap();
            io::Write::write_all(&mut pending, bytes).unwrap();
            pending
        };
        begin(b"kept").commit(&path).unwrap();
        drop(begin(b"dropped"));
        assert!(begin(b"failed").commit(&path.join("below")).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"kept");
        assert_eq!(names(home.path()), ["block"]);
    }

    #[test]
    fn a_key_is_readable_by_its_owner_alone_and_never_overwritten() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("key");
        create(&path, b"first", Access::Owner).unwrap();
        let error = create(&path, b"second", Access::Owner).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600
        );
        assert_eq!(names(home.path()), ["key"]);
    }

    #[test]
    fn exactly_one_of_many_creators_succeeds() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("key");
        let created = |index: u8| create(&path, &[index; 32], Access::Owner).is_ok();
        let winners = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8)
                .map(|index| scope.spawn(move || created(index)))
                .collect();
            let ended = threads.into_iter().map(|thread| thread.join().unwrap());
            ended.filter(|won| *won).count()
        });
        assert_eq!(winners, 1);
        assert_eq!(fs::read(&path).unwrap().len(), 32);
    }

    #[test]
    fn an_edit_goes_through_links_and_keeps_the_mode() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("file");
        let link = home.path().join("link");
        fs::write(&file, "old and long").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        symlink("file", &link).unwrap();
        edit(&link, b"new").unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read(&file).unwrap(), b"new");
        let mode = fs::metadata(&file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        overwrite(&file, b"it").unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"it");
    }

    #[test]
    fn a_missing_folder_is_an_error_and_leaves_nothing() {
        let home = tempfile::tempdir().unwrap();
        assert!(replace(&home.path().join("none/file"), b"", Access::Owner).is_err());
        assert!(replace(Path::new("/"), b"", Access::Owner).is_err());
        assert!(names(home.path()).is_empty());
    }
}
