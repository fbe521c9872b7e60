//! Trees of files in the blob store. The list of a tree and its files are ordinary blobs.

use pocketmesh_blobs::{Store, store::GetError};
use pocketmesh_native::Changes;
use pocketmesh_types::tree::{Tree, TreeError};
use pocketmesh_types::{BlobId, Folder, Hash, Lookups, Output, limits};
use std::io;

/// Why a tree cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The list is not available.
    #[error(transparent)]
    Blob(#[from] GetError),
    #[error("blob {0} is not a list of files: it is not text")]
    Text(BlobId),
    /// The blob is not a valid list.
    #[error("blob {0} is not a list of files: {1}")]
    List(BlobId, TreeError),
}

impl From<ReadError> for io::Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Blob(error) => error.into(),
            ReadError::Text(_) | ReadError::List(..) => {
                Self::new(io::ErrorKind::InvalidData, error)
            }
        }
    }
}

/// Reads the tree of a list. Its files may be missing.
pub fn read(store: &Store, list: Output) -> Result<Tree, ReadError> {
    if list.len == 0 {
        return Ok(Tree::default());
    }
    let bytes = store.get(list.id, list.len.min(limits::TREE_BYTES_MAX))?;
    let text = str::from_utf8(&bytes).map_err(|_| ReadError::Text(list.id))?;
    Tree::from_text(text).map_err(|error| ReadError::List(list.id, error))
}

/// The same for a list that may also be that of a native task's folder.
pub fn read_folder(store: &Store, list: Output) -> Result<Folder, ReadError> {
    if list.len == 0 {
        return Ok(Folder::default());
    }
    let bytes = store.get(list.id, list.len.min(limits::FOLDER_LIST_BYTES_MAX))?;
    let text = str::from_utf8(&bytes).map_err(|_| ReadError::Text(list.id))?;
    Folder::from_text(text).map_err(|error| ReadError::List(list.id, error))
}

/// The number of entries in a task's outputs, without the files in which we describe its run.
pub fn count_left(outputs: &Folder) -> u64 {
    Lookups::files_besides(outputs) - u64::from(outputs.entries().contains_key(Changes::FILE))
}

/// The files of a tree or a folder. None if its list cannot be read.
pub fn contents(store: &Store, list: Output) -> Vec<Output> {
    read_folder(store, list).map_or(Vec::new(), |folder| folder.contents().collect())
}

/// Whether the list and all of its files are stored.
pub fn is_whole(store: &Store, list: Output) -> bool {
    let is_stored = |content: Output| store.len(content.id) == Some(content.len);
    read_folder(store, list).is_ok_and(|folder| folder.contents().all(is_stored))
}

/// Pins the list and all of its files for `owner`.
pub fn pin(store: &Store, list: Output, owner: Hash) {
    if list.len == 0 {
        return;
    }
    store.pin(list.id, owner);
    for content in contents(store, list) {
        store.pin(content.id, owner);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::tree::File;

    #[test]
    fn only_the_exact_text_of_a_tree_is_a_valid_list() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 20).expect("a store");
        let keep = |bytes: &[u8]| {
            store.put(bytes).expect("stored");
            Output::of(bytes)
        };
        let tree = Tree::new(vec![File {
            path: "a\u{fffd}".into(),
            content: Output::of(b"a"),
        }])
        .expect("a tree");
        let text = tree.to_text();
        assert_eq!(read(&store, keep(text.as_bytes())).expect("a list"), tree);
        assert_eq!(
            read(&store, Output::of(b"")).expect("no list"),
            Tree::default()
        );
        // An invalid byte must not be read as the replacement character that usually stands for it.
        let (before, after) = text.split_once('\u{fffd}').expect("the letter");
        let torn = [before.as_bytes(), b"\xff", after.as_bytes()].concat();
        assert!(matches!(read(&store, keep(&torn)), Err(ReadError::Text(_))));
        assert!(matches!(
            read(&store, keep(b"no list\n")),
            Err(ReadError::List(..))
        ));
    }
}
