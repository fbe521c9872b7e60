//! What the owner wants backed up, and how. specs/protocol/backups.md §7.

mod version_1;

use crate::{Keep, Settings};
use pocketmesh_types::UnixTime;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// One `storage backup` that the daemon repeats. Each stored path has at most one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// An absolute path of this machine.
    pub source: String,
    /// Its path in the storage.
    pub path: String,
    #[serde(alias = "options", deserialize_with = "version_1::decode")]
    pub settings: Settings,
    /// From the end of one run to the start of the next.
    pub every: Duration,
    /// For `sh -c`.
    pub on_alert: Option<String>,
    pub created: UnixTime,
}

impl Schedule {
    /// Which snapshots stay. Without a stored choice, `--delete` has promised each state for the
    /// retention. Any other schedule has promised deleted files, which only old snapshots have.
    pub fn keep(&self) -> Keep {
        match self.settings.keep {
            Some(chosen) => chosen,
            None if self.settings.delete => Keep::Retention,
            None => Keep::default(),
        }
    }

    /// Those of each of its runs.
    pub fn run_settings(&self) -> Settings {
        Settings {
            keep: Some(self.keep()),
            ..self.settings.clone()
        }
    }
}
