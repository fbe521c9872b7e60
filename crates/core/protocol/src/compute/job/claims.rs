//! Acts on the messages of workers, and on our own runs. specs/protocol/verification.md §2-7.

use super::Job;
use crate::{
    compute::{
        self, Course, Event, Executed, NoOutcome, Record,
        dispatch::{
            assigning::unassign,
            leases::{
                heartbeats::MISSED_AFTER,
                lease::{GrantedLease, Lessee, Relation},
            },
            native::devices::Device,
        },
        verification::{
            outputs::Awaited,
            rule::Step,
            tally::{OWN_FAILURES_MAX, RETURNED_MAX},
            task_state::{AskTerms, ClaimError, ClaimTerms, Committing, Stage},
        },
    },
    context::Context,
    effect::Effect,
    input::Item,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{BlobId, Bytes, ClaimId, LeaseId, Outcome, PeerId, TaskIndex, TaskInput};
use pocketmesh_wire::message::{
    Claim, ClaimAck, Committed, EndReason, NativeReport, NativeStop, ReturnReason, ReturnTasks,
    Void,
};

/// When this many of our own runs are waiting, we leave undisputed tasks to others.
const UNDISPUTED_MAX: usize = 32;

/// How long a job that stops waits for a worker's tasks: their time to end, and to read what they
/// have written. *Guess*.
const STOP_WITHIN: Duration = Duration::from_secs(120);

/// A claim that our own run refutes.
#[derive(Debug, Clone, Copy)]
struct Refutation {
    worker: PeerId,
    /// The last known lease of the worker.
    lease: LeaseId,
    claim: ClaimId,
    claimed: Outcome,
    /// The outcome of our own run.
    outcome: Outcome,
}

/// Handles the messages of workers, and the data that the driver provides.
impl Job {
    /// A worker commits to results that it does not reveal yet.
    pub fn on_commit(&mut self, context: &mut Context, lease: LeaseId, commits: &[Committed]) {
        if !self.check_given(context, lease, commits.iter().map(|row| row.task)) {
            return;
        }
        let mut bound = Vec::new();
        let mut is_broken = false;
        for row in commits {
            let ballot = self.tally.get_mut(row.task);
            match ballot.map(|ballot| ballot.commit(lease, row.commitment)) {
                Some(Committing::Taken) => bound.push(row.task),
                Some(Committing::Equivocates) => is_broken = true,
                Some(Committing::Known) | None => {}
            }
        }
        self.counts.executions += self.assigning().finish(context, lease, &bound) as u64;
        self.steps(context, &bound);
        if is_broken {
            self.break_with(context, lease, "two commitments for one task");
        } else {
            self.assigning().fill(context, lease);
        }
    }

    /// A worker claims results. From now on it is bound to them.
    pub fn on_claim(
        &mut self,
        context: &mut Context,
        id: ClaimId,
        claim: &Claim,
        attached: Vec<Bytes>,
    ) {
        let tasks = claim.results.iter().map(|row| row.task);
        // A native task may have been given before a restart. Without an assignment, its claim is
        // ignored.
        if self.strategy.is_resumable || self.check_given(context, claim.lease, tasks) {
            self.measure_line(context, claim);
            self.take_claim(context, id, claim, attached);
            self.auditing().keep_claim(context, id, claim);
        }
    }

    /// A claim that we have asked for shows the round trip under the job's own load.
    fn measure_line(&self, context: &mut Context, claim: &Claim) {
        if let Some(row) = claim.results.first()
            && let Some(seat) = self.tally.assignment(row.task, &claim.lease)
            && let Stage::Asked(_, since) = seat.stage
        {
            context
                .mesh
                .on_round_trip(&seat.worker, context.now.since(since));
        }
    }

    /// Whether a worker was given all of these tasks. If not, it broke the protocol:
    /// specs/protocol/proofs.md §2.
    ///
    /// An honest worker may claim a result twice, or one that others have decided in the meantime.
    /// It never claims a result for a task that it was not given. We keep claims on disk as
    /// evidence, so this check also limits how much of our disk a worker can fill.
    fn check_given(
        &mut self,
        context: &mut Context,
        lease: LeaseId,
        mut tasks: impl Iterator<Item = TaskIndex>,
    ) -> bool {
        let given = self.roster.get(&lease).map(GrantedLease::given);
        let were_given = tasks.all(|task| given.is_some_and(|given| given.contains(task)));
        if !were_given {
            self.break_with(context, lease, "a result of a task that it was not given");
        }
        were_given
    }

    fn take_claim(
        &mut self,
        context: &mut Context,
        id: ClaimId,
        claim: &Claim,
        attached: Vec<Bytes>,
    ) {
        let lease = claim.lease;
        let Some(worker) = self.roster.get(&lease).map(GrantedLease::worker) else {
            return;
        };
        context.send(worker, ClaimAck { lease, claim: id });
        if claim.job != self.id || claim.profile != self.spec.profile {
            return self.break_with(context, lease, "a claim about another job or profile");
        }
        if !self.can_have_run(context, claim) {
            let reason = "a claim of results that no machine can have computed";
            return self.break_with(context, lease, reason);
        }
        let attached: BTreeMap<BlobId, Bytes> = attached
            .into_iter()
            .map(|bytes| (BlobId::of(&bytes), bytes))
            .collect();
        let commits_first = self.tally.rule().commits_first;
        let mut claimed = Vec::new();
        let mut is_broken = false;
        for row in &claim.results {
            let task = row.task;
            let outcome = &row.outcome;
            // If the input has no name, no worker was given the task.
            let named = self.parts.name(task).zip(self.tally.get_mut(task));
            let Some((input, ballot)) = named else {
                continue;
            };
            let terms = ClaimTerms {
                input,
                commits_first,
            };
            match ballot.claim(&self.id, lease, id, row, &terms) {
                Ok(()) => {
                    ballot.keep_inline(outcome, &attached);
                    claimed.push(task);
                }
                Err(ClaimError::NotDue) => {}
                // A repeated assignment may have run a command again. The first claim counts.
                Err(ClaimError::Equivocates) if !self.strategy.is_repeatable => {}
                Err(_) => is_broken = true,
            }
        }
        self.counts.executions += self.assigning().finish(context, lease, &claimed) as u64;
        self.steps(context, &claimed);
        self.settle_late(context, &claimed);
        if is_broken {
            self.break_with(context, lease, "a claim that does not match its commitment");
        } else {
            self.assigning().fill(context, lease);
        }
    }

    /// Whether a worker can have computed what it claims: each outcome under the job's limits, and
    /// all of them since its lease began. It must not be paid for invented results.
    fn can_have_run(&mut self, context: &Context, claim: &Claim) -> bool {
        let limits = self.spec.limits;
        let outcomes = || claim.results.iter().map(|row| &row.outcome);
        let Some(granted) = self.roster.get_mut(&claim.lease) else {
            return false;
        };
        // A worker repeats its claims when it reconnects. They are paid once, and count once.
        let due = claim.results.iter().filter(|row| {
            let seat = self.tally.assignment(row.task, &claim.lease);
            seat.is_some_and(|seat| !matches!(seat.stage, Stage::Claimed(..)))
        });
        let fuels = due.map(|row| row.outcome.fuel);
        outcomes().all(|outcome| outcome.is_possible_in(&self.spec))
            && granted.can_have_used(context.now, fuels, limits.memory)
    }

    /// A member or a trusted lender says which native tasks it holds. Returns those that it takes
    /// over from this device.
    pub fn on_report(
        &mut self,
        context: &mut Context,
        worker: PeerId,
        relation: Relation,
        report: &NativeReport,
    ) -> Vec<TaskIndex> {
        let lease = report.lease;
        let holder = Lessee::unpaid(worker, relation, report.slots);
        if !self.resuming().may_go_on(context, &holder) {
            return Vec::new();
        }
        if !self.roster.holds(&lease, &worker) {
            if !self.resuming().resume_lease(context.now, lease, holder) {
                return Vec::new();
            }
            self.watch(context);
        }
        let resumed = self.resuming().on_report(context, worker, relation, report);
        // The worker goes on with a task that it has, and claims a finished one again.
        self.assigning().give(context, lease, &resumed.assigned);
        if self.is_ending() {
            self.stop_worker(context, lease);
        }
        resumed.taken_over
    }

    /// A worker returns tasks that it has not finished.
    pub fn on_return_tasks(&mut self, context: &mut Context, back: &ReturnTasks) {
        let lease = back.lease;
        let has_failed = matches!(
            back.reason,
            ReturnReason::NoOutcome | ReturnReason::InputUnavailable
        );
        if back.reason == ReturnReason::DearerThanOffered {
            self.tasks.forget_fuel();
        }
        let mut returned = Vec::new();
        for &task in &back.tasks {
            let seat = self.tally.assignment(task, &lease);
            if seat.is_none_or(|seat| seat.stage != Stage::Running) {
                continue;
            }
            unassign(&mut self.roster, &mut self.tally, task, &lease);
            returned.push(task);
            // In a shortage, this device may have failed to serve the input.
            if has_failed && !context.capacity.is_disk_full() {
                if let Some(granted) = self.roster.get_mut(&lease) {
                    granted.add_returned(context.now);
                    if self.strategy.retries_failures {
                        self.attempts.on_returned(task, granted.worker());
                    }
                }
                // A task of days may meet many failures, and get further between them.
                if self.checkpoints.on_returned(task) {
                    self.tally.open(task).forget_returns();
                }
                if self.tally.add_returned(task) {
                    self.take_over(context, task);
                }
            }
        }
        if let Some(granted) = self.roster.get_mut(&lease)
            && !has_failed
        {
            granted.set_leaving(context.now);
        }
        // Its lease ends a moment later. Until then, the queue would grant it another.
        if back.reason == ReturnReason::ProgramRefused && self.strategy.uses_queue {
            self.dismissing().avoid(context.now, &lease, false);
        }
        // The requester would wait in vain for the audits of a worker that gets no more tasks.
        let granted = self.roster.get(&lease);
        if granted.is_some_and(|granted| !granted.may_audit()) {
            self.tally.auditors_mut().release(&lease);
        }
        self.steps(context, &returned);
        for task in returned {
            self.finals().forget_if_heard(task);
        }
        self.assigning().fill_all(context);
        self.hiring().hurry(context);
    }

    /// Workers have returned a task too often, so this device runs it if it may.
    fn take_over(&mut self, context: &mut Context, task: TaskIndex) {
        if self.strategy.is_repeatable {
            self.run_here(task);
        } else if self.is_ending() {
            // Its checkpoint stays for a rerun.
        } else if self.assigning().may_run_here(context) && self.assigning().may_take_here(task) {
            // No worker gets a task that this device has taken, so it has only one outcome.
            self.tally.take_here(task);
            self.own_runs.request(task);
        } else if self.checkpoints.lose(context, task) {
            // The disk may have lost its files.
            self.tally.open(task).forget_returns();
        } else {
            let why = b"no device could finish it: `pocketmesh job attempts` shows why\n";
            self.finals().give_up(task, Some(Bytes(why.into())));
        }
    }

    /// A worker broke the protocol. None of its claims counts in this job any more.
    fn break_with(&mut self, context: &mut Context, lease: LeaseId, reason: &'static str) {
        let Some(worker) = self.roster.get(&lease).map(GrantedLease::worker) else {
            return;
        };
        let job = self.id;
        context.reputation.failed(worker);
        // Nothing waits for this record. If it is lost, the results that it invalidates are audited
        // again.
        context.store(Record::BrokeOff { job, worker });
        self.end_as_refuted(context, worker);
        let peer = worker;
        context.emit(Effect::Disconnect { peer, reason });
    }

    /// Ends the leases of a worker whose claims no longer count.
    pub(super) fn end_as_refuted(&mut self, context: &mut Context, worker: PeerId) {
        let banned = self.auditing().close_group(context, &worker);
        self.exclude(context, worker);
        if self.roster.is_empty() {
            // After a restart with all results held, the job has not looked for workers so far.
            self.hiring().hurry(context);
        }
        for lease in self.roster.leases_of(&worker) {
            self.end_lease(context, lease, EndReason::Refuted);
        }
        for lease in banned {
            // Its worker may be honest, so it keeps its results and its reputation.
            self.end_lease(context, lease, EndReason::Unknown);
        }
    }

    /// Invalidates what a worker has delivered, and gives it no more tasks.
    pub fn exclude(&mut self, context: &mut Context, worker: PeerId) {
        // This comes first, so that the worker does not get its own tasks again.
        self.roster.exclude(worker);
        self.reliance.on_refuted(worker);
        for task in self.auditing().invalidate(context, &worker) {
            self.reopen(context, task);
            self.steps(context, self.spec.check_of(task).as_slice());
        }
    }

    /// Runs the tasks again whose final results only refuted workers have computed. Returns whether
    /// there are any.
    pub fn reopen_doubted(&mut self, context: &mut Context) -> bool {
        if !self.life.is_running() {
            return false;
        }
        let tasks = self.finals().reopen_doubted(context);
        if tasks.is_empty() {
            return false;
        }
        for task in tasks {
            if self.tally.contains(task) {
                self.reopen(context, task);
            }
        }
        self.assigning().fill_all(context);
        self.hiring().hurry(context);
        true
    }

    /// A claim of a worker was refuted before the restart.
    pub fn restore_refuted(&mut self, context: &mut Context, worker: PeerId) {
        self.counts.refuted += 1;
        self.exclude(context, worker);
    }

    /// The result of a task was dropped, so workers run the task again.
    pub(super) fn reopen(&mut self, context: &mut Context, task: TaskIndex) {
        let ballot = self.tally.open(task);
        ballot.reopen();
        let seats = ballot.assignments().iter();
        let gone: Vec<LeaseId> = seats
            .filter(|(_, seat)| self.roster.is_excluded(&seat.worker))
            .map(|(&lease, _)| lease)
            .collect();
        for lease in &gone {
            unassign(&mut self.roster, &mut self.tally, task, lease);
        }
        self.steps(context, &[task]);
    }

    /// The driver has read inputs.
    pub fn on_parts_read(
        &mut self,
        context: &mut Context,
        parts: Vec<(TaskIndex, Option<TaskInput>)>,
    ) {
        if let Some(hopeless) = self.assigning().on_parts_read(context, parts) {
            for task in hopeless {
                if self.spec.checked_by(task).is_some() {
                    self.end_check(context, task, None);
                } else {
                    self.finals().give_up(task, None);
                }
            }
            self.assigning().fill_all(context);
        }
    }

    /// A shortage on this device has delayed a fetch.
    pub fn on_no_room(&mut self, item: &Item) {
        self.outputs.on_delayed(item);
    }

    /// The fetch of an output has ended. Returns whether a task was waiting for it.
    pub fn on_output(&mut self, context: &mut Context, item: Item, is_found: bool) -> bool {
        let saved = self.checkpoints.on_fetched(context, item, is_found);
        for &task in &saved {
            if let Some(outcome) = self.tally.get(task).and_then(|ballot| ballot.decided()) {
                self.finals().settle_or_fetch(context, task, &outcome);
            }
        }
        let Some(awaited) = self.outputs.take_awaited(&item) else {
            return !saved.is_empty();
        };
        for &task in &awaited.tasks {
            let Some(outcome) = self.tally.get(task).and_then(|ballot| ballot.decided()) else {
                continue;
            };
            if is_found {
                self.outputs.add(task, item);
            } else if self.awaits_source(task, &outcome) {
                self.outputs.postpone(task);
                continue;
            } else {
                self.on_undelivered(context, task, &outcome, &awaited);
            }
            let ballot = self.tally.get(task);
            if ballot.is_some_and(|ballot| ballot.decided() == Some(outcome)) {
                self.finals().settle_or_fetch(context, task, &outcome);
            }
        }
        true
    }

    /// Whether all workers that have claimed this outcome are away, and may still come back.
    fn awaits_source(&mut self, task: TaskIndex, outcome: &Outcome) -> bool {
        let seats = self.tally.get(task).map(|ballot| ballot.agreeing(outcome));
        let watching = self.watching();
        seats.is_some_and(|it| !it.is_empty() && it.iter().all(|(lease, _)| watching.awaits(lease)))
    }

    /// Fetches the outputs of the workers that are back, or whose leases have ended.
    pub(super) fn fetch_postponed(&mut self, context: &mut Context) {
        for task in self.outputs.take_postponed() {
            match self.tally.get(task).and_then(|ballot| ballot.decided()) {
                Some(outcome) if self.awaits_source(task, &outcome) => self.outputs.postpone(task),
                Some(outcome) => self.finals().settle_or_fetch(context, task, &outcome),
                None => {}
            }
        }
    }

    /// Workers that claimed this outcome were asked for its outputs, and did not deliver. They lose
    /// their assignments, and those that are connected lose their leases. A shortage on either side
    /// is no fault: the task only runs again.
    fn on_undelivered(
        &mut self,
        context: &mut Context,
        task: TaskIndex,
        outcome: &Outcome,
        awaited: &Awaited,
    ) {
        let Some(ballot) = self.tally.get_mut(task) else {
            return;
        };
        let mut seats = ballot.agreeing(outcome);
        seats.retain(|(_, worker)| awaited.asked.contains(worker));
        if seats.is_empty() {
            return;
        }
        ballot.withdraw_decision();
        for (lease, worker) in seats {
            unassign(&mut self.roster, &mut self.tally, task, &lease);
            if !context.mesh.is_compatible(&worker) {
                continue;
            }
            let granted = self.roster.get(&lease);
            if awaited.was_delayed
                || context.capacity.is_disk_full()
                || granted.is_some_and(GrantedLease::has_withdrawn)
            {
                self.end_lease(context, lease, EndReason::Unknown);
            } else {
                let silence = granted.map(|granted| granted.silence(context.now));
                self.dismiss(context, lease, silence > Some(MISSED_AFTER));
            }
        }
        self.steps(context, &[task]);
        self.assigning().fill_all(context);
    }
}

/// Carries out the next step of each task.
impl Job {
    /// Takes the next step of each task, as the rule decides.
    ///
    /// This is where a claim takes effect. It may decide a task, or cause our own run of it, which
    /// then refutes a wrong claim. A refuted worker loses its lease, and its tasks pass through
    /// here again. Requests to one worker share one message.
    pub(super) fn steps(&mut self, context: &mut Context, tasks: &[TaskIndex]) {
        let mut asks: BTreeMap<(LeaseId, bool), Vec<TaskIndex>> = BTreeMap::new();
        for &task in tasks {
            let is_busy = self.own_runs.waiting() >= UNDISPUTED_MAX;
            let Some(step) = self.tally.next_step(task, is_busy) else {
                continue;
            };
            match step {
                Step::Assign | Step::RunHere if self.auditing().is_needless_check(task) => {
                    self.end_check(context, task, None);
                }
                Step::Wait | Step::Assign => {}
                Step::Reveal(mut leases) => {
                    // The first worker attaches the outputs. They take turns, batch by batch.
                    let first = tasks[0] as usize / tasks.len() % leases.len().max(1);
                    leases.rotate_left(first);
                    let terms = AskTerms {
                        wanted: self.tally.replicas(),
                        is_here: self.tasks.is_final(task),
                        now: context.now,
                    };
                    let digest_only = self.tally.open(task).ask(&leases, &terms);
                    for lease in leases {
                        let ask = (lease, digest_only.contains(&lease));
                        asks.entry(ask).or_default().push(task);
                    }
                }
                Step::RunHere => self.run_here(task),
                Step::Decide(own) if self.audits.get(task).is_some() => {
                    self.on_audited_here(context, task, own);
                }
                Step::Decide(outcome) => {
                    self.tally.open(task).decide(outcome);
                    self.finals().settle_or_fetch(context, task, &outcome);
                }
                Step::Agree => self.auditing().agree(context, task),
                Step::Checked(outcome) => self.end_check(context, task, Some(outcome)),
            }
            self.tally.rate(task);
        }
        for ((lease, digest_only), tasks) in asks {
            self.assigning().ask(context, lease, digest_only, &tasks);
        }
    }

    /// A check has an outcome that we believe, or will get none.
    fn end_check(&mut self, context: &mut Context, check: TaskIndex, outcome: Option<Outcome>) {
        let rerun = self.auditing().end_check(context, check, outcome);
        self.steps(context, rerun.as_slice());
        self.refute_dissenters(context, check);
        self.finals().pay(context, &[check], false);
        if outcome.is_none() {
            self.finals().forget(check);
        }
    }

    fn run_here(&mut self, task: TaskIndex) {
        if self.tally.check(task) {
            self.own_runs.request(task);
        }
    }

    /// Our own run of a task decides it, whatever the workers claim.
    pub fn on_own_run(
        &mut self,
        context: &mut Context,
        task: TaskIndex,
        result: Result<Executed, NoOutcome>,
    ) {
        self.own_runs.finish(context.now);
        let is_check = self.spec.checked_by(task).is_some();
        if !is_check && let Ok(executed) = &result {
            self.own_runs.add_time(executed.took);
        }
        self.reconsider_size(context);
        if let Some(second) = self.second_runs.finish(task) {
            match result {
                Ok(run) if run.outcome == second.first => self.second_runs.confirm(second),
                Ok(_) => self.finals().on_contradiction(context, task, second),
                Err(_) => {}
            }
            return;
        }
        let Some(ballot) = self.tally.get_mut(task) else {
            return;
        };
        let goes_on = self.life.course() == Some(Course::Onward);
        match result {
            Ok(executed) => {
                ballot.on_own_outcome(executed.outcome, executed.inline);
                self.steps(context, &[task]);
                self.settle_late(context, &[task]);
            }
            Err(_) if ballot.is_spot_check() => self.finals().forget(task),
            Err(NoOutcome::ProgramRefused) if self.strategy.depends_on_device => {
                self.assigning().on_unfit(task);
                self.hiring().hurry(context);
            }
            Err(_) if self.strategy.stops_gracefully && !goes_on => {
                self.assigning().leave(task);
            }
            Err(_) if is_check => {
                ballot.cancel_own_run();
                self.end_check(context, task, None);
            }
            Err(why) => {
                ballot.on_own_failure();
                if ballot.own_failures() < OWN_FAILURES_MAX {
                    self.run_here(task);
                } else if !self.leave_to_others(context, task) {
                    let stderr = match why {
                        NoOutcome::Explained(stderr) => Some(stderr),
                        NoOutcome::ProgramRefused | NoOutcome::HostFailed => None,
                    };
                    self.finals().give_up(task, stderr);
                }
            }
        }
    }

    /// Our own run produced no outcome, and nobody disputes the task, so other workers check it.
    /// Returns whether they can.
    fn leave_to_others(&mut self, context: &mut Context, task: TaskIndex) -> bool {
        if self.assigning().release_here(task) {
            self.steps(context, &[task]);
            self.hiring().hurry(context);
            return self.hiring().has_candidates(context);
        }
        let rule = self.tally.rule();
        let ballot = self.tally.get_mut(task);
        let Some(ballot) = ballot.filter(|ballot| !ballot.is_disputed()) else {
            return false;
        };
        // Workers with standing leases were not drawn, so they must not check each other.
        if self.audits.plan().stays_small() {
            self.hiring().drop_award();
            return false;
        }
        if let Some(audit) = ballot.audit() {
            if audit.failed_check {
                return false;
            }
            if ballot.delegate_audit() {
                self.audits.plan_mut().delegate();
            }
            self.tally.rate(task);
            if self.audits.plan().checks_all() {
                self.outgrow_size(context);
            }
            // The job may have no second worker yet.
            self.hiring().hurry(context);
            return true;
        }
        if rule.confirms && self.audits.plan().target().is_some() {
            self.outgrow_size(context);
            return true;
        }
        ballot.count_late_assignments();
        let can_others = ballot.returned() < RETURNED_MAX && rule.step(ballot) != Step::RunHere;
        if can_others {
            self.steps(context, &[task]);
        }
        can_others
    }

    /// A job that looked small may take too long to be run here in full.
    pub(super) fn reconsider_size(&mut self, context: &mut Context) {
        let expected = self.own_runs.expected(context.now, self.tasks.left());
        if self.roster.strangers() > 0 && self.audits.plan().is_too_long(expected) {
            self.outgrow_size(context);
        }
    }

    /// The job is too large to be run here, so another rule decides its tasks.
    fn outgrow_size(&mut self, context: &mut Context) {
        let seen = context.reputation.batch_counts();
        let workers = self.roster.strangers();
        self.audits.plan_mut().regroup(seen, self.roster.census());
        self.audits.plan_mut().outgrow(seen, workers);
        self.hiring().drop_award();
        self.follow_plan(context);
        // Checks may need more workers than the tasks did.
        self.hiring().hurry(context);
    }

    /// Decides the tasks under way by the plan's rule, if that has changed.
    pub(super) fn follow_plan(&mut self, context: &mut Context) {
        let rule = self.audits.plan().rule();
        if rule == self.tally.rule() {
            return;
        }
        self.tally.set_rule(rule);
        let tasks: Vec<TaskIndex> = self.tally.task_states().keys().copied().collect();
        self.steps(context, &tasks);
    }

    /// Handles late claims: those about tasks that our own run has decided, or that are final. They
    /// are refuted or paid like any others.
    fn settle_late(&mut self, context: &mut Context, tasks: &[TaskIndex]) {
        for &task in tasks {
            self.refute_dissenters(context, task);
        }
        self.finals().pay(context, tasks, true);
    }

    /// Refutes the claims that differ from our own run of a task, if there was one.
    fn refute_dissenters(&mut self, context: &mut Context, task: TaskIndex) {
        let ballot = self.tally.get(task);
        let Some(outcome) = ballot.and_then(|ballot| ballot.own()) else {
            return;
        };
        let dissenters = ballot.map(|ballot| ballot.dissenters(&outcome));
        for (lease, claim, claimed) in dissenters.into_iter().flatten() {
            if let Some(seat) = unassign(&mut self.roster, &mut self.tally, task, &lease) {
                let refutation = Refutation {
                    worker: seat.worker,
                    lease,
                    claim,
                    claimed,
                    outcome,
                };
                self.refute(context, task, &refutation);
            }
        }
    }

    /// Our own run refutes a claim. Its worker loses everything that is not final.
    fn refute(&mut self, context: &mut Context, task: TaskIndex, refutation: &Refutation) {
        let &Refutation { worker, lease, .. } = refutation;
        self.accuse(context, task, refutation);
        self.second_runs.request(task, refutation.outcome, worker);
        self.refuted.push(worker);
        if context.consent.suspend_trust(&worker) {
            let job = self.id;
            context.emit(compute::Effect::SuspendTrust { worker, job });
        }
        if let Some(granted) = self.roster.get_mut(&lease) {
            granted.add_invalidated();
        }
        self.end_as_refuted(context, worker);
    }

    /// Stores the evidence against a claim, and sends it to its worker.
    fn accuse(&mut self, context: &mut Context, task: TaskIndex, refutation: &Refutation) {
        let &Refutation {
            worker,
            lease,
            claim,
            claimed,
            outcome,
        } = refutation;
        let job = self.id;
        self.counts.refuted += 1;
        context.reputation.refuted(worker);
        // Nothing waits for this record. It is only evidence, and the worker is told the verdict in
        // any case.
        context.store(Record::Refuted {
            job,
            task,
            worker,
            claim,
            claimed,
            outcome,
        });
        context.notify(Event::Refuted { job, task, worker });
        let void = Void {
            job,
            lease,
            task,
            claim,
            input: self.parts.input(task),
            outcome,
        };
        context.send(worker, void);
    }

    /// We have run a task whose result is held. Either the result is right, or all results of its
    /// worker that are not final are invalidated.
    fn on_audited_here(&mut self, context: &mut Context, task: TaskIndex, own: Outcome) {
        let Some(&held) = self.audits.get(task) else {
            return;
        };
        if own == held.outcome {
            return self.auditing().agree(context, task);
        }
        let owner = self.audits.owner(held.window);
        self.audits.release(task);
        if let Some(ballot) = self.tally.get_mut(task) {
            ballot.drop_held();
        }
        if let Some(worker) = owner {
            let refutation = Refutation {
                worker,
                lease: held.lease,
                claim: held.claim,
                claimed: held.outcome,
                outcome: own,
            };
            self.refute(context, task, &refutation);
        }
        self.steps(context, &[task]);
    }
}

/// What a native job does for the [queue](crate::compute::dispatch::native::queue), and how it stops.
/// specs/protocol/native.md §6.
impl Job {
    /// Gives at most so many tasks to a device, or else to this one. Returns their number.
    pub fn place(
        &mut self,
        context: &mut Context,
        device: Option<&Device>,
        most: usize,
        usable: &[PeerId],
    ) -> usize {
        if !self.assigning().may_place(context) {
            return 0;
        }
        let Some(device) = device else {
            return self.placing().place_here(context, most, usable);
        };
        let has_task = self.placing().next_for(context, device.peer, usable);
        let Some(lease) = has_task.and_then(|_| self.hiring().lease_for(context, device)) else {
            return 0;
        };
        self.keep_watch(context);
        let tasks = self.placing().place_with(context, lease, most, usable);
        self.assigning().give(context, lease, &tasks);
        tasks.len()
    }

    /// Lets short tasks wait at those of the `usable` devices that are busy with such tasks.
    pub fn queue_ahead(&mut self, context: &mut Context, usable: &[PeerId]) {
        if self.assigning().may_place(context) {
            for (lease, tasks) in self.placing().queue_ahead(context, usable) {
                self.assigning().give(context, lease, &tasks);
            }
        }
    }

    /// Makes the failures final after which none of the `usable` devices could try again. Returns
    /// whether there were any.
    pub fn end_attempts(&mut self, usable: &[PeerId]) -> bool {
        let results = self.placing().last_failures(Some(usable));
        let has_ended = !results.is_empty();
        for result in results {
            self.finals().keep_failure(result);
        }
        has_ended
    }

    /// In a job that stops, a task that waits for another attempt keeps the result of its last one.
    pub fn keep_failures(&mut self) {
        if self.is_ending() {
            for result in self.placing().last_failures(None) {
                self.finals().keep_failure(result);
            }
        }
    }

    /// Asks a worker of a job that stops to end its tasks.
    pub(super) fn stop_worker(&mut self, context: &mut Context, lease: LeaseId) {
        let granted = self.roster.get(&lease);
        let Some(granted) = granted.filter(|it| !it.running().is_empty()) else {
            return;
        };
        let worker = granted.worker();
        if context.mesh.is_compatible(&worker) {
            context.send(worker, NativeStop { lease });
        } else {
            // The job does not wait for a worker that cannot hear of the stop.
            self.end_lease(context, lease, EndReason::JobStopped);
        }
    }

    /// Takes back tasks that wait behind long ones, and those that do not end after a stop.
    pub(super) fn review_native(&mut self, context: &mut Context) {
        self.placing().recall_queued(context);
        if self.is_ending() && self.life.stopping_for(context.now) > STOP_WITHIN {
            let live = self.roster.live();
            let busy = live.filter(|(_, it)| !it.running().is_empty());
            for lease in Vec::from_iter(busy.map(|(&lease, _)| lease)) {
                self.end_lease(context, lease, EndReason::JobStopped);
            }
        }
    }
}
