//! One file with the contents of each large tree, for all runners that hold that tree.
//! specs/memory.md §1.

use crate::contents::{self, LARGE_BYTES, Open};
use crate::shared_bytes::file;
use pocketmesh_types::{BlobId, Tree};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// How many files the daemon keeps open. Of further trees, each runner gets a copy of its own.
const SHARED_MAX: usize = 64;

/// The files that runners of both priorities hold now.
#[derive(Default)]
pub(in crate::sealed) struct TreeFiles(Mutex<BTreeMap<BlobId, Weak<TreeFile>>>);

/// The file of one tree. It is closed when the last runner has forgotten the tree, or has ended.
#[derive(Default)]
pub(super) struct TreeFile(Mutex<Option<File>>);

impl TreeFiles {
    /// `None` if runners do not share this tree.
    pub(super) fn share(&self, tree: &Tree) -> Option<Arc<TreeFile>> {
        let id = (tree.bytes() >= LARGE_BYTES).then(|| contents::id(tree))?;
        let mut files = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        files.retain(|_, file| file.strong_count() > 0);
        files.get(&id).and_then(Weak::upgrade).or_else(|| {
            let file = (files.len() < SHARED_MAX).then(Arc::default)?;
            files.insert(id, Arc::downgrade(&file));
            Some(file)
        })
    }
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
