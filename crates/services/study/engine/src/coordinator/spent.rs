//! The holders that have reported the end of their budget. Each says so once, so an empty file in
//! the study's folder keeps it over a restart.

use super::Study;
use pocketmesh_io::{
    atomic_file::{self, Access},
    spawn_blocking,
};
use pocketmesh_types::{PeerId, limits};
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

const PREFIX: &str = "spent-";

fn mark(folder: &Path, holder: PeerId) -> PathBuf {
    folder.join(format!("{PREFIX}{holder}"))
}

/// Those that are marked in the folder of a study, which may not exist yet.
pub fn read(folder: &Path) -> BTreeSet<PeerId> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    files
        .filter_map(|file| {
            file.file_name()
                .to_str()?
                .strip_prefix(PREFIX)?
                .parse()
                .ok()
        })
        .collect()
}

pub fn clear(folder: &Path) -> io::Result<()> {
    read(folder)
        .into_iter()
        .try_for_each(|holder| atomic_file::remove(&mark(folder, holder)))
}

impl Study {
    /// If it fails, the holder must get no answer: it then reports again.
    pub(super) async fn mark_spent(&self, holder: PeerId) -> io::Result<()> {
        {
            let spent = &mut self.progress.lock().spent;
            if spent.len() >= limits::HOLDERS_MAX {
                return Ok(());
            }
            spent.insert(holder);
        }
        let path = mark(&self.folder, holder);
        spawn_blocking(move || atomic_file::replace(&path, &[], Access::Owner)).await?
    }

    pub(super) async fn unmark_spent(&self, holder: PeerId) -> io::Result<()> {
        if !self.progress.lock().spent.remove(&holder) {
            return Ok(());
        }
        let path = mark(&self.folder, holder);
        spawn_blocking(move || atomic_file::remove(&path)).await?
    }
}
