//! What the disk has lost of finished jobs, and what their owner is told.
//! specs/protocol/housekeeping.md §7.

use parking_lot::{Mutex, MutexGuard};
use pocketmesh_api::{Finding, reason};
use pocketmesh_protocol::compute::Input;
use pocketmesh_types::{JobId, RangeSet, TaskIndex, text::count};
use std::{collections::BTreeMap, sync::Arc};

/// The most jobs whose losses `status` names. One lost folder can cost thousands their results.
const NAMED_MAX: usize = 5;
/// The remedy for results that cannot be read, while the journal still has them.
pub const RESTART: &str = "check the disk and restart the daemon, which restores recent results";

/// What the disk has lost of one job.
#[derive(Debug, Clone, Default)]
pub struct Loss {
    pub tasks: RangeSet,
    /// Whether the output of the reduce program is lost.
    pub is_merged_lost: bool,
    /// Whether the job is set aside, so that nobody knows which tasks it had.
    is_unknown: bool,
    /// The first file that was found, as in "PATH is damaged".
    cause: String,
}

impl Loss {
    /// Whether only files are damaged that a start writes again from the journal.
    pub fn is_restorable(&self) -> bool {
        self.tasks.is_empty() && !self.is_merged_lost && !self.is_unknown
    }

    /// What to tell the owner.
    pub fn finding(&self, job: &JobId) -> Finding {
        let id = job.short();
        let cause = &self.cause;
        if self.is_restorable() {
            let text = format!("the results of job {id} cannot be read, because {cause}");
            return Finding::new(reason::damage::RESULTS_LOST, text, RESTART);
        }
        if self.is_unknown {
            let text = format!("the disk has lost results of job {id}, because {cause}");
            let remedy = format!(
                "submit it again with `pocketmesh run`, and remove it with `pocketmesh job rm {id}`"
            );
            return Finding::new(reason::damage::RESULTS_LOST, text, &remedy);
        }
        let what = if self.is_merged_lost {
            "the merged output".into()
        } else {
            count(self.tasks.len().into(), "result")
        };
        let text = format!("the disk has lost {what} of job {id}, because {cause}");
        let remedy = format!(
            "`pocketmesh job rerun {id} --failed` makes up for it in a new job, and \
             `pocketmesh job rm {id}` then removes this one"
        );
        Finding::new(reason::damage::RESULTS_LOST, text, &remedy)
    }

    /// What to tell the protocol.
    pub fn input(&self, job: JobId) -> Input {
        Input::ResultsLost {
            job,
            tasks: self.tasks.clone(),
            is_merged_lost: self.is_merged_lost,
        }
    }
}

/// The losses that this run has found. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Losses(Arc<Mutex<BTreeMap<JobId, Loss>>>);

impl Losses {
    /// The losses by job, under their lock.
    pub fn all(&self) -> MutexGuard<'_, BTreeMap<JobId, Loss>> {
        self.0.lock()
    }

    /// What to tell the owner of a job, if it has lost anything.
    pub fn finding(&self, job: &JobId) -> Option<Finding> {
        self.all().get(job).map(|loss| loss.finding(job))
    }

    /// What to tell the owner of all jobs. Only the first ones are named.
    pub fn findings(&self) -> Vec<Finding> {
        let all = self.all();
        let named = all.iter().take(NAMED_MAX);
        let mut findings: Vec<Finding> = named.map(|(job, loss)| loss.finding(job)).collect();
        if all.len() > NAMED_MAX {
            let text = format!("the disk has lost results of {} jobs in all", all.len());
            let remedy = "`pocketmesh job list` names each";
            findings.push(Finding::new(reason::damage::RESULTS_LOST, text, remedy));
        }
        findings
    }

    /// Notes that the results of these tasks are lost.
    pub fn add(&self, job: JobId, tasks: impl IntoIterator<Item = TaskIndex>, cause: String) {
        self.change(job, cause, |loss| {
            for task in tasks {
                loss.tasks.insert(task);
            }
        });
    }

    /// Notes that the merged output is lost.
    pub fn add_merged(&self, job: JobId, cause: String) {
        self.change(job, cause, |loss| loss.is_merged_lost = true);
    }

    /// Notes that a job which is set aside has lost results.
    pub fn add_unknown(&self, job: JobId, cause: String) {
        self.change(job, cause, |loss| loss.is_unknown = true);
    }

    fn change(&self, job: JobId, cause: String, change: impl FnOnce(&mut Loss)) {
        change(self.all().entry(job).or_insert(Loss {
            cause,
            ..Loss::default()
        }));
    }
}
