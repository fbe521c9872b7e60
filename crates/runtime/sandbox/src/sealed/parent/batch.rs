//! A batch: tasks that were sent to a runner together, and how many of them have ended.

use super::holdings::Handles;
use super::queue::Entry;
use super::task_clock::ProcessClock;
use crate::deadline::{is_time_up, longest};
use crate::sealed::frame::Malformed;
use crate::task::{Executed, Failure, OutputData};
use pocketmesh_types::limits::PROVISIONAL_BYTES_MAX;
use std::time::{Duration, Instant};

/// How long after a task's time limit its answer may still arrive.
const GRACE: Duration = Duration::from_millis(5);
/// How long the tasks of a batch wait behind one that was expected to be short.
const HELD_UP_MAX: Duration = Duration::from_millis(100);
/// The wait for a task whose deadline no clock can show.
const FAR_FUTURE: Duration = Duration::from_secs(1 << 30);

/// Tasks that were sent to a runner together. They run in order, so the first one that has not
/// ended is the one running.
pub(super) struct Batch {
    tasks: Vec<(Box<Entry>, Handles)>,
    /// The sequence number of the first task. The others follow.
    first: u64,
    done: usize,
    /// The bytes that the running task's tap has received.
    tapped: usize,
    /// The same of its standard error.
    tapped_stderr: usize,
    started: Instant,
    /// When the last answer arrived. The running task started then.
    running_since: Instant,
    /// How long the running task has waited for a processor, when that was last checked.
    waited: Duration,
    /// Counts the runner's processor time.
    process: Option<ProcessClock>,
}

impl Batch {
    pub(super) fn new(tasks: Vec<(Box<Entry>, Handles)>, first: u64) -> Self {
        let now = Instant::now();
        Self {
            tasks,
            first,
            done: 0,
            tapped: 0,
            tapped_stderr: 0,
            started: now,
            running_since: now,
            waited: Duration::ZERO,
            process: None,
        }
    }

    /// The tasks with their sequence numbers.
    pub(super) fn tasks(&self) -> impl Iterator<Item = (u64, &Entry, Handles)> {
        (self.first..)
            .zip(&self.tasks)
            .map(|(sequence, (entry, handles))| (sequence, &**entry, *handles))
    }

    /// Starts the clocks: the runner has received the whole batch. `process` counts its processor
    /// time.
    pub(super) fn start(&mut self, process: Option<ProcessClock>) {
        self.started = Instant::now();
        self.process = process;
        self.start_running();
    }

    fn start_running(&mut self) {
        self.running_since = Instant::now();
        self.waited = Duration::ZERO;
        // A task that was withdrawn runs elsewhere, with the same clock.
        if let Some(entry) = self.running().filter(|entry| !entry.is_finished()) {
            entry.clock.start(self.process);
        }
    }

    /// The task that is running.
    pub(super) fn running(&self) -> Option<&Entry> {
        self.tasks.get(self.done).map(|(entry, _)| &**entry)
    }

    /// The time limit of the running task. A task that was stopped has no time left.
    fn limit(&self) -> Duration {
        let running = self.running().filter(|entry| !entry.is_finished());
        Duration::from_millis(running.map_or(0, |entry| entry.task.limits.wall_ms))
    }

    /// When the answer about the running task is overdue, unless the task gets
    /// [more time](Self::extend_deadline).
    pub(super) fn deadline(&self) -> Instant {
        self.after((self.limit() + self.waited).min(longest(self.limit())))
    }

    /// When the tasks behind the running one should go to other runners. `None` if there are none.
    pub(super) fn held_up_at(&self) -> Option<Instant> {
        let mut waiting = self.tasks.iter().skip(self.done + 1);
        waiting
            .any(|(entry, _)| !entry.is_finished())
            .then(|| self.running_since + HELD_UP_MAX)
    }

    /// When the answer is overdue in any case.
    pub(super) fn last_deadline(&self) -> Instant {
        self.after(longest(self.limit()))
    }

    fn after(&self, span: Duration) -> Instant {
        self.running_since
            .checked_add(span.saturating_add(GRACE))
            .unwrap_or_else(|| self.running_since + FAR_FUTURE)
    }

    /// The deadline has passed. Moves it by the time for which the runner has waited for a
    /// processor. Returns false if the time of the task is up all the same.
    pub(super) fn extend_deadline(&mut self) -> bool {
        let lasted = self.running_since.elapsed();
        // Where the system does not count processor time, all time counts.
        let received = self.running().and_then(|entry| entry.clock.received());
        let received = received.unwrap_or(lasted);
        self.waited = lasted.saturating_sub(received);
        !is_time_up(self.limit(), lasted, received)
    }

    /// Takes the tasks behind the running one out of the batch, so that they can run elsewhere.
    #[expect(
        clippy::vec_box,
        reason = "the queue holds boxes, and they go back into it"
    )]
    pub(super) fn withdraw_waiting(&mut self) -> Vec<Box<Entry>> {
        self.tasks
            .iter_mut()
            .skip(self.done + 1)
            .filter_map(|(entry, _)| entry.withdraw())
            .collect()
    }

    /// Excludes a time in which the runner was suspended.
    pub(super) fn exclude_pause(&mut self, span: Duration) {
        self.started += span;
        self.running_since += span;
    }

    /// Whether a task was stopped and its callback has not been called yet.
    pub(super) fn has_stopped(&self) -> bool {
        self.tasks[self.done..]
            .iter()
            .any(|(entry, _)| entry.stop.is_raised() && !entry.is_finished())
    }

    /// Ends the stopped tasks. Whatever the runner answers about them is ignored.
    pub(super) fn finish_stopped(&mut self) {
        for (entry, _) in &mut self.tasks[self.done..] {
            if entry.stop.is_raised() {
                entry.finish(Err(Failure::Stopped));
            }
        }
    }

    /// The sequence number of the running task.
    pub(super) fn running_sequence(&self) -> u64 {
        self.first + self.done as u64
    }

    /// Passes standard output of the running task to its tap.
    pub(super) fn tap_running(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        // A runner that could send pieces forever would never meet its deadline.
        if bytes.is_empty() || self.tapped + bytes.len() > PROVISIONAL_BYTES_MAX {
            return Err(Malformed);
        }
        let tap = self.running().and_then(|entry| entry.task.tap.as_ref());
        tap.ok_or(Malformed)?.write(self.tapped, bytes);
        self.tapped += bytes.len();
        Ok(())
    }

    /// The same for standard error, which the task's output limit bounds.
    pub(super) fn tap_stderr(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let task = &self.running().ok_or(Malformed)?.task;
        let tap = task.tap.as_ref().filter(|tap| tap.stderr.is_some());
        let end = self.tapped_stderr + bytes.len();
        if bytes.is_empty() || end as u64 > task.limits.output {
            return Err(Malformed);
        }
        tap.ok_or(Malformed)?
            .write_stderr(self.tapped_stderr, bytes);
        self.tapped_stderr = end;
        Ok(())
    }

    /// Records the end of the running task.
    pub(super) fn finish_running(&mut self, result: Result<Executed<OutputData>, Failure>) {
        if let Some((entry, _)) = self.tasks.get_mut(self.done) {
            entry.finish(result);
        }
        self.done += 1;
        self.tapped = 0;
        self.tapped_stderr = 0;
        self.start_running();
    }

    /// The average time of a task, and the program number of each task.
    pub(super) fn times(&self) -> (Duration, impl Iterator<Item = u64>) {
        let count = u32::try_from(self.tasks.len().max(1)).unwrap_or(u32::MAX);
        (
            (self.running_since - self.started) / count,
            self.tasks.iter().map(|(_, handles)| handles.program),
        )
    }

    pub(super) fn is_single(&self) -> bool {
        self.tasks.len() == 1
    }

    /// The tasks that have not ended. The first of them was running, in a process that will end.
    pub(super) fn into_unfinished(self) -> impl DoubleEndedIterator<Item = Box<Entry>> {
        if let Some(entry) = self.running().filter(|entry| !entry.is_finished()) {
            entry.clock.stop();
        }
        self.tasks
            .into_iter()
            .skip(self.done)
            .map(|(entry, _)| entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Priority, Stdin, Submission, Task};
    use std::sync::{Arc, Mutex};

    const SECOND: Duration = Duration::from_secs(1);

    fn task() -> Task {
        Task {
            program: Default::default(),
            name: String::new(),
            args: Vec::new(),
            env: Vec::new(),
            stdin: Stdin::default(),
            files: Arc::default(),
            input_name: String::new(),
            folder: None,
            tap: None,
            limits: Default::default(),
            epoch: Default::default(),
            clock_offset: Duration::ZERO,
            seed: [0; 32],
        }
    }

    fn batch(tasks: usize) -> (Batch, Arc<Mutex<usize>>) {
        let told = Arc::new(Mutex::new(0));
        let entry = |_| {
            let told = Arc::clone(&told);
            let on_done = Box::new(move |_| *told.lock().expect("no panic") += 1);
            let handles = Handles {
                program: 1,
                tree: 1,
                batch_max: 64,
            };
            let submission = Submission {
                task: task(),
                priority: Priority::Idle,
                on_done,
            };
            (
                Entry::new(
                    submission,
                    Default::default(),
                    Default::default(),
                    Default::default(),
                ),
                handles,
            )
        };
        (Batch::new((0..tasks).map(entry).collect(), 0), told)
    }

    #[test]
    fn suspending_the_runner_stops_the_clock_of_its_task() {
        let (mut batch, _) = batch(1);
        let deadline = batch.deadline();
        batch.exclude_pause(1_000 * SECOND);
        assert_eq!(batch.deadline(), deadline + 1_000 * SECOND);
    }

    #[test]
    fn a_withdrawn_task_is_finished_by_its_new_owner() {
        let (mut batch, told) = batch(3);
        let withdrawn = batch.withdraw_waiting();
        assert_eq!(withdrawn.len(), 2);
        assert!(batch.running().is_some_and(|entry| !entry.is_finished()));
        drop(batch);
        assert_eq!(*told.lock().expect("no panic"), 1);
        drop(withdrawn);
        assert_eq!(*told.lock().expect("no panic"), 3);
    }
}
