//! The tasks that the requester runs itself: because its device takes part in the job, to settle a
//! dispute, or to audit a result. specs/protocol/verification.md §1, §3-4.

use crate::compute::worker::queue_depth::QueueDepth;
use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Instant, TaskIndex};

/// The least number of waiting tasks that are considered for the next run, and whose inputs are
/// read in advance.
const READ_AHEAD: usize = 16;
/// The number of finished runs that suffices to estimate how long the rest will take.
const RUNS_MEASURED: u32 = 8;
/// Time spent on runs that also suffices for this estimate, even if fewer have finished.
const TIME_MEASURED: Duration = Duration::from_secs(5);
/// A job that this device and its fleet finish within this time is not offered to others.
const ALONE_MAX: Duration = Duration::from_secs(60);

/// How much a device has done for a job, which shows how soon it could do the rest.
#[derive(Debug, Clone, Copy)]
pub struct Effort {
    /// The tasks that it has finished or is running.
    pub(crate) tasks: u64,
    /// How long it took for them.
    pub(crate) time: Duration,
}

impl Effort {
    /// The seconds from one task to the next.
    pub fn seconds_per_task(self) -> f64 {
        self.time.as_secs_f64() / self.tasks.max(1) as f64
    }

    /// How many tasks the device runs within [`ALONE_MAX`] at this pace.
    fn within_limit(self) -> u64 {
        let tasks = u128::from(self.tasks.max(1)) * ALONE_MAX.as_nanos();
        let tasks = tasks.checked_div(self.time.as_nanos());
        tasks.map_or(u64::MAX, |tasks| u64::try_from(tasks).unwrap_or(u64::MAX))
    }
}

/// Which tasks of a native job this device can run, as far as its attempts have shown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    None,
    /// Those that need no confinement.
    Unconfined,
    #[default]
    All,
}

/// The queue of a job's own runs, and a clock for them.
///
/// A task is [requested](Self::request), [taken](Self::take) when its input is here, and
/// [started](Self::start). The queue does not know what a run is for. Its owner asks again before
/// it starts one, because the dispute may have been resolved while the task waited.
#[derive(Debug, Default)]
pub struct OwnRuns {
    /// The number of tasks that this device runs at once of its own accord. 0 if it leaves them to
    /// others.
    slots: u16,
    /// Whether a task had no outcome here, so that another device has to run it.
    needs_others: bool,
    fitness: Fitness,
    /// The tasks that it has taken only because the budget was spent.
    made_up: u32,
    waiting: VecDeque<TaskIndex>,
    running: usize,
    finished: u32,
    /// The number of runs that had an outcome, and their processor time together.
    timed: u32,
    processor: Duration,
    queue_depth: QueueDepth,
    /// The time during which at least one run was under way, without the current period.
    busy: Duration,
    /// The time for which slots were in use, all added up, until a run last began or ended.
    slot_time: Duration,
    last_change: Instant,
    /// When the current period began. `None` if nothing runs.
    since: Option<Instant>,
}

impl OwnRuns {
    /// The runs of a job of which this device runs up to `slots` tasks at once.
    pub fn new(slots: u16) -> Self {
        Self {
            slots,
            ..Self::default()
        }
    }

    /// Whether this device takes tasks of its own accord.
    pub fn takes_part(&self) -> bool {
        self.slots > 0
    }

    /// The number of tasks that this device runs at once. With 0, it runs only what it checks.
    pub fn slots(&self) -> u16 {
        self.slots
    }

    /// The number of tasks that the sandbox gets at once: one for each slot, and more if they are
    /// short.
    pub fn at_once(&self) -> usize {
        let slots = usize::from(self.slots);
        slots + self.queue_depth.behind(slots)
    }

    /// How many more tasks this device should take. As many wait as the sandbox has, so that their
    /// inputs are read in time.
    pub fn room(&self) -> usize {
        (2 * self.at_once()).saturating_sub(self.running + self.waiting.len())
    }

    /// The same if only the shortest tasks may wait, in the sandbox's batches.
    pub fn room_without_queue(&self) -> usize {
        self.room().saturating_sub(self.slots.into())
    }

    /// Whether a further task would begin at once, and none has been too much for this device.
    pub fn can_take_over(&self) -> bool {
        !self.needs_others && self.running + self.waiting.len() < self.slots.into()
    }

    /// Whether this device takes part, and no task has been too much for it.
    pub fn could_do_all(&self) -> bool {
        self.takes_part() && !self.needs_others
    }

    /// Whether it takes part, and has not turned out to lack what all tasks need.
    pub fn could_do_some(&self) -> bool {
        self.takes_part() && self.fitness > Fitness::None
    }

    /// Whether it takes no part, although no task has been too much for it.
    pub fn only_checks(&self) -> bool {
        !self.takes_part() && !self.needs_others
    }

    /// Queues a task for which no worker can be paid.
    pub fn make_up(&mut self, task: TaskIndex) {
        self.made_up += 1;
        self.request(task);
    }

    /// The number of such tasks so far.
    pub fn made_up(&self) -> u32 {
        self.made_up
    }

    pub fn fitness(&self) -> Fitness {
        self.fitness
    }

    /// This device lacks something that a native task needs.
    pub fn limit_fitness(&mut self, most: Fitness) {
        self.fitness = self.fitness.min(most);
    }

    /// A task had no outcome here.
    pub fn leave_to_others(&mut self) {
        self.needs_others = true;
    }

    /// Whether this device and the `members` of its fleet need no help: as far as is known, they
    /// run the remaining tasks within a minute.
    ///
    /// The estimate counts running tasks as if they ended now. So its time is too short at first,
    /// and right before long: a job of long tasks asks for help after a few seconds.
    pub fn suffice(&self, now: Instant, left: u32, members: impl Iterator<Item = Effort>) -> bool {
        let own = self.takes_part().then(|| self.effort(now));
        let tasks = members.chain(own).map(Effort::within_limit);
        !self.needs_others && tasks.fold(0, u64::saturating_add) >= u64::from(left)
    }

    /// What this device has done for the job.
    pub fn effort(&self, now: Instant) -> Effort {
        Effort {
            tasks: self.running as u64 + u64::from(self.finished),
            time: self.spent(now),
        }
    }

    /// Adds a task to the end of the queue.
    pub fn request(&mut self, task: TaskIndex) {
        self.waiting.push_back(task);
    }

    /// Removes a task from the queue.
    pub fn withdraw(&mut self, task: TaskIndex) {
        self.waiting.retain(|&other| other != task);
    }

    /// Removes the tasks for which `which` holds from the queue, and returns them.
    pub fn withdraw_where(&mut self, mut which: impl FnMut(TaskIndex) -> bool) -> Vec<TaskIndex> {
        let (withdrawn, waiting) = self.waiting.iter().partition(|&&task| which(task));
        self.waiting = waiting;
        Vec::from(withdrawn)
    }

    /// The length of the queue.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The number of runs under way.
    pub fn running(&self) -> usize {
        self.running
    }

    /// The number of tasks that wait or run.
    pub fn taken(&self) -> usize {
        self.running + self.waiting.len()
    }

    /// The number of runs that only wait in the sandbox for one of the job's slots.
    pub fn queued(&self) -> usize {
        match self.slots {
            0 => 0,
            slots => self.running.saturating_sub(slots.into()),
        }
    }

    /// Whether no task waits or runs.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running == 0
    }

    /// The tasks whose turn comes soon.
    pub fn next(&self) -> impl Iterator<Item = TaskIndex> + '_ {
        self.waiting
            .iter()
            .take(READ_AHEAD.max(2 * self.at_once()))
            .copied()
    }

    /// Takes the first task that is ready out of the queue.
    pub fn take(&mut self, is_ready: impl Fn(TaskIndex) -> bool) -> Option<TaskIndex> {
        let place = self.next().position(is_ready)?;
        self.waiting.remove(place)
    }

    /// A run starts now.
    pub fn start(&mut self, now: Instant) {
        self.add_slot_time(now);
        self.running += 1;
        self.since.get_or_insert(now);
    }

    /// A run has ended, with or without an outcome.
    pub fn finish(&mut self, now: Instant) {
        self.add_slot_time(now);
        self.running = self.running.saturating_sub(1);
        self.finished += 1;
        if self.running == 0 {
            self.busy = self.spent(now);
            self.since = None;
        }
    }

    /// Counts the processor time of a run that had an outcome.
    pub fn add_time(&mut self, took: Duration) {
        self.timed += 1;
        self.queue_depth.add(took);
        self.processor = self.processor.saturating_add(took);
    }

    /// The number of runs that had an outcome.
    pub fn timed(&self) -> u32 {
        self.timed
    }

    /// The average processor time of these runs. `None` if there is none.
    pub fn usual(&self) -> Option<Duration> {
        self.processor.checked_div(self.timed)
    }

    /// How long a run takes by the clock, which is longer on a busy device. Runs under way make
    /// the first estimates too long. `None` before a run has ended.
    pub fn each(&self) -> Option<Duration> {
        self.slot_time.checked_div(self.finished)
    }

    /// Estimates how long `more` runs will take, from those so far. `None` until enough were
    /// measured.
    pub fn expected(&self, now: Instant, more: u32) -> Option<Duration> {
        let spent = self.spent(now);
        let is_measured = self.finished >= RUNS_MEASURED || spent >= TIME_MEASURED;
        is_measured.then(|| spent * more.max(1) / self.finished.max(1))
    }

    /// Forgets what waits and what runs: the job has ended.
    pub fn clear(&mut self) {
        self.waiting.clear();
        self.running = 0;
    }

    fn add_slot_time(&mut self, now: Instant) {
        let used = u32::try_from(self.running - self.queued()).unwrap_or(u32::MAX);
        self.slot_time += now.since(self.last_change) * used;
        self.last_change = now;
    }

    fn spent(&self, now: Instant) -> Duration {
        self.busy + self.since.map_or(Duration::ZERO, |since| now.since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    #[test]
    fn a_task_without_its_input_is_overtaken() {
        let mut runs = OwnRuns::default();
        [1, 2, 3].into_iter().for_each(|task| runs.request(task));
        assert_eq!(runs.take(|task| task != 1), Some(2));
        assert_eq!(runs.take(|task| task != 1), Some(3));
        assert_eq!(runs.take(|task| task != 1), None);
        assert_eq!(runs.waiting(), 1);
    }

    #[test]
    fn members_make_up_for_what_this_device_cannot_do_in_time() {
        let mut runs = OwnRuns::new(1);
        assert!(
            runs.suffice(at(0), 1_000, [].into_iter()),
            "nothing is known"
        );
        runs.start(at(0));
        assert!(runs.suffice(at(1), 60, [].into_iter()));
        assert!(!runs.suffice(at(1), 61, [].into_iter()));
        let member = Effort {
            tasks: 6,
            time: Duration::from_secs(2),
        };
        assert!(runs.suffice(at(1), 240, [member].into_iter()));
        assert!(!runs.suffice(at(1), 241, [member].into_iter()));
        let others_only = OwnRuns::default();
        assert!(others_only.suffice(at(1), 180, [member].into_iter()));
        assert!(!others_only.suffice(at(1), 1, [].into_iter()));
    }

    #[test]
    fn runs_side_by_side_are_timed_once() {
        let mut runs = OwnRuns::default();
        runs.start(at(0));
        runs.start(at(2));
        runs.finish(at(4));
        assert_eq!(runs.expected(at(4), 10), None, "one run in 4 s says little");
        runs.finish(at(6));
        assert_eq!(runs.effort(at(100)).time, Duration::from_secs(6));
        assert_eq!(runs.each(), Some(Duration::from_secs(4)));
        let expected = runs.expected(at(100), 10);
        assert_eq!(
            expected,
            Some(Duration::from_secs(30)),
            "idle time does not count"
        );
    }

    #[test]
    fn a_task_takes_as_long_as_the_runs_with_an_outcome_did_on_average() {
        let mut runs = OwnRuns::new(1);
        runs.start(at(0));
        runs.finish(at(9));
        assert_eq!(runs.usual(), None, "it had no outcome");
        runs.add_time(Duration::from_secs(1));
        runs.add_time(Duration::from_secs(3));
        assert_eq!(
            (runs.timed(), runs.usual()),
            (2, Some(Duration::from_secs(2)))
        );
    }
}
