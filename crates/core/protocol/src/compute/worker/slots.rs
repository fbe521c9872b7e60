//! The runs that the sandbox has, and how long each has had a slot. specs/protocol/leases.md §4.
//!
//! The sandbox runs tasks in the order in which it gets them. So this peer knows which of them run
//! and which wait, without asking.

use super::{
    lease::terms::LeaseTerms,
    memory::{self, Footprint},
    shares::{Contenders, Rank, Ranks, Shares, Use},
};
use crate::compute::{RunId, strategy::Strategy};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{Instant, LeaseId, PeerId, TaskIndex};

/// A run that has taken this long is unlikely to end soon. It is suspended if others should go
/// first.
const LONG: Duration = Duration::from_secs(1);
/// Beyond this, a run is [very long](Use::is_very_long). Guess.
const VERY_LONG: Duration = Duration::from_secs(5);
/// Time is counted in steps of at least this length, so that short tasks cause no work.
const STEP: Duration = Duration::from_millis(1);
/// A run has at least this much time before it is returned in favour of a peer outside the fleet.
/// A requester itself runs a task that was returned three times. So even where many long tasks
/// compete, each of them finishes.
pub const GUARANTEED_RUN: Duration = Duration::from_secs(30);
/// A task is returned if it is suspended for its time limit and this long. Its requester waits
/// longer for progress (specs/protocol/leases.md §2).
const SUSPENDED_MAX: Duration = Duration::from_secs(30);

/// A run that the sandbox has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SandboxRun {
    pub run: RunId,
    pub lease: LeaseId,
    pub task: TaskIndex,
    /// The peer that granted the lease.
    pub requester: PeerId,
    /// Whether that peer is a member of our fleet.
    pub is_for_member: bool,
    pub strategy: Strategy,
    pub footprint: Footprint,
    /// The task's time limit.
    pub wall: Duration,
    /// When the sandbox got it, or when it was last suspended.
    pub since: Instant,
    /// How long it has been running.
    pub ran: Duration,
    /// The processor time that it has received. `None` until the sandbox reports that it has begun.
    pub received: Option<Duration>,
}

/// The runs that the sandbox has, and the time that they have taken.
///
/// The first runs in `line`, as many as there are slots, are running. The others are queued behind
/// them.
#[derive(Debug, Default)]
pub struct Slots {
    /// In the sandbox's order.
    line: Vec<SandboxRun>,
    /// Suspended runs, the one suspended longest first.
    suspended: Vec<SandboxRun>,
    shares: Shares,
    counted: Instant,
    slots: usize,
}

impl Slots {
    /// Attributes the time since the last call to the requesters of the running tasks. From now on,
    /// the device has this many slots.
    pub fn count(&mut self, now: Instant, slots: usize) {
        let past = now.since(self.counted);
        if past >= STEP {
            self.counted = now;
            for given in self.line.iter_mut().take(self.slots) {
                given.ran += past;
            }
            let running = self.line.iter().take(self.slots);
            self.shares.count(running.map(|given| Use {
                requester: given.requester,
                time: past,
                is_very_long: given.ran > VERY_LONG,
            }));
        }
        self.slots = slots;
    }

    /// The same without a change of the slots.
    pub fn advance(&mut self, now: Instant) {
        self.count(now, self.slots);
    }

    /// How long a task has been running, if it has begun.
    pub fn time_of(&self, lease: LeaseId, task: TaskIndex) -> Option<Duration> {
        let mut runs = self.line.iter().chain(&self.suspended);
        Some(runs.find(|it| it.lease == lease && it.task == task)?.ran)
    }

    /// All runs of a lease, also queued and suspended ones.
    pub fn of_lease(&self, lease: LeaseId) -> impl Iterator<Item = RunId> {
        let runs = self.line.iter().chain(&self.suspended);
        runs.filter(move |it| it.lease == lease).map(|it| it.run)
    }

    /// Ranks these requesters by the time that they have had.
    pub fn ranks(&self, contenders: &Contenders) -> Ranks {
        self.shares.ranks(contenders)
    }

    /// From now on, these requesters divide the time.
    pub fn set_contenders(&mut self, contenders: Contenders) {
        self.shares.set_contenders(contenders);
    }

    /// The number of running and queued runs.
    pub fn in_line(&self) -> usize {
        self.line.len()
    }

    /// Whether there are runs in line of another kind than those of this lease: for strangers, for
    /// members, or native.
    pub fn has_other_kind(&self, terms: &LeaseTerms) -> bool {
        let mut line = self.line.iter();
        line.any(|given| {
            given.is_for_member != terms.is_for_member() || given.strategy != terms.strategy()
        })
    }

    /// Whether the running tasks stay within `memory` if this one joins the line, in whatever order
    /// they end.
    pub fn line_fits(&self, with: Footprint, memory: u64) -> bool {
        let line = self.line.iter().map(|given| given.footprint);
        let line = line.chain([with]);
        memory::have_cores(line.clone(), self.slots) && memory::fit(line, self.slots, memory)
    }

    /// Whether the suspended runs stay within `memory`, perhaps with one more and without another.
    pub fn suspended_fit(
        &self,
        with: Option<Footprint>,
        without: Option<RunId>,
        memory: u64,
    ) -> bool {
        let staying = self.suspended.iter().filter(|it| Some(it.run) != without);
        let all = staying.map(|given| given.footprint).chain(with);
        memory::fit(all, self.suspended.len() + 1, memory)
    }

    /// The number of suspended runs.
    pub fn suspended(&self) -> usize {
        self.suspended.len()
    }

    /// A run that the sandbox has.
    pub fn get(&self, run: RunId) -> Option<&SandboxRun> {
        self.line
            .iter()
            .chain(&self.suspended)
            .find(|given| given.run == run)
    }

    /// The number of runs of a lease that have begun and are not suspended.
    pub fn running(&self, lease: &LeaseId) -> usize {
        let running = self.line.iter().take(self.slots);
        running
            .filter(|given| given.lease == *lease && given.received.is_some())
            .count()
    }

    /// A run has received this much processor time since it began. Returns its lease, and how much
    /// of that is new.
    pub fn on_processor_time(
        &mut self,
        run: RunId,
        received: Duration,
    ) -> Option<(LeaseId, Duration)> {
        let mut runs = self.line.iter_mut().chain(&mut self.suspended);
        let given = runs.find(|given| given.run == run)?;
        let before = given.received.replace(received).unwrap_or_default();
        // If its process has died, the sandbox has begun the task again. Then all of it is new.
        let more = received.checked_sub(before).unwrap_or(received);
        let lease = given.lease;
        // After a batch, a task may have begun before those that are ahead of it in line.
        self.line.sort_by_key(|given| given.received.is_none());
        Some((lease, more))
    }

    /// The sandbox got another run.
    pub fn add(&mut self, given: SandboxRun) {
        self.line.push(given);
    }

    /// Removes a run that has ended.
    pub fn remove(&mut self, now: Instant, run: RunId) -> Option<SandboxRun> {
        self.count(now, self.slots);
        [&mut self.line, &mut self.suspended]
            .into_iter()
            .find_map(|runs| {
                let at = runs.iter().position(|given| given.run == run)?;
                Some(runs.remove(at))
            })
    }

    /// Removes runs that are no longer wanted.
    pub fn take_where(
        &mut self,
        now: Instant,
        mut which: impl FnMut(&SandboxRun) -> bool,
    ) -> Vec<SandboxRun> {
        self.count(now, self.slots);
        let mut taken: Vec<SandboxRun> = self.line.extract_if(.., |given| which(given)).collect();
        taken.extend(self.suspended.extract_if(.., |given| which(given)));
        taken
    }

    /// The runs that have not begun.
    pub fn queued(&self) -> &[SandboxRun] {
        self.line.get(self.slots..).unwrap_or_default()
    }

    /// The running task to preempt: of those that have run for long and that others should precede,
    /// according to `others_go_first`, the one with the lowest priority.
    pub fn last_running(
        &self,
        ranks: &Ranks,
        others_go_first: impl Fn(Rank) -> bool,
    ) -> Option<&SandboxRun> {
        let running = self
            .line
            .iter()
            .take(self.slots)
            .filter(|given| given.ran >= LONG);
        let running = running.filter(|given| others_go_first(ranks.of(&given.requester)));
        running.max_by_key(|given| (ranks.of(&given.requester).key(), given.ran))
    }

    /// The running tasks that are worth keeping through a pause. Together with those that are
    /// suspended already, there is at most one for each slot.
    pub fn worth_suspending(&mut self, now: Instant) -> Vec<RunId> {
        self.count(now, self.slots);
        let room = self.slots.saturating_sub(self.suspended.len());
        let running = self.line.iter().take(self.slots);
        let long = running.filter(|given| given.ran >= LONG);
        long.take(room).map(|given| given.run).collect()
    }

    /// Whether this task has a suspended run.
    pub fn is_suspended(&self, lease: LeaseId, task: TaskIndex) -> bool {
        let mut suspended = self.suspended.iter();
        suspended.any(|given| given.lease == lease && given.task == task)
    }

    /// The suspended run that should continue first.
    pub fn first_suspended(&self, ranks: &Ranks) -> Option<&SandboxRun> {
        self.suspended
            .iter()
            .min_by_key(|given| ranks.of(&given.requester).key())
    }

    /// All suspended runs.
    pub fn all_suspended(&self) -> &[SandboxRun] {
        &self.suspended
    }

    /// Removes runs that have been suspended so long that their requesters would soon give up on
    /// them, or for longer than the device's `limit`.
    pub fn take_suspended_too_long(&mut self, now: Instant, limit: Duration) -> Vec<SandboxRun> {
        self.suspended
            .extract_if(.., |given| {
                now.since(given.since) > limit.min(given.wall + SUSPENDED_MAX)
            })
            .collect()
    }

    /// Marks a run as suspended.
    pub fn suspend(&mut self, now: Instant, run: RunId) {
        let suspended = self.line.extract_if(.., |given| given.run == run);
        self.suspended.extend(suspended.map(|given| SandboxRun {
            since: now,
            ..given
        }));
    }

    /// Marks a suspended run as queued again.
    pub fn resume(&mut self, run: RunId) {
        self.line
            .extend(self.suspended.extract_if(.., |given| given.run == run));
    }
}
