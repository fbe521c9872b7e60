//! Remembers which folders a fetch creates. All calls block.
//!
//! A folder that was there keeps its mode. One that an interrupted fetch has left must get its
//! stored mode, and only this file in the target tells the two apart.

use pocketmesh_io::{
    atomic_file::{self, Access},
    files::unless_absent,
};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

const NAME: &str = ".pocketmesh-folders.part";

/// Paths inside the target, as they are stored. The target's own is empty.
pub struct Journal {
    file: PathBuf,
    created: BTreeSet<String>,
}

impl Journal {
    pub fn read(top: &Path) -> Self {
        let file = top.join(NAME);
        let created = fs::read(&file)
            .ok()
            .and_then(|it| serde_json::from_slice(&it).ok());
        Self {
            file,
            created: created.unwrap_or_default(),
        }
    }

    /// Call it before creating these folders, but for the target itself.
    pub fn add(&mut self, missing: impl Iterator<Item = String>) -> io::Result<()> {
        let before = self.created.len();
        self.created.extend(missing);
        if self.created.len() == before {
            return Ok(());
        }
        atomic_file::replace(
            &self.file,
            &serde_json::to_vec(&self.created)?,
            Access::Owner,
        )
    }

    pub fn has(&self, inside: &str) -> bool {
        self.created.contains(inside)
    }

    pub fn is_at(&self, place: &Path) -> bool {
        self.file == place
    }

    pub fn remove(&self) -> io::Result<()> {
        unless_absent(fs::remove_file(&self.file)).map(drop)
    }
}
