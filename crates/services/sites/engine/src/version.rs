//! The files of a site at one time.

use crate::{
    Content, Error, Result, Sandboxed,
    additions::{self, Additions},
    links::Links,
    rules::Rules,
    shelf::{Pin, Shelf},
    supply::Supply,
};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_blobs::{Progress, Store, own_order};
use pocketmesh_io::blocking;
use pocketmesh_types::{BlobId, Output, Tree, limits};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::OnceCell;
use unicode_normalization::{UnicodeNormalization, is_nfc};

/// The line to each provider admits fewer requests if it is slow.
const FETCHES_AT_ONCE: usize = 16;
/// What a file system gives to the smallest file.
const PAGE_BYTES: u64 = 4096;

/// An immutable list of files. It pins their blobs while it exists.
pub struct Version {
    pub content: Content,
    /// The owner's files, and the additions.
    pub files: BTreeMap<String, Output>,
    /// How many of them are the owner's.
    pub own_count: usize,
    pub additions: Additions,
    /// The first request reads them.
    pub(crate) rules: OnceCell<Rules>,
    /// The paths with decomposed accents, as macOS writes them, by the form that people type.
    decomposed: BTreeMap<String, String>,
    sandboxed: OnceCell<Sandboxed>,
    store: Store,
    /// The lengths of the files and the trees.
    blobs: BTreeMap<BlobId, u64>,
    pub pin: Pin,
    arriving: Mutex<BTreeMap<BlobId, Arc<Progress>>>,
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("the list of the site's files is invalid: {why}"))
}

impl Version {
    /// Reads the trees from the disk, and counts the bytes anew.
    pub async fn read(shelf: &Shelf, content: Content) -> Result<Arc<Self>> {
        let mut version = Self {
            content,
            files: BTreeMap::new(),
            own_count: 0,
            additions: Additions::default(),
            rules: OnceCell::new(),
            decomposed: BTreeMap::new(),
            sandboxed: OnceCell::new(),
            store: shelf.store.clone(),
            blobs: BTreeMap::new(),
            pin: shelf.pin(),
            arriving: Mutex::default(),
        };
        blocking(move || version.read_trees().map(|()| Arc::new(version))).await
    }

    fn read_trees(&mut self) -> Result<()> {
        self.content.bytes = 0;
        for tree in self.content.trees.clone() {
            self.count(tree)?;
            let text = self
                .store
                .get(tree.id, tree.len.min(limits::TREE_BYTES_MAX))?;
            for file in Tree::from_text(str::from_utf8(&text).map_err(invalid)?)
                .map_err(invalid)?
                .files()
            {
                self.count(file.content)?;
                if self.files.insert(file.path.clone(), file.content).is_some()
                    || self.files.len() > limits::SITE_FILES_MAX
                {
                    return Err(invalid("it has a path twice, or too many"));
                }
            }
        }
        self.own_count = self.own_files().count();
        self.additions = Additions::among(&self.files);
        let decomposed = self.files.keys().filter(|path| !is_nfc(path));
        self.decomposed = decomposed
            .map(|path| (path.nfc().collect(), path.clone()))
            .collect();
        Ok(())
    }

    fn count(&mut self, blob: Output) -> Result<()> {
        match self.blobs.insert(blob.id, blob.len) {
            None if blob.len <= limits::SHARED_FILE_BYTES_MAX => {
                self.content.bytes += blob.len.max(1).next_multiple_of(PAGE_BYTES);
                self.pin.add(blob.id);
                Ok(())
            }
            Some(len) if len == blob.len => Ok(()),
            _ => Err(invalid("a file is too long, or has two lengths")),
        }
    }

    /// Fetches the trees, and none of the files.
    pub async fn fetch(
        shelf: &Shelf,
        links: &Links,
        content: &Content,
        from: &Supply,
    ) -> Result<Arc<Self>> {
        let pin = shelf.pin();
        for &tree in &content.trees {
            if tree.len > limits::TREE_BYTES_MAX {
                return Err(invalid("it is too long"));
            }
            pin.add(tree.id);
            shelf.fetch(links, tree, from, Arc::default()).await?;
        }
        let version = Self::read(shelf, content.clone()).await?;
        if version.content == *content {
            Ok(version)
        } else {
            Err(invalid("the head states another size"))
        }
    }

    /// The files without the additions.
    pub fn own_files(&self) -> impl Iterator<Item = (&String, &Output)> {
        self.files
            .iter()
            .filter(|(path, _)| !path.starts_with(additions::FOLDER))
    }

    /// The file at a path, however the accents of either are composed.
    pub fn file(&self, path: &str) -> Option<(&String, &Output)> {
        self.files.get_key_value(path).or_else(|| {
            let composed = String::from_iter(path.nfc());
            self.files
                .get_key_value(self.decomposed.get(&composed).unwrap_or(&composed))
        })
    }

    /// How it does without an origin of its own. The files have to be here.
    pub async fn sandboxed(self: &Arc<Self>) -> Sandboxed {
        let this = Arc::clone(self);
        let judge = || blocking(move || Sandboxed::judge(&this, &this.store));
        *self.sandboxed.get_or_init(judge).await
    }

    /// The same, if anybody has asked before.
    pub fn known_sandboxed(&self) -> Option<Sandboxed> {
        self.sandboxed.get().copied()
    }

    /// Whether this blob is one of its files or trees.
    pub fn names(&self, id: BlobId) -> bool {
        self.blobs.contains_key(&id)
    }

    pub fn blobs(&self) -> impl Iterator<Item = Output> {
        self.blobs.iter().map(|(&id, &len)| Output { id, len })
    }

    pub fn lacking(&self, shelf: &Shelf) -> Vec<Output> {
        self.blobs().filter(|&blob| !shelf.has(blob)).collect()
    }

    /// The bytes that are still to come.
    pub fn left(&self, shelf: &Shelf) -> u64 {
        let all: u64 = self
            .lacking(shelf)
            .iter()
            .map(|blob| blob.len.max(PAGE_BYTES))
            .sum();
        let arrived: u64 = self.arriving.lock().values().map(|it| it.arrived()).sum();
        // Zero would say that all files are stored.
        all.saturating_sub(arrived).max(all.min(1))
    }

    /// Fetches these files. Those that have arrived stay, even if it fails or is cancelled.
    pub async fn fill(
        &self,
        shelf: &Shelf,
        links: &Links,
        files: Vec<Output>,
        from: &Supply,
    ) -> Result<()> {
        self.arriving.lock().clear();
        let fetch = |file: Output| async move {
            self.pin.add(file.id);
            let progress = Arc::<Progress>::default();
            self.arriving.lock().insert(file.id, Arc::clone(&progress));
            shelf.fetch(links, file, from, progress).await?;
            self.arriving.lock().remove(&file.id);
            if shelf.has(file) {
                Ok(())
            } else {
                Err(invalid("a file has another length"))
            }
        };
        stream::iter(own_order(files))
            .map(fetch)
            .buffer_unordered(FETCHES_AT_ONCE)
            .try_collect()
            .await
    }
}
