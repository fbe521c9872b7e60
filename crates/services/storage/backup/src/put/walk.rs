//! Lists the files of a source, or of a folder in it. All calls block.

use super::{
    file_systems::FileSystems,
    item::{Item, Root},
    options::Folders,
};
use crate::{Settings, attributes, contents::Stat};
use pocketmesh_inputs::patterns::Patterns;
use pocketmesh_types::limits;
use std::{
    collections::BTreeSet,
    fs::{File, Metadata},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::Path,
};
use walkdir::{DirEntry, WalkDir};

// Source: <https://bford.info/cachedir/>.
const CACHE_TAG: &str = "CACHEDIR.TAG";
const CACHE_SIGNATURE: &[u8; 43] = b"Signature: 8a477f597d28d172789f06886806bc55";

/// What a run reads, and what it leaves out.
pub struct Walker {
    pub root: Root,
    pub patterns: Patterns,
    pub folders: Folders,
    pub settings: Settings,
    /// Only a snapshot has extended attributes.
    pub reads_attributes: bool,
}

/// What one walk has found.
#[derive(Default)]
pub struct Walk {
    /// Sorted by path.
    pub items: Vec<Item>,
    pub excluded: BTreeSet<String>,
    /// What is left out by design.
    pub notes: Vec<String>,
    /// Whether something has vanished under its hands, and may have a new name that it has passed.
    pub has_lost_track: bool,
    file_systems: FileSystems,
}

/// Whether a path leads nowhere, or no longer to what it did.
pub fn has_vanished(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
    )
}

impl Walker {
    /// `start` is the source, or a place in it.
    pub fn walk(&self, start: &Path) -> Walk {
        let mut walk = Walk::default();
        let device = self.root.place.metadata().map(|it| it.dev()).ok();
        let mut entries = WalkDir::new(start).follow_root_links(false).into_iter();
        // An error in the middle of a folder's listing has only a depth.
        let mut folders = vec![start.to_owned()];
        while let Some(entry) = entries.next() {
            match entry {
                Ok(entry) => {
                    let is_entered = self.visit(&mut walk, &entry, device);
                    if entry.file_type().is_dir() && !is_entered {
                        entries.skip_current_dir();
                    }
                    folders.truncate(entry.depth() + 1);
                    folders.push(entry.into_path());
                }
                Err(error) => {
                    let place = error.path().unwrap_or_else(|| &folders[error.depth()]);
                    let is_folder = place.is_dir() || folders.last().is_some_and(|it| it == place);
                    let path = self.root.path_of(place, is_folder);
                    // Only a loop of links has another cause, and the walk follows no link.
                    let cause = error.into_io_error();
                    walk.add_unread(path, &cause.unwrap_or_else(|| io::ErrorKind::Other.into()));
                }
            }
        }
        walk.sort();
        walk
    }

    /// Returns whether to list what is in the entry.
    fn visit(&self, walk: &mut Walk, entry: &DirEntry, device: Option<u64>) -> bool {
        let place = entry.path();
        let is_folder = entry.file_type().is_dir();
        let is_inside = place != self.root.place;
        let path = self.root.path_of(place, is_folder);
        if is_inside && self.excludes(place, is_folder) {
            walk.excluded.insert(path);
            return false;
        }
        if is_folder && self.folders.is_of_peer(place) {
            walk.skip(place, "a peer's data folder");
            return false;
        }
        let about = match place.symlink_metadata() {
            Ok(about) => about,
            Err(error) => {
                walk.add_unread(path, &error);
                return false;
            }
        };
        let is_mounted = self.settings.one_file_system && is_folder && Some(about.dev()) != device;
        let is_cache =
            self.settings.exclude_caches && is_folder && is_inside && has_cache_tag(place);
        if is_mounted {
            walk.skip(place, "on another file system");
        }
        if is_mounted || is_cache {
            walk.excluded.insert(path.clone());
        }
        walk.add(path, place, &about, self.reads_attributes);
        !(is_mounted || is_cache)
    }

    fn excludes(&self, place: &Path, is_folder: bool) -> bool {
        let inside = place.trim_prefix(&self.root.place);
        self.patterns.excludes(inside, is_folder)
    }
}

fn has_cache_tag(folder: &Path) -> bool {
    let tag = folder.join(CACHE_TAG);
    let mut start = [0; CACHE_SIGNATURE.len()];
    tag.is_file()
        && File::open(tag)
            .and_then(|mut it| it.read_exact(&mut start))
            .is_ok()
        && start == *CACHE_SIGNATURE
}

impl Walk {
    /// A folder that cannot be listed has come twice, and its problem counts.
    fn sort(&mut self) {
        self.items.sort_unstable_by(|one, other| {
            (&one.path, one.is_unsent()).cmp(&(&other.path, other.is_unsent()))
        });
        self.items.dedup_by(|one, other| one.path == other.path);
        self.items.shrink_to_fit();
    }

    fn add(&mut self, path: String, place: &Path, about: &Metadata, reads_attributes: bool) {
        let stat = Stat::of(about);
        if stat.kind().is_none() {
            return self.skip(place, "a socket, a pipe or a device");
        }
        let mut item = Item::new(path, stat);
        item.hides_writes = self.file_systems.hides_writes(place, about);
        if item.path.len() > limits::STORED_PATH_BYTES_MAX
            || stat.len > limits::STORED_FILE_BYTES_MAX
        {
            item.fail("a path has at most 4,096 bytes, and a file 1 TiB");
        }
        if reads_attributes {
            let (extended, lacks_some) = attributes::read(place);
            item.extended = (!extended.is_empty()).then(|| extended.into());
            item.lacks_attributes = lacks_some;
        }
        // The top of the storage has no entry.
        if !item.path.is_empty() {
            self.items.push(item);
        }
    }

    fn add_unread(&mut self, path: String, error: &io::Error) {
        if has_vanished(error) {
            self.has_lost_track = true;
            return;
        }
        let mut item = Item::new(path, Stat::default());
        item.fail(error);
        self.items.push(item);
    }

    fn skip(&mut self, place: &Path, kind: &str) {
        self.notes
            .push(format!("skipped {}: it is {kind}", place.display()));
    }
}
