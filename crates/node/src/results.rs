//! Results by job and task, in sled: an index that can be rebuilt from the journal.
//!
//! It contains final and held results. Each reader says which of them it accepts.

use crate::{pins, trees};
use pocketmesh_blobs::{Store, store::GetError};
use pocketmesh_protocol::FinalTask;
use pocketmesh_store::index::{Tree, UseError};
use pocketmesh_types::{JobId, Output, RangeSet, TaskIndex};
use pocketmesh_wire::cbor;
use std::{
    io::{self, Cursor, Read, Seek as _, SeekFrom},
    sync::Arc,
};

/// The results of all jobs.
#[derive(Debug, Clone)]
pub struct Results(Tree);

/// Selects the results of a job that a reader accepts.
#[derive(Debug, Clone)]
pub struct ResultFilter(Option<Arc<RangeSet>>);

impl ResultFilter {
    /// Final results only.
    pub fn finals(finals: &RangeSet) -> Self {
        Self(Some(Arc::new(finals.clone())))
    }

    /// All results, including those that are held until their audits agree. The reader has to mark
    /// them as provisional.
    pub fn all() -> Self {
        Self(None)
    }

    /// Whether it selects the result of this task, if there is one.
    pub fn has(&self, task: TaskIndex) -> bool {
        self.0.as_ref().is_none_or(|finals| finals.contains(task))
    }
}

/// The results of all jobs, as far as a reader accepts them.
#[derive(Debug, Clone)]
pub struct FilteredResults {
    results: Results,
    filter: ResultFilter,
}

/// The keys of notes on whole jobs begin with this, and those of results with the job's hash.
const RELEASED: &[u8] = b"released ";
/// Larger than any result, which has at most two inline outputs and the ids of the workers.
const RESULT_BYTES_MAX: usize = 64 << 10;

impl Results {
    /// The results in this tree.
    pub fn new(tree: Tree) -> Self {
        Self(tree)
    }

    /// Adds results, or replaces them.
    pub fn put(&self, job: &JobId, tasks: &[FinalTask]) -> Result<(), UseError> {
        tasks
            .iter()
            .try_for_each(|task| self.0.put(&key(job, task.task), &cbor::encode(task)))
    }

    /// Notes that the outputs of a job need not be kept any more.
    ///
    /// The journal says the same, but only behind the results. A start has to know it before it
    /// reads them: it would take missing outputs for lost ones. So the note must be on disk before
    /// any output goes.
    pub fn release(&self, job: &JobId) -> Result<(), UseError> {
        self.0.put(&[RELEASED, job.as_bytes()].concat(), &[])
    }

    /// Whether the outputs of a job need not be kept any more.
    pub fn is_released(&self, job: &JobId) -> bool {
        let note = self.0.get(&[RELEASED, job.as_bytes()].concat());
        note.is_ok_and(|note| note.is_some())
    }

    /// Removes everything about a job.
    pub fn forget(&self, job: &JobId) -> Result<(), UseError> {
        self.clear(job)?;
        self.0.remove(&[RELEASED, job.as_bytes()].concat())
    }

    /// Removes the results of a job. A note on its release remains.
    pub fn clear(&self, job: &JobId) -> Result<(), UseError> {
        let keys = self
            .0
            .scan_prefix(job.as_bytes())
            .map(|entry| entry.map(|(key, _)| key));
        keys.into_iter().try_for_each(|key| self.0.remove(&key?))
    }

    /// Hides the results that `filter` does not accept.
    pub fn filtered(&self, filter: ResultFilter) -> FilteredResults {
        FilteredResults {
            results: self.clone(),
            filter,
        }
    }

    /// Returns the latest result of one task, final or not.
    pub fn get(&self, job: &JobId, task: TaskIndex) -> Result<Option<FinalTask>, UseError> {
        let bytes = self.0.get(&key(job, task))?;
        Ok(bytes.and_then(|bytes| cbor::decode(&bytes, RESULT_BYTES_MAX).ok()))
    }
}

impl FilteredResults {
    /// Returns the result of one task, if it is accepted.
    pub fn get(&self, job: &JobId, task: TaskIndex) -> Result<Option<FinalTask>, UseError> {
        if self.filter.has(task) {
            self.results.get(job, task)
        } else {
            Ok(None)
        }
    }

    /// Returns the accepted results of a job, in task order.
    pub fn of_job(&self, job: &JobId) -> impl Iterator<Item = Result<FinalTask, UseError>> + '_ {
        self.results
            .0
            .scan_prefix(job.as_bytes())
            .filter_map(|entry| match entry {
                Ok((_, bytes)) => {
                    let task: Option<FinalTask> = cbor::decode(&bytes, RESULT_BYTES_MAX).ok();
                    task.filter(|task| self.filter.has(task.task)).map(Ok)
                }
                Err(error) => Some(Err(error)),
            })
    }
}

fn key(job: &JobId, task: TaskIndex) -> [u8; 36] {
    let mut key = [0; 36];
    key[..32].copy_from_slice(job.as_bytes());
    key[32..].copy_from_slice(&task.to_be_bytes());
    key
}

/// Opens the standard output of a task. It is empty if the task has none.
pub fn stdout_of(task: &FinalTask, store: &Store) -> Result<Box<dyn Read + Send>, GetError> {
    Ok(match (&task.stdout, task.outcome) {
        (Some(bytes), _) => Box::new(Cursor::new(bytes.to_vec())),
        (None, Some(outcome)) if outcome.stdout.len > 0 => {
            Box::new(store.open_file(outcome.stdout.id)?.0)
        }
        _ => Box::new(io::empty()),
    })
}

/// The last `max` bytes that a task wrote to standard error.
pub fn stderr_end(task: &FinalTask, store: &Store, max: u64) -> Result<Vec<u8>, GetError> {
    match (&task.stderr, task.outcome) {
        (Some(bytes), _) => {
            let max = usize::try_from(max).unwrap_or(usize::MAX);
            Ok(bytes[bytes.len().saturating_sub(max)..].to_vec())
        }
        (None, Some(outcome)) if outcome.stderr.len > 0 => {
            let (mut file, len) = store.open_file(outcome.stderr.id)?;
            file.seek(SeekFrom::Start(len.saturating_sub(max)))?;
            let mut end = Vec::new();
            file.read_to_end(&mut end)?;
            Ok(end)
        }
        _ => Ok(Vec::new()),
    }
}

/// Whether everything that a task wrote is here.
pub fn has_outputs(task: &FinalTask, store: &Store) -> bool {
    task.outcome.is_none_or(|outcome| {
        let streams = [
            (outcome.stdout, task.stdout.is_some()),
            (outcome.stderr, task.stderr.is_some()),
        ];
        let is_here = |&(output, is_inline): &(Output, bool)| {
            output.len == 0 || is_inline || store.contains(output.id)
        };
        streams.iter().all(is_here) && trees::is_whole(store, outcome.files)
    })
}

/// Pins the outputs of these tasks for as long as their job is known.
pub fn pin_outputs(store: &Store, job: &JobId, tasks: &[FinalTask]) {
    for outcome in tasks.iter().filter_map(|task| task.outcome) {
        pins::pin_outcome(store, &outcome, job);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_store::{FolderLock, Index};

    #[test]
    fn held_results_are_hidden_from_readers_of_final_ones() {
        let folder = tempfile::tempdir().expect("a folder");
        let lock = FolderLock::acquire(folder.path()).expect("a lock");
        let (index, _) = Index::open(&lock, 1 << 20).expect("an index");
        let results = Results::new(index.tree("results").expect("a tree"));
        let job = JobId::default();
        let task = |task| FinalTask {
            task,
            outcome: None,
            stdout: None,
            stderr: None,
            workers: vec![],
            input_len: 0,
        };
        results
            .put(&job, &[task(0), task(1), task(2)])
            .expect("put");
        let mut finals = RangeSet::default();
        finals.insert(1);
        let finals = results.filtered(ResultFilter::finals(&finals));
        let all = results.filtered(ResultFilter::all());
        let tasks = |results: &FilteredResults| -> Vec<TaskIndex> {
            results
                .of_job(&job)
                .map(|task| task.expect("a result").task)
                .collect()
        };
        assert_eq!(tasks(&finals), [1]);
        assert_eq!(tasks(&all), [0, 1, 2]);
        assert_eq!(finals.get(&job, 0).expect("read"), None);
        assert_eq!(all.get(&job, 0).expect("read"), Some(task(0)));

        assert!(!all.results.is_released(&job));
        all.results.release(&job).expect("noted");
        assert_eq!(tasks(&all), [0, 1, 2]);
        all.results.clear(&job).expect("removed");
        assert!(tasks(&all).is_empty() && all.results.is_released(&job));
        all.results.forget(&job).expect("forgotten");
        assert!(!all.results.is_released(&job));
    }
}
