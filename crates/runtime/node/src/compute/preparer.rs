//! Does the work on the disk that the protocol waits for, beside the event loop. What a shortage
//! has failed is repeated. specs/protocol/journal.md §7.

use super::{
    misses::judges::{Comparison, Pending},
    parts::{self, InputReader, InputsRead},
    reduce,
    results::{ResultFilter, Results},
};
use crate::shortage::Shortage;
use pocketmesh_blobs::Store;
use pocketmesh_io::{spawn, spawn_blocking};
use pocketmesh_protocol::compute::{Check, FanIn, Gathered, Input, job::view::JobView, jobs::Jobs};
use pocketmesh_types::{JobId, Output, TaskIndex};
use tokio::sync::mpsc;

/// Prepared inputs that wait for the event loop. Beyond this number, reading waits.
const PREPARED_MAX: usize = 64;

/// What another thread has prepared for the protocol.
pub enum Prepared {
    /// Inputs for the tasks or the checks of a job of ours.
    Parts(JobId, InputsRead),
    /// For its reduction, or why that failed.
    Gathered(JobId, Result<Gathered, String>),
    /// The result of a search among the large files.
    Searched(Input),
    /// Files of a task that a further job has judged.
    Judged(Pending),
    /// A shortage has failed one of the first two.
    Postponed(Step, Shortage),
}

/// Work on the disk for a job of ours, which can be repeated.
#[derive(Clone)]
pub struct Step {
    job: JobId,
    work: Work,
    has_waited: bool,
}

/// What a step does.
#[derive(Clone)]
pub enum Work {
    Read {
        table: Output,
        tasks: Vec<TaskIndex>,
    },
    Gather {
        from: JobId,
        fan_in: FanIn,
    },
}

/// Starts that work. Its ends arrive through the channel that [`new`](Self::new) returns.
pub struct Preparer {
    store: Store,
    results: Results,
    reader: InputReader,
    prepared: mpsc::Sender<Prepared>,
    postponed: Vec<(Step, Shortage)>,
}

impl Preparer {
    pub fn new(store: Store, results: Results) -> (Self, mpsc::Receiver<Prepared>) {
        let (prepared, receiver) = mpsc::channel(PREPARED_MAX);
        let preparer = Self {
            reader: InputReader::new(store.clone()),
            store,
            results,
            prepared,
            postponed: Vec::new(),
        };
        (preparer, receiver)
    }

    pub fn begin(&self, job: JobId, work: Work, jobs: &Jobs) {
        let step = Step {
            job,
            work,
            has_waited: false,
        };
        self.take(step, jobs);
    }

    /// Builds the inputs of checks. If that fails, their tasks run again instead.
    pub fn read_checks(&self, job: JobId, table: Output, checks: Vec<Check>) {
        let reader = self.reader.clone();
        let results = self.results.filtered(ResultFilter::all());
        self.run(move || Prepared::Parts(job, reader.read_checks(&job, table, &results, &checks)));
    }

    pub fn search(&self, search: impl FnOnce(&Store) -> Input + Send + 'static) {
        let store = self.store.clone();
        self.run(move || Prepared::Searched(search(&store)));
    }

    pub fn judge(&self, comparison: Comparison, pending: Pending) {
        let store = self.store.clone();
        self.run(move || Prepared::Judged(comparison.run(&store, pending)));
    }

    pub fn postpone(&mut self, mut step: Step, mut shortage: Shortage) {
        if std::mem::replace(&mut step.has_waited, true) {
            shortage = shortage.beyond(self.store.room());
        }
        self.postponed.push((step, shortage));
    }

    /// Repeats the steps whose shortage may be over, if the store has this `room`.
    pub fn try_again(&mut self, room: u64, jobs: &Jobs) {
        for (step, shortage) in std::mem::take(&mut self.postponed) {
            let is_needed = jobs.get(&step.job).is_some_and(JobView::awaits_data)
                || jobs.is_reducing(&step.job);
            if is_needed && shortage.bytes() <= room {
                self.take(step, jobs);
            } else if is_needed {
                self.postponed.push((step, shortage));
            }
        }
    }

    /// What a step of this job waits for, if one does.
    pub fn shortage_of(&self, job: &JobId) -> Option<Shortage> {
        let (_, shortage) = self.postponed.iter().find(|(step, _)| step.job == *job)?;
        Some(shortage.clone())
    }

    fn take(&self, step: Step, jobs: &Jobs) {
        match step.work.clone() {
            Work::Read { table, tasks } => self.read(step, table, tasks),
            Work::Gather { from, fan_in } => self.gather(step, from, fan_in, jobs),
        }
    }

    fn read(&self, step: Step, table: Output, tasks: Vec<TaskIndex>) {
        let reader = self.reader.clone();
        self.run(move || {
            let read = reader.read(parts::owner(&step.job), table, &tasks);
            match read.shortage {
                Some(shortage) => Prepared::Postponed(step, shortage),
                None => Prepared::Parts(step.job, read),
            }
        });
    }

    /// Gathers the outputs of the job `from` for the reduction of the step's job.
    fn gather(&self, step: Step, from: JobId, fan_in: FanIn, jobs: &Jobs) {
        let job = step.job;
        let Some(reduction) = jobs.reduction(&job) else {
            return;
        };
        let fan_in = reduce::fan_in_for(reduction.spec().program, fan_in);
        // A single run reads the outputs of the tasks, even if a stored job has begun a tree.
        let from = if fan_in == FanIn::All { job } else { from };
        let Some(finals) = jobs.get(&from).map(|from| from.finals()) else {
            return;
        };
        let results = self.results.filtered(ResultFilter::finals(finals));
        let store = self.store.clone();
        let done = self.prepared.clone();
        spawn(async move {
            let prepared = match reduce::gather(store, results, job, from, fan_in).await {
                Ok(result) => Prepared::Gathered(job, result),
                Err(shortage) => Prepared::Postponed(step, shortage),
            };
            // The receiver is gone only when the daemon stops. The next run then repeats this step.
            let _ = done.send(prepared).await;
        });
    }

    fn run(&self, work: impl FnOnce() -> Prepared + Send + 'static) {
        let done = self.prepared.clone();
        // Sending fails only when the daemon stops.
        spawn_blocking(move || done.blocking_send(work()).ok());
    }
}
