//! The queue: tasks that can run, in order, and tasks whose programs must be compiled first.
//!
//! The runner threads and the compiler thread take work from here. If an executor dies, its tasks
//! go back to the front. Suspended tasks wait here too, each with the runner in which it started.
//!
//! Callbacks are never called while the queue is locked.

use super::batch::Batch;
use super::link::Wait;
use super::program_store::{Checked, ProgramStore};
use super::runner_thread::Runner;
use super::task_clock::TaskClock;
use super::throttle::Throttle;
use super::tree_files::TreeFiles;
use super::waker::Waker;
use crate::LoadError;
use crate::deadline::{PauseFlag, StopFlag};
use crate::executor::{Loader, OnDone, OnPrepared, OutputStore, QueueFull, Submission, call_back};
use crate::task::{Executed, Failure, OutputData, Task};
use pocketmesh_types::BlobId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Files of this size, such as a model, take longer to load than a runner takes to start. *Guess*.
const HEAVY_BYTES: u64 = 8 << 20;

/// A task in the queue or in a batch, and the callback for its result.
///
/// The callback is called exactly once: if the entry is dropped early, it reports that the task was
/// stopped.
pub(in crate::sealed) struct Entry {
    pub(super) task: Task,
    pub(super) stop: StopFlag,
    pub(super) pause: PauseFlag,
    pub(super) clock: TaskClock,
    /// Whether an executor died while this task may have been running. Such a task runs alone, so
    /// that another death can be attributed to it.
    pub(super) suspect: bool,
    /// How many executors died while this task was running alone.
    pub(super) deaths: u8,
    on_done: Option<OnDone>,
}

impl Entry {
    pub(super) fn new(
        Submission { task, on_done, .. }: Submission,
        stop: StopFlag,
        pause: PauseFlag,
        clock: TaskClock,
    ) -> Box<Self> {
        Box::new(Self {
            task,
            stop,
            pause,
            clock,
            suspect: false,
            deaths: 0,
            on_done: Some(on_done),
        })
    }

    /// Moves the task and its callback to a new entry, to run elsewhere. This entry's result is
    /// then ignored.
    pub(super) fn withdraw(&mut self) -> Option<Box<Self>> {
        let on_done = self.on_done.take()?;
        let stop = self.stop.clone();
        let pause = self.pause.clone();
        let clock = self.clock.clone();
        let suspect = self.suspect;
        let deaths = self.deaths;
        let task = self.task.clone();
        Some(Box::new(Self {
            task,
            stop,
            pause,
            clock,
            suspect,
            deaths,
            on_done: Some(on_done),
        }))
    }

    /// Whether the task has files for which a warm runner is worth keeping.
    pub(super) fn is_heavy(&self) -> bool {
        self.task.files.bytes() >= HEAVY_BYTES
    }

    /// Whether the task should make room for others.
    pub(super) fn is_paused(&self) -> bool {
        self.pause.is_set() && !self.is_finished()
    }

    /// Reports the result, unless one was reported before.
    pub(super) fn finish(&mut self, result: Result<Executed<OutputData>, Failure>) {
        if let Some(on_done) = self.on_done.take() {
            self.clock.stop();
            call_back(|| on_done(result));
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.on_done.is_none()
    }
}

impl Drop for Entry {
    /// Makes sure that the callback is called, whatever went wrong.
    fn drop(&mut self) {
        self.finish(Err(Failure::Stopped));
    }
}

/// A task that was suspended while running, and the process that holds its state.
pub(super) struct Suspended {
    pub(super) runner: Runner,
    pub(super) batch: Batch,
    pub(super) suspended_at: Instant,
}

impl Suspended {
    fn may_resume(&self) -> bool {
        self.batch.running().is_none_or(|entry| !entry.is_paused())
    }

    fn is_stopped(&self) -> bool {
        self.batch
            .running()
            .is_none_or(|entry| entry.stop.is_raised())
    }
}

/// What a runner thread does next.
pub(super) enum NextTask {
    Start(Box<Entry>),
    Resume(Box<Suspended>),
}

/// Tasks and preparations that wait for a program to be compiled.
#[derive(Default)]
pub(super) struct Uncompiled {
    pub(super) entries: VecDeque<Box<Entry>>,
    pub(super) prepared: Vec<OnPrepared>,
}

/// The state that the runner threads, the compiler thread and the public interface share.
///
/// A submitted task waits in `ready` if its program may be compiled already, otherwise in
/// `uncompiled` until the compiler thread is done with the program. Each thread sleeps on its own
/// waker.
pub(in crate::sealed) struct Shared {
    pub(super) programs: ProgramStore,
    pub(super) trees: Arc<TreeFiles>,
    pub(super) loader: Loader,
    pub(super) outputs: Option<OutputStore>,
    /// How much memory a runner may use for trees besides the one in use, in bytes.
    pub(super) tree_bytes: u64,
    /// One for each runner thread. The last one is for the compiler thread.
    pub(super) wakers: Vec<Waker>,
    /// One for each thread, like `wakers`.
    throttles: Vec<Throttle>,
    queue_max: usize,
    queue: Mutex<Queue>,
    closed: AtomicBool,
    /// How often idle runners were told to end, to free their files.
    evictions: AtomicU64,
    /// The busy runners that the system has killed.
    kills: AtomicU64,
    /// Set when a task was stopped, suspended or resumed. The next thread that wakes up handles it.
    flags_changed: AtomicBool,
}

#[derive(Default)]
struct Queue {
    ready: VecDeque<Box<Entry>>,
    #[expect(clippy::vec_box, reason = "it is moved between threads as it is")]
    suspended: Vec<Box<Suspended>>,
    uncompiled: BTreeMap<BlobId, Uncompiled>,
    uncompiled_count: usize,
    /// The programs in `uncompiled` that are not being compiled yet, oldest first.
    to_compile: VecDeque<BlobId>,
    /// The runner threads that have nothing to do.
    idle: Vec<usize>,
    /// The runner thread that took the last heavy task.
    warm: Option<usize>,
    /// The number of runner threads that must stay idle.
    reserved: usize,
    /// For each runner thread, the files that its runners must no longer hold.
    unloaded: BTreeMap<usize, BTreeSet<BlobId>>,
}

impl Queue {
    fn add_uncompiled(&mut self, program: BlobId, put: impl FnOnce(&mut Uncompiled)) {
        let uncompiled = self.uncompiled.entry(program).or_insert_with(|| {
            self.to_compile.push_back(program);
            Uncompiled::default()
        });
        put(uncompiled);
        self.uncompiled_count += 1;
    }
}

impl Shared {
    pub(in crate::sealed) fn new(
        programs: ProgramStore,
        trees: Arc<TreeFiles>,
        loader: Loader,
        outputs: Option<OutputStore>,
        wakers: Vec<Waker>,
        queue_max: usize,
        tree_bytes: u64,
    ) -> Self {
        Self {
            programs,
            trees,
            loader,
            outputs,
            tree_bytes,
            throttles: wakers.iter().map(|_| Throttle::unlimited()).collect(),
            wakers,
            queue_max,
            queue: Mutex::default(),
            closed: AtomicBool::new(false),
            evictions: AtomicU64::new(0),
            kills: AtomicU64::new(0),
            flags_changed: AtomicBool::new(false),
        }
    }

    pub(in crate::sealed) fn programs(&self) -> &ProgramStore {
        &self.programs
    }

    /// A wait of thread `number` for its child.
    pub(super) fn wait<'a>(
        &'a self,
        number: usize,
        deadline: Instant,
        is_interrupted: &'a dyn Fn() -> bool,
    ) -> Wait<'a> {
        Wait::new(
            deadline,
            &self.wakers[number],
            &self.throttles[number],
            is_interrupted,
        )
    }

    pub(in crate::sealed) fn kills(&self) -> u64 {
        self.kills.load(Ordering::Relaxed)
    }

    pub(super) fn note_kill(&self) {
        self.kills.fetch_add(1, Ordering::Relaxed);
    }

    /// Limits the children of each thread to `percent` of a core.
    pub(in crate::sealed) fn set_cpu_share(&self, percent: u8) {
        for (throttle, waker) in self.throttles.iter().zip(&self.wakers) {
            throttle.set_share(percent);
            waker.wake();
        }
    }

    /// Lets at most `cores` runner threads work.
    pub(in crate::sealed) fn set_cores(&self, cores: usize) {
        let mut queue = self.lock();
        let reserved = self.runner_threads().saturating_sub(cores);
        let freed = queue.reserved.saturating_sub(reserved);
        queue.reserved = reserved;
        self.wake_idle(&mut queue, freed);
    }

    /// Checks a program, without compiling it.
    pub(in crate::sealed) fn check(&self, program: BlobId) -> Result<Checked, LoadError> {
        self.programs.check(program, &*self.loader)
    }

    /// Queues a task, or returns it if the queue is full.
    pub(in crate::sealed) fn submit(
        &self,
        submission: Submission,
        stop: StopFlag,
        pause: PauseFlag,
        clock: TaskClock,
    ) -> Result<(), Box<Submission>> {
        let is_ready = self.programs.may_have(submission.task.program);
        let mut queue = self.lock();
        if queue.ready.len() + queue.uncompiled_count >= self.queue_max {
            return Err(Box::new(submission));
        }
        let entry = Entry::new(submission, stop, pause, clock);
        if is_ready {
            if entry.is_heavy() {
                // The last idle thread is woken first.
                let warm = queue.warm;
                queue.idle.sort_by_key(|&number| Some(number) == warm);
            }
            queue.ready.push_back(entry);
            self.wake_idle(&mut queue, 1);
        } else {
            self.add_uncompiled(queue, entry.task.program, |uncompiled| {
                uncompiled.entries.push_back(entry)
            });
        }
        Ok(())
    }

    /// Queues the preparation of a program.
    pub(in crate::sealed) fn prepare(
        &self,
        program: BlobId,
        on_prepared: OnPrepared,
    ) -> Result<(), QueueFull> {
        let queue = self.lock();
        if queue.ready.len() + queue.uncompiled_count >= self.queue_max {
            return Err(QueueFull);
        }
        self.add_uncompiled(queue, program, |uncompiled| {
            uncompiled.prepared.push(on_prepared)
        });
        Ok(())
    }

    /// Queues a task whose program turned out not to be compiled.
    pub(super) fn await_program(&self, entry: Box<Entry>) {
        let queue = self.lock();
        if self.is_closed() {
            drop(queue);
            return drop(entry);
        }
        self.add_uncompiled(queue, entry.task.program, |uncompiled| {
            uncompiled.entries.push_back(entry)
        });
    }

    fn add_uncompiled(
        &self,
        mut queue: MutexGuard<'_, Queue>,
        program: BlobId,
        put: impl FnOnce(&mut Uncompiled),
    ) {
        queue.add_uncompiled(program, put);
        self.wakers[self.wakers.len() - 1].wake();
    }

    /// What runner thread `number` does next. A suspended task that may resume comes before new
    /// ones. If there is nothing, the thread is registered as idle and will be woken.
    pub(super) fn next_task(&self, number: usize) -> Option<NextTask> {
        let mut queue = self.lock();
        queue.idle.retain(|&idle| idle != number);
        if queue.idle.len() < queue.reserved {
            queue.idle.push(number);
            return None;
        }
        if let Some(at) = queue
            .suspended
            .iter()
            .position(|suspended| suspended.may_resume())
        {
            return Some(NextTask::Resume(queue.suspended.remove(at)));
        }
        let at = queue.ready.iter().position(|entry| !entry.is_paused());
        let entry = at.and_then(|at| queue.ready.remove(at));
        match &entry {
            None => queue.idle.push(number),
            Some(entry) if entry.is_heavy() => queue.warm = Some(number),
            Some(_) => {}
        }
        entry.map(NextTask::Start)
    }

    /// Keeps a suspended task and its runner until the task is resumed.
    pub(super) fn suspend(&self, suspended: Box<Suspended>) {
        let mut queue = self.lock();
        if self.is_closed() {
            drop(queue);
            return drop(suspended);
        }
        queue.suspended.push(suspended);
    }

    /// Takes more tasks for the same batch, in order, up to the first that does not fit. There are
    /// at most `max`, and no more than this thread's share of the queue.
    pub(super) fn take_batch<T>(
        &self,
        max: usize,
        fits: &mut dyn FnMut(&Entry) -> Option<T>,
    ) -> Vec<(Box<Entry>, T)> {
        let mut queue = self.lock();
        let share = queue
            .ready
            .len()
            .div_ceil(self.runner_threads() - queue.reserved);
        let mut taken = Vec::with_capacity(max.min(share));
        while taken.len() < max.min(share) {
            let next = queue
                .ready
                .front()
                .filter(|entry| !entry.suspect && !entry.is_paused());
            let Some(handles) = next.and_then(|entry| fits(entry)) else {
                break;
            };
            taken.extend(queue.ready.pop_front().zip(Some(handles)));
        }
        taken
    }

    /// Returns tasks to the front of the queue, in their order.
    pub(super) fn put_back(&self, entries: impl DoubleEndedIterator<Item = Box<Entry>>) {
        let mut queue = self.lock();
        if self.is_closed() {
            drop(queue);
            return entries.for_each(drop);
        }
        let before = queue.ready.len();
        entries
            .filter(|entry| !entry.is_finished())
            .rev()
            .for_each(|entry| queue.ready.push_front(entry));
        let added = queue.ready.len() - before;
        self.wake_idle(&mut queue, added);
    }

    /// The next program to compile. Skips programs that nothing waits for any more.
    pub(super) fn next_to_compile(&self) -> Option<BlobId> {
        let mut queue = self.lock();
        while let Some(program) = queue.to_compile.pop_front() {
            let is_awaited = |uncompiled: &Uncompiled| {
                !uncompiled.entries.is_empty() || !uncompiled.prepared.is_empty()
            };
            if queue.uncompiled.get(&program).is_some_and(is_awaited) {
                return Some(program);
            }
            queue.uncompiled.remove(&program);
        }
        None
    }

    /// Releases everything that waits for a program, once it is compiled or has failed.
    pub(super) fn on_compiled(&self, program: BlobId, failure: Option<&dyn Fn() -> Failure>) {
        let mut queue = self.lock();
        let Uncompiled { entries, prepared } =
            queue.uncompiled.remove(&program).unwrap_or_default();
        queue.uncompiled_count -= entries.len() + prepared.len();
        let mut refused = VecDeque::new();
        if failure.is_some() {
            refused = entries;
        } else {
            let count = entries.len();
            queue.ready.extend(entries);
            self.wake_idle(&mut queue, count);
        }
        drop(queue);
        if let Some(failure) = failure {
            refused
                .iter_mut()
                .for_each(|entry| entry.finish(Err(failure())));
        }
        prepared
            .into_iter()
            .for_each(|told| call_back(|| told(failure.map_or(Ok(()), |failure| Err(failure())))));
    }

    /// Wakes all threads because a task was stopped, suspended or resumed.
    pub(in crate::sealed) fn on_flag(&self) {
        self.flags_changed.store(true, Ordering::Release);
        self.wakers.iter().for_each(Waker::wake);
    }

    /// Has each thread end its runner, unless it starts a further task first.
    pub(in crate::sealed) fn evict_idle_runners(&self) {
        self.evictions.fetch_add(1, Ordering::AcqRel);
        self.wakers.iter().for_each(Waker::wake);
    }

    /// Has each thread end its runner after the current task, if that runner holds this file.
    pub(in crate::sealed) fn unload(&self, file: BlobId) {
        for number in 0..self.runner_threads() {
            self.lock().unloaded.entry(number).or_default().insert(file);
            self.wakers[number].wake();
        }
    }

    /// The files that were unloaded since runner thread `number` last asked.
    pub(super) fn take_unloaded(&self, number: usize) -> BTreeSet<BlobId> {
        self.lock().unloaded.remove(&number).unwrap_or_default()
    }

    pub(super) fn evictions(&self) -> u64 {
        self.evictions.load(Ordering::Acquire)
    }

    /// Ends stopped tasks in the queue. Called by every thread that wakes up.
    pub(super) fn finish_stopped(&self) {
        if !self.flags_changed.swap(false, Ordering::AcqRel) {
            return;
        }
        let mut queue = self.lock();
        let mut stopped = take_stopped(&mut queue.ready);
        let from_ready = stopped.len();
        for uncompiled in queue.uncompiled.values_mut() {
            stopped.extend(take_stopped(&mut uncompiled.entries));
        }
        queue.uncompiled_count -= stopped.len() - from_ready;
        let suspended: Vec<_> = queue
            .suspended
            .extract_if(.., |suspended| suspended.is_stopped())
            .collect();
        drop(queue);
        // Dropping these kills their processes and calls their callbacks.
        drop(suspended);
        stopped
            .iter_mut()
            .for_each(|entry| entry.finish(Err(Failure::Stopped)));
    }

    /// Stops everything: ends all tasks in the queue, and wakes all threads so that they exit.
    pub(in crate::sealed) fn close(&self) {
        // Set this before emptying the queue. Threads that return tasks check it under the lock.
        self.closed.store(true, Ordering::Release);
        let mut queue = self.lock();
        let ready = std::mem::take(&mut queue.ready);
        let uncompiled = std::mem::take(&mut queue.uncompiled);
        let suspended = std::mem::take(&mut queue.suspended);
        queue.uncompiled_count = 0;
        queue.to_compile.clear();
        drop(queue);
        self.wakers.iter().for_each(Waker::wake);
        drop((ready, suspended));
        for Uncompiled { entries, prepared } in uncompiled.into_values() {
            drop(entries);
            prepared
                .into_iter()
                .for_each(|told| call_back(|| told(Err(Failure::Stopped))));
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    fn runner_threads(&self) -> usize {
        self.wakers.len() - 1
    }

    fn wake_idle(&self, queue: &mut Queue, count: usize) {
        for _ in 0..count.min(queue.idle.len().saturating_sub(queue.reserved)) {
            match queue.idle.pop() {
                Some(number) => self.wakers[number].wake(),
                None => break,
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn take_stopped(entries: &mut VecDeque<Box<Entry>>) -> VecDeque<Box<Entry>> {
    let (stopped, others) = std::mem::take(entries)
        .into_iter()
        .partition(|entry| entry.stop.is_raised());
    *entries = others;
    stopped
}
