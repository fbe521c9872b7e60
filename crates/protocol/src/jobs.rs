//! The requester's side: jobs from submission to their end. specs/jobs.md.
//!
//! [`Jobs`] routes each input to the job that it concerns, and stores what the job decides. A job
//! is on disk before it is offered, and a result counts only once it is on disk. So everything here
//! waits for [`Stored`](crate::Input::Stored) before it tells other peers.
//!
//! A [`Job`](job::Job) is composed of machines, each of which owns its part of the job's state:
//!
//! | machine | knows |
//! | --- | --- |
//! | [`tasks`] | which task is next, and which are final |
//! | [`parts`] | the inputs of the tasks under way |
//! | [`outputs`] | the outputs that are being fetched |
//! | [`market`] | offers and their auctions |
//! | [`roster`] | who works on the job, and what each [`lease`] has produced |
//! | [`tally`] | what workers say about each task |
//! | [`own_runs`] | the tasks that wait to be run here |
//! | [`audits`] | the results that wait for their audits, by a [`plan`] |
//! | [`trials`] | refuted claims on their way to a conviction |
//! | [`budget`] | what the job may cost |
//!
//! A [`Reduction`] merges the outputs of a job that has ended. Its levels are jobs too. A
//! [`Release`] says that the outputs need not be kept any more.

pub mod auditors;
pub mod audits;
pub mod budget;
pub mod durations;
mod faults;
pub mod heartbeats;
pub mod job;
pub mod keeping;
pub mod lease;
pub mod market;
pub mod order;
pub mod outputs;
pub mod own_runs;
pub mod pace;
pub mod parts;
pub mod plan;
pub mod progress;
mod reducing;
pub mod reduction;
pub mod refusals;
pub mod releasing;
pub mod roster;
mod submitting;
pub mod tally;
pub mod tasks;
pub mod trials;

pub use job::{view, waiting};

use crate::{
    context::Context,
    effect::{Effect, LeaseEnded, Reply},
    input::{CommandId, Executed, Item, NoOutcome, RecordId, ReduceSpec, RunId},
    record::{Record, ReduceError},
    verification::windows::{Window, WindowId},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use job::Job;
use pocketmesh_types::{
    Bytes, ClaimId, Hash, JobId, LeaseId, Outcome, PeerId, TaskIndex, TaskInput, limits,
};
use pocketmesh_wire::message::{
    Bid, Claim, Commit, Decline, EndReason, Heartbeat, LeaseEnd, NoBid, ReturnTasks,
};
use reduction::Reduction;
use releasing::Release;
use view::JobView;
use waiting::Wait;

/// The jobs of this peer.
///
/// Each method handles one input. Afterwards it carries out what the changed jobs have decided: it
/// starts runs, stores records, and closes complete jobs.
#[derive(Debug, Default)]
pub struct Jobs {
    jobs: BTreeMap<JobId, Job>,
    /// The jobs that still have something to do or to wait for. The others are kept only for
    /// display.
    running: BTreeSet<JobId>,
    /// Those of them that have changed, and whose decisions are not carried out yet.
    changed: BTreeSet<JobId>,
    /// Workers whose claims were just refuted in one job. They lose their leases in all jobs.
    refuted: Vec<PeerId>,
    /// The reductions of those jobs that have one.
    reductions: BTreeMap<JobId, Reduction>,
    /// The jobs whose outputs need not be kept any more.
    releases: BTreeMap<JobId, Release>,
    /// The runs of our own jobs that are under way here.
    runs: BTreeMap<RunId, OwnRun>,
    storing: BTreeMap<RecordId, Storing>,
}

/// What one of our own runs is for.
#[derive(Debug)]
enum OwnRun {
    /// It settles a dispute about this task, or audits it.
    Task(JobId, TaskIndex),
    /// It merges the outputs of this job.
    Reduction(JobId),
}

/// What continues when a record is on disk.
#[derive(Debug)]
enum Storing {
    /// A job exists only when it is on disk.
    Submission(CommandId, Box<Job>, Option<ReduceSpec>),
    /// The next level of this job's reduction.
    Level(JobId, Box<Job>),
    /// The result of this job's reduction.
    Reduced(JobId, Box<Result<Outcome, ReduceError>>),
    Finals(JobId, Vec<TaskIndex>),
    Draw {
        job: JobId,
        window: WindowId,
        is_own: bool,
    },
    Window(JobId, WindowId, Box<Window>),
    End(JobId),
    /// A job's outputs need not be kept any more. The owner may wait for that.
    Release(JobId, Release, Option<CommandId>),
}

impl Jobs {
    /// All jobs.
    pub fn iter(&self) -> impl Iterator<Item = JobView<'_>> {
        self.jobs.values().map(JobView::of)
    }

    /// One job.
    pub fn get(&self, id: &JobId) -> Option<JobView<'_>> {
        self.jobs.get(id).map(JobView::of)
    }

    /// The workers that hold a lease of a job.
    pub fn workers(&self) -> impl Iterator<Item = &PeerId> {
        let running = self.running.iter().filter_map(|id| self.jobs.get(id));
        running
            .flat_map(|job| job.roster().live())
            .map(|(_, granted)| &granted.holder().worker)
    }

    /// The workers that were hired because they are members of our fleet.
    pub fn members(&self) -> impl Iterator<Item = PeerId> {
        let running = self.running.iter().filter_map(|id| self.jobs.get(id));
        running
            .flat_map(|job| job.roster().of_members())
            .map(|(_, worker)| worker)
    }

    /// Whether no job of ours has anything left to do.
    pub fn are_over(&self) -> bool {
        self.running.is_empty()
    }

    /// What a job waits for. `None` if somebody works on it, or if it has ended.
    pub fn wait_of(&self, context: &Context, id: &JobId) -> Option<Wait> {
        self.jobs.get(id)?.wait(context)
    }

    /// Whether this is a run of ours for one of our jobs.
    pub fn runs_here(&self, run: &RunId) -> bool {
        self.runs.contains_key(run)
    }

    /// The number of runs of our own jobs that are under way here.
    pub fn own_runs(&self) -> usize {
        self.runs.len()
    }

    /// Whether a job of ours waits for this output.
    pub fn awaits(&self, item: &Item) -> bool {
        self.jobs.values().any(|job| job.outputs().awaits(item))
    }

    /// The outputs that are being fetched.
    pub fn awaited(&self) -> impl Iterator<Item = Item> {
        let running = self.running.iter().filter_map(|id| self.jobs.get(id));
        running.flat_map(|job| job.outputs().awaited())
    }

    /// The owner stops a job. If only its reduction is still running, that is what stops.
    pub fn stop(&mut self, context: &mut Context, command: CommandId, id: JobId) {
        let id = self.level_under_way(&id).unwrap_or(id);
        let job = self.jobs.get_mut(&id);
        let reply = if job.is_some() {
            Reply::Stopped
        } else {
            Reply::UnknownJob
        };
        if job.is_some_and(Job::stop) {
            self.changed.insert(id);
        }
        context.emit(Effect::Reply { command, reply });
        self.after(context);
    }

    /// A record is on disk. Whatever relies on it may happen now.
    pub fn on_stored(&mut self, context: &mut Context, record: RecordId) {
        match self.storing.remove(&record) {
            Some(Storing::Submission(command, job, reduce)) => {
                self.on_submitted(context, command, *job, reduce)
            }
            Some(Storing::Level(of, job)) => self.on_level_stored(context, of, *job),
            Some(Storing::Reduced(id, outcome)) => self.on_result_stored(context, id, *outcome),
            Some(Storing::Finals(id, tasks)) => self.with_job(context, id, |job, context| {
                job.on_finals_stored(context, &tasks);
            }),
            Some(Storing::Draw {
                job,
                window,
                is_own,
            }) => self.with_job(context, job, |job, context| {
                job.on_draw_stored(context, window, is_own);
            }),
            Some(Storing::Window(id, number, window)) => {
                self.with_job(context, id, |job, context| {
                    job.finals().on_window_stored(context, number, &window);
                });
            }
            Some(Storing::End(id)) => {
                self.with_job(context, id, Job::on_end_stored);
                self.reduce_after(context, id);
            }
            Some(Storing::Release(id, release, command)) => {
                self.on_released(context, id, release, command);
            }
            None => {}
        }
        self.after(context);
    }

    /// A worker committed to digests.
    pub fn on_commit(&mut self, context: &mut Context, from: PeerId, commit: Commit) {
        let lease = commit.lease;
        self.with_lease(context, from, lease, |job, context| {
            job.on_commit(context, lease, &commit.commits);
        });
    }

    /// A worker states outcomes.
    pub fn on_claim(
        &mut self,
        context: &mut Context,
        from: PeerId,
        id: ClaimId,
        claim: &Claim,
        attached: Vec<Bytes>,
    ) {
        self.with_lease(context, from, claim.lease, |job, context| {
            job.on_claim(context, id, claim, attached);
        });
    }

    /// A worker turned a lease down.
    pub fn on_decline(&mut self, context: &mut Context, from: PeerId, decline: &Decline) {
        let why = LeaseEnded::Declined(decline.reason);
        self.with_lease(context, from, decline.lease, |job, context| {
            job.on_lease_ended(context, decline.lease, why);
        });
    }

    /// A worker gives tasks back.
    pub fn on_return_tasks(&mut self, context: &mut Context, from: PeerId, back: &ReturnTasks) {
        self.with_lease(context, from, back.lease, |job, context| {
            job.on_return_tasks(context, back);
        });
    }

    /// A worker is alive. It is told which of its leases are not known here.
    pub fn on_heartbeat(&mut self, context: &mut Context, from: PeerId, heartbeat: &Heartbeat) {
        for report in &heartbeat.leases {
            self.with_lease(context, from, report.lease, |job, context| {
                job.on_report(context.now, report);
            });
        }
    }

    /// Calls `act` with the job of a lease that `from` holds. If it holds no such lease, tells it
    /// so.
    fn with_lease(
        &mut self,
        context: &mut Context,
        from: PeerId,
        lease: LeaseId,
        act: impl FnOnce(&mut Job, &mut Context),
    ) {
        let holds = |id: &&JobId| {
            let job = self.jobs.get(id);
            job.is_some_and(|job| job.roster().holds(&lease, &from))
        };
        if let Some(id) = self.running.iter().find(holds).copied() {
            self.with_job(context, id, |job, context| {
                job.on_heard(context.now, &lease);
                act(job, context);
            });
            self.after(context);
        } else {
            let reason = EndReason::Unknown;
            context.send(from, LeaseEnd { lease, reason });
        }
    }

    /// Calls `act` with one job, and marks the job as changed.
    fn with_job(
        &mut self,
        context: &mut Context,
        id: JobId,
        act: impl FnOnce(&mut Job, &mut Context),
    ) {
        if let Some(job) = self.jobs.get_mut(&id) {
            act(job, context);
            self.refuted.append(&mut job.take_refuted());
            if self.running.contains(&id) {
                self.changed.insert(id);
            }
        }
    }

    /// Calls `act` with every job in `running`. `act` returns whether it has changed the job.
    fn with_running(
        &mut self,
        context: &mut Context,
        mut act: impl FnMut(&mut Job, &mut Context) -> bool,
    ) {
        for id in &self.running {
            if let Some(job) = self.jobs.get_mut(id) {
                if act(job, context) {
                    self.changed.insert(*id);
                }
                self.refuted.append(&mut job.take_refuted());
            }
        }
    }

    /// One of our own runs has ended.
    pub fn on_finished(
        &mut self,
        context: &mut Context,
        run: RunId,
        result: Result<Executed, NoOutcome>,
    ) {
        match self.runs.remove(&run) {
            Some(OwnRun::Task(job, task)) => self.with_job(context, job, |job, context| {
                job.on_own_run(context, task, result);
            }),
            Some(OwnRun::Reduction(job)) => self.on_reduced(context, job, result),
            None => return,
        }
        self.after(context);
    }

    /// The fetch of an output has ended.
    pub fn on_fetched(&mut self, context: &mut Context, item: Item, found: bool) {
        self.with_running(context, |job, context| job.on_output(context, item, found));
        self.after(context);
    }

    /// The driver has read inputs.
    pub fn on_parts_read(
        &mut self,
        context: &mut Context,
        job: JobId,
        parts: Vec<(TaskIndex, Option<TaskInput>)>,
    ) {
        self.with_job(context, job, |job, context| {
            job.on_parts_read(context, parts);
        });
        self.after(context);
    }

    /// A peer has connected, perhaps again. If it is a worker, we resend what it may have missed.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        self.with_running(context, |job, context| {
            job.on_connected(context, peer);
            false
        });
        self.after(context);
    }

    /// A peer has disconnected, perhaps only for a moment.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.with_running(context, |job, context| {
            job.on_disconnected(context, peer);
            false
        });
        self.after(context);
    }

    /// The disk has room again. Jobs look for workers and give them tasks.
    pub fn go_on(&mut self, context: &mut Context) {
        self.with_running(context, |job, context| {
            job.seating().fill_all(context);
            job.hiring().hurry(context);
            true
        });
        self.after(context);
    }

    /// The timer for overdue work has fired. Checks the job's leases for faults, and its tasks for
    /// slow ones.
    pub fn on_overdue(&mut self, context: &mut Context, job: JobId) {
        self.with_job(context, job, Job::on_overdue);
        self.after(context);
    }

    /// The deadline of a job has passed.
    pub fn on_deadline(&mut self, context: &mut Context, job: JobId) {
        self.with_job(context, job, Job::expire);
        self.after(context);
    }

    /// The deadline of an auction has passed.
    pub fn on_auction_closes(&mut self, context: &mut Context, job: JobId) {
        self.with_job(context, job, Job::close_auction);
        self.after(context);
    }

    /// A job may look for workers again.
    pub fn on_offer_again(&mut self, context: &mut Context, job: JobId) {
        self.with_job(context, job, Job::find_workers);
    }

    /// Members of our fleet may be free. Those that are get leases of the jobs that have work.
    pub fn hire_members(&mut self, context: &mut Context) {
        self.with_running(context, Job::hire_members);
        self.after(context);
    }

    /// This worker is no member of our fleet any more. It loses its leases.
    pub fn on_removed(&mut self, context: &mut Context, worker: PeerId) {
        self.with_running(context, |job, context| job.on_removed(context, worker));
        self.after(context);
    }

    /// A sealed bid for one of our offers.
    pub fn on_bid(&mut self, context: &mut Context, from: PeerId, id: Hash, bid: &Bid) {
        let offers = |job: &&JobId| {
            let job = self.jobs.get(job);
            job.is_some_and(|job| job.is_offering(&bid.offer))
        };
        if let Some(job) = self.running.iter().find(offers).copied() {
            self.with_job(context, job, |job, context| {
                if job.hiring().on_bid(context, from, id, bid) {
                    job.close_auction(context);
                }
            });
            self.after(context);
        }
    }

    /// A peer says why it does not bid for one of our offers.
    pub fn on_no_bid(&mut self, from: PeerId, no_bid: &NoBid) {
        for id in &self.running {
            let job = self.jobs.get_mut(id);
            if let Some(job) = job.filter(|job| job.is_offering(&no_bid.offer)) {
                job.hiring().on_no_bid(from, no_bid);
            }
        }
    }

    /// Carries out what the changed jobs have decided. Called after every input.
    fn after(&mut self, context: &mut Context) {
        for worker in core::mem::take(&mut self.refuted) {
            self.with_running(context, |job, context| job.on_refuted(context, worker));
        }
        for id in core::mem::take(&mut self.changed) {
            self.look_at(context, id);
        }
    }

    /// Carries out what a job has decided: starts own runs, stores records, and removes the job
    /// from `running` when nothing more can happen to it.
    fn look_at(&mut self, context: &mut Context, id: JobId) {
        let Some(job) = self.jobs.get_mut(&id) else {
            return;
        };
        let has_released = job.release_idle(context);
        job.seating().take_here(context);
        job.seating().read_ahead(context);
        while !context.capacity.is_disk_full()
            && let Some((run, task)) = job.start_run(context)
        {
            self.runs.insert(run, OwnRun::Task(id, task));
        }
        let has_reopened = store_decisions(context, id, job, &mut self.storing);
        job.seating().release_parts(context);
        if let Some(end) = job.take_end(context) {
            let at = context.wall();
            let record = context.store(Record::Closed { job: id, end, at });
            self.storing.insert(record, Storing::End(id));
        }
        self.refuted.append(&mut job.take_refuted());
        job.note_idleness(context.now);
        if job.is_finished() {
            self.running.remove(&id);
            context.settlement.on_job_over(id);
            self.cancel_runs(context, id);
            // What the job has cost is known now. The next level may have waited for that.
            self.submit_level(context, self.parent_of(&id).unwrap_or(id));
        } else if has_released || has_reopened {
            self.changed.insert(id);
        }
    }

    /// Cancels our own runs of a job's tasks, which no longer matter to it.
    fn cancel_runs(&mut self, context: &mut Context, id: JobId) {
        self.runs.retain(|&run, purpose| {
            let is_needed = !matches!(purpose, OwnRun::Task(job, _) if *job == id);
            if !is_needed {
                context.emit(Effect::Cancel(run));
            }
            is_needed
        });
    }
}

/// Stores the results that a job has decided. Results of an earlier job may be many, and a record
/// has a limited length.
fn store_finals(
    context: &mut Context,
    id: JobId,
    job: &mut Job,
    storing: &mut BTreeMap<RecordId, Storing>,
) {
    let mut decided = job.finals().take_decided();
    while !decided.is_empty() {
        let rest = decided.split_off(decided.len().min(limits::TASKS_PER_MESSAGE_MAX));
        let finals = decided.iter().map(|task| task.task).collect();
        let record = context.store(Record::Final {
            job: id,
            tasks: decided,
        });
        storing.insert(record, Storing::Finals(id, finals));
        decided = rest;
    }
}

/// Stores what a job has decided. Returns whether that has reopened any of its tasks.
fn store_decisions(
    context: &mut Context,
    id: JobId,
    job: &mut Job,
    storing: &mut BTreeMap<RecordId, Storing>,
) -> bool {
    store_finals(context, id, job, storing);
    // Nothing waits for these records. A later one says whether the results are final.
    let delivered = job.take_delivered(context);
    for batch in delivered.batches {
        context.store(Record::Delivered {
            job: id,
            window: batch.window,
            worker: batch.worker,
            claim: batch.claim,
            tasks: batch.tasks,
        });
    }
    for draw in job.take_draws(context) {
        let record = context.store(Record::Drawn {
            job: id,
            window: draw.window,
            audits: draw.tasks,
            own: draw.is_own,
            fills: !draw.is_last,
        });
        let draw = Storing::Draw {
            job: id,
            window: draw.window,
            is_own: draw.is_own,
        };
        storing.insert(record, draw);
    }
    for (number, window) in job.auditing().take_passed() {
        let record = context.store(Record::WindowFinal {
            job: id,
            window: number,
        });
        storing.insert(record, Storing::Window(id, number, Box::new(window)));
    }
    for (window, tasks) in job.auditing().take_agreed() {
        let job = id;
        context.store(Record::Agreed { job, window, tasks });
    }
    delivered.has_reopened
}
