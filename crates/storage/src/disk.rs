//! A folder whose files are whole or absent after any crash.

use crate::format::block::{self, GROUP_BYTES, HASH_BYTES};
use pocketmesh_types::{Hash, limits};
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    collections::HashMap,
    fs::{self, DirBuilder, File},
    io::{self, Write},
    ops::Range,
    os::unix::fs::{DirBuilderExt, FileExt},
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};
use tempfile::NamedTempFile;

/// How the names of unfinished files begin.
const TEMPORARY: &str = ".tmp";

/// It holds blocks under their hashes, and small values under other names. All calls block.
#[derive(Debug, Clone)]
pub struct Folder(Arc<Path>);

impl Folder {
    pub fn new(path: PathBuf) -> Self {
        Self(path.into())
    }

    pub fn path(&self, name: impl ToString) -> PathBuf {
        self.0.join(name.to_string())
    }

    pub fn child(&self, name: impl ToString) -> Self {
        Self::new(self.path(name))
    }

    /// Creates the folder and those above it, for their owner alone.
    pub fn create(&self) -> io::Result<()> {
        let Some(parent) = self.0.parent().filter(|_| !self.0.exists()) else {
            return Ok(());
        };
        let parent = Self::new(parent.into());
        parent.create()?;
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.0)?;
        parent.sync()
    }

    /// Makes the names in the folder durable.
    pub fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    /// The names that parse, in their order.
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
            .filter(|name| name.starts_with(TEMPORARY))
            .try_for_each(|name| self.remove(name))
    }

    pub fn remove(&self, name: impl ToString) -> io::Result<()> {
        unless_absent(fs::remove_file(self.path(name))).map(drop)
    }

    pub fn remove_all(&self) -> io::Result<()> {
        unless_absent(fs::remove_dir_all(&self.0)).map(drop)
    }

    /// A file that vanishes unless it is passed to [`finish`](Self::finish).
    pub fn begin(&self) -> io::Result<NamedTempFile> {
        NamedTempFile::with_prefix_in(TEMPORARY, &self.0)
    }

    /// Appends `rest`, and makes the file durable under its name.
    pub fn finish(
        &self,
        mut file: NamedTempFile,
        rest: &[u8],
        name: impl ToString,
    ) -> io::Result<()> {
        file.write_all(rest)?;
        file.as_file().sync_data()?;
        file.persist(self.path(name))?;
        self.sync()
    }

    pub fn save(&self, name: impl ToString, value: &impl Serialize) -> io::Result<()> {
        self.finish(self.begin()?, &cbor::encode(value), name)
    }

    pub fn load<T: Serialize + DeserializeOwned>(
        &self,
        name: impl ToString,
    ) -> io::Result<Option<T>> {
        let path = self.path(name);
        let decode = |bytes: Vec<u8>| cbor::decode(&bytes, usize::MAX).map_err(|_| damaged(&path));
        unless_absent(fs::read(&path))?.map(decode).transpose()
    }

    /// The length of each block.
    pub fn blocks(&self) -> io::Result<HashMap<Hash, u64>> {
        let measure = |hash| Ok((hash, block::len_in(fs::metadata(self.path(hash))?.len())));
        self.list()?.into_iter().map(measure).collect()
    }

    pub fn put(&self, bytes: &[u8]) -> io::Result<Hash> {
        let list = block::list(bytes);
        let hash = Hash::of(&list);
        let mut file = self.begin()?;
        file.write_all(bytes)?;
        self.finish(file, &list, hash)?;
        Ok(hash)
    }

    /// Reads and verifies a block. One that is damaged is removed, so that it is sent again.
    pub fn get(&self, hash: Hash) -> io::Result<Option<Vec<u8>>> {
        let Some(mut bytes) = unless_absent(fs::read(self.path(hash)))? else {
            return Ok(None);
        };
        let list = bytes.split_off(block::len_in(bytes.len() as u64) as usize);
        if Hash::of(&list) == hash && block::list(&bytes) == list {
            return Ok(Some(bytes));
        }
        tracing::warn!("{}: it is removed", damaged(&self.path(hash)));
        self.remove(hash).map(|()| None)
    }

    /// The length of a block, and those of these groups that it has, followed by its list.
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

pub fn unless_absent<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
