//! What holds for the results of earlier jobs that a job has taken over, or reads as its input.
//! specs/protocol/housekeeping.md §1.
//!
//! The journal has these results as if they came from this device, and the earlier jobs may be
//! removed. Without this note, the new job would claim its own bound for them.

use parking_lot::Mutex;
use pocketmesh_api::Step;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_types::JobId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fs, io, path::Path, sync::Arc};

/// The file with a job's [`Inherited`], as JSON.
pub(super) const INHERITED: &str = "inherited";

/// How the earlier jobs have checked their results. The default claims nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Inherited {
    /// The highest chance that any of them is wrong. `None` if there is no such bound.
    pub answer_risk: Option<f64>,
    /// At most this many of them ran only once, besides those on trust. `None` if that is unknown.
    pub ran_once: Option<u64>,
    /// The part of both that is due to earlier steps. It also holds if all tasks run again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<EarlierSteps>,
}

/// The same for the steps whose results a job reads.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct EarlierSteps {
    answer_risk: Option<f64>,
    ran_once: u64,
}

impl EarlierSteps {
    /// Those before this one.
    pub fn of(step: Step) -> Self {
        Self {
            answer_risk: step.earlier_risk.map(f64::from),
            ran_once: step.earlier_ran_once.into(),
        }
    }
}

impl From<EarlierSteps> for Inherited {
    fn from(steps: EarlierSteps) -> Self {
        Self {
            answer_risk: steps.answer_risk,
            ran_once: Some(steps.ran_once),
            steps: Some(steps),
        }
    }
}

/// The notes of all jobs that have one.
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

    /// `None` if the job rests on no other.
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
