//! What a sandboxed task has looked for in its working folder and not found, and what it has listed.
//! Only the job's owner can tell whether a local run would have found more.
//! specs/protocol/working-folder.md §3.

use crate::Folder;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The lookups of one task. Paths are relative to its working folder, and may begin with `..`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Lookups {
    /// The task wanted to read these, append to them, or move them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub opened: BTreeSet<String>,
    /// It only asked whether these exist.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tested: BTreeSet<String>,
    /// It wanted to remove these, and has put nothing in their place.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub removed: BTreeSet<String>,
    /// The folders that it has listed, with the names that it saw first. The working folder is `.`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub listed: BTreeMap<String, BTreeSet<String>>,
    /// Whether there were more than a task may record.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_incomplete: bool,
}

impl Lookups {
    /// The file of an outcome that has them, unless there are none.
    pub const FILE: &str = ".pocketmesh-lookups";
    /// The longest text. It has room for a listing of all the files that a job can have.
    pub const BYTES_MAX: usize = 512 << 10;

    /// The number of entries in the list of a task's outputs, without the file of its lookups.
    pub fn files_besides(list: &Folder) -> u64 {
        let paths = list.entries().keys();
        paths.filter(|path| *path != Self::FILE).count() as u64
    }

    /// One line for each path, with tabs between its words. No path has a control character.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for (kind, paths) in [
            ("opened\t", &self.opened),
            ("tested\t", &self.tested),
            ("removed\t", &self.removed),
        ] {
            text.extend(paths.iter().flat_map(|path| [kind, path, "\n"]));
        }
        for (path, names) in &self.listed {
            text.extend(["listed\t", path]);
            text.extend(names.iter().flat_map(|name| ["\t", name]));
            text.push('\n');
        }
        if self.is_incomplete {
            text += "incomplete\n";
        }
        text
    }

    /// Reads what a worker has sent. A line that means nothing makes the lookups incomplete.
    pub fn from_text(text: &str) -> Self {
        let mut lookups = Self::default();
        for line in text.split_terminator('\n') {
            let mut words = line.split('\t').map(String::from);
            match (words.next().as_deref(), words.next()) {
                (Some("opened"), Some(path)) => _ = lookups.opened.insert(path),
                (Some("tested"), Some(path)) => _ = lookups.tested.insert(path),
                (Some("removed"), Some(path)) => _ = lookups.removed.insert(path),
                (Some("listed"), Some(path)) => _ = lookups.listed.insert(path, words.collect()),
                _ => lookups.is_incomplete = true,
            }
        }
        lookups
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_round_trips_and_nonsense_is_incomplete() {
        let text =
            "opened\t../a b\ntested\tc\nremoved\td\nlisted\t.\te\tf\nlisted\tg\nincomplete\n";
        assert_eq!(Lookups::from_text(text).to_text(), text);
        assert_eq!(Lookups::from_text(""), Lookups::default());
        assert!(Lookups::from_text("opened\n").is_incomplete);
    }
}
