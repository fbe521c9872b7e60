//! Reads, writes and removes folders that a hostile task controls.
//!
//! The task may swap any name below the root for a link at any moment. So each step goes from one
//! open folder to the next, and follows no link.

use pocketmesh_io::files::unless_absent;
use pocketmesh_types::{BlobId, Hash, Output, folder::time_from_nanos};
use rustix::{
    fs::{
        AtFlags, Dir, FileType, Mode, OFlags, Stat, linkat, mkdirat, openat, readlinkat, statat,
        symlinkat, unlinkat,
    },
    io::Errno,
};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File, Metadata, Permissions},
    hash::{BuildHasher, RandomState},
    io,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::{
            ffi::OsStrExt,
            fs::{MetadataExt, PermissionsExt},
        },
    },
    path::{Path, PathBuf},
    time::Duration,
};

/// A walk keeps one descriptor open for each level.
const DEPTH_MAX: usize = 128;
/// A walk over so many takes some seconds.
const ENTRIES_MAX: u64 = 1_000_000;
/// The memory for one [`Listing`].
const LISTING_BYTES_MAX: usize = 128 << 20;
/// What even an empty file counts for.
pub const BLOCK_BYTES: u64 = 4096;
/// The bits of a mode that travel.
pub const PERMISSIONS: u32 = 0o777;
/// Below a root, [`remove`] enters no longer path.
const PATH_BYTES_MAX: usize = 256;

/// Entries by their paths, which are relative to the root.
pub type Listing = BTreeMap<PathBuf, Entry>;

/// What a walk learns of a file, folder or link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    pub kind: FileType,
    pub mode: Mode,
    pub inode: u64,
    pub len: u64,
    pub modified_ns: i128,
    pub changed_ns: i128,
}

impl Entry {
    pub fn permissions(&self) -> u32 {
        let mode: u32 = self.mode.as_raw_mode() as _;
        mode & PERMISSIONS
    }
}

impl From<&Stat> for Entry {
    fn from(stat: &Stat) -> Self {
        // The types of these fields differ between systems.
        let nanos = |seconds: i128, rest: i128| seconds * 1_000_000_000 + rest;
        Self {
            kind: FileType::from_raw_mode(stat.st_mode as _),
            mode: Mode::from_raw_mode(stat.st_mode as _),
            inode: stat.st_ino as _,
            len: stat.st_size as _,
            modified_ns: nanos(stat.st_mtime.into(), stat.st_mtime_nsec.into()),
            changed_ns: nanos(stat.st_ctime.into(), stat.st_ctime_nsec.into()),
        }
    }
}

/// When a file was last written, as a list has that.
pub fn modified(about: &Metadata) -> Duration {
    time_from_nanos(i128::from(about.mtime()) * 1_000_000_000 + i128::from(about.mtime_nsec()))
}

/// A new folder, which is removed when this is dropped.
pub struct Temporary(PathBuf);

impl Temporary {
    pub fn new_in(parent: &Path) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        Ok(Self(tempfile::TempDir::with_prefix_in("", parent)?.keep()))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.0) {
            tracing::warn!(%error, "failed to remove a task's folder: the next start tries again");
        }
    }
}

/// Everything below `root`. Nothing if that is no folder.
pub fn list(root: &Path) -> io::Result<Listing> {
    let mut found = Listing::new();
    let mut bytes = 0;
    walk(rustix::fs::CWD, root, Path::new(""), &mut |path, stat| {
        bytes += path.as_os_str().len() + size_of::<(PathBuf, Entry)>();
        found.insert(path.into(), stat.into());
        bytes <= LISTING_BYTES_MAX
    })?;
    Ok(found)
}

/// The bytes that everything below `root` takes on the disk.
pub fn size(root: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    let mut entries = 0;
    walk(rustix::fs::CWD, root, Path::new(""), &mut |_, stat| {
        bytes += BLOCK_BYTES.max(512 * stat.st_blocks as u64);
        entries += 1;
        entries <= ENTRIES_MAX
    })?;
    Ok(bytes)
}

/// What is at a path. `None` if nothing is, or the way to it leads through a link.
pub fn stat(root: &Path, path: &Path) -> io::Result<Option<Entry>> {
    let found = descend(root, path, false)
        .and_then(|(folder, name)| Ok(statat(folder, name, AtFlags::SYMLINK_NOFOLLOW)?));
    match found {
        Ok(stat) => Ok(Some(Entry::from(&stat))),
        Err(error) if pocketmesh_io::is_shortage(&error) => Err(error),
        Err(_) => Ok(None),
    }
}

/// Opens the folder at a path, which may be empty.
pub fn open_below(root: &Path, path: &Path) -> io::Result<OwnedFd> {
    descend(root, &path.join("name"), false).map(|(folder, _)| folder)
}

/// Opens a plain file for reading. Never waits for the other end of a FIFO.
pub fn open(root: &Path, path: &Path) -> io::Result<File> {
    let (folder, name) = descend(root, path, false)?;
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(openat(folder, name, flags, Mode::empty())?);
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    Ok(file)
}

/// The hash and the length of a plain file.
pub fn content(root: &Path, path: &Path) -> io::Result<Output> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(open(root, path)?)?;
    Ok(Output {
        id: BlobId(Hash(hasher.finalize().into())),
        len: hasher.count(),
    })
}

/// Creates an executable file and its folders, in place of any file or link of that name.
pub fn create(root: &Path, path: &Path) -> io::Result<File> {
    let (folder, name) = descend(root, path, true)?;
    // If the name stays, the next call fails.
    let _ = unlinkat(&folder, name, AtFlags::empty());
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    Ok(openat(folder, name, flags, Mode::from_raw_mode(0o755))?.into())
}

/// The target of a link.
pub fn read_link(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let (folder, name) = descend(root, path, false)?;
    let target = readlinkat(folder, name, Vec::new())?;
    Ok(OsStr::from_bytes(target.as_bytes()).into())
}

/// Creates a symbolic link and its folders.
pub fn symlink(root: &Path, path: &Path, target: &Path) -> io::Result<()> {
    let (folder, name) = descend(root, path, true)?;
    Ok(symlinkat(target, folder, name)?)
}

/// Gives the file `original` a further name, and creates the folders of that.
pub fn hard_link(root: &Path, path: &Path, original: &Path) -> io::Result<()> {
    let (folder, name) = descend(root, path, true)?;
    Ok(linkat(
        rustix::fs::CWD,
        original,
        folder,
        name,
        AtFlags::empty(),
    )?)
}

/// Creates a folder and those above it, unless they exist.
pub fn create_folder(root: &Path, path: &Path) -> io::Result<()> {
    create_parents(root, &path.join("name"))
}

/// Creates the folders above a path, unless they exist.
pub fn create_parents(root: &Path, path: &Path) -> io::Result<()> {
    descend(root, path, true).map(drop)
}

/// The bytes that this user may still write to the file system of a folder.
pub fn free_bytes(folder: &Path) -> io::Result<u64> {
    let system = rustix::fs::statvfs(folder)?;
    Ok(system.f_bavail.saturating_mul(system.f_frsize))
}

/// Removes a file, a link or an empty folder.
pub fn unlink(root: &Path, path: &Path, kind: FileType) -> io::Result<()> {
    let (folder, name) = descend(root, path, false)?;
    let mut flags = AtFlags::empty();
    flags.set(AtFlags::REMOVEDIR, kind.is_dir());
    Ok(unlinkat(folder, name, flags)?)
}

/// Removes a folder of any depth and with any modes. No confined process may still write there.
pub fn remove(root: &Path) -> io::Result<()> {
    let unlock = |path: &Path| fs::set_permissions(path, Permissions::from_mode(0o700));
    if root.is_symlink() {
        return fs::remove_file(root);
    }
    let mut folders = Vec::from_iter(unless_absent(unlock(root))?.map(|()| root.to_owned()));
    while let Some(folder) = folders.last().cloned() {
        let pending = folders.len();
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let mut path = entry.path();
            if !entry.file_type()?.is_dir() {
                fs::remove_file(path)?;
                continue;
            }
            unlock(&path)?;
            // A deep folder moves to the top, before its paths grow too long for the system.
            if path.as_os_str().len() > root.as_os_str().len() + PATH_BYTES_MAX {
                path = root.join(RandomState::new().hash_one(&path).to_string());
                fs::rename(entry.path(), &path)?;
            }
            folders.push(path);
        }
        if folders.len() == pending {
            fs::remove_dir(folder)?;
            folders.pop();
        }
    }
    Ok(())
}

/// Visits everything below the folder `name`, whose path from the root is `at`. Fails when `visit`
/// returns `false`, and skips entries that vanish meanwhile.
fn walk(
    parent: BorrowedFd<'_>,
    name: &Path,
    at: &Path,
    visit: &mut dyn FnMut(&Path, &Stat) -> bool,
) -> io::Result<()> {
    let mut folder = match open_folder(parent, name) {
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => return Ok(()),
        folder => Dir::new(folder?)?,
    };
    let is_too_deep = at.iter().count() > DEPTH_MAX;
    while let Some(entry) = folder.read().transpose()? {
        let name = match entry.file_name().to_bytes() {
            b"." | b".." => continue,
            name => Path::new(OsStr::from_bytes(name)),
        };
        let stat = match statat(folder.fd()?, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => continue,
            stat => stat?,
        };
        let path = at.join(name);
        if is_too_deep || !visit(&path, &stat) {
            return Err(io::Error::other("too many files or levels of folders"));
        }
        if Entry::from(&stat).kind.is_dir() {
            walk(folder.fd()?, name, &path, visit)?;
        }
    }
    Ok(())
}

/// The folder that holds `path`, and the name in it.
fn descend<'a>(root: &Path, path: &'a Path, creates: bool) -> io::Result<(OwnedFd, &'a OsStr)> {
    let mut names = path.iter();
    let is_inside = path.is_relative() && path.iter().all(|name| name != "..");
    let last = names
        .next_back()
        .filter(|_| is_inside)
        .ok_or(Errno::INVAL)?;
    let mut folder = open_folder(rustix::fs::CWD, root)?;
    for name in names {
        if creates {
            match mkdirat(&folder, name, Mode::from_raw_mode(0o777)) {
                Err(Errno::EXIST) => {}
                made => made?,
            }
        }
        folder = open_folder(folder, name.as_ref())?;
    }
    Ok((folder, last))
}

fn open_folder(parent: impl AsFd, name: &Path) -> Result<OwnedFd, Errno> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    openat(parent, name, flags, Mode::empty())
}
