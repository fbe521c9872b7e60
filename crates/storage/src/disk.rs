//! A folder whose files are whole or absent after any crash.

use crate::format::block::{self, GROUP_BYTES, HASH_BYTES};
use pocketmesh_io::{
    atomic_file::{self, Access, PendingFile},
    files::unless_absent,
};
use pocketmesh_types::{Hash, limits};
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::HashMap,
    fs::{self, File},
    io::{self, Write},
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};

/// A folder with blocks under their hashes, and CBOR values under other names. All calls block.
#[derive(Debug, Clone)]
pub struct Folder(Arc<Path>);

impl Folder {
    pub fn new(path: PathBuf) -> Self {
        Self(path.into())
    }

    /// The folder of a file, and its name there.
    pub fn split(file: &Path) -> (Self, String) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        (Self::new(file.with_file_name("")), name.into_owned())
    }

    pub fn path(&self, name: impl ToString) -> PathBuf {
        self.0.join(name.to_string())
    }

    pub fn child(&self, name: impl ToString) -> Self {
        Self::new(self.path(name))
    }

    /// Creates the folder and those above it, for their owner alone.
    pub fn create(&self) -> io::Result<()> {
        atomic_file::create_folder(&self.0)
    }

    /// Makes the names in the folder durable.
    pub fn sync(&self) -> io::Result<()> {
        atomic_file::sync_folder(&self.0)
    }

    /// The sorted names that parse as `T`. A missing folder has none.
    pub fn list<T: FromStr + Ord>(&self) -> io::Result<Vec<T>> {
        let mut names = Vec::new();
        for entry in unless_absent(fs::read_dir(&self.0))?.into_iter().flatten() {
            names.extend(entry?.file_name().to_string_lossy().parse::<T>().ok());
        }
        names.sort();
        Ok(names)
    }

    /// Removes what a crash has left unfinished. Nobody may write meanwhile.
    pub fn tidy(&self) -> io::Result<()> {
        let names = self.list::<String>()?.into_iter();
        names
            .filter(|name| name.starts_with(PendingFile::PREFIX))
            .try_for_each(|name| self.remove(name))
    }

    /// Removes a file if it exists. A crash may undo the removal.
    pub fn remove(&self, name: impl ToString) -> io::Result<()> {
        unless_absent(fs::remove_file(self.path(name))).map(drop)
    }

    pub fn remove_all(&self) -> io::Result<()> {
        unless_absent(fs::remove_dir_all(&self.0)).map(drop)
    }

    /// A file that vanishes unless it is passed to [`finish`](Self::finish).
    pub fn begin(&self) -> io::Result<PendingFile> {
        PendingFile::new_in(&self.0, Access::Owner)
    }

    /// Appends `rest`, and makes the file durable under its name.
    pub fn finish(
        &self,
        mut file: PendingFile,
        rest: &[u8],
        name: impl ToString,
    ) -> io::Result<()> {
        file.write_all(rest)?;
        file.commit(&self.path(name))
    }

    /// Replaces a value durably.
    pub fn save(&self, name: impl ToString, value: &impl Serialize) -> io::Result<()> {
        self.finish(self.begin()?, &cbor::encode(value), name)
    }

    /// Reads a value. A missing file is `None`, and a damaged one [`io::ErrorKind::InvalidData`].
    pub fn load<T: Serialize + DeserializeOwned>(
        &self,
        name: impl ToString,
    ) -> io::Result<Option<T>> {
        let path = self.path(name);
        let decode = |bytes: Vec<u8>| cbor::decode(&bytes, usize::MAX).map_err(|_| damaged(&path));
        unless_absent(fs::read(&path))?.map(decode).transpose()
    }

    /// Like [`load`](Self::load), but a value that fails `is_valid` is damaged too.
    pub fn load_valid<T: Serialize + DeserializeOwned>(
        &self,
        name: impl ToString,
        is_valid: impl FnOnce(&T) -> bool,
    ) -> io::Result<Option<T>> {
        let loaded: Option<T> = self.load(name.to_string())?;
        if loaded.as_ref().is_none_or(is_valid) {
            Ok(loaded)
        } else {
            Err(damaged(&self.path(name)))
        }
    }

    /// The length of each block.
    pub fn blocks(&self) -> io::Result<HashMap<Hash, u64>> {
        let measure = |hash| Ok((hash, block::len_in(fs::metadata(self.path(hash))?.len())));
        self.list()?.into_iter().map(measure).collect()
    }

    /// Stores a block durably, and returns its name.
    pub fn put(&self, bytes: &[u8]) -> io::Result<Hash> {
        let list = block::list(bytes);
        let hash = Hash::of(&list);
        let mut file = self.begin()?;
        file.write_all(bytes)?;
        self.finish(file, &list, hash)?;
        Ok(hash)
    }

    /// Reads and verifies a block. A damaged one is `None`, but stays: its other groups may be
    /// the last of their kind.
    pub fn get(&self, hash: Hash) -> io::Result<Option<Vec<u8>>> {
        let Some(mut bytes) = unless_absent(fs::read(self.path(hash)))? else {
            return Ok(None);
        };
        let list = bytes.split_off(block::len_in(bytes.len() as u64) as usize);
        let computed = block::list(&bytes);
        if Hash::of(&computed) != hash {
            tracing::warn!("{}", damaged(&self.path(hash)));
            return Ok(None);
        }
        // Damage to the list alone would fail every read, and the bytes give it back.
        if computed != list {
            self.put(&bytes)?;
        }
        Ok(Some(bytes))
    }

    /// Returns a block's length, and these groups followed by its list. It verifies nothing.
    pub fn read(&self, hash: Hash, groups: Range<u32>) -> io::Result<(u64, Vec<u8>)> {
        let file = File::open(self.path(hash))?;
        let len = block::len_in(file.metadata()?.len()).min(limits::COMMIT_BYTES_MAX);
        let range = block::bytes_of(&groups, len);
        let wanted = (range.end - range.start) as usize;
        let mut bytes = vec![0; wanted + (len.div_ceil(GROUP_BYTES) * HASH_BYTES) as usize];
        let (data, list) = bytes.split_at_mut(wanted);
        file.read_exact_at(data, range.start)?;
        file.read_exact_at(list, len)?;
        Ok((len, bytes))
    }
}

pub fn damaged(path: &Path) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("{} is damaged", path.display()),
    )
}
