//! What holds for the results that a job has taken over from an earlier one.
//! specs/protocol/housekeeping.md §1.
//!
//! The journal has these results as if this device had computed them, and the earlier job may be
//! removed. Without this note, the new job would claim its own bound for them.

use parking_lot::Mutex;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_types::JobId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fs, io, path::Path, sync::Arc};

/// The file with a job's [`Inherited`], as JSON.
pub(super) const INHERITED: &str = "inherited";

/// How the earlier job has checked its results. The default claims nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Inherited {
    /// The highest chance that any of them is wrong. `None` if there is no such bound.
    pub answer_risk: Option<f64>,
    /// At most this many of them ran only once, besides those on trust. `None` if that is unknown.
    pub ran_once: Option<u64>,
}

/// The notes of all jobs that have taken over results.
#[derive(Debug, Clone)]
pub struct Inheritances {
    /// Has a folder for each job.
    folder: Arc<Path>,
    jobs: Arc<Mutex<BTreeMap<JobId, Inherited>>>,
}

impl Inheritances {
    pub(super) fn new(folder: Arc<Path>) -> Self {
        Self {
            folder,
            jobs: Arc::default(),
        }
    }

    /// `None` if the job has taken over nothing.
    pub fn of(&self, job: &JobId) -> Option<Inherited> {
        self.jobs.lock().get(job).copied()
    }

    /// Writes the note durably. Call this before the job is submitted.
    pub fn save(&self, job: &JobId, inherited: Inherited) -> io::Result<()> {
        let folder = self.folder.join(job.to_string());
        fs::create_dir_all(&folder)?;
        let bytes = serde_json::to_vec(&inherited)?;
        atomic_file::replace(&folder.join(INHERITED), &bytes, Access::Owner)?;
        let mut above = self.folder.ancestors().take(2);
        above.try_for_each(atomic_file::sync_folder)?;
        self.jobs.lock().insert(*job, inherited);
        Ok(())
    }

    /// Reads the note of a job, if it has one. A damaged note claims nothing.
    pub fn restore(&self, job: &JobId) {
        if let Ok(bytes) = fs::read(self.folder.join(job.to_string()).join(INHERITED)) {
            let inherited = serde_json::from_slice(&bytes).unwrap_or_default();
            self.jobs.lock().insert(*job, inherited);
        }
    }

    pub(super) fn forget(&self, job: &JobId) {
        self.jobs.lock().remove(job);
    }
}
