//! One lease, as the requester sees it. specs/protocol/leases.md §2.

pub use super::relation::Relation;

use super::{
    first_tasks::{Finding, FirstTasks},
    heartbeats::{HEARTBEAT, Heartbeats, MISSED_AFTER},
    speed::{Evidence, Reference, Speed},
};
use crate::compute::{
    LeaseEnded,
    market::auction::Group,
    status::Service,
    verification::fuel_clock::{FuelClock, SLOTS_BELIEVED_MAX},
};
use alloc::collections::BTreeSet;
use core::time::Duration;
use pocketmesh_types::{
    Credits, Fuel, Instant, PeerId, Prefix, Price, RangeSet, TaskIndex, limits,
};
use pocketmesh_wire::message::LeaseReport;

/// How long a disconnected worker may take to come back.
pub const GRACE: Duration = Duration::from_secs(3);
/// The first quota of a worker, for each of its slots: some tasks are on their way while others
/// run.
const FIRST_QUOTA_PER_SLOT: usize = 2;
/// A worker gets no more tasks for a while when it has returned this many more tasks than it has
/// finished. Guess.
const RETURNED_MAX: u64 = 8;
/// How long it gets none. If all workers of a job fail at most of its tasks, it must still go on.
/// Guess.
const REST: Duration = Duration::from_secs(60);
/// How long a worker may keep a lease under which it takes no more tasks and owes us no result. An
/// honest worker gives it up at once. Guess.
const LINGER_MAX: Duration = Duration::from_secs(60);
/// Rows of claims that are kept as evidence for each task that was given. An honest worker states a
/// result once, and a second time if it has missed our acknowledgement.
const ROWS_KEPT_PER_TASK: usize = 2;
/// The largest quota: half of the tasks that one message can assign. A larger one would gain
/// nothing.
const QUOTA_MAX: usize = limits::TASKS_PER_MESSAGE_MAX / 2;
/// An assignment has at least one task for this many that the worker holds already.
const RUNNING_PER_REFILL: usize = 4;
/// A quota has as many tasks as its worker finishes in this time, or in some round trips. So
/// little is lost when the worker leaves. A batch of results is at most a quarter of it, and both
/// sides sign for each. *Measured* with tasks of 60 ms: half this time costs 2 % of the speed.
const AHEAD: Duration = Duration::from_secs(1);
/// These round trips. A quota grows only if they last well beyond a task's way there and back.
const ROUND_TRIPS_AHEAD: u32 = 2;
/// The same if the worker fetches each input. *Measured*: half a MiB on a far line takes five.
const ROUND_TRIPS_AHEAD_FETCHING: u32 = 12;
/// How long a worker's pace is measured before its quota follows it.
const PACE_MEASURED: Duration = Duration::from_millis(250);
/// Open assignments of a worker, finished or not, for each task of its quota: how far it may run
/// ahead of the others. This bounds what both sides remember, and what is at risk.
const OPEN_PER_QUOTA: usize = 3;
/// The least of these, so that a worker with a small quota does not wait for a slow partner at
/// once.
const OPEN_MIN: usize = 64;

/// The worker that gets a lease, and at which price.
#[derive(Debug, Clone, Copy)]
pub struct Lessee {
    pub(crate) worker: PeerId,
    pub(crate) relation: Relation,
    /// The prefix by which it is grouped.
    pub(crate) prefix: Option<Prefix>,
    /// The number of tasks that its device runs at once, as the worker states it.
    pub(crate) slots: u16,
    /// The speed of its cores, as the worker states it. 0 if that is not known.
    pub(crate) speed: u32,
    /// The price that it has asked.
    pub(crate) ask: Price,
    pub(crate) price: Price,
}

impl Lessee {
    /// A member or a lender.
    pub fn unpaid(worker: PeerId, relation: Relation, slots: u16) -> Self {
        Self {
            worker,
            relation,
            prefix: None,
            slots,
            speed: 0,
            ask: Price(0),
            price: Price(0),
        }
    }
}

/// What the requester knows about a worker under one lease.
///
/// A worker has an *assignment* in each task that it was given. An assignment is *running* until
/// the worker commits to a result or claims one, and stays open until the result is final. The
/// *quota* bounds the running assignments, and follows the worker's pace. A lease that has ended is
/// kept for its figures.
#[derive(Debug)]
pub struct GrantedLease {
    lessee: Lessee,
    since: Instant,
    heard: Instant,
    /// When the worker was last heard after a break of the line.
    back: Instant,
    /// The shortest round trip under this lease. Longer ones include queues, which a larger quota
    /// would only fill further.
    round_trip: Option<Duration>,
    /// When the worker of a standing lease must have answered. `None` once it has.
    answer_by: Option<Instant>,
    heartbeats: Heartbeats,
    /// Since when the worker is disconnected.
    gone: Option<Instant>,
    /// When we noticed that it is gone or silent.
    missed: Option<Instant>,
    over: Option<LeaseEnded>,
    /// The tasks that the worker was given. It may make no claims about others.
    given: RangeSet,
    /// Rows of its claims that were kept as evidence.
    rows_kept: usize,
    /// The fuel of all its claims.
    fuel: FuelClock,
    seats: BTreeSet<TaskIndex>,
    running: BTreeSet<TaskIndex>,
    quota: Quota,
    is_queued_ahead: bool,
    first_tasks: FirstTasks,
    speed: Speed,
    /// Since when the worker gets no tasks because it has returned most of them.
    rests: Option<Instant>,
    /// Since when the worker takes no more tasks under this lease.
    leaving: Option<Instant>,
    service: Service,
}

/// How many unfinished tasks a worker may hold.
#[derive(Debug)]
struct Quota {
    tasks: usize,
    /// The smallest quota that keeps the worker's slots busy.
    least: usize,
    /// Those of its slots that count.
    slots: u16,
    most_running: usize,
    round_trips_ahead: u32,
    measured_since: Instant,
    done: usize,
}

impl GrantedLease {
    /// A lease that is granted now.
    pub fn new(now: Instant, holder: Lessee, is_connected: bool) -> Self {
        let slots = holder.slots.clamp(1, SLOTS_BELIEVED_MAX);
        let quota = FIRST_QUOTA_PER_SLOT * usize::from(slots);
        Self {
            lessee: Lessee { slots, ..holder },
            since: now,
            heard: now,
            back: now,
            round_trip: None,
            answer_by: None,
            heartbeats: Heartbeats::new(now),
            gone: (!is_connected).then_some(now),
            missed: None,
            over: None,
            given: RangeSet::default(),
            rows_kept: 0,
            fuel: FuelClock::default(),
            seats: BTreeSet::new(),
            running: BTreeSet::new(),
            quota: Quota {
                tasks: quota,
                least: quota,
                slots,
                most_running: 0,
                round_trips_ahead: ROUND_TRIPS_AHEAD,
                measured_since: now,
                done: 0,
            },
            is_queued_ahead: false,
            first_tasks: FirstTasks::new(slots),
            speed: Speed::new(now),
            rests: None,
            leaving: None,
            service: Service::default(),
        }
    }

    /// Leaves room in the quota for inputs on their way, if a usual one does not fit in a message.
    pub fn with_inputs_of(mut self, bytes: u64) -> Self {
        if bytes > limits::INLINE_BYTES_MAX as u64 {
            self.quota.round_trips_ahead = ROUND_TRIPS_AHEAD_FETCHING;
        }
        self
    }

    /// The worker that holds the lease.
    pub fn worker(&self) -> PeerId {
        self.lessee.worker
    }

    /// The worker, its device and its price.
    pub fn lessee(&self) -> &Lessee {
        &self.lessee
    }

    /// The time since we last heard from the worker.
    pub fn silence(&self, now: Instant) -> Duration {
        now.since(self.heard)
    }

    /// The number of tasks that the worker runs at once.
    pub fn slots(&self) -> u16 {
        self.lessee.slots
    }

    pub fn group(&self) -> Group {
        Group::of(self.lessee.worker, self.lessee.prefix)
    }

    /// What it counts as among the job's bidders.
    pub fn bidder(&self) -> Group {
        Group::of_bidder(self.lessee.worker, self.lessee.prefix)
    }

    /// The stated speed of a worker whose word counts. Otherwise 0.
    pub fn believed_speed(&self) -> u32 {
        if self.is_believed() {
            self.lessee.speed
        } else {
            0
        }
    }

    /// The speed of one of its cores, in cores of this device.
    pub fn speed(&self) -> f64 {
        self.speed.get()
    }

    /// The same for all of its slots together.
    pub fn pace(&self) -> f64 {
        self.speed() * f64::from(self.quota.slots)
    }

    /// Estimates that speed anew.
    pub(super) fn review_speed(&mut self, now: Instant, here: Reference) {
        let evidence = Evidence {
            stated: self.lessee.speed,
            done: self.service.done,
            busy: self.running.len().min(self.lessee.slots.into()) as u32,
        };
        self.speed.review(now, evidence, here);
    }

    pub fn relation(&self) -> Relation {
        self.lessee.relation
    }

    /// Whether the worker's results need no checks.
    pub fn is_believed(&self) -> bool {
        self.relation().is_believed()
    }

    /// Whether the worker is a stranger that was not invited as a debtor.
    pub fn is_drawn(&self) -> bool {
        self.relation() == Relation::Stranger
    }

    pub fn is_debtor(&self) -> bool {
        self.relation() == Relation::Debtor
    }

    /// Whether it is a stranger whose address neither we nor a bootstrap peer have seen.
    pub fn is_unverified(&self) -> bool {
        !self.is_believed() && self.lessee.prefix == Some(Prefix::UNVERIFIED)
    }

    /// Whether it may be a saboteur beside the assumed share of the bidders, and so checks nothing.
    pub fn is_beyond_share(&self) -> bool {
        self.is_debtor() || self.is_unverified()
    }

    pub fn is_paid(&self) -> bool {
        !matches!(self.relation(), Relation::Member | Relation::Lender)
    }

    /// What the worker is paid for fuel, if anything.
    pub fn price(&self) -> Option<Price> {
        self.is_paid().then_some(self.lessee.price)
    }

    /// The time since the lease began.
    pub fn age(&self, now: Instant) -> Duration {
        now.since(self.since)
    }

    /// The number of tasks that the worker has finished or is running, as far as its slots suggest.
    pub fn begun(&self) -> u64 {
        let running = self.running.len().min(usize::from(self.lessee.slots));
        self.service.done + running as u64
    }

    /// What the worker has done so far.
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// The tasks in which the worker has an assignment.
    pub fn assignments(&self) -> &BTreeSet<TaskIndex> {
        &self.seats
    }

    /// Those of them that the worker has not finished.
    pub fn running(&self) -> &BTreeSet<TaskIndex> {
        &self.running
    }

    /// The tasks that the worker was given. Empty once the lease has ended.
    pub fn given(&self) -> &RangeSet {
        &self.given
    }

    /// The number of unfinished tasks that the worker may hold. Zero if it gets no new tasks.
    pub fn quota(&self) -> usize {
        self.quota.tasks
    }

    /// Whether the worker's pace has raised its quota above what its slots alone justify.
    pub fn is_outpacing_slots(&self) -> bool {
        self.quota.tasks > self.quota.least
    }

    /// Whether native tasks wait at the worker that it has got beyond its slots.
    pub fn has_queued(&self) -> bool {
        self.is_queued_ahead && self.running.len() > self.lessee.slots.into()
    }

    pub fn set_queued_ahead(&mut self, is_queued_ahead: bool) {
        self.is_queued_ahead = is_queued_ahead;
    }

    /// A member or a lender runs this many native tasks at once by now.
    pub fn set_slots(&mut self, slots: u16) {
        self.lessee.slots = slots.max(1);
    }

    /// The quota near the end of a job, when each worker may hold only its `share` of the remaining
    /// tasks, or one for each of its `slots`.
    pub fn quota_of(&self, share: usize, slots: u16) -> usize {
        // A task that waits for a slot here could run on an idle one elsewhere.
        self.quota
            .tasks
            .min(share.max(slots.min(self.quota.slots).into()))
    }

    /// The fewest tasks that are worth a message, while the worker has enough to do.
    ///
    /// A short assignment leads to a short claim, which makes room for another short assignment:
    /// the silly audit batch syndrome of RFC 813.
    pub fn refill_min(&self) -> usize {
        self.running.len().saturating_sub(self.quota.least) / RUNNING_PER_REFILL
    }

    /// The number of assignments that may be open at once.
    pub fn open_max(&self) -> usize {
        (OPEN_PER_QUOTA * self.quota.tasks).max(OPEN_MIN)
    }

    /// Whether so many assignments are open that this bound, or the one on unpaid work, may be
    /// reached.
    pub fn is_far_ahead(&self) -> bool {
        self.seats.len() >= OPEN_MIN
    }

    /// How long one of its tasks takes on average, from assignment to claim.
    pub fn usual(&self) -> Option<Duration> {
        self.service
            .busy
            .checked_div(u32::try_from(self.service.done).unwrap_or(u32::MAX))
    }

    /// We have heard from the worker, over a line with this round trip.
    pub fn hear(&mut self, now: Instant, round_trip: Duration) {
        if self.silence(now) > MISSED_AFTER {
            self.back = now;
        }
        self.heard = now;
        self.answer_by = None;
        self.missed = None;
        self.round_trip = Some(self.round_trip.unwrap_or(round_trip).min(round_trip));
    }

    /// Whether the line has worked ever since this time, so that the worker must have heard what
    /// we sent then.
    pub fn was_reachable_since(&self, sent: Instant) -> bool {
        let is_heard = self.heard > sent + self.round_trip.unwrap_or_default();
        is_heard && self.back <= sent && !self.is_gone()
    }

    /// About when the worker last finished a task. Before that, when its lease began.
    pub fn last_done(&self) -> Instant {
        self.quota.measured_since
    }

    /// How long the worker has neither finished a task, nor reported processor time.
    pub fn standstill(&self, now: Instant) -> Duration {
        now.since(self.heartbeats.progressed().max(self.last_done()))
    }

    /// The worker counts as silent unless we hear from it by this time.
    pub fn expect_answer(&mut self, by: Instant) {
        self.answer_by = Some(by);
    }

    /// A heartbeat of the worker says this about the lease.
    pub fn on_report(&mut self, now: Instant, report: &LeaseReport) {
        self.heartbeats.on_report(now, report);
    }

    /// What the worker says about its progress.
    pub fn heartbeats(&self) -> &Heartbeats {
        &self.heartbeats
    }

    /// The worker has connected, perhaps again.
    pub fn connect(&mut self, now: Instant) {
        self.gone = None;
        self.back = now;
        self.heard = now;
    }

    /// The worker has lost its connection.
    pub fn disconnect(&mut self, now: Instant) {
        self.gone = Some(now);
    }

    /// Whether the worker is disconnected.
    pub fn is_gone(&self) -> bool {
        self.gone.is_some()
    }

    /// Since when the worker is disconnected.
    pub fn gone_since(&self) -> Option<Instant> {
        self.gone
    }

    /// Whether the worker is connected, and has been heard since this time.
    pub fn is_back_since(&self, since: Instant) -> bool {
        self.heard > since && !self.is_gone()
    }

    /// Whether the worker was disconnected for too long.
    pub fn is_lost(&self, now: Instant) -> bool {
        self.gone.is_some_and(|gone| now.since(gone) >= GRACE)
    }

    /// Whether too many heartbeats are missing.
    pub fn is_silent(&self, now: Instant) -> bool {
        now.since(self.heard) > HEARTBEAT * limits::HEARTBEATS_MISSED_MAX
            || self.answer_by.is_some_and(|by| now > by)
    }

    /// Whether the worker has tasks, and has not finished a single one under this lease.
    pub fn has_only_begun(&self) -> bool {
        !self.running.is_empty() && self.service.done == 0
    }

    /// The lease has ended.
    pub fn end(&mut self, why: LeaseEnded) {
        self.over = Some(why);
        self.given = RangeSet::default();
        self.running.clear();
    }

    /// The worker is gone or silent. Returns how long ago we first noticed that.
    pub fn miss(&mut self, now: Instant) -> Duration {
        now.since(*self.missed.get_or_insert(now))
    }

    /// Whether the lease has ended without its worker being told.
    pub fn was_lost(&self) -> bool {
        self.over == Some(LeaseEnded::Disconnected)
    }

    /// Whether the worker has said that it cannot go on: it has given the lease up, or is about to.
    pub fn has_withdrawn(&self) -> bool {
        self.is_leaving() || matches!(self.over, Some(LeaseEnded::Declined(_)))
    }

    /// The worker of such a lease is back, and still holds it.
    pub fn revive(&mut self, now: Instant) {
        self.over = None;
        self.missed = None;
        self.heartbeats = Heartbeats::new(now);
        self.connect(now);
    }

    /// Whether the lease has ended.
    pub fn has_ended(&self) -> bool {
        self.over.is_some()
    }

    /// Records that the worker was given these tasks, so that it may make claims about them.
    pub fn give(&mut self, tasks: &[TaskIndex]) {
        for &task in tasks {
            self.given.insert(task);
        }
    }

    /// Counts the fuel of a claim. Returns whether any machine could have burned all claimed fuel
    /// since the lease began. An unpaid worker gains nothing by claiming more. `memory` is the
    /// tasks' limit, in bytes.
    pub fn can_have_used(
        &mut self,
        now: Instant,
        fuels: impl Iterator<Item = Fuel>,
        memory: u64,
    ) -> bool {
        fuels.for_each(|fuel| self.fuel.add(fuel, memory));
        !self.is_paid() || self.fuel.least_time(self.lessee.slots) <= now.since(self.since)
    }

    /// Whether another `rows` of a claim may be kept as evidence.
    pub fn keep_rows(&mut self, rows: usize) -> bool {
        // A worker that repeats itself must not fill our disk: specs/protocol/proofs.md §2.
        let rows = self.rows_kept + rows;
        let bound = ROWS_KEPT_PER_TASK * self.given.len() as usize + limits::TASKS_PER_MESSAGE_MAX;
        let may_keep = rows <= bound;
        if may_keep {
            self.rows_kept = rows;
        }
        may_keep
    }

    /// Takes an assignment in a task.
    pub fn assign(&mut self, task: TaskIndex) {
        self.running.insert(task);
        self.quota.most_running = self.quota.most_running.max(self.running.len());
        self.seats.insert(task);
    }

    /// Loses the assignment in a task.
    pub fn leave(&mut self, task: TaskIndex) {
        self.seats.remove(&task);
        self.running.remove(&task);
    }

    /// Closes the assignment in a task: nothing more is expected of the worker there.
    pub fn close_assignment(&mut self, task: TaskIndex) {
        self.seats.remove(&task);
    }

    /// The worker has committed to a result, or claims one. Returns whether its assignment was
    /// running.
    pub fn finish(&mut self, task: TaskIndex) -> bool {
        self.running.remove(&task)
    }

    /// Counts the time that a finished task took.
    pub fn add_time(&mut self, took: Duration) {
        self.service.busy = self.service.busy.saturating_add(took);
        self.first_tasks.on_finished(took);
    }

    /// Counts only so many of the worker's slots, until it runs more tasks at once.
    pub fn doubt_slots(&mut self, believed: u16) {
        self.quota.slots = believed;
        self.reset_quota();
    }

    /// A result with this fuel is accepted. Returns whether the worker lacks slots that it states,
    /// if that has just become clear.
    pub fn judge_slots(&mut self, fuel: Fuel) -> Option<bool> {
        let Finding::RanAtOnce(tasks) = self.first_tasks.on_accepted(fuel)? else {
            return Some(true);
        };
        let at_once = self.quota.most_running.min(tasks.into());
        if at_once <= self.quota.slots.into() {
            return (at_once == usize::from(self.lessee.slots)).then_some(false);
        }
        self.quota.slots = self.lessee.slots;
        if self.quota.tasks > 0 {
            self.reset_quota();
        }
        Some(false)
    }

    fn reset_quota(&mut self) {
        self.quota.least = FIRST_QUOTA_PER_SLOT * usize::from(self.quota.slots);
        self.quota.tasks = self.quota.least;
    }

    /// Counts finished tasks, and lets the quota follow the worker's pace.
    ///
    /// A worker that waits for tasks looks slower than it is. So between two measurements its quota
    /// is at least what it has finished since the last one. That doubles it with each round trip.
    pub fn add_done(&mut self, now: Instant, tasks: usize) {
        self.service.done += tasks as u64;
        let quota = &mut self.quota;
        quota.done += tasks;
        if quota.tasks == 0 {
            return;
        }
        let measured = now.since(quota.measured_since);
        if measured >= PACE_MEASURED {
            let span = AHEAD.max(quota.round_trips_ahead * self.round_trip.unwrap_or_default());
            let ahead = quota.done as u128 * span.as_micros() / measured.as_micros();
            let ahead = usize::try_from(ahead).unwrap_or(QUOTA_MAX);
            quota.tasks = ahead.min(QUOTA_MAX).max(quota.least);
            quota.measured_since = now;
            quota.done = 0;
        } else {
            quota.tasks = quota.tasks.max(quota.done.min(QUOTA_MAX));
        }
    }

    /// The worker takes no more tasks under this lease, and only delivers what it has finished.
    pub fn set_leaving(&mut self, now: Instant) {
        self.leaving.get_or_insert(now);
        self.rest();
    }

    /// Whether the worker takes no more tasks under this lease. It may get another one.
    pub fn is_leaving(&self) -> bool {
        self.leaving.is_some()
    }

    /// Whether the worker should have given up the lease by now, because nothing is left to do
    /// under it.
    pub fn lingers(&self, now: Instant) -> bool {
        let has_left = |since: Instant| now.since(since) >= LINGER_MAX;
        self.seats.is_empty() && self.leaving.is_some_and(has_left)
    }

    fn rest(&mut self) {
        self.quota.tasks = 0;
        self.quota.least = 0;
    }

    /// Counts a task that the worker returned unfinished. A worker that returns most of its tasks
    /// gets none for a while.
    pub fn add_returned(&mut self, now: Instant) {
        self.service.returned += 1;
        if self.service.returned > self.service.done + RETURNED_MAX {
            self.rests = Some(now);
            self.rest();
        }
    }

    /// Gives a worker that has rested for long enough tasks again. If it returns one more, it rests
    /// again.
    pub fn end_rest(&mut self, now: Instant) {
        let is_over = |since: &mut Instant| now.since(*since) >= REST;
        if self.rests.take_if(is_over).is_some() && !self.is_leaving() {
            self.reset_quota();
        }
    }

    /// Whether the worker may be drawn for audits: it gets tasks, and is connected.
    pub fn may_audit(&self) -> bool {
        self.quota.tasks > 0 && !self.is_gone() && !self.is_debtor()
    }

    /// Counts a claim that was refuted or dropped.
    pub fn add_invalidated(&mut self) {
        self.service.voided += 1;
    }

    /// Counts an assignment whose outcome is final, and what the worker is owed for it.
    pub fn add_accepted(&mut self, cost: Credits, is_late: bool) {
        let service = &mut self.service;
        service.accepted += 1;
        service.late += u64::from(is_late);
        service.owed = service.owed.checked_add(cost).unwrap_or(service.owed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::default() + Duration::from_millis(millis)
    }

    fn lease(slots: u16) -> GrantedLease {
        let holder = Lessee {
            worker: PeerId([1; 32]),
            relation: Relation::Stranger,
            speed: 0,
            prefix: None,
            slots,
            ask: Price(1),
            price: Price(1),
        };
        GrantedLease::new(at(0), holder, true)
    }

    #[test]
    fn the_quota_follows_the_pace_but_keeps_the_slots_busy() {
        let mut lease = lease(4);
        assert_eq!(lease.quota(), 8);
        lease.add_done(at(250), 100);
        assert_eq!(lease.quota(), 400, "a second's work");
        lease.add_done(at(10_250), 1);
        assert_eq!(lease.quota(), 8);
    }

    #[test]
    fn the_quota_grows_on_a_far_line_but_not_on_a_slow_one() {
        for (round_trip_ms, expected) in [(250, [4, 9, 21]), (50, [2, 2, 2])] {
            let mut lease = lease(1).with_inputs_of(500_000);
            lease.hear(at(0), Duration::from_millis(round_trip_ms));
            let quotas = [1_250, 2_500, 3_750].map(|millis| {
                lease.add_done(at(millis), lease.quota());
                lease.quota()
            });
            assert_eq!(quotas, expected);
        }
    }

    #[test]
    fn a_worker_that_returns_its_tasks_gets_none_for_a_while() {
        let mut lease = lease(1);
        (0..RETURNED_MAX).for_each(|_| lease.add_returned(at(0)));
        assert!(lease.quota() > 0);
        lease.add_returned(at(0));
        assert_eq!(lease.quota(), 0);
        lease.add_done(at(1_000), 1);
        lease.end_rest(at(59_999));
        assert_eq!(lease.quota(), 0, "also when it delivers again");
        lease.end_rest(at(60_000));
        assert_eq!(lease.quota(), 2);
        lease.add_returned(at(60_000));
        assert_eq!(lease.quota(), 0, "one failure more is enough");
    }

    #[test]
    fn a_worker_that_leaves_gets_no_tasks_under_this_lease_again() {
        let mut lease = lease(1);
        lease.set_leaving(at(0));
        lease.end_rest(at(1_000_000));
        assert!(lease.is_leaving() && lease.quota() == 0);
    }

    #[test]
    fn a_worker_that_leaves_keeps_the_lease_only_while_it_owes_a_result() {
        let mut lease = lease(1);
        lease.assign(7);
        lease.set_leaving(at(0));
        assert!(!lease.lingers(at(100_000)));
        lease.leave(7);
        lease.set_leaving(at(50_000));
        assert!(!lease.lingers(at(59_999)) && lease.lingers(at(60_000)));
    }

    #[test]
    fn evidence_is_bounded_by_what_was_given() {
        let mut lease = lease(1);
        assert!(lease.keep_rows(limits::TASKS_PER_MESSAGE_MAX));
        assert!(!lease.keep_rows(1));
        lease.give(&[5]);
        assert!(lease.keep_rows(2) && !lease.keep_rows(1));
    }

    #[test]
    fn doubted_slots_count_again_once_more_tasks_run_at_once() {
        for (seconds, verdict, quota) in [([1, 1, 2, 2], None, 4), ([1; 4], Some(false), 16)] {
            let mut lease = lease(8);
            lease.doubt_slots(2);
            (0..4).for_each(|task| lease.assign(task));
            for it in seconds {
                lease.add_time(Duration::from_secs(it));
            }
            assert_eq!((0..4).find_map(|_| lease.judge_slots(Fuel(9))), verdict);
            assert_eq!(lease.quota(), quota);
        }
    }

    #[test]
    fn a_worker_that_uses_all_its_stated_slots_lacks_none() {
        let mut lease = lease(2);
        lease.doubt_slots(2);
        for task in 0..2 {
            lease.assign(task);
            lease.add_time(Duration::from_secs(1));
        }
        assert_eq!((0..2).find_map(|_| lease.judge_slots(Fuel(9))), Some(false));
    }
}
