//! How far the tasks of a native job have come. specs/protocol/native.md §5.

use crate::{
    compute::{Effect, Event, Record},
    context::Context,
    input::Item,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Checkpoint, Instant, JobId, Output, PeerId, TaskIndex};

/// If a checkpoint arrives sooner, the work that is at stake is not worth a warning. *Guess*.
const SLOW_FETCH: Duration = Duration::from_secs(10);

/// The newest checkpoint of each task that has not succeeded, and the progress of those that run here.
#[derive(Debug)]
pub struct Checkpoints {
    job: JobId,
    saved: BTreeMap<TaskIndex, Checkpoint>,
    /// One at a time for each task. On a slow line, newer ones would otherwise never arrive.
    fetching: BTreeMap<TaskIndex, Fetch>,
    has_lagged: bool,
    /// When each run on this device began, and with how much progress.
    own: BTreeMap<TaskIndex, (Instant, Duration)>,
    /// The tasks that have saved other files since a worker last returned them.
    advanced: BTreeSet<TaskIndex>,
    /// The tasks that have begun anew. Each does that once, or a hopeless one would never end.
    lost: BTreeSet<TaskIndex>,
    /// The tasks that have failed. A rerun of the job continues from their checkpoints.
    failed: BTreeSet<TaskIndex>,
}

#[derive(Debug)]
struct Fetch {
    checkpoint: Checkpoint,
    began: Instant,
    /// The newest one that was reported since, and its worker.
    next: Option<(PeerId, Checkpoint)>,
}

impl Checkpoints {
    pub fn new(job: JobId) -> Self {
        Self {
            job,
            saved: BTreeMap::new(),
            fetching: BTreeMap::new(),
            has_lagged: false,
            own: BTreeMap::new(),
            advanced: BTreeSet::new(),
            lost: BTreeSet::new(),
            failed: BTreeSet::new(),
        }
    }

    /// The checkpoints whose files are on this device.
    pub fn saved(&self) -> &BTreeMap<TaskIndex, Checkpoint> {
        &self.saved
    }

    /// Whether a task has saved again while its last checkpoint was still on a slow way here.
    pub fn has_lagged(&self) -> bool {
        self.has_lagged
    }

    /// What the next run of a task begins with.
    pub fn of(&self, task: TaskIndex) -> Option<Checkpoint> {
        self.saved.get(&task).copied()
    }

    /// The last lender that has had a hand in it.
    pub fn lender_of(&self, task: TaskIndex) -> Option<PeerId> {
        self.of(task)?.lender
    }

    /// The progress that it holds.
    pub fn progress_of(&self, task: TaskIndex) -> Duration {
        Duration::from_millis(self.of(task).map_or(0, |saved| saved.progress_ms))
    }

    /// The progress of the last run that began on this device, if it has gone on since.
    pub fn progress_here(&self, now: Instant, task: TaskIndex) -> Option<Duration> {
        let &(since, before) = self.own.get(&task)?;
        Some(before + now.since(since))
    }

    /// A run begins on this device.
    pub fn begin_here(&mut self, now: Instant, task: TaskIndex) {
        self.own.insert(task, (now, self.progress_of(task)));
    }

    /// That run has saved these files.
    pub fn on_saved_here(
        &mut self,
        context: &mut Context,
        task: TaskIndex,
        files: Output,
        bytes: u64,
    ) {
        if let Some(progress) = self.progress_here(context.now, task) {
            let progress = progress.max(self.progress_of(task) + Duration::from_millis(1));
            let checkpoint = Checkpoint::after(progress, files, bytes, None);
            self.keep(context, task, checkpoint);
        }
    }

    /// The worker of a task has this checkpoint.
    pub fn on_reported(
        &mut self,
        context: &mut Context,
        worker: PeerId,
        task: TaskIndex,
        checkpoint: Checkpoint,
    ) {
        if let Some(fetch) = self.fetching.get_mut(&task) {
            let is_outdated = checkpoint.files != fetch.checkpoint.files;
            self.has_lagged |= is_outdated && context.now.since(fetch.began) >= SLOW_FETCH;
            fetch.next = is_outdated.then_some((worker, checkpoint));
        } else if self.is_ahead(task, &checkpoint) {
            let fetch = Fetch {
                checkpoint,
                began: context.now,
                next: None,
            };
            self.fetching.insert(task, fetch);
            context.fetch_tree(checkpoint.files, checkpoint.bytes, vec![worker]);
        }
    }

    pub fn is_fetching(&self, task: TaskIndex) -> bool {
        self.fetching.contains_key(&task)
    }

    pub fn awaited(&self) -> impl Iterator<Item = Item> {
        self.fetching
            .values()
            .map(|it| Item::Tree(it.checkpoint.files.id))
    }

    /// A fetch has ended. If it has failed, the worker's next report begins another. Returns the
    /// tasks that it was for.
    pub fn on_fetched(
        &mut self,
        context: &mut Context,
        item: Item,
        is_found: bool,
    ) -> Vec<TaskIndex> {
        let ended = self
            .fetching
            .extract_if(.., |_, it| Item::Tree(it.checkpoint.files.id) == item);
        let mut tasks = Vec::new();
        for (task, fetch) in Vec::from_iter(ended) {
            if is_found {
                self.keep(context, task, fetch.checkpoint);
            }
            if let Some((worker, newer)) = fetch.next {
                self.on_reported(context, worker, task, newer);
            }
            tasks.push(task);
        }
        tasks
    }

    /// A worker has returned a task. Returns whether it has advanced since that last happened.
    pub fn on_returned(&mut self, task: TaskIndex) -> bool {
        self.advanced.remove(&task)
    }

    /// Workers cannot continue from a task's checkpoint. Returns whether the task begins anew.
    pub fn lose(&mut self, context: &mut Context, task: TaskIndex) -> bool {
        let has_files = self.of(task).is_some_and(|saved| !saved.files.is_empty());
        if !has_files || !self.lost.insert(task) {
            return false;
        }
        context.notify(Event::CheckpointLost {
            job: self.job,
            task,
            progress: self.progress_of(task),
        });
        // The lender stays on record: an absent worker may still deliver a run with its files.
        let empty = Checkpoint::after(Duration::ZERO, Output::default(), 0, self.lender_of(task));
        self.store(context, task, empty);
        true
    }

    /// Replays a record.
    pub fn restore(&mut self, task: TaskIndex, checkpoint: Option<Checkpoint>) {
        match checkpoint {
            Some(checkpoint) => self.saved.insert(task, checkpoint),
            None => self.saved.remove(&task),
        };
    }

    /// The final result of a task will be a failure.
    pub fn keep_for_rerun(&mut self, task: TaskIndex) {
        if self.saved.contains_key(&task) {
            self.failed.insert(task);
        }
    }

    /// A task is final.
    pub fn on_final(&mut self, context: &mut Context, task: TaskIndex) {
        self.own.remove(&task);
        self.fetching.remove(&task);
        self.advanced.remove(&task);
        self.lost.remove(&task);
        if !self.failed.remove(&task) && self.saved.remove(&task).is_some() {
            let job = self.job;
            context.emit(Effect::ReleaseCheckpoint { job, task });
        }
    }

    /// The job has ended. What its tasks have saved stays, for a rerun.
    pub fn on_end(&mut self) {
        *self = Self {
            saved: core::mem::take(&mut self.saved),
            ..Self::new(self.job)
        };
    }

    fn is_ahead(&self, task: TaskIndex, checkpoint: &Checkpoint) -> bool {
        let is_later = |saved: Checkpoint| checkpoint.progress_ms > saved.progress_ms;
        !checkpoint.files.is_empty() && self.of(task).is_none_or(is_later)
    }

    fn keep(&mut self, context: &mut Context, task: TaskIndex, mut checkpoint: Checkpoint) {
        if !self.is_ahead(task, &checkpoint) {
            return;
        }
        // A lender's files can take over the run that reads them, and so all later checkpoints.
        checkpoint.lender = checkpoint.lender.or(self.lender_of(task));
        if self
            .of(task)
            .is_none_or(|saved| saved.files != checkpoint.files)
        {
            self.advanced.insert(task);
        }
        self.store(context, task, checkpoint);
    }

    /// The next run of a task begins with this checkpoint.
    pub fn store(&mut self, context: &mut Context, task: TaskIndex, checkpoint: Checkpoint) {
        self.saved.insert(task, checkpoint);
        // Nothing waits for this record. Without it, a task only repeats more.
        let job = self.job;
        context.store(Record::Checkpointed {
            job,
            task,
            checkpoint,
        });
    }
}
