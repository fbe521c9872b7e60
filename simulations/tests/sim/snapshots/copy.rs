//! A plain copy of a folder in memory, made without the code under test.

use super::programs::{DATABASE, is_of_database};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Metadata},
    io,
    os::unix::{ffi::OsStringExt, fs::MetadataExt},
    path::{Path, PathBuf},
};

/// A file, a link or a folder.
#[derive(Clone)]
pub struct Node {
    about: Metadata,
    /// A link has its target, and a folder has `None`.
    pub bytes: Option<Vec<u8>>,
}

impl Node {
    /// The time of a folder changes with its files.
    pub fn is_version_like(&self, other: &Self) -> bool {
        let is_file = self.about.is_file();
        self.bytes == other.bytes
            && self.about.mode() == other.about.mode()
            && (!is_file || self.about.modified().ok() == other.about.modified().ok())
    }
}

/// Its paths are relative, and that of the folder itself is empty. Like a snapshot, it has no
/// logs of the database.
#[derive(Clone, Default)]
pub struct PlainCopy {
    pub nodes: BTreeMap<PathBuf, Node>,
    pub unread: BTreeSet<PathBuf>,
}

impl PlainCopy {
    pub fn of(folder: &Path) -> Self {
        let mut copy = Self::default();
        copy.add(folder, Path::new("")).unwrap();
        copy.nodes
            .retain(|path, _| !is_of_database(path) || path == Path::new(DATABASE));
        copy
    }

    fn add(&mut self, place: &Path, path: &Path) -> io::Result<()> {
        let about = place.symlink_metadata()?;
        let bytes = if about.is_symlink() {
            Some(fs::read_link(place)?.into_os_string().into_vec())
        } else if about.is_file() {
            Some(fs::read(place)?)
        } else {
            for entry in fs::read_dir(place)? {
                let name = entry?.file_name();
                if self.add(&place.join(&name), &path.join(&name)).is_err() {
                    self.unread.insert(path.join(name));
                }
            }
            None
        };
        self.nodes.insert(path.into(), Node { about, bytes });
        Ok(())
    }

    /// Files and links.
    pub fn files(&self) -> impl Iterator<Item = (&Path, &[u8])> {
        let nodes = self.nodes.iter();
        nodes.filter_map(|(path, node)| Some((&**path, node.bytes.as_deref()?)))
    }

    pub fn file(&self, path: &Path) -> Option<&[u8]> {
        self.nodes.get(path)?.bytes.as_deref()
    }

    /// Whether a file with these bytes has several names.
    pub fn is_linked(&self, bytes: &[u8]) -> bool {
        let mut nodes = self.nodes.values();
        nodes.any(|it| it.bytes.as_deref() == Some(bytes) && it.about.nlink() > 1)
    }

    pub fn is_empty_folder(&self, path: &Path) -> bool {
        let mut paths = self.nodes.keys().chain(&self.unread);
        self.nodes.get(path).is_some_and(|it| it.about.is_dir())
            && !paths.any(|it| it.parent() == Some(path))
    }

    /// The groups of paths that are one file.
    fn hard_links(&self, is_exempt: impl Fn(&Path) -> bool) -> BTreeSet<Vec<&PathBuf>> {
        let mut names = BTreeMap::<u64, Vec<_>>::new();
        for (path, node) in self
            .nodes
            .iter()
            .filter(|it| it.1.about.is_file() && !is_exempt(it.0))
        {
            names.entry(node.about.ino()).or_default().push(path);
        }
        names.into_values().collect()
    }

    /// Compares names, bytes, kinds, modes, times and hard links.
    pub fn assert_equals(&self, restored: &Self, is_exempt: impl Fn(&Path) -> bool) {
        assert_eq!(restored.unread, BTreeSet::new());
        for path in restored.nodes.keys().filter(|it| !is_exempt(it)) {
            assert!(self.nodes.contains_key(path), "{path:?} has appeared");
        }
        for (path, node) in self.nodes.iter().filter(|(it, _)| !is_exempt(it)) {
            let Some(Node { about, bytes }) = restored.nodes.get(path) else {
                panic!("{path:?} is missing");
            };
            assert!(node.bytes == *bytes, "{path:?} has other bytes");
            assert_eq!(node.about.mode(), about.mode(), "the mode of {path:?}");
            assert_eq!(
                node.about.modified().ok(),
                about.modified().ok(),
                "{path:?}"
            );
        }
        assert_eq!(self.hard_links(&is_exempt), restored.hard_links(&is_exempt));
    }
}
