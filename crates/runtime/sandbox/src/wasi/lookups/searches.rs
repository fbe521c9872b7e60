//! Tells Python's own listings under `/in` from those of a script, by the calls around them.
//!
//! Python lists a script's folder to find modules and the metadata of packages. All that it can
//! find there has been sent, so the owner's other files do not matter to it.

use crate::wasi::tree::Ino;
use pocketmesh_types::folder::is_within;
use std::collections::BTreeSet;

/// How often in a row the first import from a directory names it: two hooks and the finder test it,
/// and then it is opened.
const CALLS_OF_IMPORT: u8 = 4;
/// The same for a search for metadata. A script's `isdir` and `listdir` look alike, until the next call.
const CALLS_OF_METADATA: u8 = 2;

#[derive(Debug, Clone, Default)]
pub(super) struct Searches {
    /// The node that the last calls have tested, and their number.
    tested: Option<Ino>,
    calls: u8,
    /// The directories that imports have listed. Python keeps their names.
    imported: BTreeSet<Ino>,
    /// Whether an import is listing one of them.
    is_importing: bool,
    /// The directory that was just listed, if that may be a search for metadata.
    searched: Option<String>,
}

impl Searches {
    /// Follows a call for `path`, which may only test a node. Returns the directory whose listing
    /// this shows to be a search for metadata.
    pub(super) fn on_call(&mut self, path: &str, tested: Option<Ino>) -> Option<String> {
        let before = if tested == self.tested { self.calls } else { 0 };
        self.calls = before.saturating_add(1);
        self.tested = tested;
        self.is_importing = false;
        self.searched.take().filter(|_| continues_search(path))
    }

    /// Follows a read of the directory at `path`. Returns whether it is an import's.
    pub(super) fn on_listing(&mut self, path: &str) -> bool {
        if let Some(directory) = self.tested.take() {
            self.is_importing = self.calls >= CALLS_OF_IMPORT && self.imported.insert(directory);
            if !self.is_importing && self.calls >= CALLS_OF_METADATA {
                self.searched = Some(path.into());
            }
        }
        self.is_importing
    }
}

/// A search for metadata goes on in the record of a package, or in Python's library.
fn continues_search(path: &str) -> bool {
    path.contains(".dist-info") || path.contains(".egg-info") || is_within(path, "usr/lib")
}
