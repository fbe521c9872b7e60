//! One file with the contents of each large tree, for all runners that hold that tree.
//! specs/protocol/memory.md §1.

use crate::contents::{self, LARGE_BYTES, Open};
use crate::shared_bytes::file;
use pocketmesh_types::{BlobId, Tree};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// How many files the daemon keeps open. Of further trees, each runner gets a copy of its own.
const SHARED_MAX: usize = 64;

/// The files that runners of both priorities hold now.
pub(in crate::sealed) struct TreeFiles {
    held: Mutex<BTreeMap<BlobId, Held>>,
    /// Beyond so many bytes in all, idle runners must make room.
    bytes_max: u64,
}

struct Held {
    file: Weak<TreeFile>,
    bytes: u64,
}

/// The file of one tree. It is closed when the last runner has forgotten the tree, or has ended.
#[derive(Default)]
pub(super) struct TreeFile(Mutex<Option<File>>);

impl TreeFiles {
    pub(in crate::sealed) fn new(bytes_max: u64) -> Self {
        Self {
            held: Mutex::default(),
            bytes_max,
        }
    }

    /// `None` if runners do not share this tree.
    pub(super) fn share(&self, tree: &Tree) -> Option<Arc<TreeFile>> {
        let id = shared_id(tree)?;
        let mut held = self.held();
        held.get(&id).and_then(|it| it.file.upgrade()).or_else(|| {
            let shared = (held.len() < SHARED_MAX).then(Arc::default)?;
            let file = Arc::downgrade(&shared);
            let bytes = tree.bytes();
            held.insert(id, Held { file, bytes });
            Some(shared)
        })
    }

    /// Whether this tree is new, and too large to be held beside the others.
    pub(super) fn lack_room_for(&self, tree: &Tree) -> bool {
        let Some(id) = shared_id(tree) else {
            return false;
        };
        let held = self.held();
        let others: u64 = held.values().map(|it| it.bytes).sum();
        !held.contains_key(&id) && others > self.bytes_max.saturating_sub(tree.bytes())
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<BlobId, Held>> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        held.retain(|_, it| it.file.strong_count() > 0);
        held
    }
}

fn shared_id(tree: &Tree) -> Option<BlobId> {
    (tree.bytes() >= LARGE_BYTES).then(|| contents::id(tree))
}

impl TreeFile {
    /// A descriptor of the file. The first caller writes it, and others wait for that.
    pub(super) fn open(&self, tree: &Tree, open: Open<'_>) -> io::Result<File> {
        let mut written = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let file = match written.take() {
            Some(file) => file,
            None => file::immutable(&|to| contents::write(tree, open, to))?,
        };
        written.insert(file).try_clone()
    }
}
