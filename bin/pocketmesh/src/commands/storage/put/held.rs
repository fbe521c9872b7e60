//! Keeps an unattended `put` from removing files that may have vanished by accident.
//!
//! Nobody may read its warning before the removed files have expired. The doubt must also outlast
//! the run: once that has stored new files or a new source, the next run sees nothing unusual.

use super::plan::Plan;
use pocketmesh_io::{
    atomic_file::{self, Access},
    files::unless_absent,
};
use pocketmesh_node::HELD_REMOVALS;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

const STILL_GONE: &str =
    "files that vanished earlier are still gone, and wait for your own `storage put --delete`";

/// The paths below one stored folder that only the owner may remove. All calls block.
pub struct Held {
    file: PathBuf,
    paths: BTreeSet<String>,
}

impl Held {
    /// Takes all removals out of `plan` if it has a doubt, or would remove a held path. A doubt
    /// holds all paths that are gone, each until it is back in the source, or no longer stored.
    pub fn apply(data_folder: &Path, top: &str, plan: &mut Plan) -> Self {
        let name = blake3::hash(top.as_bytes()).to_string();
        let file = HELD_REMOVALS.path(data_folder).join(name);
        // A damaged file may have named any of them.
        let mut paths = read(&file).unwrap_or_else(|_| plan.gone.clone());
        paths.retain(|path| plan.gone.contains(path));
        if !plan.doubts.is_empty() {
            paths.clone_from(&plan.gone);
        } else if plan.removals().any(|path| paths.contains(path)) {
            plan.doubts.push(STILL_GONE.into());
        }
        if !plan.doubts.is_empty() && plan.removals().next().is_some() {
            plan.deleted.clear();
            plan.displaced.clear();
            plan.doubts[0] += ", so nothing is removed";
        }
        Self { file, paths }
    }

    /// Call it before the run stores anything.
    pub fn save(&self) -> io::Result<()> {
        if self.paths.is_empty() {
            return unless_absent(fs::remove_file(&self.file)).map(drop);
        }
        self.file.parent().map_or(Ok(()), fs::create_dir_all)?;
        let bytes = serde_json::to_vec(&self.paths)?;
        atomic_file::replace(&self.file, &bytes, Access::Owner)
    }
}

fn read(file: &Path) -> io::Result<BTreeSet<String>> {
    match unless_absent(fs::read(file))? {
        Some(bytes) => Ok(serde_json::from_slice(&bytes)?),
        None => Ok(BTreeSet::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of removals that a run makes, if these paths are gone.
    fn removed(folder: &Path, gone: &[&str], has_doubt: bool) -> usize {
        let gone = Vec::from_iter(gone.iter().map(ToString::to_string));
        let mut plan = Plan {
            gone: gone.iter().cloned().collect(),
            deleted: gone,
            doubts: Vec::from_iter(has_doubt.then(|| "many are gone".into())),
            ..Plan::default()
        };
        Held::apply(folder, "top/", &mut plan).save().unwrap();
        plan.removals().count()
    }

    #[test]
    fn a_removal_stays_held_until_its_files_are_back_or_removed() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        assert_eq!(removed(folder, &["a", "b"], true), 0);
        assert_eq!(removed(folder, &["a", "b", "c"], false), 0);
        assert_eq!(removed(folder, &["c"], false), 1);
        assert_eq!(removed(folder, &["a"], false), 1);
    }

    #[test]
    fn a_damaged_file_holds_every_removal() {
        let folder = tempfile::tempdir().unwrap();
        let file = Held::apply(folder.path(), "top/", &mut Plan::default()).file;
        assert_eq!(removed(folder.path(), &["a"], true), 0);
        fs::write(file, "").unwrap();
        assert_eq!(removed(folder.path(), &["b"], false), 0);
    }
}
