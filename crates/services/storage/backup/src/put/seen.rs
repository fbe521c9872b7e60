//! Remembers which inodes had which bytes, so that a run need not read unchanged files.
//!
//! It is a cache. If it is missing, damaged or cannot be written, runs compare contents. It grows
//! during a run, so an interrupted one goes on where it was. All calls block.

use super::item::Item;
use crate::contents::Stat;
use pocketmesh_io::atomic_file::{self, Access};
use std::{
    fs::{self, File},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
    time::Duration,
};

/// The coarsest clock of a file system. A second change within one tick leaves no trace.
const TICK_SECONDS: i64 = 2;
/// Linux's settings for how long a page stays dirty, with their defaults.
const WRITE_BACK_CENTISECONDS: [(&str, u32); 2] = [
    ("/proc/sys/vm/dirty_expire_centisecs", 3000),
    ("/proc/sys/vm/dirty_writeback_centisecs", 500),
];
const UNUSED_MAX: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// An interruption repeats the reading of about this much. Opening a file counts as a page.
const UNSAVED_BYTES_MAX: u64 = 16 << 20;
const OPENING_BYTES: u64 = 4096;

type Fingerprint = [u8; blake3::OUT_LEN];

/// The cache of one source.
pub struct Seen {
    folder: PathBuf,
    file: PathBuf,
    /// Seconds since 1970. A file that has changed since may change again without a trace.
    settled_before: i64,
    /// Sorted.
    earlier: Vec<Fingerprint>,
    unsaved: Vec<Fingerprint>,
    unsaved_bytes: u64,
}

impl Seen {
    /// Call it before looking at any file. With `reads_all`, it knows none.
    pub fn load(folder: &Path, root: &Path, reads_all: bool) -> Self {
        let file = folder.join(blake3::hash(root.as_os_str().as_bytes()).to_string());
        let bytes = fs::read(&file).ok().filter(|_| !reads_all);
        let mut earlier = bytes.unwrap_or_default().as_chunks().0.to_vec();
        earlier.sort_unstable();
        Self {
            folder: folder.into(),
            file,
            settled_before: jiff::Timestamp::now().as_second() - settling_seconds(),
            earlier,
            unsaved: Vec::new(),
            unsaved_bytes: 0,
        }
    }

    /// Whether an earlier run has found these bytes in the inode, which is untouched since.
    pub fn knows(&self, item: &Item, etag: &str) -> bool {
        let found = self.earlier.binary_search(&fingerprint(&item.stat, etag));
        found.is_ok() && !item.hides_writes
    }

    fn is_settled(&self, stat: &Stat) -> bool {
        stat.changed().0 < self.settled_before
    }

    /// Notes a file that was read. `stat` must be from before that.
    pub fn note(&mut self, stat: &Stat, etag: &str) {
        if self.is_settled(stat) {
            self.unsaved.push(fingerprint(stat, etag));
            self.unsaved_bytes += OPENING_BYTES + stat.len;
        }
        if self.unsaved_bytes >= UNSAVED_BYTES_MAX {
            self.flush();
        }
    }

    pub fn flush(&mut self) {
        if !self.unsaved.is_empty() {
            self.append().unwrap_or_else(log);
        }
        self.unsaved.clear();
        self.unsaved_bytes = 0;
    }

    fn append(&self) -> io::Result<()> {
        fs::create_dir_all(&self.folder)?;
        let mut options = File::options();
        let file = options
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&self.file)?;
        // A full disk may have cut the last one.
        let end = file
            .metadata()?
            .len()
            .next_multiple_of(size_of::<Fingerprint>() as u64);
        file.write_all_at(self.unsaved.as_flattened(), end)
    }

    /// Keeps only these files, and removes the caches of sources that are no longer stored.
    pub fn finish<'a>(self, stored: impl Iterator<Item = (&'a Stat, &'a str)>) {
        let settled = stored.filter(|(stat, _)| self.is_settled(stat));
        let mut present = Vec::from_iter(settled.map(|(stat, etag)| fingerprint(stat, etag)));
        present.sort_unstable();
        if present != self.earlier {
            self.replace(present.as_flattened()).unwrap_or_else(log);
        }
    }

    fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        fs::create_dir_all(&self.folder)?;
        atomic_file::replace(&self.file, bytes, Access::Owner)?;
        for other in fs::read_dir(&self.folder)?.flatten() {
            let age = other.metadata()?.modified()?.elapsed();
            if age.is_ok_and(|age| age > UNUSED_MAX) && other.path().is_file() {
                fs::remove_file(other.path())?;
            }
        }
        Ok(())
    }
}

/// How long after a change another one may leave a file's times as they are.
///
/// A write through a memory map sets them only if its page is clean, that is, written back. A busy
/// disk may be late with that, so the kernel's delay counts twice.
fn settling_seconds() -> i64 {
    let delays = WRITE_BACK_CENTISECONDS.map(|(file, default)| {
        let setting = fs::read_to_string(file).unwrap_or_default();
        i64::from(setting.trim().parse().unwrap_or(default))
    });
    TICK_SECONDS + 2 * delays.iter().sum::<i64>() / 100
}

/// The same as a duration.
pub fn settling_time() -> Duration {
    Duration::from_secs(settling_seconds().unsigned_abs())
}

fn log(error: io::Error) {
    tracing::debug!(%error, "failed to save the cache of compared files");
}

/// It leaves out the number of the device, which may change with each mount.
fn fingerprint(stat: &Stat, etag: &str) -> Fingerprint {
    let facts = (stat.inode, stat.len, stat.changed(), stat.modified(), etag);
    blake3::hash(format!("{facts:?}").as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_settled_and_untouched_file_is_known_after_an_interrupted_run() {
        let folder = tempfile::tempdir().unwrap();
        let load = || Seen::load(folder.path(), Path::new("/source"), false);
        let file = tempfile::tempfile().unwrap();
        let now = || Stat::of(&file.metadata().unwrap());
        let stat = now();
        let item = Item::new("file".into(), stat);
        for (age, is_known) in [(0, false), (settling_seconds() + 1, true)] {
            let mut seen = load();
            seen.settled_before += age;
            seen.note(&stat, "etag");
            seen.flush();
            assert_eq!(load().knows(&item, "etag"), is_known);
        }
        assert!(!load().knows(&item, "another"));
        while now() == stat {
            file.set_modified(file.metadata().unwrap().modified().unwrap())
                .unwrap();
        }
        assert!(!load().knows(&Item::new("file".into(), now()), "etag"));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_file_in_tmpfs_is_never_known_however_old_it_is() {
        use crate::put::{item::Root, options::Folders, walk::Walker};
        use pocketmesh_inputs::patterns::Patterns;

        let folder = tempfile::tempdir().unwrap();
        let in_memory = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
        // Any writable folder may be in tmpfs too.
        let elsewhere = Path::new("/proc/version");
        for (place, is_known) in [(in_memory.path(), false), (elsewhere, true)] {
            let root = Root {
                place: place.into(),
                top: "file".into(),
            };
            let walker = Walker {
                root,
                patterns: Patterns::new(&[], &[], place).unwrap(),
                folders: Folders {
                    seen: PathBuf::new(),
                    held: PathBuf::new(),
                    kept: None,
                    is_data_folder: |_| false,
                },
                settings: crate::Settings::default(),
                reads_attributes: false,
            };
            let item = &walker.walk(place).items[0];
            let load = || Seen::load(folder.path(), place, false);
            let mut seen = load();
            seen.settled_before = i64::MAX;
            seen.note(&item.stat, "etag");
            seen.flush();
            assert_eq!(load().knows(item, "etag"), is_known, "{place:?}");
        }
    }
}
