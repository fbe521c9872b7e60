//! What a command tells its caller, be that a person, a script or the daemon.

use pocketmesh_storage_api::snapshot::Snapshot;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What `put`, `backup` or `get` has done with the files and links.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The links are among them.
    pub files: u64,
    pub links: u64,
    pub bytes: u64,
    pub unchanged: u64,
    /// One sentence for each that was left out.
    pub problems: Vec<String>,
    /// Stored files that have a new version.
    pub replaced: u64,
    pub removed: u64,
    pub warnings: Vec<String>,
    /// What is left out or changed by design.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// What a dry run would do with each path.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub planned: BTreeMap<String, String>,
    /// The one that was made or fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<Snapshot>,
}

/// The only output of a scheduled run.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// The keepers have confirmed it.
    Stored(Box<Report>),
    Failed(String),
}
