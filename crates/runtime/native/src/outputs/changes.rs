//! What a task has done that a list of files cannot say. specs/protocol/sent.md §4.

use pocketmesh_types::Output;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// Its paths lead from the working folder.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// What the task has removed in its returned paths, with all that was below it.
    pub removed: BTreeMap<String, Seen>,
    /// The modes that it has set, rather than got from its umask or from its owner.
    pub modes: BTreeMap<String, u32>,
}

/// What a task has found at a path. By this, its owner knows whether that has changed since.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Seen {
    Folder,
    Link(String),
    /// A file that has travelled ahead. The cache may have given it the time of an equal one.
    Content(Output),
    /// Any other file. Hashing it would fetch it.
    Stamp {
        len: u64,
        modified: Duration,
    },
}

impl Changes {
    /// The file among a task's outputs that holds them as JSON, if there are any.
    pub const FILE: &str = ".pocketmesh-changes";

    /// Empty if there are none.
    pub(super) fn to_text(&self) -> String {
        if *self == Self::default() {
            return String::new();
        }
        serde_json::to_string(self).expect("all keys are strings")
    }
}
