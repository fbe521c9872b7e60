//! What is known about one task, and every way in which that can change.
//! specs/protocol/verification.md.

use super::{
    audit::{batches::BatchId, program_rules::Method, sizing::Ppm},
    cross_checks::tolerance::Checkers,
};
use crate::input::Item;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, Hash, Instant, JobId, LeaseId, Outcome, PeerId, limits,
};
use pocketmesh_wire::message::{Claimed, verdict::commitment};

/// Everything that is known about one task.
///
/// Each worker with an assignment goes through the [`Stage`]s `Running`, `Committed`, `Asked` and
/// `Claimed`; without commitments it goes straight from `Running` to `Claimed`. Each method that
/// changes a task state records one thing that has happened. Nothing is decided here:
/// [`Rule::step`](super::rule::Rule::step) does that, and its caller reports the result with
/// [`decide`](Self::decide).
///
/// ```text
/// Rule { seats: 2, … }   worker A   commit ───────┐            reveal, claim ─┐
///                        worker B   ──────commit ─┤                    claim ─┤
///                                                 ▼                           ▼
///                                  Step::Reveal([A, B])     equal:   Step::Decide(outcome)
///                                                           differ:  Step::RunHere
/// ```
#[derive(Debug, Clone, Default)]
pub struct TaskState {
    /// The workers that have the task, by lease.
    seats: BTreeMap<LeaseId, Assignment>,
    /// The outcome of our own run, if there was one.
    own: Option<Outcome>,
    /// The outcome of the task, once it is decided.
    decided: Option<Outcome>,
    /// The outcome that was written to the journal, or is being written.
    settled: Option<Outcome>,
    /// Small outputs that were attached to claims, by their hash.
    inline: BTreeMap<BlobId, Bytes>,
    /// Whether our own run is under way or queued.
    checking: bool,
    /// Whether this device has taken the task, so that our own run decides it in any case.
    is_ours: bool,
    /// Whether the task is final, and runs here only to test its trusted worker.
    is_spot_check: bool,
    /// How often the task was returned without an outcome or for lack of an input.
    returned: u8,
    /// How often our own run produced no outcome.
    own_failures: u8,
    /// Whether any worker was asked to reveal a claim with which others must agree.
    is_revealed: bool,
    /// Whether late assignments count all the same, because we cannot run the task ourselves.
    counts_late_assignments: bool,
    /// Whether an earlier result of the task was invalidated. For display only.
    was_invalidated: bool,
    /// What to compare this execution with, if it is an audit.
    audit: Option<Audit>,
    /// The leases that were drawn for its audit, including those that have left. A worker that had
    /// the task before the result was delivered does not count: a liar may have known that it is a
    /// friend.
    checkers: BTreeSet<LeaseId>,
}

/// A result that was drawn from its batch and is executed once more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Audit {
    pub window: BatchId,
    /// The worker that delivered the result. Another peer must audit it.
    pub owner: PeerId,
    /// The outcome that this worker claimed.
    pub outcome: Outcome,
    /// Whether we run the audit ourselves.
    pub own: bool,
    /// Whether we have tried that in vain, so that any worker may.
    pub is_delegated: bool,
    /// The share of saboteurs among the workers that can be drawn, as it was planned for.
    pub saboteurs: Ppm,
    /// Set for a cross-check. Any other audit needs the claim of one other worker.
    pub checkers: Option<Checkers>,
    pub method: Method,
    /// Whether the result has failed its check. Then no worker can confirm it.
    pub failed_check: bool,
    /// Whether the audit has confirmed the result. For a check: whether it has ended.
    pub agreed: bool,
    /// When the result was drawn.
    pub since: Instant,
}

/// One worker's place at a task.
#[derive(Debug, Clone)]
pub struct Assignment {
    pub worker: PeerId,
    /// Whether the worker is in our fleet, or trusted. It does not commit, and its claim counts
    /// like a run of our own.
    pub is_believed: bool,
    pub assigned: Instant,
    pub stage: Stage,
    /// Whether its result was accepted, so that we owe for it.
    pub paid: bool,
    /// Whether it was asked for its claim without the outputs that it could attach.
    pub digest_only: bool,
    /// Whether it committed only after another worker was asked to reveal its claim. It may have
    /// copied that claim.
    pub late: bool,
}

/// How far an assignment has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    Running,
    /// Finished, and committed to an outcome that we do not know yet.
    Committed(Hash),
    /// Committed, and asked at this time to reveal the outcome.
    Asked(Hash, Instant),
    Claimed(ClaimId, Outcome),
}

/// What became of a commitment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Committing {
    /// It binds its worker from now on.
    Taken,
    /// No commitment is due, or this one was already recorded.
    Known,
    /// The worker has already committed to something else.
    Equivocates,
}

/// Why a claim is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimError {
    /// Its worker has no assignment, or owes no claim now.
    NotDue,
    /// It does not match the commitment.
    NotAsCommitted,
    /// It contradicts an earlier claim of the same assignment.
    Equivocates,
    /// It is about another input than the task's.
    OtherInput,
}

/// What decides which workers have to attach their outputs.
#[derive(Debug, Clone, Copy)]
pub struct AskTerms {
    /// The number of workers that must agree.
    pub wanted: usize,
    /// Whether the outputs are already here, with a final result.
    pub is_here: bool,
    /// The time at which they are asked.
    pub now: Instant,
}

/// What a claim must comply with.
#[derive(Debug, Clone, Copy)]
pub struct ClaimTerms {
    /// The hash of the task's input.
    pub input: Option<BlobId>,
    /// Whether the claim must match an earlier commitment.
    pub commits_first: bool,
}

/// What happens to the decision, and to an audit.
impl TaskState {
    /// The rule has decided the task.
    pub fn decide(&mut self, outcome: Outcome) {
        self.decided = Some(outcome);
    }

    /// The outputs of the decided outcome were not delivered, so the task is undecided again.
    pub fn withdraw_decision(&mut self) {
        self.decided = None;
    }

    /// A result of the task no longer counts, so the task is undecided again.
    pub fn invalidate_decision(&mut self) {
        self.decided = None;
        self.was_invalidated = true;
    }

    /// This outcome goes to the journal. Returns whether it was not on its way already.
    pub fn settle(&mut self, outcome: Outcome) -> bool {
        self.settled.replace(outcome) != Some(outcome)
    }

    /// The held result is wrong. Its audit ends, and another outcome will go to the journal.
    pub fn drop_held(&mut self) {
        self.audit = None;
        self.checkers.clear();
        self.settled = None;
    }

    /// The held result was invalidated, so workers run the task again.
    pub fn reopen(&mut self) {
        self.drop_held();
        self.invalidate_decision();
    }

    /// The task state serves this audit from now on.
    pub fn begin_audit(&mut self, audit: Audit) {
        self.audit = Some(audit);
    }

    /// We run the audit ourselves, if there is one.
    pub fn take_audit(&mut self) {
        if let Some(audit) = &mut self.audit {
            audit.own = true;
        }
    }

    /// One worker is to run the audit in our place. Returns whether it was ours.
    pub fn delegate_audit(&mut self) -> bool {
        let Some(audit) = self.audit.as_mut().filter(|audit| audit.own) else {
            return false;
        };
        audit.own = false;
        audit.is_delegated = true;
        audit.checkers = audit.checkers.and(Some(Checkers::Requester));
        true
    }

    /// The number of drawn workers that must agree with an audited result.
    fn auditors_wanted(&self) -> usize {
        match self.audit.and_then(|audit| audit.checkers) {
            Some(Checkers::Workers(count)) => count.into(),
            Some(Checkers::Requester) | None => 1,
        }
    }

    /// A worker is drawn for the audit.
    pub fn draw(&mut self, lease: LeaseId) {
        self.checkers.insert(lease);
    }

    /// A drawn worker is refuted, so another may be drawn in its place. The plan has counted on it
    /// to confirm any lie, so a liar gains nothing by that.
    pub fn undraw(&mut self, lease: &LeaseId) {
        self.checkers.remove(lease);
    }

    /// All workers that were drawn for it.
    pub fn drawn(&self) -> impl Iterator<Item = &LeaseId> {
        self.checkers.iter()
    }

    /// How many more may be drawn.
    pub fn draws_left(&self) -> usize {
        self.auditors_wanted().saturating_sub(self.checkers.len())
    }

    /// The assignments that count for the audit.
    pub fn auditors(&self) -> impl Iterator<Item = (&LeaseId, &Assignment)> {
        let any_counts = self.audit.is_some_and(|audit| audit.is_delegated);
        let seats = self.seats.iter();
        seats.filter(move |(lease, _)| any_counts || self.checkers.contains(lease))
    }

    /// The number of further assignments that the audit needs.
    pub fn auditors_missing(&self) -> usize {
        self.auditors_wanted()
            .saturating_sub(self.auditors().count())
    }

    /// Whether enough auditors have claimed an outcome.
    pub(super) fn has_heard_auditors(&self) -> bool {
        let auditors = self.auditors();
        let heard = auditors.filter(|(_, seat)| matches!(seat.stage, Stage::Claimed(..)));
        heard.count() >= self.auditors_wanted()
    }

    /// The audit has confirmed the result, which decides the task. Returns the audit.
    pub fn agree(&mut self) -> Option<Audit> {
        let audit = self.audit.as_mut()?;
        audit.agreed = true;
        self.decided = Some(audit.outcome);
        Some(*audit)
    }

    /// The check has an outcome that we believe, or will get none. Returns its audit.
    pub fn end_check(&mut self, outcome: Option<Outcome>) -> Option<Audit> {
        self.audit.as_mut()?.agreed = true;
        // An auditor is paid even if we cannot repeat its check. Its word then confirms nothing.
        let claimed = self.claims().map(|(_, _, claimed)| claimed).next();
        self.decided = outcome.or(claimed);
        self.audit
    }

    /// The outcome of the task, once it is decided.
    pub fn decided(&self) -> Option<Outcome> {
        self.decided
    }

    /// Whether an outcome was written to the journal, or is being written.
    pub fn is_settled(&self) -> bool {
        self.settled.is_some()
    }

    /// Whether the task still lacks a result, or the outputs of its result.
    pub fn awaits_result(&self) -> bool {
        self.audit.is_none() && (self.decided.is_none() || !self.is_settled())
    }

    /// Whether an earlier result of the task was invalidated.
    pub fn was_invalidated(&self) -> bool {
        self.was_invalidated
    }

    /// What to compare this execution with, if it is an audit.
    pub fn audit(&self) -> Option<Audit> {
        self.audit
    }

    /// The audit that this task state serves, if it is that of a check.
    pub fn as_check(&self) -> Option<Audit> {
        self.audit.filter(|audit| audit.method != Method::Rerun)
    }
}

/// What happens to our own run.
impl TaskState {
    /// This device takes the task, so that our own run decides it in any case.
    pub fn take_here(&mut self) {
        self.is_ours = true;
    }

    /// This device is to run a task again whose final result has this outcome.
    pub fn begin_spot_check(&mut self, outcome: Outcome) {
        self.decided = Some(outcome);
        self.settled = Some(outcome);
        self.is_spot_check = true;
        self.checking = true;
    }

    pub fn is_spot_check(&self) -> bool {
        self.is_spot_check
    }

    /// This device leaves the task to workers. Returns whether it had taken it.
    pub fn release_here(&mut self) -> bool {
        core::mem::take(&mut self.is_ours)
    }

    /// The task is to run here. Returns whether it was not going to already.
    pub fn queue_own_run(&mut self) -> bool {
        !core::mem::replace(&mut self.checking, true)
    }

    /// The task will not run here after all.
    pub fn cancel_own_run(&mut self) {
        self.checking = false;
    }

    /// Our own run has ended with this outcome, and these small outputs.
    pub fn on_own_outcome(&mut self, outcome: Outcome, inline: Vec<Bytes>) {
        self.checking = false;
        self.own = Some(outcome);
        let named = inline.into_iter().map(|bytes| (BlobId::of(&bytes), bytes));
        self.inline.extend(named);
    }

    /// Our own run has ended without an outcome.
    pub fn on_own_failure(&mut self) {
        self.checking = false;
        self.own_failures += 1;
    }

    /// We cannot run the task ourselves, so assignments count that have committed late.
    pub fn count_late_assignments(&mut self) {
        self.counts_late_assignments = true;
    }

    /// The outcome of our own run, if there was one.
    pub fn own(&self) -> Option<Outcome> {
        self.own
    }

    /// Whether our own run is under way or queued.
    pub fn is_checking(&self) -> bool {
        self.checking
    }

    /// How often our own run produced no outcome.
    pub fn own_failures(&self) -> u8 {
        self.own_failures
    }

    pub(super) fn is_ours(&self) -> bool {
        self.is_ours
    }
}

/// What workers do and say.
impl TaskState {
    /// A worker gets the task.
    pub fn assign(&mut self, lease: LeaseId, seat: Assignment) {
        self.seats.insert(lease, seat);
    }

    /// A worker loses its assignment, with its commitment or claim.
    pub fn leave(&mut self, lease: &LeaseId) -> Option<Assignment> {
        self.seats.remove(lease)
    }

    /// A worker has returned the task without an outcome, or for lack of its input.
    pub fn on_returned(&mut self) {
        self.returned = self.returned.saturating_add(1);
    }

    /// The cause of that is gone.
    pub fn forget_returns(&mut self) {
        self.returned = 0;
    }

    /// How often that has happened.
    pub fn returned(&self) -> u8 {
        self.returned
    }

    /// The workers that have the task, by lease.
    pub fn assignments(&self) -> &BTreeMap<LeaseId, Assignment> {
        &self.seats
    }

    /// A small output that was attached to a claim, or that our own run has produced.
    pub fn inline(&self, blob: &BlobId) -> Option<&Bytes> {
        self.inline.get(blob)
    }

    /// Whether a claim was revealed, and fewer than `wanted` workers are left that count because
    /// they could not have copied it. No later assignment can make up for them:
    /// specs/protocol/verification.md §2.
    pub(super) fn lacks_timely_assignments(&self, wanted: usize) -> bool {
        let is_timely = |seat: &&Assignment| seat.stage != Stage::Running && !seat.late;
        self.is_revealed
            && !self.counts_late_assignments
            && self.seats.values().filter(is_timely).count() < wanted
    }

    /// Whether this worker has an assignment here.
    pub fn has(&self, worker: &PeerId) -> bool {
        self.seats.values().any(|seat| seat.worker == *worker)
    }

    /// The outcome that a believed worker has claimed.
    pub fn trusted(&self) -> Option<Outcome> {
        let mut believed = self.seats.values().filter(|seat| seat.is_believed);
        believed.find_map(|seat| match seat.stage {
            Stage::Claimed(_, outcome) => Some(outcome),
            _ => None,
        })
    }

    /// Whether a believed worker has an assignment here.
    pub(super) fn has_believed(&self) -> bool {
        self.seats.values().any(|seat| seat.is_believed)
    }

    /// The number of other workers that cannot change their outcome any more.
    pub(super) fn bound(&self) -> usize {
        let strangers = self.seats.values().filter(|seat| !seat.is_believed);
        strangers
            .filter(|seat| seat.stage != Stage::Running)
            .count()
    }

    /// Records a commitment. Only the first one of an assignment counts.
    pub fn commit(&mut self, lease: LeaseId, commitment: Hash) -> Committing {
        let Some(seat) = self.seats.get_mut(&lease) else {
            return Committing::Known;
        };
        match seat.stage {
            Stage::Running if !seat.is_believed => {
                seat.stage = Stage::Committed(commitment);
                seat.late = self.is_revealed;
                Committing::Taken
            }
            Stage::Committed(bound) | Stage::Asked(bound, _) if bound != commitment => {
                Committing::Equivocates
            }
            _ => Committing::Known,
        }
    }

    /// Records that these leases are asked to reveal their claims. Returns those that need not
    /// attach their outputs.
    ///
    /// One worker attaches the outputs for all. Fewer than `wanted` workers may omit them. So
    /// whichever workers agree in the end, one of them was asked for the outputs.
    pub fn ask(&mut self, leases: &[LeaseId], terms: &AskTerms) -> BTreeSet<LeaseId> {
        let asked = self
            .seats
            .values()
            .filter(|seat| matches!(seat.stage, Stage::Asked(..) | Stage::Claimed(..)));
        let (digest_only, full): (Vec<&Assignment>, Vec<&Assignment>) =
            asked.partition(|seat| seat.digest_only);
        let mut digest_only = digest_only.len();
        let mut is_brought = !full.is_empty();
        let is_here = terms.is_here || self.own.is_some();
        let mut without_outputs = BTreeSet::new();
        for lease in leases {
            let Some(seat) = self.seats.get_mut(lease) else {
                continue;
            };
            let Stage::Committed(commitment) = seat.stage else {
                continue;
            };
            seat.stage = Stage::Asked(commitment, terms.now);
            self.is_revealed |= terms.wanted > 1;
            seat.digest_only = is_here || (is_brought && digest_only + 1 < terms.wanted);
            if seat.digest_only {
                digest_only += 1;
                without_outputs.insert(*lease);
            } else {
                is_brought = true;
            }
        }
        without_outputs
    }

    /// Records a claim, if one is due and it matches the commitment.
    pub fn claim(
        &mut self,
        job: &JobId,
        lease: LeaseId,
        claim: ClaimId,
        row: &Claimed,
        terms: &ClaimTerms,
    ) -> Result<(), ClaimError> {
        let &ClaimTerms {
            input,
            commits_first,
        } = terms;
        let seat = self.seats.get_mut(&lease).ok_or(ClaimError::NotDue)?;
        let outcome = row.outcome;
        if row.input != input {
            return Err(ClaimError::OtherInput);
        }
        match (&seat.stage, commits_first && !seat.is_believed) {
            (Stage::Running, false) => {}
            // A committed worker stays bound, even if the job has meanwhile switched to a rule
            // without commitments.
            (Stage::Asked(bound, _), _) => {
                let opened = row
                    .salt
                    .map(|salt| commitment(&salt, job, &seat.worker, row.task, &outcome));
                if opened != Some(*bound) {
                    return Err(ClaimError::NotAsCommitted);
                }
            }
            (Stage::Claimed(_, said), _) if *said != outcome => {
                return Err(ClaimError::Equivocates);
            }
            _ => return Err(ClaimError::NotDue),
        }
        seat.stage = Stage::Claimed(claim, outcome);
        Ok(())
    }

    /// Keeps those attached blobs that a claim names as its standard output or error.
    pub fn keep_inline(&mut self, outcome: &Outcome, attached: &BTreeMap<BlobId, Bytes>) {
        for output in [outcome.stdout, outcome.stderr] {
            if output.len <= limits::INLINE_BYTES_MAX as u64
                && let Some(bytes) = attached.get(&output.id)
            {
                self.inline.insert(output.id, bytes.clone());
            }
        }
    }

    /// All claims, each with its worker and outcome.
    pub fn claims(&self) -> impl Iterator<Item = (PeerId, ClaimId, Outcome)> + '_ {
        self.seats.values().filter_map(|seat| match seat.stage {
            Stage::Claimed(claim, outcome) => Some((seat.worker, claim, outcome)),
            _ => None,
        })
    }

    /// Whether two claims differ, or one differs from the decided or audited outcome.
    pub fn is_disputed(&self) -> bool {
        let rerun = self.audit.filter(|audit| audit.method == Method::Rerun);
        let audited = rerun.map(|audit| audit.outcome);
        let claims = self.claims().map(|(_, _, outcome)| outcome);
        let mut said = self.decided.into_iter().chain(audited).chain(claims);
        let first = said.next();
        said.any(|outcome| Some(outcome) != first)
    }

    /// Leases whose claim differs from `outcome`, with their claims.
    pub fn dissenters(&self, outcome: &Outcome) -> Vec<(LeaseId, ClaimId, Outcome)> {
        let dissents = |(&lease, seat): (&LeaseId, &Assignment)| match seat.stage {
            Stage::Claimed(claim, said) if said != *outcome => Some((lease, claim, said)),
            _ => None,
        };
        self.seats.iter().filter_map(dissents).collect()
    }

    /// Leases whose claim is `outcome`, with their workers.
    pub fn agreeing(&self, outcome: &Outcome) -> Vec<(LeaseId, PeerId)> {
        let agrees = |(&lease, seat): (&LeaseId, &Assignment)| match seat.stage {
            Stage::Claimed(_, said) if said == *outcome => Some((lease, seat.worker)),
            _ => None,
        };
        self.seats.iter().filter_map(agrees).collect()
    }

    /// The workers on whose word this outcome rests. Empty if our own run has had it.
    pub fn relied_on(&self, outcome: &Outcome) -> Vec<PeerId> {
        if self.own == Some(*outcome) {
            return Vec::new();
        }
        let agreeing = self.agreeing(outcome).into_iter();
        agreeing.map(|(_, worker)| worker).collect()
    }

    /// Peers that can serve this output. Large outputs: every worker that claimed it. Small ones:
    /// only workers that were asked to attach it, because the others have dropped it.
    pub fn output_sources(&self, outcome: &Outcome, item: &Item, len: u64) -> Vec<PeerId> {
        let is_small = matches!(item, Item::Blob(_)) && len <= limits::INLINE_BYTES_MAX as u64;
        let is_digest_only =
            |lease: &LeaseId| self.seats.get(lease).is_some_and(|seat| seat.digest_only);
        let agreeing = self.agreeing(outcome).into_iter();
        agreeing
            .filter(|(lease, _)| !is_small || !is_digest_only(lease))
            .map(|(_, worker)| worker)
            .collect()
    }

    /// The claim that delivers this outcome: the first that states it. `None` if our own run has
    /// decided the task, or a believed worker. Then nobody audits the result.
    pub fn delivery(&self, outcome: &Outcome) -> Option<(LeaseId, PeerId, ClaimId)> {
        let is_trusted = self.own.is_some() || self.trusted() == Some(*outcome);
        let mut seats = self.seats.iter().filter(|_| !is_trusted);
        seats.find_map(|(&lease, seat)| match seat.stage {
            Stage::Claimed(claim, said) if said == *outcome => Some((lease, seat.worker, claim)),
            _ => None,
        })
    }

    /// The assignments that agree with the decision, and are not marked as paid.
    pub fn unpaid(&self) -> Vec<(LeaseId, Outcome)> {
        let due = |(&lease, seat): (&LeaseId, &Assignment)| match seat.stage {
            Stage::Claimed(_, said) if !seat.paid && Some(said) == self.decided => {
                Some((lease, said))
            }
            _ => None,
        };
        self.seats.iter().filter_map(due).collect()
    }

    /// Marks these assignments as paid, and returns them.
    pub fn pay(&mut self) -> Vec<(LeaseId, Outcome)> {
        let unpaid = self.unpaid();
        for (lease, _) in &unpaid {
            if let Some(seat) = self.seats.get_mut(lease) {
                seat.paid = true;
            }
        }
        unpaid
    }

    /// When the longest-running assignment got the task.
    pub fn running_since(&self) -> Option<Instant> {
        let running = |seat: &&Assignment| seat.stage == Stage::Running;
        self.seats
            .values()
            .filter(running)
            .map(|seat| seat.assigned)
            .min()
    }

    /// Whether we still wait for a claim or for our own run, or still owe for a result.
    pub fn is_open(&self) -> bool {
        let unheard = |seat: &Assignment| !matches!(seat.stage, Stage::Claimed(..));
        let unpaid = |seat: &Assignment| {
            !seat.paid
                && matches!(seat.stage, Stage::Claimed(_, said) if Some(said) == self.decided)
        };
        self.decided.is_none()
            || self.checking
            || self
                .seats
                .values()
                .any(|seat| unheard(seat) || unpaid(seat))
    }

    pub(super) fn count(&self, holds: impl Fn(&Stage) -> bool) -> usize {
        self.seats
            .values()
            .filter(|seat| holds(&seat.stage))
            .count()
    }

    pub(super) fn in_stage(&self, holds: impl Fn(&Stage) -> bool) -> Vec<LeaseId> {
        self.seats
            .iter()
            .filter(|(_, seat)| holds(&seat.stage))
            .map(|(&lease, _)| lease)
            .collect()
    }
}
