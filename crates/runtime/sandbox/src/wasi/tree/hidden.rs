//! The hidden entries of sent folders. A listing shows them as a local one does, but their contents
//! have stayed with the owner. specs/protocol/working-folder.md §1.

use super::node::{Content, Directory, Ino, Kind};
use super::{IN, Nodes, ROOT};
use crate::shared_bytes::SharedBytes;
use pocketmesh_types::{limits, working_folder::HiddenEntry};

impl Nodes {
    /// Shows the entries of these `lists` in the working folder and under `/in`, unless they are sent.
    pub(super) fn show_hidden(&mut self, lists: &[SharedBytes]) {
        let texts = lists.iter().filter_map(|list| str::from_utf8(list).ok());
        // The bound keeps a stranger's list from taking memory that no limit counts.
        let lines = texts.flat_map(str::lines).take(limits::TREE_FILES_MAX);
        for entry in lines.filter_map(HiddenEntry::from_line) {
            self.withhold(IN, &entry);
            if let Some(ino) = self.withhold(ROOT, &entry) {
                self.placed.insert(entry.path, ino);
            }
        }
    }

    /// Makes the node for an entry below `top`, if its directory is there and its name is free.
    fn withhold(&mut self, top: Ino, entry: &HiddenEntry) -> Option<Ino> {
        let place = self.resolve(top, &entry.path).ok()?;
        let name = place.name.filter(|_| self.at(&place) == Ok(None))?;
        let parent = self.directory(place.directory).ok()?;
        let empty = SharedBytes::from(Vec::new());
        let kind = match (entry.len, parent.may_write) {
            (Some(_), true) => Content::Placed(empty).into(),
            (Some(_), false) => Content::Input(empty).into(),
            (None, true) => Kind::new_directory(place.directory, parent.path_len_of(name)),
            (None, false) => Directory::new(place.directory, false).into(),
        };
        let ino = self.place(place.directory, name, kind);
        self.withheld.insert(ino, entry.len.unwrap_or_default());
        Some(ino)
    }

    /// The length of the hidden entry for which a node stands, until the program writes to it.
    pub(in crate::wasi) fn withheld_len(&self, ino: Ino) -> Option<u64> {
        let len = *self.withheld.get(&ino)?;
        let is_written = matches!(self.content(ino), Ok(Content::Written(_)));
        (!is_written).then_some(len)
    }
}
