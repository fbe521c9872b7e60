//! Files that are served as blobs from where they lie, without a copy in a store.
//! specs/protocol/blobs.md §2.
//!
//! Their owner may change them at any time. So every answer is verified before it leaves, and a
//! file that no longer matches counts as missing.

use super::{
    CHUNK_BYTES,
    catalogue::has_tree,
    read_up_to,
    response::{Response, Selection},
};
use crate::{
    buffers::{Buffer, Buffers},
    tree::{self, Builder},
};
use pocketmesh_io::is_shortage;
use pocketmesh_types::{BlobId, Output};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read, Write},
    ops::Range,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};
use tempfile::NamedTempFile;

/// A folder with the inner hashes of such files. A lost or damaged tree is computed again.
#[derive(Debug, Clone)]
pub struct HashTrees(PathBuf);

impl HashTrees {
    /// The folder is created with the first tree.
    pub fn new(folder: PathBuf) -> Self {
        Self(folder)
    }

    /// Hashes all that `reader` yields, and keeps the tree if the blob needs one.
    pub fn hash(&self, reader: &mut impl Read) -> io::Result<Output> {
        let mut builder = Builder::new();
        let mut chunk = vec![0; CHUNK_BYTES];
        let mut tree = None;
        let mut len = 0;
        while let count @ 1.. = read_up_to(reader, &mut chunk)? {
            builder.update(&chunk[..count]);
            len += count as u64;
            if tree.is_none() && has_tree(len) {
                fs::create_dir_all(&self.0)?;
                tree = Some(NamedTempFile::new_in(&self.0)?);
            }
            if let Some(tree) = &mut tree
                && builder.pairs_bytes() > CHUNK_BYTES
            {
                tree.write_all(&builder.take_pairs())?;
            }
        }
        let id = builder.finish();
        if let Some(mut tree) = tree {
            tree.write_all(&builder.take_pairs())?;
            tree.persist(self.path(id))?;
        }
        Ok(Output { id, len })
    }

    /// Counts a use of a blob's tree. Returns `false` if it needs one, and has none.
    pub fn renew(&self, blob: Output) -> bool {
        let touch = || File::open(self.path(blob.id))?.set_modified(SystemTime::now());
        !has_tree(blob.len) || touch().is_ok()
    }

    /// Removes the trees that have been neither written nor renewed for so long.
    pub fn remove_unused(&self, time: Duration) -> io::Result<()> {
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let modified = entry.metadata().and_then(|about| about.modified());
            if modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > time)) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    fn path(&self, id: BlobId) -> PathBuf {
        self.0.join(id.to_string())
    }
}

/// A fixed set of such files. Clones share it.
#[derive(Debug, Clone)]
pub struct InPlace(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The length of each blob, and the files that had its bytes.
    blobs: BTreeMap<BlobId, (u64, Vec<PathBuf>)>,
    trees: HashTrees,
    /// The files whose hash has proved to be another, each with the time of its last change then.
    /// Held while a file is hashed, so that many requests cause one reading.
    changed: Mutex<BTreeMap<PathBuf, (i64, i64)>>,
    buffers: Buffers,
}

impl InPlace {
    /// The files at these paths, each with what [`HashTrees::hash`] has said of it.
    pub fn new(trees: HashTrees, files: impl IntoIterator<Item = (PathBuf, Output)>) -> Self {
        let mut blobs = BTreeMap::new();
        for (path, Output { id, len }) in files {
            let (_, paths) = blobs.entry(id).or_insert((len, Vec::new()));
            paths.push(path);
        }
        Self(Arc::new(Inner {
            blobs,
            trees,
            changed: Mutex::default(),
            buffers: Buffers::default(),
        }))
    }

    /// Opens the files that may still have a blob's bytes, because they have its length. Fails only
    /// in a shortage, which says nothing about a file.
    pub fn files_of(&self, id: BlobId) -> impl Iterator<Item = io::Result<(&Path, File)>> {
        let blob = self.0.blobs.get(&id).into_iter();
        let files = blob.flat_map(|(len, paths)| paths.iter().map(|path| (path.as_path(), *len)));
        files.filter_map(|(path, len)| match open_with_len(path, len) {
            Err(error) if !is_shortage(&error) => None,
            opened => Some(opened.map(|file| (path, file))),
        })
    }

    pub(crate) fn len(&self, id: BlobId) -> Option<u64> {
        self.0.blobs.get(&id).map(|(len, _)| *len)
    }

    /// Answers a request as a store does. Blocks.
    pub(crate) fn respond(
        &self,
        id: BlobId,
        max_bytes: u64,
        selection: Selection,
    ) -> io::Result<Response> {
        let Some(len) = self.len(id) else {
            return Ok(Response::NotHere);
        };
        if len > max_bytes {
            return Ok(Response::TooLong(len));
        }
        let Some(groups) = selection.groups(len) else {
            return Ok(Response::whole(len));
        };
        for opened in self.files_of(id) {
            let (path, file) = opened?;
            if let Some(encoded) = self.encode(Output { id, len }, path, &file, &groups)? {
                return Ok(Response::Given { len, encoded });
            }
        }
        Ok(Response::NotHere)
    }

    /// `None` if the file has changed.
    fn encode(
        &self,
        blob: Output,
        path: &Path,
        file: &File,
        groups: &Range<u32>,
    ) -> io::Result<Option<Buffer>> {
        let Output { id, len } = blob;
        let Inner { trees, buffers, .. } = &*self.0;
        if !has_tree(len) {
            return tree::encode_small(id, len, groups, file, buffers);
        }
        let with_tree = || {
            let outboard = File::open(trees.path(id)).map_err(tree::EncodeError::Io)?;
            let mut encoded = buffers.take(tree::encoded_bytes(len, groups));
            tree::encode(id, len, groups, file, outboard, &mut encoded).map(|()| encoded)
        };
        if let Ok(encoded) = with_tree() {
            return Ok(Some(encoded));
        }
        // Reading the whole file tells whether it or its tree is wrong, and writes a new tree.
        let changed = self.0.changed.lock();
        let mut changed = changed.unwrap_or_else(PoisonError::into_inner);
        if let Ok(encoded) = with_tree() {
            return Ok(Some(encoded));
        }
        let about = file.metadata()?;
        let time = (about.ctime(), about.ctime_nsec());
        if changed.get(path) == Some(&time) || trees.hash(&mut file.take(len))? != blob {
            changed.insert(path.into(), time);
            return Ok(None);
        }
        with_tree().map(Some).map_err(io::Error::other)
    }
}

/// Looks first, because opening a pipe would wait for its other end.
fn open_with_len(path: &Path, len: u64) -> io::Result<File> {
    let about = path.metadata()?;
    if !about.is_file() || about.len() != len {
        return Err(io::ErrorKind::InvalidData.into());
    }
    File::open(path)
}
