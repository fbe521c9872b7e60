//! One named map of the index. Keys and values are bytes; the keys are sorted.

use super::{Guarded, drop_guarded};

/// A tree of an [`Index`](super::Index). Cheap to clone. The index stays open while there is one.
#[derive(Debug, Clone)]
pub struct Tree {
    /// `None` while it is being dropped, and if there is no index.
    pub(super) tree: Option<sled::Tree>,
    pub(super) sled: Guarded,
}

/// Why an operation on the index failed.
#[derive(Debug, thiserror::Error)]
pub enum UseError {
    #[error(
        "failed to use the index: {0}; if this persists, remove the folder index and start the \
         daemon again: it will be rebuilt"
    )]
    Sled(#[from] sled::Error),
    #[error(
        "there is no index, because the disk was full when the daemon started; free some space and \
         restart the daemon to rebuild it"
    )]
    Absent,
    /// sled has panicked, in this call or an earlier one. If the index is damaged, the next start
    /// rebuilds it.
    #[error("the index is broken; start the daemon again to rebuild it")]
    Broken,
}

impl Tree {
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, UseError> {
        self.run(|tree| Ok(tree.get(key)?.map(|value| value.to_vec())))
    }

    /// Sets the value of `key`. It is on disk within half a second, or after a flush.
    pub fn put(&self, key: &[u8], value: &[u8]) -> Result<(), UseError> {
        self.change(|tree| Ok(tree.insert(key, value)?.is_none_or(|old| old != value)))
    }

    pub fn remove(&self, key: &[u8]) -> Result<(), UseError> {
        self.change(|tree| Ok(tree.remove(key)?.is_some()))
    }

    /// All pairs whose key begins with `prefix`, sorted by key. Reads lazily, and ends after an
    /// error.
    pub fn scan_prefix(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), UseError>> + use<'_> {
        let mut entries = self.run(|tree| Ok(tree.scan_prefix(prefix))).map_err(Some);
        std::iter::from_fn(move || {
            let entry = match &mut entries {
                Ok(iterator) => self
                    .sled
                    .guard(|| iterator.next().transpose())
                    .transpose()?,
                Err(error) => Err(error.take()?),
            };
            if entry.is_err() {
                entries = Err(None);
            }
            Some(entry.map(|(key, value)| (key.to_vec(), value.to_vec())))
        })
    }

    /// Removes all pairs.
    pub fn clear(&self) -> Result<(), UseError> {
        self.change(|tree| tree.clear().map(|()| true))
    }

    /// Runs `call`, which returns whether it changed the tree. Without an index this does nothing.
    fn change(&self, call: impl FnOnce(&sled::Tree) -> sled::Result<bool>) -> Result<(), UseError> {
        match self.run(call) {
            Ok(true) => self.sled.flusher.on_change(),
            Ok(false) | Err(UseError::Absent) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn run<T>(&self, call: impl FnOnce(&sled::Tree) -> sled::Result<T>) -> Result<T, UseError> {
        let tree = self.tree.as_ref().ok_or(UseError::Absent)?;
        self.sled.guard(|| call(tree))
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        drop_guarded(self.tree.take());
    }
}
