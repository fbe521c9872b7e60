//! One job of ours, from its first task to its end. specs/protocol/jobs.md.
//!
//! This file follows the job's life and its leases, and `claims` the tasks and their results. All
//! other code reads a [`view`], and lies elsewhere so that it cannot use the private fields.

mod claims;
pub mod view;

use super::{
    Course, End, Event, LeaseEnded, Record, RunId, Timer,
    dispatch::{
        assigning::Assigning,
        leases::{
            absence::Absence, dismissing::Dismissing, faults::Fault, lease::Relation,
            pacing::Pacing, roster::Roster, watching::Watching,
        },
        native::{
            attempts::Attempts,
            checkpoints::Checkpoints,
            placing::Placing,
            resuming::{REPORTS_WITHIN, Resuming},
        },
        own_runs::OwnRuns,
        parts::Parts,
        tasks::Tasks,
        upload::Upload,
    },
    lifecycle::{estimate::Bottleneck, estimating::Estimating, life::Life, steering::Steering},
    market::{
        hiring::{self, Hiring},
        standing::Awards,
        turns::Turns,
    },
    options::{Inputs, JobOptions, Placement},
    pay::{budget::Budget, finals::Finals},
    status::{Counts, Summary, Wait},
    strategy::Strategy,
    verification::{
        audit::{
            batches::BatchId,
            pending::{Audits, ClaimResults, Delivered, Draw},
            sampling::Auditing,
        },
        outputs::Outputs,
        plan::AuditPlan,
        reliance::Reliance,
        second_runs::SecondRuns,
        tally::Tally,
        trust_reruns::TrustReruns,
        trust_samples::TrustSamples,
    },
};
use crate::{
    compute::verification::audit::supply::Supply, context::Context, record::RecordId,
    reputation::deliveries::Workload,
};
use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{
    ClaimId, Credits, Instant, JobId, JobSpec, LeaseId, Output, PeerId, TaskIndex, UnixTime,
};
use pocketmesh_wire::message::{EndReason, LeaseEnd};

/// The time between two checks of the leases.
const SWEEP: Duration = Duration::from_millis(250);
/// The same for a job that has no lease, but results that wait for audits.
const SWEEP_ALONE: Duration = Duration::from_secs(10);

/// A job that this peer has submitted.
///
/// [`Jobs`](crate::compute::jobs::Jobs) calls a method for each input that concerns the job.
/// Afterwards it takes the job's decisions, stores them, and reports back when the records are on
/// disk. The job sends messages and sets timers through the [`Context`]. It never relies on a
/// decision that is not on disk.
#[derive(Debug)]
pub struct Job {
    id: JobId,
    spec: JobSpec,
    strategy: Strategy,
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
    second_runs: SecondRuns,
    /// Workers whose claims were just refuted. `Jobs` takes them after every call.
    refuted: Vec<PeerId>,
    /// Who works on the job, and who may not.
    roster: Roster,
    absence: Absence,
    hiring: hiring::State,
    parts: Parts,
    upload: Upload,
    outputs: Outputs,
    own_runs: OwnRuns,
    budget: Budget,
    reliance: Reliance,
    trust_samples: TrustSamples,
    checkpoints: Checkpoints,
    attempts: Attempts,
}

impl Job {
    /// A job that was just submitted, or is restored from the journal.
    pub fn new(
        id: JobId,
        spec: JobSpec,
        inputs: Inputs,
        (options, placement): (JobOptions, Placement),
        submitted_at: UnixTime,
    ) -> Self {
        let plan = AuditPlan::new(spec.tasks, spec.policy, spec.check.is_some())
            .with_answer_risk(options.answer_risk);
        Self {
            id,
            strategy: Strategy::of(&spec),
            life: Life::new(submitted_at, options.deadline),
            counts: Counts::default(),
            summary: None,
            tasks: Tasks::new(spec.tasks),
            tally: Tally::new(plan.rule()),
            audits: Audits::new(plan),
            second_runs: SecondRuns::default(),
            refuted: Vec::new(),
            roster: Roster::default(),
            absence: Absence::default(),
            hiring: hiring::State::new(id, &spec, &options),
            parts: Parts::new(spec.has_inputs(), inputs.bytes()),
            upload: Upload::new(&spec, inputs.bytes()),
            outputs: Outputs::default(),
            own_runs: OwnRuns::new(options.own_slots),
            budget: Budget::new(&spec, inputs.longest()),
            reliance: Reliance::default(),
            trust_samples: TrustSamples::default(),
            checkpoints: Checkpoints::new(id),
            attempts: Attempts::new(id, placement),
            spec,
        }
    }

    /// The part that finds workers.
    pub fn hiring(&mut self) -> Hiring<'_> {
        Hiring {
            job: self.id,
            spec: &self.spec,
            course: self.life.course(),
            state: &mut self.hiring,
            audits: &mut self.audits,
            own_runs: &self.own_runs,
            parts: &self.parts,
            roster: &mut self.roster,
            tally: &self.tally,
            tasks: &self.tasks,
        }
    }

    /// The part that gives out tasks.
    pub fn assigning(&mut self) -> Assigning<'_> {
        Assigning {
            absence: &self.absence,
            job: self.id,
            spec: &self.spec,
            course: self.life.course(),
            attempts: &self.attempts,
            audits: &self.audits,
            budget: &self.budget,
            checkpoints: &mut self.checkpoints,
            sources: self.hiring.sources(),
            waits_until: self.life.waits_until(),
            own_runs: &mut self.own_runs,
            parts: &mut self.parts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &mut self.tasks,
            second_runs: &mut self.second_runs,
        }
    }

    fn is_ending(&self) -> bool {
        matches!(self.life.course(), Some(Course::Ending(_)))
    }

    fn placing(&mut self) -> Placing<'_> {
        Placing {
            attempts: &mut self.attempts,
            checkpoints: &self.checkpoints,
            own_runs: &mut self.own_runs,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &mut self.tasks,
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
            is_ending: self.is_ending(),
            attempts: &mut self.attempts,
            checkpoints: &mut self.checkpoints,
            reliance: &mut self.reliance,
            trust_samples: &mut self.trust_samples,
            audits: &mut self.audits,
            counts: &mut self.counts,
            outputs: &mut self.outputs,
            parts: &mut self.parts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &mut self.tasks,
            second_runs: &mut self.second_runs,
        }
    }

    /// The part that checks trusted workers.
    pub fn trust_reruns(&mut self) -> TrustReruns<'_> {
        TrustReruns {
            course: self.life.course(),
            own_runs: &mut self.own_runs,
            roster: &self.roster,
            trust_samples: &mut self.trust_samples,
            tally: &mut self.tally,
            tasks: &self.tasks,
        }
    }

    fn dismissing(&mut self) -> Dismissing<'_> {
        Dismissing {
            job: self.id,
            spec: &self.spec,
            counts: &mut self.counts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            upload: &mut self.upload,
        }
    }

    fn pacing(&mut self) -> Pacing<'_> {
        Pacing {
            audits: &self.audits,
            own_runs: &self.own_runs,
            roster: &mut self.roster,
            tally: &self.tally,
            tasks: &self.tasks,
        }
    }

    fn resuming(&mut self) -> Resuming<'_> {
        Resuming {
            spec: &self.spec,
            fleet_only: self.hiring.is_fleet_only(),
            checkpoints: &mut self.checkpoints,
            life: &self.life,
            own_runs: &mut self.own_runs,
            parts: &self.parts,
            roster: &mut self.roster,
            tally: &mut self.tally,
            tasks: &self.tasks,
        }
    }

    fn watching(&mut self) -> Watching<'_> {
        Watching {
            job: self.id,
            may_wait: !self.strategy.is_resumable && self.life.course() == Some(Course::Onward),
            absence: &mut self.absence,
            roster: &self.roster,
        }
    }

    fn steering(&mut self) -> Steering<'_> {
        Steering {
            job: self.id,
            strategy: self.strategy,
            attempts: &self.attempts,
            audits: &self.audits,
            budget: &mut self.budget,
            counts: &self.counts,
            life: &mut self.life,
            outputs: &self.outputs,
            roster: &self.roster,
            tally: &self.tally,
            tasks: &self.tasks,
        }
    }

    fn estimating(&self) -> Estimating<'_> {
        Estimating {
            job: self.id,
            spec: &self.spec,
            is_running: self.life.is_running(),
            trust: self.hiring.trust(),
            audits: &self.audits,
            own_runs: &self.own_runs,
            parts: &self.parts,
            roster: &self.roster,
            tasks: &self.tasks,
            upload: &self.upload,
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
        if self.strategy.is_resumable && self.life.is_restored() {
            self.life.wait_until(context.now + REPORTS_WITHIN);
        }
        self.attempts.on_turn(context.now);
        self.follow_plan(context);
        // The crash may have come between a refutation in another job and its record for this one.
        let is_refuted =
            |it: &PeerId| context.reputation.is_distrusted(it) && !context.may_hire(it);
        for worker in Vec::from_iter(self.roster.restored_workers().filter(is_refuted)) {
            self.on_refuted(context, worker);
        }
        // The open audits from before a restart run here. New auditors would give a lie a second
        // chance.
        for window in self.audits.take_restored() {
            self.start_audits(context, window, true);
        }
        context.timers.set(Timer::OfferAgain(self.id), context.now);
        self.watch(context);
    }

    /// Ends the job at once, with the results that are final.
    pub fn abandon(&mut self) {
        self.life.end(End::Stopped);
    }

    /// The deadline has passed. `wait` is what the job's [`view`] says that it waits for.
    pub fn expire(&mut self, context: &mut Context, wait: Option<Wait>) {
        self.life.on_deadline(wait.map(|wait| wait.reason));
        self.wind_up(context, End::Expired);
    }

    /// Ends the job before its last task, once the results that it has are checked.
    pub fn wind_up(&mut self, context: &mut Context, end: End) {
        if self.steering().wind_up(end) {
            self.steer(context, Course::Ending(end), None);
            if self.strategy.stops_gracefully {
                for lease in self.roster.live_ids() {
                    self.stop_worker(context, lease);
                }
            }
        }
    }

    /// Changes the course of a running job, and its budget if there is a new one. Returns the
    /// record.
    pub fn steer(
        &mut self,
        context: &mut Context,
        course: Course,
        budget: Option<Credits>,
    ) -> RecordId {
        let record = self.steering().steer(context, course, budget);
        if course != Course::Onward {
            let tasks = self.assigning().put_back();
            self.steps(context, &tasks);
        }
        record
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
        // results. A second run may still take one back.
        if self.reliance.doubted().is_empty() && self.second_runs.is_empty() {
            self.steering().end_if_done();
        }
        let end = self.life.take_end(context.reputation.batch_counts())?;
        self.hiring().on_end(context);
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
        self.hiring().on_end_stored();
        self.checkpoints.on_end();
        self.trust_reruns().on_end(context, end);
        self.roster.on_job_over(context.now);
        context.notify(Event::JobClosed { job: self.id, end });
        // A worker that has stalled keeps its lease for a while. Its receipts do not wait for that.
        self.pay_all(context);
        if matches!(end, End::Stopped | End::Expired | End::FailedTooOften) {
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

    /// The job had this course and this budget before the restart.
    pub fn restore_course(&mut self, course: Course, budget: Option<Credits>) {
        self.steering().set_course(course, budget);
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
        self.second_runs = SecondRuns::default();
        self.life.close(end, at);
    }

    /// Whether the job has ended and expects no more messages. If so, it forgets everything that is
    /// not needed for display.
    pub fn is_finished(&mut self) -> bool {
        let awaits_runs = !self.second_runs.is_empty()
            || (self.trust_samples.outlast_job() && !self.own_runs.is_idle());
        let is_finished = self.life.is_over() && self.roster.is_empty() && !awaits_runs;
        if is_finished {
            self.audits.clear();
            self.attempts.on_finished();
            self.hiring().on_finished();
            self.trust_samples.stop();
            self.outputs.clear();
            self.own_runs.clear();
            self.parts.clear();
            self.roster.on_finished();
            self.reliance.clear();
            self.tally.clear();
        }
        is_finished
    }

    /// Ends the job with the results that are final, if its budget covers no further task and
    /// nothing is under way.
    fn end_if_broke(&mut self, context: &mut Context) {
        self.assigning().make_up_for_margin(context);
        let is_busy = self.roster.is_working()
            || self.tally.is_any_asked()
            || !(self.audits.is_empty() && self.tasks.is_settled() && self.own_runs.is_idle());
        let ends = !is_busy && !self.own_runs.takes_part();
        if self.life.course() == Some(Course::Onward) && ends && self.assigning().is_broke(context)
        {
            context.notify(Event::BudgetSpent { job: self.id });
            self.life.end(End::Partial);
        }
    }

    /// Puts the results that were delivered into their workers' audit batches.
    pub fn take_delivered(&mut self, context: &mut Context) -> Delivered {
        let mut batches: BTreeMap<(BatchId, ClaimId), ClaimResults> = BTreeMap::new();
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
            // is right. A run of our own that is under way checks the result.
            let ballot = self.tally.get(task);
            if ballot.is_some_and(|ballot| ballot.assignments().is_empty() && !ballot.is_checking())
            {
                self.finals().forget(task);
            }
            let batch = batches
                .entry((window, delivery.claim))
                .or_insert_with(|| ClaimResults {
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

    /// Draws results for audits, from the audit batches that are due.
    pub fn take_draws(&mut self, context: &mut Context) -> Vec<Draw> {
        if !self.life.is_running() || self.audits.plan().target().is_none() {
            return Vec::new();
        }
        // Those who are back first could not check each other, so this device would have to.
        if self.absence.is_returning() {
            return Vec::new();
        }
        let supply = if self.steering().closes_batches() {
            Supply::Over
        } else if self.assigning().is_handed_out(context) {
            Supply::HandedOut
        } else {
            Supply::Flowing
        };
        self.auditing().draw(context, supply)
    }

    /// A draw is on disk. Its tasks may run once more now.
    pub fn on_draw_stored(&mut self, context: &mut Context, window: BatchId, is_own: bool) {
        self.audits.on_draw_stored(window);
        self.start_audits(context, window, is_own);
        self.assigning().fill_all(context);
        // Cross-checks are drawn all the time, and need an offer only if they lack a worker.
        if !self.audits.cross_checks().contains(window) || !self.tally.auditors().open().is_empty()
        {
            self.hiring().hurry(context);
        }
        if self.roster.is_empty() {
            self.watch(context);
        }
    }

    fn start_audits(&mut self, context: &mut Context, window: BatchId, is_own: bool) {
        let tasks = self.auditing().begin(context, window, is_own);
        self.steps(context, &tasks);
    }

    /// Hires those that need no auction, and strangers if that does not suffice.
    pub fn find_workers(&mut self, context: &mut Context, turns: &mut Turns, awards: &mut Awards) {
        self.hire_directly(context);
        if !self.hiring().needs_strangers(context) {
            return;
        }
        let bottleneck = self.estimating().bottleneck(context);
        self.hiring().set_bottleneck(bottleneck);
        if bottleneck.is_some() {
            self.hiring().wait(context);
        } else if self.hiring().offer(context, turns, awards) {
            self.on_hired(context);
        }
    }

    /// Hires the free workers that need no auction, and gives them tasks. Returns whether there
    /// were any.
    pub fn hire_directly(&mut self, context: &mut Context) -> bool {
        let has_hired = self.hiring().hire_directly(context);
        if has_hired {
            self.on_hired(context);
        }
        has_hired
    }

    /// The auction is over. The winners get their first tasks.
    pub fn close_auction(&mut self, context: &mut Context) {
        if self.hiring().close(context) {
            self.hiring().invite_debtors(context);
            self.on_hired(context);
        }
    }

    fn on_hired(&mut self, context: &mut Context) {
        self.follow_plan(context);
        self.pacing().review_speeds(context);
        self.assigning().fill_all(context);
        self.watch(context);
    }

    /// A peer has connected. If it is a worker, we resend what it may have missed.
    pub fn on_connected(&mut self, context: &mut Context, peer: PeerId) {
        for lease in self.hiring().on_connected(context, peer) {
            self.send_again(context, lease);
        }
    }

    /// We have heard from the worker of a lease.
    pub fn on_heard(&mut self, context: &mut Context, lease: LeaseId) {
        // A new connection may have replaced a dead one without a gap.
        let is_back = self.absence.since().is_some() && self.watching().awaits(&lease);
        self.hiring().on_heard(context, &lease);
        if is_back {
            self.send_again(context, lease);
        }
    }

    fn send_again(&mut self, context: &mut Context, lease: LeaseId) {
        self.assigning().assign_again(context, lease);
        self.assigning().ask_again(context, lease);
    }

    /// A peer has disconnected, perhaps only for a moment.
    pub fn on_disconnected(&mut self, context: &mut Context, peer: PeerId) {
        self.hiring().on_disconnected(context, peer);
        // After a sleep, the first peer may be back before the next sweep.
        if self.absence.since().is_none() {
            self.watching().review(context);
        }
    }

    /// Schedules the next check of the leases and the audit batches, if there are any.
    fn watch(&self, context: &mut Context) {
        let timer = Timer::Overdue(self.id);
        if !self.roster.is_empty() {
            context.timers.set(timer, context.now + SWEEP);
        } else if self.life.is_running() && !self.audits.is_empty() {
            context.timers.set_sooner(timer, context.now + SWEEP_ALONE);
        }
    }

    /// The same without putting off a check that is scheduled.
    fn keep_watch(&self, context: &mut Context) {
        let timer = Timer::Overdue(self.id);
        context.timers.set_sooner(timer, context.now + SWEEP);
    }

    /// Checks all leases, unless this device has lost its line, and pays what is due.
    pub fn on_overdue(&mut self, context: &mut Context) {
        if !self.watching().review(context) {
            self.review_leases(context);
        } else if !self.absence.is_returning() {
            self.assigning().draw_auditors(context);
            self.auditing().take_over_orphans();
            self.assigning().fill_all(context);
        }
        self.fetch_postponed(context);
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

    /// Ends the leases of workers that are gone, silent or stalled, or that withhold results, and
    /// gives slow tasks to a second worker.
    fn review_leases(&mut self, context: &mut Context) {
        self.watch_upload(context);
        for lease in self.roster.live_ids() {
            match self.dismissing().fault(context, &lease) {
                Some(Fault::Gone | Fault::Silent) if self.strategy.is_resumable => {
                    self.miss(context, lease)
                }
                Some(Fault::Gone) => self.on_lease_ended(context, lease, LeaseEnded::Disconnected),
                // Its tasks may wait for inputs that this device cannot read.
                Some(Fault::Silent) if context.capacity.is_disk_full() => {
                    self.end_lease(context, lease, EndReason::Unknown);
                }
                Some(Fault::Silent) => self.end_lease(context, lease, EndReason::Silent),
                Some(Fault::Stalled | Fault::Withholds) => self.dismiss(context, lease, false),
                Some(Fault::CutOff) => self.dismiss(context, lease, true),
                Some(Fault::Lingers) => self.end_lease(context, lease, EndReason::Unknown),
                None => {}
            }
        }
        self.roster.end_rests(context.now);
        if self.strategy.uses_queue {
            self.review_native(context);
        }
        self.reconsider_size(context);
        self.assigning().draw_auditors(context);
        self.auditing().take_over(context);
        self.pacing().review_speeds(context);
        self.assigning().fill_all(context);
        self.assigning().hedge(context);
        self.assigning().break_deadlock(context.now);
    }

    /// The worker of a native lease is gone or silent. It is not told to stop, because it can still
    /// deliver when it is back.
    fn miss(&mut self, context: &mut Context, lease: LeaseId) {
        if self.dismissing().miss(context.now, &lease) {
            self.on_lease_ended(context, lease, LeaseEnded::Disconnected);
        }
    }

    /// Times the upload, and dismisses strangers whom the job's files cannot reach before its end.
    fn watch_upload(&mut self, context: &mut Context) {
        let is_first_copy = self.dismissing().time_upload(context);
        if is_first_copy
            && self.roster.strangers() > 0
            && self.estimating().bottleneck(context) == Some(Bottleneck::Line)
        {
            self.hiring().set_bottleneck(Some(Bottleneck::Line));
            let strangers = self.roster.live().filter(|(_, it)| !it.is_believed());
            for lease in strangers.map(|(&lease, _)| lease).collect::<Vec<_>>() {
                self.end_lease(context, lease, EndReason::Unknown);
            }
        }
    }

    /// Pays for all final results, also where they are less than a payment batch. A result may
    /// become final after its lease has ended.
    fn pay_all(&self, context: &mut Context) {
        for lease in self.roster.leases().keys() {
            context.settlement.on_pause(lease);
        }
    }

    /// This device takes tasks, and spot checks for the slots that these leave.
    pub fn fill_own_slots(&mut self, context: &mut Context) {
        self.trust_reruns().begin_due(context);
        self.assigning().take_here(context);
        self.trust_reruns().fill_free_slots(context);
    }

    /// Starts the next run of our own, if one may be started. All jobs together have `runs`.
    pub fn start_run(&mut self, context: &mut Context, runs: usize) -> Option<(RunId, TaskIndex)> {
        let started = self.assigning().start_run(context, runs)?;
        self.counts.own_runs += 1;
        Some(started)
    }

    /// A run on this device has saved a checkpoint.
    pub fn on_checkpoint(
        &mut self,
        context: &mut Context,
        task: TaskIndex,
        files: Output,
        bytes: u64,
    ) {
        self.checkpoints.on_saved_here(context, task, files, bytes);
    }

    /// A run on this device was cancelled, because a worker has taken its task over.
    pub fn on_cancelled(&mut self, now: Instant) {
        self.own_runs.finish(now);
    }

    /// Ends the lease of a worker that withholds results or computes nothing, and avoids the worker
    /// for a while, unless it `was_cut_off` by its line or ours.
    fn dismiss(&mut self, context: &mut Context, lease: LeaseId, was_cut_off: bool) {
        self.dismissing().avoid(context.now, &lease, was_cut_off);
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
        let is_refuted = why == LeaseEnded::Ended(EndReason::Refuted);
        self.dismissing().release_audits(&lease, is_refuted);
        self.vacate_all(context, lease, is_refuted);
    }

    /// Removes the assignments of a lease that has ended, and gives their tasks to others. Its
    /// claims remain valid, unless `is_void` and nothing final relies on them.
    fn vacate_all(&mut self, context: &mut Context, lease: LeaseId, is_void: bool) {
        let vacated = self.dismissing().vacate_all(&lease, is_void);
        self.steps(context, &vacated);
        self.assigning().fill_all(context);
        self.hiring().hurry(context);
    }

    /// We refuted a claim of this worker in another job. What it has delivered for this job is
    /// invalidated too, even if its lease has ended. Returns whether the job has changed.
    pub fn on_refuted(&mut self, context: &mut Context, worker: PeerId) -> bool {
        let has_left = self.roster.leases_of(&worker).is_empty();
        let has_results = self.audits.has_batch(&worker) || self.reliance.has(&worker);
        if !self.life.is_running() || (has_left && !has_results) {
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
        } else if self.steering().rests() {
            EndReason::JobStopped
        } else {
            return false;
        };
        let mut idle = self.roster.live_ids();
        let dismissing = self.dismissing();
        idle.retain(|lease| reason != EndReason::JobDone || !dismissing.needs(context.now, lease));
        for &lease in &idle {
            self.end_lease(context, lease, reason);
        }
        !idle.is_empty()
    }

    /// Hands over what concerns other jobs: the workers whose claims were refuted since the last
    /// call, and the award that this job no longer needs.
    pub fn hand_over(&mut self, refuted: &mut Vec<PeerId>, awards: &mut Awards) {
        refuted.append(&mut self.refuted);
        if let Some(award) = self.hiring().take_passed_on() {
            awards.put(Workload::of(&self.spec), award);
        }
    }
}
