//! The tasks of a lease that have no outcome yet: what they wait for, and which one is next.

use super::prefetch::Prefetch;
use crate::input::Item;
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque, btree_map::Entry},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{BlobId, Checkpoint, JobSpec, Output, TaskIndex, TaskInput};
use pocketmesh_wire::message::HeldTask;

/// How far an unfinished task is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TaskState {
    /// Its input is not here. We are fetching it, or have not requested it yet.
    Waiting,
    /// Its input is here, and the task is in the queue.
    Ready,
    /// The sandbox has it.
    Running,
}

/// A task without an outcome.
#[derive(Debug)]
struct Unfinished {
    input: TaskInput,
    state: TaskState,
}

/// The checkpoints of a native task.
#[derive(Debug, Clone, Copy, Default)]
struct Saved {
    /// What its run here begins with.
    first: Checkpoint,
    is_being_fetched: bool,
    /// The newest one of that run.
    last: Option<Checkpoint>,
}

/// The unfinished tasks of a lease.
///
/// A task waits for its input, then for its turn, and then it runs. With its outcome, it leaves the
/// backlog. No task runs before the job's program and files are here, and its own checkpoint.
#[derive(Debug)]
pub struct Backlog {
    /// The program and files of the job, as far as they are not here yet.
    missing: BTreeSet<Item>,
    tasks: BTreeMap<TaskIndex, Unfinished>,
    /// The tasks that are ready, in the order in which they will run.
    queue: VecDeque<TaskIndex>,
    prefetch: Prefetch,
    saved: BTreeMap<TaskIndex, Saved>,
}

impl Backlog {
    /// The backlog of a lease that has just begun. The program and files of its job are being
    /// fetched.
    pub fn new(job: &JobSpec) -> Self {
        let programs = job.programs().map(|program| Item::Blob(program.id));
        let mut missing: BTreeSet<Item> = programs.collect();
        if job.files.len > 0 {
            missing.insert(Item::Tree(job.files.id));
        }
        Self {
            missing,
            tasks: BTreeMap::new(),
            queue: VecDeque::new(),
            prefetch: Prefetch::default(),
            saved: BTreeMap::new(),
        }
    }

    /// The number of tasks.
    pub fn count(&self) -> usize {
        self.tasks.len()
    }

    /// Whether all tasks of the lease have an outcome.
    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// All tasks.
    pub fn tasks(&self) -> Vec<TaskIndex> {
        self.tasks.keys().copied().collect()
    }

    /// The tasks that have not begun.
    pub fn not_begun(&self) -> Vec<TaskIndex> {
        self.tasks
            .iter()
            .filter(|(_, unfinished)| unfinished.state != TaskState::Running)
            .map(|(&task, _)| task)
            .collect()
    }

    /// The next task, if one could run at once.
    pub fn next_ready(&self) -> Option<TaskIndex> {
        if self.missing.is_empty() {
            let waits =
                |task: &TaskIndex| self.saved.get(task).is_some_and(|it| it.is_being_fetched);
            self.queue.front().copied().filter(|task| !waits(task))
        } else {
            None
        }
    }

    /// Everything that was requested and is not here yet.
    pub fn awaited(&self) -> impl Iterator<Item = Item> {
        self.missing
            .iter()
            .copied()
            .chain(self.prefetch.awaited().map(Item::Blob))
            .chain(self.awaited_checkpoints().map(|(_, item)| item))
    }

    /// Whether all tasks wait for this item, because it is the program or the files of the job.
    pub fn all_wait_for(&self, item: &Item) -> bool {
        self.missing.contains(item)
    }

    /// Whether a task waits for this item as its checkpoint.
    pub fn awaits_checkpoint(&self, item: &Item) -> bool {
        self.awaited_checkpoints().any(|(_, it)| it == *item)
    }

    /// Whether this blob is the input of any task.
    pub fn has_input(&self, blob: BlobId) -> bool {
        self.inputs().any(|input| input == blob)
    }

    /// The inputs of its tasks that are blobs.
    pub fn inputs(&self) -> impl Iterator<Item = BlobId> {
        self.tasks.values().filter_map(|task| match task.input {
            TaskInput::Blob(input, _) => Some(input),
            TaskInput::None | TaskInput::Inline(_) => None,
        })
    }

    /// Adds a task, unless it is already here. Returns whether it was new.
    pub fn add(&mut self, task: TaskIndex, input: TaskInput) -> bool {
        let Entry::Vacant(entry) = self.tasks.entry(task) else {
            return false;
        };
        let state = if let TaskInput::Blob(blob, len) = input {
            self.prefetch.add(task, blob, len);
            TaskState::Waiting
        } else {
            self.queue.push_back(task);
            TaskState::Ready
        };
        entry.insert(Unfinished { input, state });
        true
    }

    /// A new task continues an earlier run. Returns the files to fetch, if there are any.
    pub fn continue_from(&mut self, task: TaskIndex, first: Checkpoint) -> Option<Output> {
        let is_being_fetched = !first.files.is_empty();
        self.saved.insert(
            task,
            Saved {
                first,
                is_being_fetched,
                last: None,
            },
        );
        is_being_fetched.then_some(first.files)
    }

    /// What the run of a task begins with.
    pub fn checkpoint_of(&self, task: TaskIndex) -> Option<Checkpoint> {
        Some(self.saved.get(&task)?.first)
    }

    /// The newest checkpoint of each task, if its files are here.
    pub fn checkpoints(&self) -> impl Iterator<Item = Checkpoint> {
        let here = self.saved.values().filter(|it| !it.is_being_fetched);
        here.map(|it| it.last.unwrap_or(it.first))
    }

    /// A task has saved these files, after it `ran` here for so long.
    pub fn on_checkpoint(&mut self, task: TaskIndex, ran: Duration, files: Output, bytes: u64) {
        let saved = self.saved.entry(task).or_default();
        // However short the run was, its files must replace those with which it began.
        let ran = ran.max(Duration::from_millis(1));
        let progress = Duration::from_millis(saved.first.progress_ms) + ran;
        saved.last = Some(Checkpoint::after(
            progress,
            files,
            bytes,
            saved.first.lender,
        ));
    }

    /// How far a task is that `ran` here for so long.
    pub fn report(&self, task: TaskIndex, ran: Duration) -> HeldTask {
        let saved = self.saved.get(&task).copied().unwrap_or_default();
        let ran_ms = u64::try_from(ran.as_millis()).unwrap_or(u64::MAX);
        let ran_ms = ran_ms.max(saved.last.is_some().into());
        HeldTask {
            task,
            progress_ms: Some(saved.first.progress_ms.saturating_add(ran_ms)),
            checkpoint: saved.last,
        }
    }

    /// The newest checkpoint that a run here has saved.
    pub fn last_saved(&self, task: TaskIndex) -> Option<Checkpoint> {
        self.saved.get(&task)?.last
    }

    /// The requester needs no checkpoint of a finished task any more.
    pub fn release_checkpoint(&mut self, task: TaskIndex) {
        if !self.tasks.contains_key(&task) {
            self.saved.remove(&task);
        }
    }

    fn awaited_checkpoints(&self) -> impl Iterator<Item = (TaskIndex, Item)> {
        let awaited = self.saved.iter().filter(|(_, it)| it.is_being_fetched);
        awaited.map(|(&task, saved)| (task, Item::Tree(saved.first.files.id)))
    }

    /// The inputs to request now, with their lengths.
    pub fn next_inputs(&mut self, slots: usize) -> Vec<(BlobId, u64)> {
        self.prefetch.next(self.queue.len(), slots)
    }

    /// Something has arrived. Returns the number of tasks that waited for nothing else than this
    /// input.
    pub fn on_arrived(&mut self, item: Item) -> usize {
        self.missing.remove(&item);
        for saved in self.saved.values_mut() {
            saved.is_being_fetched &= Item::Tree(saved.first.files.id) != item;
        }
        let Item::Blob(blob) = item else {
            return 0;
        };
        let tasks = self.prefetch.on_arrived(&blob);
        for task in &tasks {
            if let Some(unfinished) = self.tasks.get_mut(task) {
                unfinished.state = TaskState::Ready;
                self.queue.push_back(*task);
            }
        }
        if self.missing.is_empty() {
            tasks.len()
        } else {
            0
        }
    }

    /// An input or a checkpoint could not be found. Returns the tasks that cannot run without it.
    pub fn on_unavailable(&mut self, item: Item) -> Vec<TaskIndex> {
        match item {
            Item::Blob(blob) => self.prefetch.on_unavailable(&blob),
            Item::Tree(_) => self
                .awaited_checkpoints()
                .filter_map(|(task, awaited)| (awaited == item).then_some(task))
                .collect(),
        }
    }

    /// Takes the next task out of the queue, to run it on the returned input.
    pub fn start(&mut self) -> Option<(TaskIndex, TaskInput)> {
        let task = self.queue.pop_front()?;
        let unfinished = self.tasks.get_mut(&task)?;
        assert_eq!(
            unfinished.state,
            TaskState::Ready,
            "what is queued is ready"
        );
        unfinished.state = TaskState::Running;
        Some((task, unfinished.input.clone()))
    }

    /// Puts a task back to the front of the queue. The sandbox has it, but has not begun it.
    pub fn take_back(&mut self, task: TaskIndex) {
        if let Some(unfinished) = self.tasks.get_mut(&task)
            && unfinished.state == TaskState::Running
        {
            unfinished.state = TaskState::Ready;
            self.queue.push_front(task);
        }
    }

    /// Removes a task that has run, and returns its input. `None` if it was not running.
    pub fn finish(&mut self, task: TaskIndex) -> Option<TaskInput> {
        let Entry::Occupied(entry) = self.tasks.entry(task) else {
            return None;
        };
        if entry.get().state != TaskState::Running {
            return None;
        }
        self.prefetch.on_task_finished();
        Some(entry.remove().input)
    }

    /// Forgets these tasks.
    pub fn forget(&mut self, tasks: &BTreeSet<TaskIndex>) {
        for task in tasks {
            self.tasks.remove(task);
            self.saved.remove(task);
        }
        self.queue.retain(|task| !tasks.contains(task));
        self.prefetch.forget(tasks);
    }
}
