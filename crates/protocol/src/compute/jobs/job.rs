//! One job of ours, from its first task to its end. specs/protocol/jobs.md.
//!
//! A [`Job`] is composed of machines. Each is a file beside this one, owns its fields, and answers
//! with values. They meet in the files of this folder:
//!
//! | file | decides |
//! | --- | --- |
//! | this one | how the job continues and ends, and when a lease ends |
//! | [`judging`] | what follows from claims and from our own runs |
//! | [`steering`] | how the job pauses, goes on, and audits what it has before it ends |
//! | [`hiring`] | who gets a lease, and which workers are still there |
//! | `direct_hiring` | who gets one without an auction |
//! | [`resuming`] | which native tasks go on where they are, after a break |
//! | [`spot_checking`] | which results of trusted workers run here again |
//! | [`seating`] | which worker runs which task |
//! | [`own_tasks`] | which tasks this device runs |
//! | [`auditing`] | which tasks run once more, and what follows from the outcome |
//! | [`checking`] | which audits run the checking program instead |
//! | `cross_checking` | when the results of a middle job are drawn |
//! | [`finals`] | which results are final, and who is paid for them |
//! | [`hearing`] | who is convicted |
//!
//! All but the first three are parts that borrow some of the machines for one step. A part can change
//! only what its fields list. Parts call neither each other nor the job: they return what the job
//! has to do next.

pub mod auditing;
pub mod checking;
mod cross_checking;
mod direct_hiring;
mod estimating;
pub mod finals;
pub mod hearing;
pub mod hiring;
mod holder_hiring;
pub mod judging;
mod late;
pub mod own_tasks;
pub mod resuming;
pub mod seating;
pub mod spot_checking;
pub mod steering;
mod summary;
pub mod view;
mod waiting;

use crate::{
    compute::{
        Course, End, Event, LeaseEnded, Record, RunId, Timer,
        jobs::{
            audits::{Audits, Batch, Delivered, Draw},
            budget::Budget,
            checkpoints::Checkpoints,
            estimate::Bottleneck,
            faults::{Fault, fault_of},
            holders::Holders,
            inquiries::Inquiries,
            lease::{GrantedLease, Relation},
            life::Life,
            market::Market,
            outputs::Outputs,
            own_runs::OwnRuns,
            parts::Parts,
            plan::AuditPlan,
            roster::Roster,
            spot_checks::SpotChecks,
            tally::Tally,
            tasks::Tasks,
            trials::Trials,
            upload::Upload,
        },
        options::{Inputs, JobOptions, TrustOptions},
        standing::Awards,
        status::{Counts, Summary},
        turns::Turns,
        verification::{Seat, Stage, windows::WindowId},
    },
    context::Context,
    reputation::deliveries::Workload,
};
use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use auditing::{Auditing, Supply};
use core::time::Duration;
use finals::Finals;
use hearing::Hearing;
use hiring::Hiring;
use pocketmesh_types::{
    ClaimId, Credits, Instant, JobId, JobSpec, LeaseId, PeerId, TaskIndex, UnixTime,
    factors::Requirements,
};
use pocketmesh_wire::message::{EndReason, LeaseEnd};
use resuming::REPORTS_WITHIN;
use seating::{QUEUED_TASK_MAX, Seating};

/// The time between two checks of the leases.
const SWEEP: Duration = Duration::from_millis(250);
/// The same for a job that has no lease, but results that wait for audits.
const SWEEP_ALONE: Duration = Duration::from_secs(10);

/// A job that this peer has submitted.
///
/// [`Jobs`](super::Jobs) calls a method for each input that concerns the job. Afterwards it takes
/// the job's decisions, stores them, and reports back when the records are on disk. The job sends
/// messages and sets timers through the [`Context`]. It never relies on a decision that is not on
/// disk.
#[derive(Debug)]
pub struct Job {
    id: JobId,
    spec: JobSpec,
    life: Life,
    counts: Counts,
    /// From the journal, if the job has ended.
    summary: Option<Box<Summary>>,
    /// Which task is next, and which are final.
    tasks: Tasks,
    /// What workers say about the tasks under way.
    tally: Tally,
    /// The results that wait for their audits.
    audits: Audits,
    trials: Trials,
    /// Workers whose claims were just refuted. [`Jobs`](super::Jobs) takes them after every call.
    refuted: Vec<PeerId>,
    /// Who works on the job, and who may not.
    roster: Roster,
    market: Market,
    holders: Holders,
    inquiries: Inquiries,
    /// Whether nobody outside the fleet is hired.
    fleet_only: bool,
    trust: TrustOptions,
    /// Why the market was not asked when the job last wanted help.
    bottleneck: Option<Bottleneck>,
    require: Requirements,
    parts: Parts,
    upload: Upload,
    outputs: Outputs,
    own_runs: OwnRuns,
    budget: Budget,
    spot_checks: SpotChecks,
    checkpoints: Checkpoints,
    /// Until when tasks wait for the workers that may have kept them through our restart.
    waits_until: Instant,
}

impl Job {
    /// A job that was just submitted, or is restored from the journal.
    pub fn new(
        id: JobId,
        spec: JobSpec,
        inputs: Inputs,
        options: JobOptions,
        submitted_at: UnixTime,
    ) -> Self {
        let plan = AuditPlan::new(spec.tasks, spec.policy, spec.check.is_some());
        Self {
            id,
            life: Life::new(submitted_at, options.deadline),
            counts: Counts::default(),
            summary: None,
            tasks: Tasks::new(spec.tasks),
            tally: Tally::new(plan.rule()),
            audits: Audits::new(plan),
            trials: Trials::default(),
            refuted: Vec::new(),
            roster: Roster::default(),
            market: Market::new(id),
            fleet_only: options.fleet_only || (spec.is_native() && !options.trust.only),
            trust: options.trust,
            holders: Holders::new(id, &spec),
            inquiries: Inquiries::default(),
            bottleneck: None,
            require: options.require,
            parts: Parts::new(spec.has_inputs(), inputs.bytes()),
            upload: Upload::new(&spec, inputs.bytes()),
            outputs: Outputs::default(),
            own_runs: OwnRuns::new(options.own_slots),
            budget: Budget::new(&spec, inputs.longest()),
            spot_checks: SpotChecks::default(),
            checkpoints: Checkpoints::new(id),
            waits_until: Instant::default(),
            spec,
        }
    }

    /// The part that finds workers.
    pub fn hiring(&mut self) -> Hiring<'_> {
        Hiring {
            job: self.id,
            spec: &self.spec,
            course: self.life.course(),
            audits: &mut self.audits,
            market: &mut self.market,
            fleet_only: self.fleet_only,
            trust: self.trust,
            holders: &mut self.holders,
            inquiries: &mut self.inquiries,
            require: &self.require,
            own_runs: &self.own_runs,
            parts: &self.parts,
            roster: &mut self.roster,
            tally: &self.tally,
            tasks: &self.tasks,
        }
    }

    /// The neighbours that have the job's largest file.
    pub fn holders(&mut self) -> &mut Holders {
        &mut self.holders
    }

    /// The part that gives out tasks.
    pub fn seating(&mut self) -> Seating<'_> {
        Seating {
            job: self.id,
            spec: &self.spec,
            course: self.life.course(),
            audits: &self.audits,
            budget: &self.budget,
            checkpoints: &mut self.checkpoints,
            holders: &self.holders,
            waits_until: self.waits_until,
            own_runs: &mut self.own_runs,
            parts: &mut self.parts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &mut self.tasks,
            trials: &mut self.trials,
        }
    }

    /// The part that audits results.
    pub fn auditing(&mut self) -> Auditing<'_> {
        Auditing {
            job: self.id,
            spec: &self.spec,
            audits: &mut self.audits,
            budget: &self.budget,
            counts: &mut self.counts,
            own_runs: &mut self.own_runs,
            parts: &mut self.parts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &self.tasks,
        }
    }

    /// The part that makes results final.
    pub fn finals(&mut self) -> Finals<'_> {
        Finals {
            job: self.id,
            spec: &self.spec,
            phase: self.life.phase(),
            checkpoints: &mut self.checkpoints,
            spot_checks: &mut self.spot_checks,
            audits: &mut self.audits,
            counts: &mut self.counts,
            outputs: &mut self.outputs,
            parts: &mut self.parts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &mut self.tasks,
            trials: &self.trials,
        }
    }

    /// The part that tries workers.
    pub fn hearing(&mut self) -> Hearing<'_> {
        Hearing {
            job: self.id,
            audits: &self.audits,
            counts: &mut self.counts,
            roster: &self.roster,
            tally: &self.tally,
            trials: &mut self.trials,
        }
    }

    /// Sets the timers of a job that begins, or continues after a restart.
    pub fn begin(&mut self, context: &mut Context) {
        // The owner thinks in wall-clock time. From here on only the monotonic clock counts, so
        // that a clock which is corrected does not end the job.
        if let Some(left) = self.life.time_left(context.wall()) {
            let at = context.now + left;
            context.timers.set(Timer::Deadline(self.id), at);
        }
        if self.spec.is_native() && self.life.is_restored() {
            self.waits_until = context.now + REPORTS_WITHIN;
        }
        self.follow_plan(context);
        // The audits from before a restart go on: the same ones, without those that had agreed.
        for (window, is_own) in self.audits.take_restored() {
            self.start_audits(context, window, is_own);
        }
        context.timers.set(Timer::OfferAgain(self.id), context.now);
        self.watch(context);
    }

    /// Ends the job at once, with the results that are final.
    pub fn abandon(&mut self) {
        self.life.end(End::Stopped);
    }

    /// Sets what the job is meant to do, and what it may cost.
    pub fn set_course(&mut self, course: Course, budget: Option<Credits>) {
        self.life.set_course(course);
        self.budget.set_limit(budget);
    }

    /// The driver says why nobody worked on the job when its deadline passed.
    pub fn explain_expiry(&mut self, why: String) {
        self.life.explain(why);
    }

    /// Notes whether anybody works on the job now.
    pub fn note_idleness(&mut self, now: Instant) {
        let is_busy = self.roster.is_working() || self.own_runs.running() > 0;
        self.life.set_busy(now, is_busy);
    }

    /// Decides whether the job ends now, and how. The caller stores the end.
    pub fn take_end(&mut self, context: &mut Context) -> Option<End> {
        // The journal keeps the order of records, so the end can share a sync with the last
        // results.
        if self.tasks.is_complete() {
            self.life.end(match self.counts.unresolved {
                0 => End::Complete,
                _ => End::Partial,
            });
        }
        if let Some(Course::Ending(end)) = self.life.course()
            && !steering::has_unchecked(self)
        {
            self.life.end(end);
        }
        let end = self.life.take_end(context.reputation.windows())?;
        self.market.withdraw(context);
        context.timers.cancel(Timer::Deadline(self.id));
        Some(end)
    }

    /// Results are final now. Workers that have committed to one may reveal it.
    pub fn on_finals_stored(&mut self, context: &mut Context, tasks: &[TaskIndex]) {
        self.finals().on_stored(context, tasks);
        self.steps(context, tasks);
    }

    /// The end is on disk.
    pub fn on_end_stored(&mut self, context: &mut Context, end: End, at: UnixTime) {
        self.life.close(end, at);
        self.market.forget_past();
        self.checkpoints.release_all(context);
        spot_checking::on_end(self, context, end);
        self.roster.on_job_over(context.now);
        context.notify(Event::JobClosed { job: self.id, end });
        // A worker that has stalled keeps its lease for a while. Its receipts do not wait for that.
        self.pay_all(context);
        if matches!(end, End::Stopped | End::Expired) {
            context.settlement.on_stopped(self.id);
            self.tally.clear();
            for lease in self.roster.live_ids() {
                self.end_lease(context, lease, EndReason::JobStopped);
            }
        }
    }

    /// The job was submitted before the restart.
    pub fn restore(&mut self) {
        self.life.restore();
    }

    /// The journal has the figures of a job that has ended.
    pub fn restore_figures(&mut self, counts: Counts, summary: Option<Summary>) {
        self.counts = counts;
        if let Some(summary) = summary {
            self.audits.plan_mut().restore(&summary);
            self.summary = Some(Box::new(summary));
        }
    }

    /// The job had ended before the restart.
    pub fn restore_end(&mut self, end: End, at: UnixTime) {
        self.life.close(end, at);
    }

    /// Whether the job has ended and expects no more messages. If so, it forgets everything that is
    /// not needed for display.
    pub fn is_finished(&mut self) -> bool {
        let awaits_runs = self.trials.wait_for_runs()
            || (self.spot_checks.outlast_job() && !self.own_runs.is_idle());
        let is_finished = self.life.is_over() && self.roster.is_empty() && !awaits_runs;
        if is_finished {
            self.audits.clear();
            self.checkpoints = Checkpoints::new(self.id);
            self.inquiries = Inquiries::default();
            self.spot_checks.stop();
            self.outputs.clear();
            self.own_runs.clear();
            self.parts.clear();
            self.roster.forget_durations();
            self.tally.clear();
            self.trials.clear();
        }
        is_finished
    }

    /// Ends the job with the results that are final, if its budget covers no further task and
    /// nothing is under way.
    fn end_if_broke(&mut self, context: &mut Context) {
        let is_busy = self.roster.is_working()
            || self.tally.is_any_asked()
            || !(self.audits.is_empty() && self.tasks.is_settled() && self.own_runs.is_idle());
        let ends = !is_busy && !self.own_runs.takes_part();
        if self.life.course() == Some(Course::Onward) && ends && self.seating().is_broke(context) {
            context.notify(Event::BudgetSpent { job: self.id });
            self.life.end(End::Partial);
        }
    }

    /// Puts the results that were delivered into their workers' windows.
    pub fn take_delivered(&mut self, context: &mut Context) -> Delivered {
        let mut batches: BTreeMap<(WindowId, ClaimId), Batch> = BTreeMap::new();
        let mut has_reopened = false;
        for delivery in self.audits.take_delivered() {
            let task = delivery.result.task;
            if self.roster.is_excluded(&delivery.worker) {
                self.reopen(context, task);
                has_reopened = true;
                continue;
            }
            let Some(window) = self.auditing().hold(context, &delivery) else {
                continue;
            };
            // If a second worker still runs the task as a hedge, we wait for it, and pay it if it
            // is right.
            let ballot = self.tally.get(task);
            if ballot.is_some_and(|ballot| ballot.seats().is_empty()) {
                self.finals().forget(task);
            }
            let batch = batches
                .entry((window, delivery.claim))
                .or_insert_with(|| Batch {
                    window,
                    worker: delivery.worker,
                    claim: delivery.claim,
                    tasks: Vec::new(),
                });
            batch.tasks.push(delivery.result);
        }
        Delivered {
            batches: batches.into_values().collect(),
            has_reopened,
        }
    }

    /// Draws results for audits, from the windows that are due.
    pub fn take_draws(&mut self, context: &mut Context) -> Vec<Draw> {
        if !self.life.is_running() || self.audits.plan().target().is_none() {
            return Vec::new();
        }
        let supply = if steering::closes_windows(self) {
            Supply::Over
        } else if self.seating().is_handed_out(context) {
            Supply::HandedOut
        } else {
            Supply::Flowing
        };
        self.auditing().draw(context, supply)
    }

    /// A draw is on disk. Its tasks may run once more now.
    pub fn on_draw_stored(&mut self, context: &mut Context, window: WindowId, is_own: bool) {
        self.audits.on_draw_stored(window);
        self.start_audits(context, window, is_own);
        self.seating().fill_all(context);
        // Cross-checks are drawn all the time, and need an offer only if they lack a worker.
        if !self.audits.cross_checks().contains(window) || !self.tally.auditors().open().is_empty()
        {
            self.hiring().hurry(context);
        }
        if self.roster.is_empty() {
            self.watch(context);
        }
    }

    fn start_audits(&mut self, context: &mut Context, window: WindowId, is_own: bool) {
        let tasks = self.auditing().begin(context, window, is_own);
        self.steps(context, &tasks);
    }

    /// Hires those that need no auction, and strangers if that does not suffice.
    pub fn find_workers(&mut self, context: &mut Context, turns: &mut Turns, awards: &mut Awards) {
        self.hire_directly(context);
        if !self.hiring().needs_strangers(context) {
            return;
        }
        self.bottleneck = estimating::bottleneck_of(self, context);
        if self.bottleneck.is_some() {
            self.market.wait(context);
        } else if self.hiring().offer(context, turns, awards) {
            self.follow_plan(context);
            self.seating().fill_all(context);
            self.watch(context);
        }
    }

    /// Hires the free workers that need no auction, and gives them tasks. Returns whether there
    /// were any.
    pub fn hire_directly(&mut self, context: &mut Context) -> bool {
        let has_hired = self.hiring().hire_directly(context);
        if has_hired {
            self.follow_plan(context);
            self.seating().fill_all(context);
            self.watch(context);
        }
        has_hired
    }

    /// The auction's time is up, or it has enough bids. The winners get their first tasks.
    pub fn close_auction(&mut self, context: &mut Context) {
        if self.hiring().close(context) {
            self.follow_plan(context);
            self.seating().fill_all(context);
            self.watch(context);
        }
    }

    /// A peer has connected. If it is a worker, we resend what it may have missed.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        for lease in self.hiring().on_connected(context, peer) {
            self.seating().assign_again(context, lease);
            self.seating().ask_again(context, lease);
        }
    }

    /// Schedules the next check of the leases and the windows, if there are any.
    fn watch(&self, context: &mut Context) {
        let timer = Timer::Overdue(self.id);
        if !self.roster.is_empty() {
            context.timers.set(timer, context.now + SWEEP);
        } else if self.life.is_running() && !self.audits.is_empty() {
            context.timers.set_sooner(timer, context.now + SWEEP_ALONE);
        }
    }

    /// Checks all leases. Ends those of workers that are gone, silent or stalled, or that withhold
    /// results, and gives slow tasks to a second worker.
    pub fn on_overdue(&mut self, context: &mut Context) {
        self.watch_upload(context);
        for lease in self.roster.live_ids() {
            let Some(granted) = self.roster.get(&lease) else {
                continue;
            };
            let seats = granted.seats().iter();
            let seats = seats.filter_map(|&task| self.tally.seat(task, &lease));
            match fault_of(context, granted, seats, self.spec.wall(), &self.upload) {
                Some(Fault::Gone | Fault::Silent) if self.spec.is_native() => {
                    self.miss(context, lease)
                }
                Some(Fault::Gone) => self.on_lease_ended(context, lease, LeaseEnded::Disconnected),
                Some(Fault::Silent) => self.end_lease(context, lease, EndReason::Silent),
                Some(Fault::Stalled | Fault::Withholds) => self.dismiss(context, lease, false),
                Some(Fault::CutOff) => self.dismiss(context, lease, true),
                Some(Fault::Lingers) => self.end_lease(context, lease, EndReason::Unknown),
                None => {}
            }
        }
        self.roster.end_rests(context.now);
        self.reconsider_size(context);
        for (lease, task) in self.hearing().summon() {
            self.seating().give(context, lease, &[task]);
        }
        self.seating().draw_auditors(context);
        self.auditing().take_over(context);
        self.seating().fill_all(context);
        self.seating().hedge(context);
        self.seating().break_deadlock(context.now);
        if self.budget.is_pay_day(context.now) {
            self.pay_all(context);
            // Leases end one by one after the job, which must not change its plan.
            if self.life.is_running() {
                self.auditing().review(context);
            }
        }
        self.end_if_broke(context);
        self.watch(context);
    }

    /// The worker of a native lease is gone or silent. It is not told to stop, because it can still
    /// deliver when it is back.
    fn miss(&mut self, context: &mut Context, lease: LeaseId) {
        let Some(granted) = self.roster.get_mut(&lease) else {
            return;
        };
        let are_short = granted.usual().is_some_and(|usual| usual < QUEUED_TASK_MAX);
        if are_short || granted.running().is_empty() || granted.miss(context.now) >= REPORTS_WITHIN
        {
            self.on_lease_ended(context, lease, LeaseEnded::Disconnected);
        }
    }

    /// Times the upload, and dismisses strangers whom the job's files cannot reach before its end.
    fn watch_upload(&mut self, context: &mut Context) {
        let has_source = self.roster.live().any(|(_, it)| it.service().done > 0);
        self.upload
            .set_files_spreading(has_source && self.spec.files.len > 0);
        if !self.roster.is_transferring(context) {
            return;
        }
        self.upload.on_moving(context.now);
        let upload = context.mesh.upload(context.now, &self.id);
        if has_source || upload.is_none_or(|upload| upload.file_bytes_left == 0) {
            return;
        }
        self.upload.on_files_moving(context.now);
        if self.roster.strangers() > 0
            && estimating::bottleneck_of(self, context) == Some(Bottleneck::Line)
        {
            self.bottleneck = Some(Bottleneck::Line);
            let strangers = self.roster.live().filter(|(_, it)| !it.is_believed());
            for lease in strangers.map(|(&lease, _)| lease).collect::<Vec<_>>() {
                self.end_lease(context, lease, EndReason::Unknown);
            }
        }
    }

    /// Pays for all final results, also where they are less than a slice. A result may become
    /// final after its lease has ended.
    fn pay_all(&self, context: &mut Context) {
        for lease in self.roster.leases().keys() {
            context.settlement.on_pause(lease);
        }
    }

    /// Starts the next run of our own, if one may be started. All jobs together have `runs`.
    pub fn start_run(&mut self, context: &mut Context, runs: usize) -> Option<(RunId, TaskIndex)> {
        let started = self.seating().start_run(context, runs)?;
        self.counts.own_runs += 1;
        Some(started)
    }

    /// Ends the lease of a worker that withholds results or computes nothing, and avoids the worker
    /// for a while, unless it `was_cut_off` by its line or ours.
    fn dismiss(&mut self, context: &mut Context, lease: LeaseId, was_cut_off: bool) {
        let is_live = self.roster.is_live(&lease);
        if let Some(worker) = self.roster.get(&lease).map(GrantedLease::worker)
            && !(was_cut_off && (!is_live || self.roster.excuse(context.now, worker)))
        {
            self.roster.avoid(context.now, worker);
        }
        self.end_lease(context, lease, EndReason::Silent);
    }

    /// Ends the leases of denied workers, who do not learn why. The results that they have
    /// delivered are checked and paid like any others.
    pub fn dismiss_denied(&mut self, context: &mut Context) {
        let denied = context.denied.iter();
        let leases: Vec<LeaseId> = denied
            .flat_map(|peer| self.roster.leases_of(peer))
            .collect();
        for lease in leases {
            self.end_lease(context, lease, EndReason::Unknown);
        }
    }

    /// Ends a lease and tells its worker.
    fn end_lease(&mut self, context: &mut Context, lease: LeaseId, reason: EndReason) {
        if self.roster.is_live(&lease)
            && let Some(granted) = self.roster.get(&lease)
        {
            context.send(granted.worker(), LeaseEnd { lease, reason });
        }
        self.on_lease_ended(context, lease, LeaseEnded::Ended(reason));
    }

    /// A lease has ended. Other workers get the tasks that its worker has not claimed. If a claim
    /// of the worker was refuted, its other claims are dropped too, unless something final relies
    /// on them.
    pub fn on_lease_ended(&mut self, context: &mut Context, lease: LeaseId, why: LeaseEnded) {
        if !self.hiring().end(context, lease, why) {
            return;
        }
        context.settlement.on_pause(&lease);
        self.tally.auditors_mut().release(&lease);
        let is_refuted = why == LeaseEnded::Ended(EndReason::Refuted);
        self.vacate_all(context, lease, is_refuted);
    }

    /// Removes the seats of a lease that has ended, and gives their tasks to others. Its claims
    /// remain valid, unless `is_void` and nothing final relies on them.
    fn vacate_all(&mut self, context: &mut Context, lease: LeaseId, is_void: bool) {
        let granted = self.roster.get(&lease).into_iter();
        let seats: Vec<TaskIndex> = granted.flat_map(GrantedLease::seats).copied().collect();
        let vacated: Vec<TaskIndex> = seats
            .into_iter()
            .filter(|&task| self.vacate(task, &lease, is_void))
            .collect();
        self.steps(context, &vacated);
        self.seating().fill_all(context);
        self.hiring().hurry(context);
    }

    /// Removes a seat of a lease that has ended, unless its claim remains valid.
    fn vacate(&mut self, task: TaskIndex, lease: &LeaseId, is_void: bool) -> bool {
        let Some(ballot) = self.tally.get_mut(task) else {
            return false;
        };
        let seat = ballot.seats().get(lease);
        let has_claimed = seat.is_some_and(|seat| matches!(seat.stage, Stage::Claimed(..)));
        if has_claimed && (!is_void || ballot.is_settled()) {
            return false;
        }
        if has_claimed {
            // The decision may rely on this claim, so the rule must decide again without it.
            ballot.void_decision();
            self.counts.dropped += 1;
            // Nobody has refuted the claims of a worker that is just no longer believed.
            let granted = self.roster.get_mut(lease);
            if let Some(granted) = granted.filter(|granted| !granted.is_believed()) {
                granted.add_voided();
            }
        }
        self.unseat(task, lease);
        true
    }

    /// Removes a worker's seat in a task.
    fn unseat(&mut self, task: TaskIndex, lease: &LeaseId) -> Option<Seat> {
        self.roster.leave(task, [*lease]);
        self.tally.leave(task, lease)
    }

    /// We refuted a claim of this worker in another job. What it has delivered for this job is void
    /// too, even if its lease has ended. Returns whether the job has changed.
    pub fn on_refuted(&mut self, context: &mut Context, worker: PeerId) -> bool {
        let has_left = self.roster.leases_of(&worker).is_empty();
        if !self.life.is_running() || (has_left && !self.audits.has_window(&worker)) {
            return false;
        }
        let job = self.id;
        context.store(Record::BrokeOff { job, worker });
        self.end_as_refuted(context, worker);
        true
    }

    /// A worker is no longer a member of our fleet, or no longer trusted. What it has delivered as
    /// such does not count unless it is final. Returns whether it was hired.
    pub fn on_removed(&mut self, context: &mut Context, worker: PeerId, was: Relation) -> bool {
        let believed = self.roster.of_believed();
        let leases: Vec<LeaseId> = believed
            .filter(|&(_, holder, relation)| holder == worker && relation == was)
            .map(|(lease, ..)| lease)
            .collect();
        if leases.is_empty() {
            return false;
        }
        if was == Relation::Member {
            let job = self.id;
            // Nothing waits for this record. If it is lost, the device is a stranger for the job
            // after the restart, and its results are audited.
            context.store(Record::BrokeOff { job, worker });
            self.exclude(context, worker);
        }
        for lease in leases {
            // It does not learn why.
            self.end_lease(context, lease, EndReason::Unknown);
            self.vacate_all(context, lease, true);
        }
        true
    }

    /// Ends the leases of a job that has ended or rests, except those of workers that it still
    /// expects to hear from. Returns whether there were any.
    pub fn release_idle(&mut self, context: &mut Context) -> bool {
        let reason = if self.life.is_over() {
            EndReason::JobDone
        } else if steering::rests(self) {
            EndReason::JobStopped
        } else {
            return false;
        };
        let mut idle = self.roster.live_ids();
        let hearing = self.hearing();
        idle.retain(|lease| reason != EndReason::JobDone || !hearing.needs(context.now, lease));
        for &lease in &idle {
            self.end_lease(context, lease, reason);
        }
        !idle.is_empty()
    }

    /// Hands over what concerns other jobs: the workers whose claims were refuted since the last
    /// call, and the award that this job no longer needs.
    pub fn hand_over(&mut self, refuted: &mut Vec<PeerId>, awards: &mut Awards) {
        refuted.append(&mut self.refuted);
        if let Some(award) = self.market.take_passed_on() {
            awards.put(Workload::of(&self.spec), award);
        }
    }
}
