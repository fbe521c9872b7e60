//! Audits after delivery: which results are drawn, who runs their tasks once more, and what becomes
//! of their batches. specs/protocol/verification.md §4.

use super::{
    batches::{AuditBatch, BatchId},
    pending::{Agreement, Audits, Crew, Delivery, Draw},
    program_rules::Method,
    supply::{Supply, candidates, odds_for},
};
use crate::{
    compute::{
        Effect,
        dispatch::{leases::roster::Roster, own_runs::OwnRuns, parts::Parts, tasks::Tasks},
        pay::budget::{self, Budget},
        status::Counts,
        verification::{
            cross_checks::{closing::CrossChecking, tolerance::Checkers},
            tally::Tally,
            task_state::{Audit, Stage, TaskState},
        },
    },
    context::Context,
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;
use pocketmesh_ledger::payment_batches::Row;
use pocketmesh_types::{ClaimId, Instant, JobId, JobSpec, LeaseId, PeerId, Regime, TaskIndex};
use pocketmesh_wire::message::Claim;

/// An auditor is late if it takes this many times as long as 95 % of all tasks, and as its own
/// tasks usually take. The requester then runs the task itself. Guess.
const SLOW_AUDITOR: u32 = 4;
/// The least time after which an auditor is late. Guess.
const SLOW_AUDITOR_MIN: Duration = Duration::from_secs(10);
/// The most late audits that wait to run here at the same time.
const OWN_AUDITS_MAX: usize = 8;
/// A part of a batch is at least one payment batch divided by this number. So a worker with short
/// tasks can continue while the part is audited.
const PARTS_PER_SLICE: usize = 8;

/// The part of a job that audits results, borrowed for one step.
///
/// It puts delivered results into batches, draws some of them, and records what the audits show. It
/// returns the tasks that must run again, and the job sees to that.
#[derive(Debug)]
pub struct Auditing<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    pub(crate) audits: &'a mut Audits,
    pub(crate) budget: &'a Budget,
    pub(crate) counts: &'a mut Counts,
    pub(crate) own_runs: &'a mut OwnRuns,
    pub(crate) parts: &'a mut Parts,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a mut Tally,
    pub(crate) tasks: &'a Tasks,
}

impl Auditing<'_> {
    /// Asks the driver to keep a claim that may still be refuted. The driver has the claim's bytes
    /// only while this input is handled.
    pub fn keep_claim(&mut self, context: &mut Context, id: ClaimId, claim: &Claim) {
        let is_open = |task: TaskIndex| {
            let held = self.audits.get(task);
            let mut stated = self.tally.get(task).into_iter().flat_map(TaskState::claims);
            held.is_some_and(|held| held.claim == id) || stated.any(|(_, claim, _)| claim == id)
        };
        if claim.results.iter().any(|row| is_open(row.task))
            && let Some(granted) = self.roster.get_mut(&claim.lease)
            && granted.keep_rows(claim.results.len())
        {
            let job = self.job;
            context.emit(Effect::KeepClaim { job, claim: id });
        }
    }

    /// Puts a delivered result into its worker's batch, and removes the assignments that claimed
    /// it. `None` if the result is held already.
    pub fn hold(&mut self, context: &mut Context, delivery: &Delivery) -> Option<BatchId> {
        let task = delivery.result.task;
        let outcome = delivery.result.outcome?;
        let agreeing = self.tally.get(task).map(|ballot| ballot.agreeing(&outcome));
        let beside = agreeing
            .into_iter()
            .flatten()
            .find(|&(other, _)| other != delivery.lease);
        let held = self.audits.hold(delivery, outcome, beside)?;
        // Each worker is paid for the result with its own batch.
        let row = held.row(task);
        context
            .settlement
            .on_delivered(&held.lease, held.window.0, row);
        if let Some((lease, worker)) = beside {
            let window = self.audits.batch_of(worker);
            context.settlement.on_delivered(&lease, window.0, row);
        }
        for lease in held.assignments() {
            self.roster.leave(task, [lease]);
            self.tally.leave(task, &lease);
        }
        Some(held.window)
    }

    /// Adapts the plan to the workers that are left, and looks for old batches.
    pub fn review(&mut self, context: &Context) {
        let crew = crew(context, self.roster, self.tasks);
        self.audits
            .plan_mut()
            .regroup(crew.seen, self.roster.census());
        self.audits.review_ages(context.now, &crew);
    }

    /// Draws from the batches that are due.
    pub fn draw(&mut self, context: &mut Context, supply: Supply) -> Vec<Draw> {
        // The job may turn out too long for this device, and a draw cannot be taken back.
        let plan = self.audits.plan();
        if plan.checks_all() && plan.regime() == Regime::Small && self.own_runs.waiting() > 0 {
            return Vec::new();
        }
        let mut draws = self.audits.draw_next_round(|bound| context.below(bound));
        if self.audits.plan().is_cross_checked() {
            draws.extend(self.cross_checking().draw(context, supply));
        } else {
            draws.extend(self.draw_samples(context, supply));
        }
        for draw in &draws {
            self.counts.audits += draw.tasks.len() as u64;
            self.delay_payment(context, draw);
        }
        draws
    }

    fn cross_checking(&mut self) -> CrossChecking<'_> {
        CrossChecking {
            job: self.job,
            spec: self.spec,
            audits: self.audits,
            budget: self.budget,
            roster: self.roster,
            tasks: self.tasks,
        }
    }

    fn draw_samples(&mut self, context: &mut Context, supply: Supply) -> Vec<Draw> {
        let due = self.due(context, supply);
        if due.is_empty() {
            let at_once = OWN_AUDITS_MAX.max(2 * self.own_runs.at_once());
            return Vec::from_iter(
                self.audits
                    .draw_early(at_once, |bound| context.below(bound)),
            );
        }
        let crew = crew(context, self.roster, self.tasks);
        let able = candidates(context, self.roster, self.audits);
        let mut below = |bound| context.below(bound);
        if self.audits.is_pooled() && due.iter().any(|&(_, is_last)| is_last) {
            return self.audits.draw_pool(&crew, below);
        }
        let draw = |(window, is_last)| {
            let friends = odds_for(window, &able, self.roster, self.audits).saboteurs;
            self.audits
                .draw(window, is_last, (&crew, friends), &mut below)
        };
        due.into_iter().filter_map(draw).collect()
    }

    /// The batches to draw from, and whether each closes with this draw.
    fn due(&self, context: &Context, supply: Supply) -> Vec<(BatchId, bool)> {
        let plan = self.audits.plan();
        let is_pooled = self.audits.is_pooled();
        let workers = self.roster.strangers();
        // If every result is audited, waiting for more of them saves nothing.
        let full = if plan.checks_all() || supply == Supply::Over {
            1
        } else if is_pooled {
            plan.batch_size(u32::try_from(workers).unwrap_or(u32::MAX))
                .most
        } else {
            plan.full_batch(workers, self.tasks.untouched())
        };
        let mut leases = self.roster.live();
        let is_handed_out = supply == Supply::HandedOut
            && self.audits.are_filling_right()
            && (!is_pooled || leases.all(|(_, granted)| self.has_delivered(&granted.worker())));
        self.audits.due(
            full,
            |worker| is_handed_out && self.has_delivered(worker),
            |worker| self.part_of(context, worker),
        )
    }

    /// The results from which these were drawn are paid when their audits have agreed. A
    /// cross-checked batch may have no audit, so it is paid only when it is final.
    fn delay_payment(&self, context: &mut Context, draw: &Draw) {
        if let Some(owner) = self.audits.owner(draw.window)
            && draw.level.is_none()
        {
            let settlement = &mut context.settlement;
            settlement.on_drawn(self.job, owner, draw.window.0, &draw.tasks, draw.is_last);
        }
    }

    /// Whether every task of a worker has a first result.
    fn has_delivered(&self, worker: &PeerId) -> bool {
        let leases = self.roster.live();
        leases
            .filter(|(_, granted)| granted.worker() == *worker)
            .flat_map(|(_, granted)| granted.assignments())
            .filter(|&&task| self.spec.checked_by(task).is_none())
            .all(|&task| self.audits.get(task).is_some() || self.tasks.is_final(task))
    }

    /// The number of new results of a worker after which some are drawn.
    fn part_of(&self, context: &Context, worker: &PeerId) -> u32 {
        let lease = self.roster.lease_of(worker);
        let costliest = lease.and_then(|lease| context.settlement.costliest(&lease));
        u32::try_from(budget::terms().slice(costliest) / PARTS_PER_SLICE).unwrap_or(u32::MAX)
    }

    /// A draw is on disk. Opens an audit for each of its results. Returns their tasks or checks.
    pub fn begin(
        &mut self,
        context: &mut Context,
        window: BatchId,
        is_own: bool,
    ) -> Vec<TaskIndex> {
        // The pool may have closed while an earlier draw for workers was being stored.
        let is_own = is_own || self.audits.is_in_pool(window);
        let Some(owner) = self.audits.owner(window) else {
            return Vec::new();
        };
        let mut tasks = self.audits.open_audits(window);
        // The audits of earlier draws are under way already.
        tasks.retain(|&task| !self.is_audited(task, window));
        for task in &mut tasks {
            if let Some(outcome) = self.audits.get(*task).map(|held| held.outcome) {
                let (number, method) = self
                    .draw_check(context, *task, &outcome)
                    .unwrap_or((*task, Method::Rerun));
                let checkers = self.audits.cross_checks().checkers(window, *task);
                let ballot = self.tally.open(number);
                let is_taken = checkers.and(ballot.audit()).is_some_and(|audit| audit.own);
                let needs_us = checkers == Some(Checkers::Requester);
                ballot.begin_audit(Audit {
                    window,
                    owner,
                    outcome,
                    own: is_own || is_taken || needs_us,
                    is_delegated: false,
                    saboteurs: self.audits.planned(window),
                    checkers,
                    method,
                    failed_check: false,
                    agreed: false,
                    since: context.now,
                });
                *task = number;
            }
        }
        tasks
    }

    fn is_audited(&self, task: TaskIndex, window: BatchId) -> bool {
        let audit_of = |number| self.tally.get(number)?.audit();
        let check = self.spec.check_of(task).and_then(audit_of);
        let checkers = self.audits.cross_checks().checkers(window, task);
        let suffices =
            |audit: Audit| checkers.is_none() || (!audit.agreed && audit.checkers >= checkers);
        audit_of(task).is_some_and(suffices) || check.is_some_and(|check| check.window == window)
    }

    /// An audit has confirmed a held result.
    pub fn agree(&mut self, context: &mut Context, task: TaskIndex) {
        let Some(ballot) = self.tally.get_mut(task) else {
            return;
        };
        let Some(audit) = ballot.agree() else {
            return;
        };
        let row = Row::of(task, &audit.outcome, self.parts.len(task));
        for (lease, _) in ballot.agreeing(&audit.outcome) {
            // The auditor has finished the task. It must not get fewer tasks because this result
            // waits for its batch.
            if let Some(granted) = self.roster.get_mut(&lease) {
                granted.close_assignment(task);
            }
            context.settlement.on_accepted(&lease, row);
        }
        let checkers = ballot.relied_on(&audit.outcome);
        self.confirm(context, &audit, task, checkers);
    }

    /// Counts an audit of a task's result as agreed, for its batch and for its payment.
    pub fn confirm(
        &mut self,
        context: &mut Context,
        audit: &Audit,
        task: TaskIndex,
        checkers: Vec<PeerId>,
    ) {
        context
            .settlement
            .on_agreed(self.job, audit.owner, audit.window.0, task);
        self.audits.agree(audit, task, checkers);
    }

    /// Takes the batches whose audits have all agreed.
    pub fn take_passed(&mut self) -> Vec<(BatchId, AuditBatch)> {
        self.audits.take_passed()
    }

    /// Takes the audits that have agreed. A restart does not repeat them.
    pub fn take_agreed(&mut self) -> Vec<Agreement> {
        self.audits.take_agreed()
    }

    /// Invalidates all results of a worker that are not final, because a claim of it was refuted or
    /// it broke the protocol. Returns their tasks, which other workers must repeat.
    pub fn invalidate(&mut self, context: &mut Context, worker: &PeerId) -> Vec<TaskIndex> {
        context.settlement.on_invalidated(self.job, *worker);
        let crew = crew(context, self.roster, self.tasks);
        let mut tasks = Vec::new();
        for (id, window) in self.audits.invalidate(worker) {
            let weight = self.audits.weight(id, &window, &crew);
            self.audits.on_invalidated(id);
            if window.results().is_empty() {
                continue;
            }
            self.counts.voided_windows += 1;
            context.reputation.batch_ended(*worker, true, weight);
            for task in window.results().iter() {
                let Some(held) = self.audits.take(task) else {
                    continue;
                };
                self.counts.dropped += 1;
                if let Some(granted) = self.roster.get_mut(&held.lease) {
                    granted.add_invalidated();
                }
                tasks.push(task);
            }
        }
        tasks
    }

    /// Closes the group of a worker that is about to be invalidated. If that bans the group, this
    /// device runs all results of its other workers. Returns the leases of these that have to end.
    pub fn close_group(&mut self, context: &Context, worker: &PeerId) -> Vec<LeaseId> {
        let is_void = self.audits.cross_checks().would_count(worker);
        let mut leases = Vec::new();
        for other in self.roster.close_group(worker, is_void, &context.mesh) {
            self.audits.rerun_all_of(other);
            leases.extend(self.roster.leases_of(&other));
        }
        leases.retain(|lease| {
            self.roster.get(lease).is_some_and(|granted| {
                let prefix = granted.lessee().prefix;
                self.roster
                    .is_banned(&granted.worker(), prefix, self.tally.replicas())
            })
        });
        leases
    }

    /// Runs audits here whose workers are missing, gone or late.
    ///
    /// Asking another worker instead would favour saboteurs, which are always fast.
    pub fn take_over(&mut self, context: &Context) {
        self.take_over_orphans();
        let Some(usual) = self.roster.slow() else {
            return;
        };
        let tasks = self.tally.task_states().keys().copied();
        let late = tasks.filter(|&task| self.late_auditor(context.now, task, usual).is_some());
        let room = OWN_AUDITS_MAX.saturating_sub(self.own_runs.waiting());
        for task in late.take(room).collect::<Vec<_>>() {
            self.run_here(task);
        }
    }

    /// Runs audits here for which no worker can be drawn.
    pub fn take_over_orphans(&mut self) {
        for task in self.tally.orphaned() {
            self.run_here(task);
        }
    }

    /// A worker that should have done an audit by now.
    fn late_auditor(&self, now: Instant, task: TaskIndex, usual: Duration) -> Option<LeaseId> {
        let audit = self.tally.open_audit(task)?;
        let seats = self.tally.get(task)?.auditors();
        let seated = seats.filter(|(_, seat)| !matches!(seat.stage, Stage::Claimed(..)));
        let drawn = self.tally.auditors().of(task).iter();
        let mut leases = drawn.chain(seated.map(|(lease, _)| lease)).copied();
        leases.find(|lease| {
            self.roster.get(lease).is_some_and(|granted| {
                let own = granted.usual().unwrap_or_default();
                let patience = (usual.max(own) * SLOW_AUDITOR).max(SLOW_AUDITOR_MIN);
                // A batch that closes early brings many audits at once, and most wait their turn.
                let seat = self.tally.assignment(task, lease);
                let turn = seat.map_or(granted.last_done(), |seat| seat.assigned);
                now.since(turn.max(audit.since)) > patience
            })
        })
    }

    /// Results were drawn before the restart.
    pub fn restore_draw(&mut self, context: &mut Context, draw: &Draw) {
        if self.audits.owner(draw.window).is_some() {
            self.delay_payment(context, draw);
            self.audits.restore_drawn(draw);
        }
    }

    /// Audits agreed before the restart.
    pub fn restore_agreed(&mut self, context: &mut Context, agreement: &Agreement) {
        let window = agreement.window;
        for &task in &agreement.tasks {
            if let Some(owner) = self.audits.owner(window) {
                context
                    .settlement
                    .on_agreed(self.job, owner, window.0, task);
            }
            self.audits
                .restore_agreed(window, task, &agreement.checkers);
        }
    }

    fn run_here(&mut self, task: TaskIndex) {
        if self.tally.take_here(task) {
            self.own_runs.request(task);
        }
    }
}

/// What the audits have to know about the workers now. Believed ones have no batches.
pub fn crew(context: &Context, roster: &Roster, tasks: &Tasks) -> Crew {
    let strangers = roster.live().filter(|(_, granted)| !granted.is_believed());
    // A worker that leaves one lease may have another.
    let workers: BTreeSet<PeerId> = strangers.map(|(_, granted)| granted.worker()).collect();
    Crew {
        workers: workers.into_iter().collect(),
        seen: context.reputation.batch_counts(),
        untouched: tasks.untouched(),
    }
}
