//! An output folder. Its files are written under a temporary name, and go to their places when all
//! of them are on disk.
//!
//! A new folder appears complete or not at all. A folder that exists already is filled instead of
//! replaced, because it may be a link, a mounted disk, or somebody's current folder.
//!
//! Strangers choose the paths in it. Therefore no path may lead out of the folder, no file is
//! written twice, and symbolic links are never followed.

use crate::outcome::Error;
use pocketmesh_blobs::{FileSystem, WriteBack};
use pocketmesh_types::folder::{self, Folder, PARTIAL_PREFIX as PARTIAL};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

/// The folder that a new file system has from the start.
const OF_FILE_SYSTEM: &str = "lost+found";
/// The most files that wait for their sync. macOS lets a process open 256.
const UNSYNCED_MAX: usize = 128;
/// Syncs that run at once share the disk's flushes. *Guess*.
const SYNC_THREADS: usize = 16;
/// A younger temporary folder without a lock may be about to get one.
const LOCKED_WITHIN: Duration = Duration::from_secs(60);

/// A folder that is being written.
///
/// [`begin`](Self::begin) makes the temporary folder, [`create`](Self::create) adds files,
/// [`close`](Self::close) takes them back, and [`finish`](Self::finish) puts them into their place.
/// Dropping it earlier removes everything.
#[derive(Debug)]
pub struct FreshFolder {
    dir: PathBuf,
    /// Inside `dir` if that exists, and beside it otherwise.
    partial: TempDir,
    /// Shows others that `partial` is in use.
    _lock: File,
    is_new: bool,
    unsynced: RefCell<Vec<NewFile>>,
    file_system: Option<FileSystem>,
    /// Whether more files wait than `unsynced` can hold, so that the file system has to be synced.
    has_overflowed: Cell<bool>,
}

/// A file in the folder that is being written.
#[derive(Debug)]
pub struct NewFile {
    file: File,
    path: PathBuf,
    len: u64,
    write_back: WriteBack,
}

impl FreshFolder {
    /// Begins a folder at `dir`, which must be empty or new. Begin it before any work is done: it
    /// fails if the files could not be written there.
    pub fn begin(dir: &Path) -> Result<Self, Error> {
        let shown = dir.display();
        let cannot = |error: io::Error| {
            Error::usage(format!(
                "cannot put the result into {shown}: {error}; name another folder"
            ))
        };
        let is_new = match fs::symlink_metadata(dir) {
            Ok(_) => false,
            Err(error) if error.kind() == io::ErrorKind::NotFound => true,
            Err(error) => return Err(cannot(error)),
        };
        if is_new && !parent(dir).exists() {
            return Err(Error::usage(format!(
                "cannot create {shown}: create its parent folder first"
            )));
        }
        if !is_new && let Some(name) = first_name_in(dir).map_err(cannot)? {
            return Err(Error::usage(format!(
                "the folder {shown} is not empty, it contains {}: name a new folder",
                name.display()
            )));
        }
        Self::begin_in(dir, is_new).map_err(cannot)
    }

    /// Begins files that will go among those in `dir`: see [`merge`](Self::merge).
    pub fn begin_among(dir: &Path) -> Result<Self, Error> {
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
            if is_abandoned(dir, &entry.file_name()) && age() > Some(LOCKED_WITHIN) {
                // It only takes space.
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        Self::begin_in(dir, false).map_err(|error| cannot(dir, &error))
    }

    fn begin_in(dir: &Path, is_new: bool) -> io::Result<Self> {
        let place = if is_new { parent(dir) } else { dir };
        // As a part of the temporary name, the new one shows that the file system accepts it.
        let name = dir.file_name().filter(|_| is_new).unwrap_or_default();
        let mut builder = tempfile::Builder::new();
        let partial = match builder.prefix(PARTIAL).suffix(name).tempdir_in(place) {
            // Only both together are too long, or the look-up above would have failed.
            Err(error) if error.kind() == io::ErrorKind::InvalidFilename => {
                builder.suffix("").tempdir_in(place)
            }
            made => made,
        };
        let partial = partial?;
        let lock = File::open(partial.path())?;
        // Where the file system has no locks, no folder counts as abandoned.
        let _ = lock.try_lock();
        Ok(Self {
            dir: dir.into(),
            file_system: FileSystem::of(partial.path()),
            has_overflowed: Cell::new(false),
            partial,
            _lock: lock,
            is_new,
            unsynced: RefCell::default(),
        })
    }

    /// Where the folder will be.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Where the files are until then. The caller has to sync those that it puts there itself.
    pub fn partial(&self) -> &Path {
        self.partial.path()
    }

    /// Creates a file at `path` in the folder `below`; an empty `below` is the root. Both use `/`
    /// as separator. `path` may come from a stranger.
    pub fn create(&self, below: &str, path: &str) -> Result<NewFile, Error> {
        self.create_with(below, path, None)
    }

    /// The same, with permissions. The umask applies, and the owner can always read the file.
    pub fn create_with(
        &self,
        below: &str,
        path: &str,
        mode: Option<u32>,
    ) -> Result<NewFile, Error> {
        let place = self.prepare(below, path)?;
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(mode.map_or(0o666, |mode| mode & 0o777 | 0o400))
            .open(&place);
        Ok(NewFile {
            file: file.map_err(|error| cannot(&place, &error))?,
            path: place,
            len: 0,
            write_back: WriteBack::default(),
        })
    }

    /// Creates an empty folder, like a file.
    pub fn create_folder(&self, below: &str, path: &str) -> Result<(), Error> {
        let place = self.prepare(below, path)?;
        make_folder(&place).map_err(|error| cannot(&place, &error))
    }

    /// Creates a symbolic link like a file, unless it leads out of `below`. Says whether it did.
    pub fn create_link(&self, below: &str, path: &str, target: &str) -> Result<bool, Error> {
        if !Folder::contains_link(path, target) {
            return Ok(false);
        }
        let place = self.prepare(below, path)?;
        symlink(target, &place).map_err(|error| cannot(&place, &error))?;
        Ok(true)
    }

    /// Makes the folders above a path, and returns where it is.
    fn prepare(&self, below: &str, path: &str) -> Result<PathBuf, Error> {
        if !folder::is_path(path) {
            return Err(Error::failed(format!(
                "a file in the result has an unsafe path: {path:?}"
            )));
        }
        let (folders, name) = path.rsplit_once('/').unwrap_or(("", path));
        let mut place = self.partial.path().to_owned();
        for folder in below
            .split('/')
            .chain(folders.split('/'))
            .filter(|folder| !folder.is_empty())
        {
            place.push(folder);
            make_folder(&place).map_err(|error| cannot(&place, &error))?;
        }
        Ok(place.join(name))
    }

    /// Creates a file in the folder `below`, where a stranger may have files of the same name. Then
    /// this one gets a number behind its name.
    pub fn create_beside_others(&self, below: &str, name: &str) -> Result<NewFile, Error> {
        let folder = self.partial.path().join(below);
        let is_free = |name: &String| fs::symlink_metadata(folder.join(name)).is_err();
        let names = (1..).map(|number| format!("{name}.{number}"));
        let free = std::iter::once(name.to_owned()).chain(names).find(is_free);
        self.create(below, free.as_deref().unwrap_or(name))
    }

    /// Takes back a file of the root, with the folders that only it has needed.
    pub fn remove(&self, path: &str) -> Result<(), Error> {
        let place = self.partial.path().join(path);
        fs::remove_file(&place).map_err(|error| cannot(&place, &error))?;
        for (end, _) in path.rmatch_indices('/') {
            // This fails for a folder with other files.
            let _ = fs::remove_dir(self.partial.path().join(&path[..end]));
        }
        Ok(())
    }

    /// Takes a complete file. It is synced together with others.
    pub fn close(&self, file: NewFile) -> Result<(), Error> {
        if self.unsynced.borrow().len() == UNSYNCED_MAX {
            if self.file_system.is_some() {
                self.has_overflowed.set(true);
                self.unsynced.borrow_mut().clear();
            } else {
                self.sync()?;
            }
        }
        self.unsynced.borrow_mut().push(file);
        Ok(())
    }

    /// Waits until the closed files are on disk.
    pub fn sync(&self) -> Result<(), Error> {
        let mut files = self.unsynced.take();
        if let Some(file_system) = &self.file_system
            && self.has_overflowed.take()
        {
            let synced = file_system.sync();
            return synced.map_err(|error| cannot(&self.dir, &error));
        }
        let share = files.len().div_ceil(SYNC_THREADS).max(1);
        let sync_all = |files: &mut [NewFile]| files.iter_mut().try_for_each(NewFile::sync);
        thread::scope(|scope| {
            let mut shares = files.chunks_mut(share);
            let own = shares.next().unwrap_or_default();
            let threads: Vec<_> = shares
                .map(|files| scope.spawn(move || sync_all(files)))
                .collect();
            sync_all(own)?;
            threads
                .into_iter()
                .try_for_each(|thread| thread.join().expect("a sync does not panic"))
        })
    }

    /// Moves each file to its path in the folder, once all are on disk. It replaces a file or a link
    /// there in one step. Other files stay. Only the `named` folders may be links, which lead to the
    /// owner's other folders.
    pub fn merge(self, named: &BTreeSet<PathBuf>) -> Result<(), Error> {
        self.sync()?;
        merge(self.partial.path(), &self.dir, named)
    }

    /// Puts the files into their place, once they are on disk.
    pub fn finish(self) -> Result<(), Error> {
        self.sync()?;
        if self.is_new {
            // Without a `.` at its end.
            let dir: PathBuf = self.dir.components().collect();
            return fs::rename(self.partial.path(), &dir).map_err(|error| cannot(&dir, &error));
        }
        for entry in fs::read_dir(self.partial.path()).map_err(|error| cannot(&self.dir, &error))? {
            let from = entry.map_err(|error| cannot(&self.dir, &error))?;
            let to = self.dir.join(from.file_name());
            // Somebody may have used the folder while the result was computed.
            let moved = match fs::symlink_metadata(&to) {
                Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
                Err(_) => fs::rename(from.path(), &to),
            };
            moved.map_err(|error| cannot(&to, &error))?;
        }
        Ok(())
    }
}

impl NewFile {
    /// Appends `bytes`.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.append(bytes)
            .map_err(|error| cannot(&self.path, &error))
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.len += bytes.len() as u64;
        self.write_back.advance(&self.file, self.len)
    }

    /// A descriptor with which another process can append.
    pub fn share(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// Takes note of what that process has appended.
    pub fn catch_up(&mut self) -> io::Result<()> {
        self.len = self.file.metadata()?.len();
        self.write_back.advance(&self.file, self.len)
    }

    /// Reads written bytes back.
    pub fn read(&self, offset: u64, len: u64) -> Result<Vec<u8>, Error> {
        let mut bytes = vec![0; len.min(self.len) as usize];
        self.file
            .read_exact_at(&mut bytes, offset)
            .map_err(|error| cannot(&self.path, &error))?;
        Ok(bytes)
    }

    /// Empties the file.
    pub fn clear(&mut self) -> Result<(), Error> {
        self.len = 0;
        self.file
            .set_len(0)
            .and_then(|()| self.file.rewind())
            .map_err(|error| cannot(&self.path, &error))
    }

    /// Call this after the last write.
    pub fn set_modified(&self, time: SystemTime) -> Result<(), Error> {
        self.file
            .set_modified(time)
            .map_err(|error| cannot(&self.path, &error))
    }

    /// The number of bytes written so far.
    #[expect(clippy::len_without_is_empty, reason = "named as in `fs::Metadata`")]
    pub fn len(&self) -> u64 {
        self.len
    }

    fn sync(&mut self) -> Result<(), Error> {
        self.write_back
            .finish(&self.file)
            .map_err(|error| cannot(&self.path, &error))
    }
}

/// Creates a folder or accepts an existing one, but nothing else of that name: a symbolic link
/// could lead out of the result.
fn make_folder(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(error)
            if error.kind() == io::ErrorKind::AlreadyExists
                && fs::symlink_metadata(path)?.is_dir() =>
        {
            Ok(())
        }
        made => made,
    }
}

fn merge(from: &Path, to: &Path, named: &BTreeSet<PathBuf>) -> Result<(), Error> {
    for entry in fs::read_dir(from).map_err(|error| cannot(to, &error))? {
        let entry = entry.map_err(|error| cannot(to, &error))?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type().map_err(|error| cannot(&to, &error))?;
        if kind.is_dir() {
            if !(named.contains(&to) && to.is_dir()) {
                make_folder(&to).map_err(|error| cannot(&to, &error))?;
            }
            merge(&from, &to, named)?;
        } else {
            replace(&from, &to).map_err(|error| cannot(&to, &error))?;
        }
    }
    Ok(())
}

/// Moves a file or a link, also to another disk that is mounted below the folder.
fn replace(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let beside = tempfile::Builder::new()
                .prefix(PARTIAL)
                .tempdir_in(parent(to))?;
            let copy = beside.path().join("copy");
            match fs::read_link(from) {
                Ok(target) => symlink(target, &copy)?,
                Err(_) => {
                    fs::copy(from, &copy)?;
                    let file = File::open(&copy)?;
                    file.set_modified(from.metadata()?.modified()?)?;
                    file.sync_all()?;
                }
            }
            fs::rename(copy, to)
        }
        moved => moved,
    }
}

/// The first name in a folder, except for that of the file system and what a killed run has left.
fn first_name_in(dir: &Path) -> io::Result<Option<OsString>> {
    let mut names = fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.file_name()));
    let is_of_others = |name: &io::Result<OsString>| {
        let is_given = name
            .as_ref()
            .is_ok_and(|name| name == OF_FILE_SYSTEM || is_abandoned(dir, name));
        !is_given
    };
    names.find(is_of_others).transpose()
}

/// Whether this is the temporary folder of a command that is no longer running.
fn is_abandoned(dir: &Path, name: &OsStr) -> bool {
    let is_free = |folder: File| folder.try_lock().is_ok();
    name.to_string_lossy().starts_with(PARTIAL) && File::open(dir.join(name)).is_ok_and(is_free)
}

/// The folder that contains `path`.
pub fn parent(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.is_empty())
        .unwrap_or(Path::new("."))
}

fn cannot(path: &Path, error: &io::Error) -> Error {
    Error::failed(format!(
        "cannot write the result to {}: {error}",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_must_be_empty_or_new() {
        let root = tempfile::tempdir().expect("a folder");
        let at = |name: &str| root.path().join(name);
        fs::create_dir(at("empty")).expect("made");
        fs::create_dir_all(at("disk/lost+found")).expect("made");
        fs::create_dir(at("full")).expect("made");
        fs::write(at("full/file"), "").expect("written");
        std::os::unix::fs::symlink("nowhere", at("dangling")).expect("linked");
        let longest = "x".repeat(255);
        for good in ["empty", "disk", "new", "new/", &longest] {
            FreshFolder::begin(&at(good)).expect(good);
        }
        let too_long = "x".repeat(256);
        for bad in [
            "full",
            "full/file",
            "none/new",
            "empty/..",
            "dangling",
            &too_long,
        ] {
            let error = FreshFolder::begin(&at(bad)).expect_err(bad);
            assert_eq!(error.exit, crate::outcome::Exit::Usage, "{bad}");
        }
        assert_eq!(fs::read_dir(root.path()).expect("listed").count(), 4);
    }

    #[test]
    fn the_only_advice_for_a_used_folder_is_to_name_another() {
        let root = tempfile::tempdir().expect("a folder");
        fs::write(root.path().join("thesis"), "mine").expect("written");
        let error = FreshFolder::begin(root.path()).expect_err("it is used");
        let message = error.message();
        assert!(message.ends_with("thesis: name a new folder"), "{message}");
    }

    #[test]
    fn of_two_folders_with_one_name_the_first_that_is_finished_stays() {
        let root = tempfile::tempdir().expect("a folder");
        let dir = root.path().join("new/.");
        let [first, second] = ["first", "second"].map(|name| {
            let folder = FreshFolder::begin(&dir).expect(name);
            folder.create("", name).expect(name);
            folder
        });
        first.finish().expect("in its place");
        second.finish().expect_err("the place is taken");
        assert!(dir.join("first").exists() && !dir.join("second").exists());
    }

    #[test]
    fn what_a_killed_run_has_left_is_no_obstacle() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::create_dir(folder.path().join(format!("{PARTIAL}killed"))).expect("made");
        FreshFolder::begin(folder.path()).expect("begun again");
    }

    #[test]
    fn a_folder_that_exists_is_filled_also_through_a_link() {
        let root = tempfile::tempdir().expect("a folder");
        let real = root.path().join("real");
        let link = root.path().join("link");
        fs::create_dir(&real).expect("made");
        std::os::unix::fs::symlink("real", &link).expect("linked");
        let fresh = FreshFolder::begin(&link).expect("begun");
        for path in ["stdout", "tasks/a"] {
            let file = fresh.create("", path).expect("made");
            fresh.close(file).expect("on disk");
        }
        FreshFolder::begin(&real).expect_err("somebody fills it already");
        fresh.finish().expect("in its place");
        assert!(real.join("stdout").exists() && real.join("tasks/a").exists());
        assert_eq!(fs::read_dir(&real).expect("listed").count(), 2);
        assert!(fs::symlink_metadata(&link).expect("there").is_symlink());
    }

    #[test]
    fn nothing_is_overwritten_in_a_folder_that_others_used_meanwhile() {
        let root = tempfile::tempdir().expect("a folder");
        let fresh = FreshFolder::begin(root.path()).expect("begun");
        fresh.create("", "stdout").expect("made");
        fs::write(root.path().join("stdout"), "mine").expect("written");
        fresh.finish().expect_err("it is taken");
        let kept = fs::read(root.path().join("stdout")).expect("read");
        assert_eq!(kept, b"mine");
    }

    #[test]
    fn an_unfinished_folder_is_removed() {
        let root = tempfile::tempdir().expect("a folder");
        let fresh = FreshFolder::begin(&root.path().join("out")).expect("begun");
        fresh
            .create("tasks/7", "a/b")
            .expect("made")
            .write(b"half")
            .expect("written");
        drop(fresh);
        assert_eq!(fs::read_dir(root.path()).expect("listed").count(), 0);
    }

    #[test]
    fn files_are_written_to_their_paths() {
        let root = tempfile::tempdir().expect("a folder");
        let out = root.path().join("out");
        let fresh = FreshFolder::begin(&out).expect("begun");
        for (below, path) in [
            ("", "stdout"),
            ("tasks/7", "a"),
            ("tasks/7", "b/c"),
            ("tasks/7", "b/d"),
            ("tasks/8", "a"),
        ] {
            let mut file = fresh.create(below, path).expect("made");
            file.write(path.as_bytes()).expect("written");
            assert_eq!(file.len(), path.len() as u64);
            fresh.close(file).expect("on disk");
        }
        fresh.finish().expect("in its place");
        assert_eq!(fs::read(out.join("tasks/7/b/d")).expect("read"), b"b/d");
        assert_eq!(fs::read_dir(root.path()).expect("listed").count(), 1);
    }

    #[test]
    fn our_files_find_free_names_beside_those_of_strangers() {
        let root = tempfile::tempdir().expect("a folder");
        let out = root.path().join("out");
        let fresh = FreshFolder::begin(&out).expect("begun");
        fresh.create("tasks/7", "stderr").expect("a file");
        fresh.create("tasks/7", "stderr.1/x").expect("a folder");
        for below in ["tasks/7", "tasks/8"] {
            fresh.create_beside_others(below, "stderr").expect("made");
        }
        fresh.finish().expect("in its place");
        assert!(out.join("tasks/7/stderr.2").is_file());
        assert!(out.join("tasks/8/stderr").is_file());
    }

    #[test]
    fn unsafe_paths_and_duplicates_are_refused() {
        let root = tempfile::tempdir().expect("a folder");
        let fresh = FreshFolder::begin(&root.path().join("out")).expect("begun");
        for bad in [
            "",
            "..",
            "../x",
            "/etc/passwd",
            "a/../../x",
            "a//b",
            "./a",
            "a\0b",
            "a\nb",
        ] {
            fresh.create("tasks/0", bad).expect_err(bad);
        }
        fresh.create("tasks/0", "a").expect("made");
        fresh.create("tasks/0", "a").expect_err("twice");
        fresh
            .create("tasks/0", "a/b")
            .expect_err("a file is no folder");
    }

    #[test]
    fn symbolic_links_are_not_followed() {
        let root = tempfile::tempdir().expect("a folder");
        let elsewhere = root.path().join("elsewhere");
        fs::create_dir(&elsewhere).expect("made");
        let fresh = FreshFolder::begin(&root.path().join("out")).expect("begun");
        std::os::unix::fs::symlink(&elsewhere, fresh.partial.path().join("tasks")).expect("linked");
        std::os::unix::fs::symlink(elsewhere.join("x"), fresh.partial.path().join("stdout"))
            .expect("linked");
        fresh
            .create("tasks/0", "a")
            .expect_err("a link to a folder");
        fresh.create("", "stdout").expect_err("a link to a file");
        assert_eq!(fs::read_dir(&elsewhere).expect("listed").count(), 0);
    }
}
