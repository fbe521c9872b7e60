//! Remembers which inodes had which bytes, so that `put` need not read unchanged files.
//!
//! It is a cache. If it is missing or damaged, `put` compares contents. All calls block.

use crate::commands::storage::contents::{changed, modified};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_node::SEEN_FILES;
use std::{
    collections::HashSet,
    fs::{self, Metadata},
    io,
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
    time::Duration,
};

/// The coarsest clock of a file system. A second change within one tick leaves no trace.
const TICK_SECONDS: i64 = 2;
const UNUSED_MAX: Duration = Duration::from_secs(90 * 24 * 60 * 60);

type Fingerprint = [u8; blake3::OUT_LEN];

/// The cache of one source.
pub struct Seen {
    file: PathBuf,
    /// Seconds since 1970, before the walk.
    began: i64,
    earlier: HashSet<Fingerprint>,
    present: HashSet<Fingerprint>,
}

impl Seen {
    /// Call it before looking at any file.
    pub fn load(data_folder: &Path, root: &Path) -> Self {
        let name = blake3::hash(root.as_os_str().as_bytes()).to_string();
        let file = SEEN_FILES.path(data_folder).join(name);
        let bytes = fs::read(&file).unwrap_or_default();
        let (fingerprints, _) = bytes.as_chunks::<{ blake3::OUT_LEN }>();
        Self {
            file,
            began: jiff::Timestamp::now().as_second(),
            earlier: fingerprints.iter().copied().collect(),
            present: HashSet::new(),
        }
    }

    /// Whether an earlier `put` has found these bytes in the inode, which is untouched since.
    pub fn knows(&self, about: &Metadata, etag: &str) -> bool {
        self.earlier.contains(&fingerprint(about, etag))
    }

    /// `about` must be from before the bytes were read.
    pub fn note(&mut self, about: &Metadata, etag: &str) {
        if about.ctime().saturating_add(TICK_SECONDS) < self.began {
            self.present.insert(fingerprint(about, etag));
        }
    }

    /// Also removes the caches of sources that are no longer stored.
    pub fn save(&self) -> io::Result<()> {
        let Some(folder) = self.file.parent().filter(|_| self.present != self.earlier) else {
            return Ok(());
        };
        fs::create_dir_all(folder)?;
        let bytes = Vec::from_iter(self.present.iter().flatten().copied());
        atomic_file::replace(&self.file, &bytes, Access::Owner)?;
        for other in fs::read_dir(folder)?.flatten() {
            if other
                .metadata()?
                .modified()?
                .elapsed()
                .is_ok_and(|age| age > UNUSED_MAX)
            {
                fs::remove_file(other.path())?;
            }
        }
        Ok(())
    }
}

/// It leaves out the number of the device, which may change with each mount.
fn fingerprint(about: &Metadata, etag: &str) -> Fingerprint {
    let facts = (
        about.ino(),
        about.len(),
        changed(about),
        modified(about),
        etag,
    );
    blake3::hash(format!("{facts:?}").as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_settled_and_untouched_file_is_known() {
        let folder = tempfile::tempdir().unwrap();
        let load = || Seen::load(folder.path(), Path::new("/source"));
        let file = tempfile::tempfile().unwrap();
        let about = file.metadata().unwrap();
        for (age, is_known) in [(0, false), (10, true)] {
            let mut seen = load();
            seen.began = about.ctime() + age;
            seen.note(&about, "etag");
            seen.save().unwrap();
            assert_eq!(load().knows(&about, "etag"), is_known);
        }
        assert!(!load().knows(&about, "another"));
        while changed(&file.metadata().unwrap()) == changed(&about) {
            file.set_modified(about.modified().unwrap()).unwrap();
        }
        assert!(!load().knows(&file.metadata().unwrap(), "etag"));
    }
}
