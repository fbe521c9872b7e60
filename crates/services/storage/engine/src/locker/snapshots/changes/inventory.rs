//! Counts the files of each folder of a snapshot, and tells caches from the rest.

use crate::{Amount, snapshots::Contents};
use std::collections::{BTreeMap, BTreeSet};

/// Folders whose files programs make again, or people have thrown away. Case does not count.
const CACHES: [&str; 9] = [
    ".cache",
    "cache",
    "caches",
    ".thumbnails",
    "__pycache__",
    "node_modules",
    ".trash",
    "trash",
    "$recycle.bin",
];
/// A program marks its cache with a file of this name. Source: <https://bford.info/cachedir/>.
const TAG: &str = "CACHEDIR.TAG";

pub struct Inventory {
    /// The length of the snapshot's own path. Names in it do not count: the owner has chosen them.
    top_len: usize,
    tagged: BTreeSet<String>,
    /// All below each folder, without caches. The empty name has everything.
    folders: BTreeMap<String, Amount>,
}

/// Each start of a path that ends with `/`, the shortest first.
pub fn folders_of(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..=end])
}

/// Whether a folder inside `top`, or one between them, has a name that begins with a dot.
pub fn is_hidden(top: &str, folder: &str) -> bool {
    let inside = folder.strip_prefix(top).unwrap_or_default();
    inside.split('/').any(|it| it.starts_with('.'))
}

impl Inventory {
    pub fn of(contents: &Contents, top: &str) -> Self {
        let mut this = Self {
            top_len: top.len(),
            tagged: BTreeSet::new(),
            folders: BTreeMap::new(),
        };
        let mut direct = BTreeMap::<String, Amount>::new();
        let rows = contents.starting_at(String::new()).map(|it| it.row);
        for row in rows.filter(|it| it.is_file()) {
            let (folder, name) = row
                .path
                .split_at(row.path.rfind('/').map_or(0, |at| at + 1));
            if name == TAG && folder.len() > top.len() {
                this.tagged.insert(folder.into());
            }
            direct.entry(folder.into()).or_default().add(1, row.len);
        }
        for (folder, Amount { files, bytes }) in direct {
            if this.is_cache(&folder) {
                continue;
            }
            for above in folders_of(&folder).chain([""]) {
                this.folders
                    .entry(above.into())
                    .or_default()
                    .add(files, bytes);
            }
        }
        this
    }

    /// Whether a path is in a cache.
    pub fn is_cache(&self, path: &str) -> bool {
        let mut folders = folders_of(path).filter(|it| it.len() > self.top_len);
        folders.any(|folder| {
            let name = folder.rsplit('/').nth(1).unwrap_or_default();
            self.tagged.contains(folder) || CACHES.iter().any(|it| it.eq_ignore_ascii_case(name))
        })
    }

    pub fn all(&self) -> Amount {
        self.folders.get("").copied().unwrap_or_default()
    }

    pub fn files_in(&self, folder: &str) -> u64 {
        self.folders.get(folder).map_or(0, |it| it.files)
    }
}
