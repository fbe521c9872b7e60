//! One lease as its worker sees it. specs/protocol/leases.md §3.
//!
//! A [`WorkerLease`] is composed of machines. Each is a file of its own, owns its fields, and
//! answers with values:
//!
//! | file | owns |
//! | --- | --- |
//! | [`terms`] | what was agreed on; it never changes |
//! | [`cost`] | what the tasks have cost, and what the price covers |
//! | [`backlog`] | the tasks without an outcome, and their order |
//! | [`prefetch`] | the inputs that these tasks wait for |
//! | [`results`] | the outcomes, until the requester has them, and what was claimed |

pub mod backlog;
pub mod cost;
pub mod prefetch;
pub mod results;
pub mod terms;

use super::{memory::Footprint, programs::Programs, queue_depth::QueueDepth};
use crate::{
    compute::{Executed, Run, RunId, verification::fuel_clock::FuelClock},
    context::Context,
    input::Item,
};
use alloc::{collections::BTreeSet, vec::Vec};
use backlog::Backlog;
use core::time::Duration;
use cost::Cost;
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, Instant, LeaseId, Outcome, Output, TaskIndex, TaskInput, limits,
};
use pocketmesh_wire::{
    Message,
    message::{Assigned, Commit, DeclineReason, LeaseReport},
};
use results::Results;
use terms::LeaseTerms;

/// A batch has one result for this many unfinished tasks. These keep the worker busy until the
/// requester has answered with new ones.
const BACKLOG_PER_RESULT: usize = 3;
/// The most tasks kept under one lease, finished or not, however many the requester sends. This is
/// more than twice what a fair requester leaves open.
const TASKS_KEPT_MAX: usize = 4 * limits::TASKS_PER_MESSAGE_MAX;

/// One lease as its worker sees it.
///
/// A task is in the [`Backlog`] until it has an outcome, and then in the [`Results`]. Everybody may
/// ask these two, but only the lease changes them. [`Execution`](super::execution::Execution) sends the
/// messages and starts the runs that a lease returns.
#[derive(Debug)]
pub struct WorkerLease {
    terms: LeaseTerms,
    backlog: Backlog,
    results: Results,
    cost: Cost,
    queue_depth: QueueDepth,
    last_run: Option<Duration>,
    leaving: Option<DeclineReason>,
    last_request: Instant,
    /// When the requester last disconnected.
    gone: Instant,
    /// Whether it has stayed away for so long that other leases go first.
    is_kept: bool,
    /// When it last came back after that.
    returned: Instant,
    since: Instant,
    /// Our slots, as our bid stated them. The requester does not learn of later changes.
    slots: u16,
    fuel: FuelClock,
    footprint: Footprint,
}

impl WorkerLease {
    /// A lease that we have just accepted. Its program and files are being fetched.
    pub fn new(context: &Context, terms: LeaseTerms, cost: Cost, slots: u16) -> Self {
        let now = context.now;
        Self {
            backlog: Backlog::new(terms.job()),
            footprint: Footprint::of(context, &terms.requester(), terms.job()),
            terms,
            results: Results::default(),
            cost,
            queue_depth: QueueDepth::default(),
            last_run: None,
            leaving: None,
            last_request: now,
            gone: now,
            is_kept: false,
            returned: now,
            since: now,
            slots,
            fuel: FuelClock::default(),
        }
    }

    /// What was agreed on, and with whom.
    pub fn terms(&self) -> &LeaseTerms {
        &self.terms
    }

    /// The memory that one of its tasks may take.
    pub fn footprint(&self) -> Footprint {
        self.footprint
    }

    /// The files of some tree have this size together.
    pub fn on_files_measured(&mut self, tree: BlobId, bytes: u64) {
        self.footprint.on_files_measured(tree, bytes);
    }

    /// The tasks without an outcome.
    pub fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    /// The results that the requester may not have yet, and what we have claimed before.
    pub fn results(&self) -> &Results {
        &self.results
    }

    /// Whether nothing is left: every task is finished, and its result delivered.
    pub fn is_empty(&self) -> bool {
        self.backlog.is_empty() && self.results.undelivered() == 0
    }

    /// How many of its tasks may wait in the sandbox.
    pub fn queue_depth(&self) -> &QueueDepth {
        &self.queue_depth
    }

    /// How long the last task with an outcome has had its slot.
    pub fn last_run(&self) -> Option<Duration> {
        self.last_run
    }

    /// Sets that time.
    pub fn set_last_run(&mut self, ran: Duration) {
        self.last_run = Some(ran);
    }

    /// The number of tasks with an outcome.
    pub fn done(&self) -> u64 {
        self.cost.tasks()
    }

    /// A running task has received more processor time.
    pub fn add_processor_time(&mut self, more: Duration) {
        self.cost.add_processor_time(more);
    }

    /// What a heartbeat says about this lease, of which this number of tasks is running.
    pub fn report(&self, lease: LeaseId, running: usize) -> LeaseReport {
        let count = |tasks: usize| u32::try_from(tasks).unwrap_or(u32::MAX);
        LeaseReport {
            lease,
            unfinished: count(self.backlog.count()),
            running: count(running),
            processor_us: u64::try_from(self.cost.processor_time().as_micros()).unwrap_or(u64::MAX),
        }
    }

    /// Whether the tasks cost far more than the offer pays for. `programs` learns the pace of this
    /// one.
    pub fn is_dearer_than_offered(&self, programs: &mut Programs) -> bool {
        // Commands burn no fuel, so their pace says nothing about programs.
        if !self.terms.strategy().burns_fuel {
            return false;
        }
        let program = self.terms.job().program;
        self.cost
            .is_dearer_than_offered(programs, self.terms.job_id(), program)
    }

    /// Why we accept no more tasks. `None` while we still accept them. The lease is given up when
    /// all results are delivered.
    pub fn leaving(&self) -> Option<DeclineReason> {
        self.leaving
    }

    /// From now on, we accept no more tasks.
    pub fn leave(&mut self, reason: DeclineReason) {
        self.leaving = Some(reason);
    }

    /// From when on the requester will believe the fuel of our results. Twice the least time leaves
    /// room for clocks that differ.
    pub fn believable_at(&self) -> Instant {
        self.since + 2 * self.fuel.least_time(self.slots)
    }

    /// When the requester last asked for something under this lease.
    pub fn last_request(&self) -> Instant {
        self.last_request
    }

    /// The requester asks for something.
    pub fn on_request(&mut self, now: Instant) {
        self.last_request = now;
    }

    /// How many of its tasks ran here at once when it began.
    pub fn slots(&self) -> u16 {
        self.slots
    }

    pub fn on_disconnected(&mut self, now: Instant) {
        self.gone = now;
    }

    /// The requester stays away. The lease is kept for it, with what other leases do not need.
    pub fn keep(&mut self) {
        self.is_kept = true;
    }

    pub fn is_kept(&self) -> bool {
        self.is_kept
    }

    /// How long the requester has let us wait for something that we expect `since` then. The time
    /// begins anew when it is back from an absence.
    pub fn waited(&self, now: Instant, since: Instant) -> Duration {
        if self.is_kept {
            Duration::ZERO
        } else {
            now.since(since.max(self.returned))
        }
    }

    /// How long the requester has been away, if it is not connected.
    pub fn absence(&self, now: Instant) -> Duration {
        now.since(self.gone)
    }

    /// Accepts tasks, and returns the checkpoints to fetch for them. A task that is already finished
    /// is claimed again.
    pub fn take_tasks(&mut self, tasks: Vec<Assigned>) -> Vec<Output> {
        let job = self.terms.job();
        let mut to_fetch = Vec::new();
        for Assigned {
            task,
            input,
            checkpoint,
        } in tasks
        {
            let kept = self.backlog.count() + self.results.undelivered();
            if self.results.is_undelivered(task) {
                self.results.announce(&self.terms, task);
            } else if job.has_task(task)
                && kept < TASKS_KEPT_MAX
                && self.backlog.add(task, input)
                && let Some(checkpoint) = checkpoint.filter(|_| job.has_checkpoints())
            {
                to_fetch.extend(self.backlog.continue_from(task, *checkpoint));
            }
        }
        to_fetch
    }

    /// A task has saved these files, after it `ran` for so long.
    pub fn on_checkpoint(&mut self, task: TaskIndex, ran: Duration, files: Output, bytes: u64) {
        self.backlog.on_checkpoint(task, ran, files, bytes);
    }

    /// Forgets these tasks, also finished ones.
    pub fn recall(&mut self, tasks: &BTreeSet<TaskIndex>) {
        self.backlog.forget(tasks);
        for &task in tasks {
            self.results.drop_output(task);
        }
    }

    /// The inputs to request now, with their lengths, so that none of `slots` has to wait for one.
    pub fn next_inputs(&mut self, slots: usize) -> Vec<(BlobId, u64)> {
        self.backlog.next_inputs(slots)
    }

    /// The program, the files or an input has arrived. Returns the number of tasks that waited only
    /// for this input.
    pub fn on_arrived(&mut self, item: Item) -> usize {
        self.backlog.on_arrived(item)
    }

    /// An input could not be found. Returns the tasks that cannot run.
    pub fn on_unavailable(&mut self, item: Item) -> Vec<TaskIndex> {
        self.backlog.on_unavailable(item)
    }

    /// Takes the next task out of the queue, and returns how to run it.
    pub fn start(&mut self, run: RunId) -> Option<(TaskIndex, Run)> {
        let (task, input) = self.backlog.start()?;
        Some((task, self.run_of(run, task, input)))
    }

    /// How to run a task of this lease.
    pub fn run_of(&self, run: RunId, task: TaskIndex, input: TaskInput) -> Run {
        Run::of_task(run, self.terms.job(), &self.terms.job_id(), task, input)
    }

    /// Puts a task back to the front of the queue. The sandbox has it, but has not begun it.
    pub fn take_back(&mut self, task: TaskIndex) {
        self.backlog.take_back(task);
    }

    /// A task has an outcome. Returns its input, or `None` if it was not running.
    pub fn finish(&mut self, task: TaskIndex, executed: Executed) -> Option<TaskInput> {
        let input = self.backlog.finish(task)?;
        // The next attempt at a task that has failed begins with its checkpoint.
        if self.terms.job().is_success(executed.outcome.exit) {
            self.backlog.release_checkpoint(task);
        }
        if self.terms.is_paid() {
            let limits = self.terms.job().limits;
            self.fuel
                .add(executed.outcome.fuel.min(limits.fuel), limits.memory);
        }
        self.cost.add(&executed);
        self.queue_depth.add(executed.took);
        self.results.add(&self.terms, task, &input, executed);
        Some(input)
    }

    /// Whether a blob is a program of the job, its list of files, or the input of a task that has
    /// no outcome yet.
    pub fn needs(&self, blob: BlobId) -> bool {
        let job = self.terms.job();
        let mut of_job = job.programs().chain([job.files]);
        of_job.any(|needed| needed.id == blob) || self.backlog.has_input(blob)
    }

    /// Forgets those of these tasks that are not finished.
    pub fn forget(&mut self, tasks: &BTreeSet<TaskIndex>) {
        self.backlog.forget(tasks);
    }

    /// Whether the results should leave now: if nothing is left to run, or if they are worth a
    /// signature and the backlog needs new tasks.
    pub fn has_batch(&self) -> bool {
        let wanted = self.backlog.count().div_ceil(BACKLOG_PER_RESULT);
        // A native task is sent only for a free core, of which the requester must learn at once.
        let has_free_core =
            self.terms.strategy().uses_queue && self.backlog.count() < self.slots.into();
        self.backlog.is_empty()
            || has_free_core
            || self
                .results
                .has_unsent(wanted.max(self.queue_depth.behind(1)))
    }

    /// The next batch of commitments, if there are any.
    pub fn next_commit(&mut self, id: LeaseId, context: &Context) -> Option<Commit> {
        self.results.next_commit(&self.terms, id, context)
    }

    /// The next claim, if one is due, and the outputs attached to it.
    pub fn next_claim(&mut self, id: LeaseId, context: &Context) -> Option<(Message, Vec<Bytes>)> {
        self.results.next_claim(&self.terms, id, context)
    }

    /// The requester asks for these tasks, which we have committed to: with small outputs attached,
    /// or without.
    pub fn reveal(&mut self, tasks: &[TaskIndex], digest_only: bool) {
        self.results.reveal(tasks, digest_only);
    }

    /// The requester has received this claim.
    pub fn on_ack(&mut self, claim: &ClaimId) {
        let tasks = self.results.on_ack(claim);
        // A native result stays until it is accepted, because the requester may still crash.
        if !self.terms.strategy().is_resumable {
            for task in tasks {
                self.results.drop_output(task);
            }
        }
    }

    /// The requester has reconnected. Marks the claims that it may have missed to be sent again.
    pub fn on_connected(&mut self, now: Instant) {
        if core::mem::take(&mut self.is_kept) {
            self.returned = now;
        }
        self.results.claim_again();
    }

    /// The requester has accepted these tasks. Returns the outcomes that it had not accepted
    /// before.
    pub fn settle(&mut self, tasks: &[TaskIndex]) -> Vec<Outcome> {
        for &task in tasks {
            self.backlog.release_checkpoint(task);
        }
        self.results.settle(tasks)
    }
}
