//! Judges the lookups of a detached step, which runs in a copy of some of its owner's files.
//!
//! The copy also has the names at the top of the owner's folder. A step that has looked below one of
//! them cannot be judged, and so fails. Nothing outside the copy is looked at: that would tell a guest
//! what its custodian has.

use pocketmesh_cli::outcome::Error;
use pocketmesh_types::Lookups;
use std::collections::BTreeSet;
use std::{fs, io};

/// The file of the copy that has those names, as a list in JSON.
pub const NAMES: &str = ".pocketmesh-names.json";

/// The names at the top of the owner's folder, and of its copy.
pub struct CopiedFolder(BTreeSet<String>);

/// The content of [`NAMES`] for the current folder.
pub fn names_here() -> Result<Vec<u8>, Error> {
    serde_json::to_vec(&names().map_err(Error::failed)?).map_err(Error::failed)
}

fn names() -> io::Result<BTreeSet<String>> {
    let name = |entry: fs::DirEntry| entry.file_name().display().to_string();
    fs::read_dir(".")?.map(|entry| entry.map(name)).collect()
}

impl CopiedFolder {
    /// The copy is the current folder.
    pub fn open() -> Result<Self, Error> {
        let mut all = names().map_err(Error::failed)?;
        if all.remove(NAMES) {
            let text = fs::read(NAMES).map_err(Error::failed)?;
            all.extend(serde_json::from_slice::<Vec<String>>(&text).map_err(Error::failed)?);
        }
        Ok(Self(all))
    }

    /// Why a task with these lookups has no result, if that is so.
    pub fn miss(&self, lookups: &Lookups) -> Option<String> {
        let missed = [&lookups.opened, &lookups.tested, &lookups.removed].into_iter();
        let mut paths = missed.flatten().chain(lookups.listed.keys());
        let what = match paths.find(|path| self.may_have(path)) {
            Some(path) => format!("{path:?}"),
            None if lookups.is_incomplete => "too many paths".into(),
            None => return None,
        };
        Some(format!(
            "it has looked for {what}, and a detached step cannot tell what you have there: leave \
             out --detach"
        ))
    }

    fn may_have(&self, path: &str) -> bool {
        // `/in` stands for the folder of a script.
        let paths = [path, path.strip_prefix("in/").unwrap_or(path)];
        let mut tops = paths.into_iter().filter_map(|path| path.split('/').next());
        tops.any(|top| matches!(top, "." | "..") || self.0.contains(top))
    }
}
