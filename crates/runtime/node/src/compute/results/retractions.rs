//! Results that had been final and proved wrong, and whether the owner had fetched them by then.
//! specs/protocol/housekeeping.md §1.
//!
//! Until a job is compacted, the journal has both results of such a task, and a start compares them
//! again. After that, a file lists the tasks.

use parking_lot::Mutex;
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_protocol::FinalTask;
use pocketmesh_types::{Hash, JobId, RangeSet, TaskIndex};
use pocketmesh_wire::cbor;
use std::{
    collections::BTreeMap,
    fs::{self, OpenOptions},
    io::{self, Write},
    path::Path,
    sync::Arc,
};

/// The file with the retracted tasks of a compacted job, and those that were retracted twice.
pub(super) const RETRACTED: &str = "retracted";
/// The file with the ranges of tasks that were fetched while their job ran. The journal lacks them.
pub(super) const HANDED_OUT: &str = "handed-out";

type Ranges = Vec<(TaskIndex, TaskIndex)>;

/// The retractions of all jobs. Only jobs that have any, or were fetched early, take memory.
#[derive(Debug, Clone)]
pub struct Retractions {
    /// Has a folder for each job.
    folder: Arc<Path>,
    jobs: Arc<Mutex<BTreeMap<JobId, History>>>,
}

/// The retracted tasks of one job.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Retracted {
    pub tasks: RangeSet,
    /// Those whose wrong results the owner has fetched.
    pub handed_out: RangeSet,
}

#[derive(Debug, Default)]
struct History {
    doubted: BTreeMap<TaskIndex, Doubt>,
    /// Tasks that stay retracted, whatever results follow.
    retracted: RangeSet,
    /// Those whose replacement was doubted too. Nobody knows which of the two was fetched.
    twice: RangeSet,
    handed_out: RangeSet,
}

/// A final result that was taken back.
#[derive(Debug)]
struct Doubt {
    /// `None` if the disk could not read it. Then any other result counts as different.
    outcome: Option<Hash>,
    /// Whether the task's latest result has another outcome.
    differs: bool,
}

impl Retractions {
    pub(super) fn new(folder: Arc<Path>) -> Self {
        Self {
            folder,
            jobs: Arc::default(),
        }
    }

    /// The results of these `tasks` are no longer final. `former` are those that can be read.
    pub fn doubt(&self, job: &JobId, tasks: &RangeSet, former: impl Iterator<Item = FinalTask>) {
        let outcomes = BTreeMap::from_iter(former.map(|it| (it.task, digest(&it))));
        let mut jobs = self.jobs.lock();
        let history = jobs.entry(*job).or_default();
        for task in tasks.iter() {
            let doubt = Doubt {
                outcome: outcomes.get(&task).copied(),
                differs: false,
            };
            let earlier = history.doubted.insert(task, doubt);
            if earlier.is_some_and(|it| it.differs) {
                history.retracted.insert(task);
                history.twice.insert(task);
            }
        }
    }

    /// Compares new results, final or held, with those that were taken back.
    pub(super) fn compare(&self, job: &JobId, results: &[FinalTask]) {
        if let Some(history) = self.jobs.lock().get_mut(job) {
            for result in results {
                if let Some(doubt) = history.doubted.get_mut(&result.task) {
                    doubt.differs = doubt.outcome != Some(digest(result));
                }
            }
        }
    }

    /// The owner is about to get these final results of a job that still runs. The note outlasts
    /// the daemon. It is not synced, because Python fetches each task by itself.
    pub fn hand_out(&self, job: &JobId, tasks: &RangeSet) -> io::Result<()> {
        let fresh: RangeSet = {
            let mut jobs = self.jobs.lock();
            let history = jobs.entry(*job).or_default();
            let is_fresh = |&task: &TaskIndex| {
                let is_replaced = history.doubted.get(&task).is_some_and(|it| it.differs);
                !is_replaced && history.handed_out.insert(task)
            };
            tasks.iter().filter(is_fresh).collect()
        };
        if fresh.is_empty() {
            return Ok(());
        }
        let bounds = fresh.ranges().flat_map(|(start, end)| [start, end]);
        let bytes = Vec::from_iter(bounds.flat_map(TaskIndex::to_le_bytes));
        let folder = self.folder.join(job.to_string());
        fs::create_dir_all(&folder)?;
        let mut options = OpenOptions::new();
        let options = options.append(true).create(true);
        options.open(folder.join(HANDED_OUT))?.write_all(&bytes)
    }

    /// The retractions of a job with these `finals`. If it `is_over`, a result that was taken back
    /// and never replaced counts too.
    pub fn of(&self, job: &JobId, finals: &RangeSet, is_over: bool) -> Retracted {
        let jobs = self.jobs.lock();
        let Some(history) = jobs.get(job) else {
            return Retracted::default();
        };
        let mut tasks = history.retracted.clone();
        for (&task, doubt) in &history.doubted {
            let is_final = finals.contains(task);
            if (is_final && doubt.differs) || (!is_final && is_over) {
                tasks.insert(task);
            }
        }
        let is_handed_out = |&task: &TaskIndex| {
            history.handed_out.contains(task)
                || (history.twice.contains(task) && !history.handed_out.is_empty())
        };
        Retracted {
            handed_out: tasks.iter().filter(is_handed_out).collect(),
            tasks,
        }
    }

    /// Writes the list of a job that has ended, before the journal drops its results.
    pub(super) fn sync(&self, job: &JobId, finals: &RangeSet) -> io::Result<()> {
        let retracted = self.of(job, finals, true).tasks;
        let lists: [Ranges; 2] = {
            let mut jobs = self.jobs.lock();
            if retracted.is_empty() {
                jobs.remove(job);
                return Ok(());
            }
            let history = jobs.entry(*job).or_default();
            history.doubted.clear();
            history.retracted = retracted;
            [&history.retracted, &history.twice].map(|tasks| tasks.ranges().collect())
        };
        let path = self.folder.join(job.to_string()).join(RETRACTED);
        atomic_file::replace(&path, &cbor::encode(&lists), Access::Owner)
    }

    /// Reads the files of a job, after the journal was replayed.
    pub fn restore(&self, job: &JobId, is_over: bool) {
        let read = |name| fs::read(self.folder.join(job.to_string()).join(name)).ok();
        let lists = read(RETRACTED).and_then(|it| cbor::decode::<[Ranges; 2]>(&it, it.len()).ok());
        let mut jobs = self.jobs.lock();
        if let Some([retracted, twice]) = lists {
            let history = jobs.entry(*job).or_default();
            history.retracted = RangeSet::from_ranges(&retracted);
            history.twice = RangeSet::from_ranges(&twice);
        }
        if is_over && !jobs.contains_key(job) {
            return;
        }
        let bytes = read(HANDED_OUT).unwrap_or_default();
        for &[start, end] in bytes.as_chunks().0.as_chunks().0 {
            let range = TaskIndex::from_le_bytes(start)..TaskIndex::from_le_bytes(end);
            if !range.is_empty() {
                jobs.entry(*job).or_default().handed_out.insert_range(range);
            }
        }
    }

    /// Drops what is in memory of a job.
    pub(super) fn close(&self, job: &JobId) {
        self.jobs.lock().remove(job);
    }
}

fn digest(result: &FinalTask) -> Hash {
    Hash::of(&cbor::encode(&result.outcome))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::results::{Results, batch::tests::printed};
    use pocketmesh_protocol::compute::Record;
    use pocketmesh_types::PeerId;

    fn set(tasks: &[TaskIndex]) -> RangeSet {
        tasks.iter().copied().collect()
    }

    #[test]
    fn only_other_outcomes_are_retracted_and_the_list_outlasts_the_journal() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().join("results"));
        let job = JobId::default();
        let retractions = results.retractions();
        let put = |task, stdout| results.put(&job, &[printed(task, stdout)]).expect("put");
        for (task, stdout) in (0..).zip([b"right", b"wrong", b"wrong", b"wrong"]) {
            put(task, stdout);
        }
        retractions.hand_out(&job, &set(&[0, 1])).expect("noted");
        let reopened = Record::Reopened {
            job,
            worker: PeerId([7; 32]),
            tasks: vec![(0, 4)],
        };
        results.doubt(&reopened, |_| None);
        let finals = set(&[0, 1, 2]);
        for task in finals.iter() {
            put(task, b"right");
        }
        assert!(retractions.of(&job, &set(&[]), false).tasks.is_empty());
        assert_eq!(retractions.of(&job, &finals, false).tasks, set(&[1, 2]));
        // This fetch gets the right result of task 2.
        retractions.hand_out(&job, &finals).expect("noted");

        let expected = Retracted {
            tasks: set(&[1, 2, 3]),
            handed_out: set(&[1]),
        };
        results.sync(&job, &finals).expect("synced");
        let restarted = Results::new(folder.path().join("results"));
        restarted.retractions().restore(&job, true);
        for from in [&results, &restarted] {
            assert_eq!(from.retractions().of(&job, &finals, true), expected);
        }
        results.forget(&job).expect("forgotten");
        assert_eq!(results.jobs().count(), 0);
    }

    #[test]
    fn a_final_result_that_this_device_corrects_is_retracted() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().into());
        let job = JobId::default();
        let finals = set(&[0]);
        results.put(&job, &[printed(0, b"wrong")]).expect("put");
        let tasks = vec![printed(0, b"right"), printed(1, b"new")];
        let record = Record::Final {
            job,
            tasks: tasks.clone(),
        };
        results.doubt(&record, |_| Some(&finals));
        results.put(&job, &tasks).expect("put");
        let retracted = results.retractions().of(&job, &set(&[0, 1]), true);
        assert_eq!(retracted.tasks, finals);
    }
}
