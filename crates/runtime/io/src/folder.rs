//! A folder whose files are whole or absent after any crash.

use crate::{
    atomic_file::{self, Access, PendingFile},
    files::unless_absent,
};
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    str::FromStr,
    sync::Arc,
};

/// A folder with a CBOR value in each file. All calls block.
///
/// Unlike a [`StateFile`](crate::StateFile), a value has no default, and damage is always an error.
#[derive(Debug, Clone)]
pub struct Folder(Arc<Path>);

impl Folder {
    /// Does not touch the disk.
    pub fn new(path: PathBuf) -> Self {
        Self(path.into())
    }

    /// The folder of a file, and its name there.
    pub fn split(file: &Path) -> (Self, String) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        (Self::new(file.with_file_name("")), name.into_owned())
    }

    /// Where the file with this name is, or would be.
    pub fn path(&self, name: impl ToString) -> PathBuf {
        self.0.join(name.to_string())
    }

    /// A folder inside this one. It need not exist.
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

    /// Removes the folder with all that is in it, if it exists.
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
        let name = name.to_string();
        let decode =
            |bytes: Vec<u8>| cbor::decode(&bytes, usize::MAX).map_err(|_| self.damaged(&name));
        unless_absent(fs::read(self.path(&name)))?
            .map(decode)
            .transpose()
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
            Err(self.damaged(name))
        }
    }

    /// The error for a file whose contents make no sense.
    pub fn damaged(&self, name: impl ToString) -> io::Error {
        let message = format!("{} is damaged", self.path(name).display());
        io::Error::new(io::ErrorKind::InvalidData, message)
    }
}
