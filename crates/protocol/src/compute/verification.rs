//! Decides the outcome of a task from what workers claim. specs/verification.md.
//!
//! A [`Ballot`] records what is known about one task: the workers' seats, their commitments and
//! claims, and the outcome of our own run. A [`Rule`] looks at a ballot and returns the next
//! [`Step`]. Results that one seat alone has decided go into a [window](windows) and are audited
//! after delivery; [`sizing`] computes the number of audits.
//!
//! Everything here is pure: it sends nothing, and knows neither time nor randomness.

pub mod checks;
pub mod sizing;
pub mod windows;

use crate::input::Item;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use checks::Method;
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, Hash, Instant, JobId, LeaseId, Outcome, PeerId, Policy, Regime, limits,
};
use pocketmesh_wire::message::{Claimed, verdict::commitment};
use windows::WindowId;

/// Everything that is known about one task.
///
/// Each worker with a seat goes through the [`Stage`]s `Running`, `Committed`, `Asked` and
/// `Claimed`; without commitments it goes straight from `Running` to `Claimed`. The methods record
/// what workers say. Nothing is decided here: [`Rule::step`] does that, and its caller stores the
/// result in [`decided`](Self::decided).
///
/// ```text
/// Rule { seats: 2, … }   worker A   commit ───────┐            reveal, claim ─┐
///                        worker B   ──────commit ─┤                    claim ─┤
///                                                 ▼                           ▼
///                                  Step::Reveal([A, B])     equal:   Step::Decide(outcome)
///                                                           differ:  Step::RunHere
/// ```
#[derive(Debug, Default)]
pub struct Ballot {
    /// The workers that have the task, by lease.
    pub seats: BTreeMap<LeaseId, Seat>,
    /// The lease whose result went into a window, and its outcome. It has no seat any more, but may
    /// be a witness against a slower worker.
    pub delivered: Option<(LeaseId, Outcome)>,
    /// The outcome of our own run, if there was one.
    pub own: Option<Outcome>,
    /// The outcome of the task, once it is decided.
    pub decided: Option<Outcome>,
    /// The outcome that was written to the journal, or is being written.
    pub settled: Option<Outcome>,
    /// Small outputs that were attached to claims, by their hash.
    pub inline: BTreeMap<BlobId, Bytes>,
    /// Whether our own run is under way or queued.
    pub checking: bool,
    /// Whether this device has taken the task, so that our own run decides it in any case.
    pub is_ours: bool,
    /// How often the task was returned without an outcome or for lack of an input.
    pub returned: u8,
    /// How often our own run produced no outcome.
    pub own_failures: u8,
    /// Whether any worker was asked to reveal a claim with which others must agree.
    pub is_revealed: bool,
    /// Whether late seats count all the same, because we cannot run the task ourselves.
    pub counts_late_seats: bool,
    /// Whether an earlier result of the task became void. For display only.
    pub was_voided: bool,
    /// What to compare this execution with, if it is an audit.
    pub audit: Option<Audit>,
}

/// A result that was drawn from its window and is executed once more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Audit {
    pub window: WindowId,
    /// The worker that delivered the result. Another peer must audit it.
    pub owner: PeerId,
    /// The outcome that this worker claimed.
    pub outcome: Outcome,
    /// Whether we run the audit ourselves.
    pub own: bool,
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
pub struct Seat {
    pub worker: PeerId,
    /// Whether the worker is a member of our fleet. It does not commit, and its claim counts like a
    /// run of our own.
    pub is_member: bool,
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

/// How far a seat has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    Running,
    /// Finished, and committed to an outcome that we do not know yet.
    Committed(Hash),
    /// Committed, and asked at this time to reveal the outcome.
    Asked(Hash, Instant),
    Claimed(ClaimId, Outcome),
}

/// The next step for a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// Assign the task to another worker.
    AddSeat,
    /// Ask the workers of these leases to reveal what they have committed to.
    Reveal(Vec<LeaseId>),
    /// Claims differ, or our own run must confirm them. Run the task here.
    RunHere,
    /// This is the outcome.
    Decide(Outcome),
    /// The audit confirms the result.
    Agree,
    /// This is the outcome of the check.
    Checked(Outcome),
}

/// How many claims make an outcome, and how they are made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// The number of seats that must agree. If they differ, our own run decides.
    pub seats: u8,
    /// Whether our own run must confirm them in any case.
    pub confirms: bool,
    /// Whether workers commit to their outcomes before any of them is revealed.
    pub commits_first: bool,
}

impl Rule {
    /// A fixed number of seats. With more than one, workers commit first, so that none can copy
    /// another.
    pub fn replicas(seats: u8) -> Self {
        Self {
            seats,
            confirms: false,
            commits_first: seats > 1,
        }
    }

    /// The rule for a policy. Workers of a small job always commit first, because the job may turn
    /// out not to be small.
    pub fn of(policy: Policy, regime: Regime) -> Self {
        match (policy, regime) {
            (Policy::Replicas(seats), _) => Self::replicas(seats),
            (Policy::Audited(_), Regime::Big) => Self::replicas(1),
            (Policy::Audited(_), Regime::Middle) => Self::replicas(2),
            (Policy::Audited(_), Regime::Small | Regime::Unknown) => Self {
                seats: 1,
                confirms: true,
                commits_first: true,
            },
        }
    }

    /// The next step for a task. If it is an audit, one other claim or our own run is compared with
    /// the result. Otherwise the first matching case applies:
    ///
    /// 1. Enough workers have committed: ask them to reveal.
    /// 2. Our own run has an outcome: that is the decision.
    /// 3. This device has taken the task, and no member of our fleet has claimed an outcome: run it
    ///    here.
    /// 4. A worker was asked to reveal and has not answered: wait.
    /// 5. Claims contradict each other or the decision: run the task here.
    /// 6. The task is decided: wait for the remaining claims.
    /// 7. A member has claimed an outcome: that is the decision.
    /// 8. A member is at work, and there are too few other claims: wait.
    /// 9. Too many of the committed workers are lost, so later ones could copy a revealed claim:
    ///    run the task here.
    /// 10. Enough claims agree: decide, or first confirm them by our own run if the rule says so.
    /// 11. There are too few claims: add a seat if one is missing, else wait.
    pub fn step(&self, ballot: &Ballot) -> Step {
        match &ballot.audit {
            Some(audit) => step_of_audit(ballot, audit),
            None => self.step_of_seats(ballot),
        }
    }

    /// Whether too few workers are left that could not have copied a revealed claim. No later seat
    /// can make up for them, so we must run the task ourselves. specs/verification.md §2.
    fn is_short(&self, ballot: &Ballot) -> bool {
        let is_timely = |seat: &&Seat| seat.stage != Stage::Running && !seat.late;
        self.seats > 1
            && ballot.is_revealed
            && !ballot.counts_late_seats
            && ballot.seats.values().filter(is_timely).count() < usize::from(self.seats)
    }

    fn step_of_seats(&self, ballot: &Ballot) -> Step {
        let wanted = usize::from(self.seats);
        let committed: Vec<LeaseId> = ballot.in_stage(|stage| matches!(stage, Stage::Committed(_)));
        let asked = ballot.count(|stage| matches!(stage, Stage::Asked(..)));
        let claims: Vec<Outcome> = ballot.claims().map(|(_, _, outcome)| outcome).collect();
        let trusted = ballot.trusted();
        // specs/verification.md §2: nothing is revealed before enough workers have committed. Once
        // it is, later ones may follow.
        let bound = ballot.bound();
        if !committed.is_empty() && (bound >= wanted || ballot.decided.is_some()) {
            return Step::Reveal(committed);
        }
        // Our own run has the last word. Without it, all that were asked must answer before claims
        // are compared.
        match (ballot.own, ballot.decided) {
            (Some(own), Some(decided)) if own == decided => return Step::Wait,
            (Some(own), _) => return Step::Decide(own),
            (None, None) if ballot.is_ours && trusted.is_none() => return Step::RunHere,
            (None, _) if asked > 0 => return Step::Wait,
            (None, _) => {}
        }
        let mut said = ballot.decided.iter().chain(&claims);
        let first = said.next();
        match (said.all(|outcome| Some(outcome) == first), ballot.decided) {
            // Claims contradict each other or the decision. Only our own run can tell who is right.
            (false, _) => Step::RunHere,
            (true, Some(_)) => Step::Wait,
            // specs/fleet.md §5: nobody contradicts the member.
            (true, None) if trusted.is_some() => Step::Decide(claims[0]),
            (true, None) if ballot.has_member() && claims.len() < wanted => Step::Wait,
            // The remaining workers may all have copied one claim.
            (true, None) if self.is_short(ballot) => Step::RunHere,
            // Enough claims agree.
            (true, None) if claims.len() >= wanted && self.confirms => Step::RunHere,
            (true, None) if claims.len() >= wanted => Step::Decide(claims[0]),
            // More claims are needed.
            (true, None) if ballot.seats.len() < wanted => Step::AddSeat,
            (true, None) => Step::Wait,
        }
    }
}

/// The next step for an audit. Another worker executes the task again, or we do. If the outcomes
/// differ, our own run decides.
fn step_of_audit(ballot: &Ballot, audit: &Audit) -> Step {
    let committed: Vec<LeaseId> = ballot.in_stage(|stage| matches!(stage, Stage::Committed(_)));
    let mut claims = ballot.claims().map(|(_, _, outcome)| outcome).peekable();
    let is_said = claims.peek().is_some();
    match ballot.own {
        _ if !committed.is_empty() => Step::Reveal(committed),
        _ if audit.method != Method::Rerun => checks::step(ballot, audit),
        // Our own run has the last word.
        Some(own) if !audit.agreed || own != audit.outcome => Step::Decide(own),
        Some(_) => Step::Wait,
        // The auditor contradicts the owner. Only our own run can tell who is right.
        None if claims.any(|outcome| outcome != audit.outcome) => Step::RunHere,
        None if audit.agreed => Step::Wait,
        None if audit.own => Step::RunHere,
        None if is_said => Step::Agree,
        None if ballot.seats.is_empty() => Step::AddSeat,
        None => Step::Wait,
    }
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
    /// Its worker has no seat, or owes no claim now.
    NotDue,
    /// It does not match the commitment.
    NotAsCommitted,
    /// It contradicts an earlier claim of the same seat.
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

impl Ballot {
    /// A result of the task no longer counts, so the task is undecided again.
    pub fn void_decision(&mut self) {
        self.decided = None;
        self.was_voided = true;
    }

    /// The audit that this ballot serves, if it is that of a check.
    pub fn as_check(&self) -> Option<Audit> {
        self.audit.filter(|audit| audit.method != Method::Rerun)
    }

    /// Whether this worker has a seat here.
    pub fn has(&self, worker: &PeerId) -> bool {
        self.seats.values().any(|seat| seat.worker == *worker)
    }

    /// The outcome that a member of our fleet has claimed.
    pub fn trusted(&self) -> Option<Outcome> {
        let mut members = self.seats.values().filter(|seat| seat.is_member);
        members.find_map(|seat| match seat.stage {
            Stage::Claimed(_, outcome) => Some(outcome),
            _ => None,
        })
    }

    /// Whether a member of our fleet has a seat here.
    fn has_member(&self) -> bool {
        self.seats.values().any(|seat| seat.is_member)
    }

    /// The number of other workers that cannot change their outcome any more.
    fn bound(&self) -> usize {
        let strangers = self.seats.values().filter(|seat| !seat.is_member);
        strangers
            .filter(|seat| seat.stage != Stage::Running)
            .count()
    }

    /// Records a commitment. Only the first one of a seat counts.
    pub fn commit(&mut self, lease: LeaseId, commitment: Hash) -> Committing {
        let Some(seat) = self.seats.get_mut(&lease) else {
            return Committing::Known;
        };
        match seat.stage {
            Stage::Running if !seat.is_member => {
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
        let (digest_only, full): (Vec<&Seat>, Vec<&Seat>) =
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
        match (&seat.stage, commits_first && !seat.is_member) {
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
        let dissents = |(&lease, seat): (&LeaseId, &Seat)| match seat.stage {
            Stage::Claimed(claim, said) if said != *outcome => Some((lease, claim, said)),
            _ => None,
        };
        self.seats.iter().filter_map(dissents).collect()
    }

    /// Leases whose claim is `outcome`, with their workers.
    pub fn agreeing(&self, outcome: &Outcome) -> Vec<(LeaseId, PeerId)> {
        let agrees = |(&lease, seat): (&LeaseId, &Seat)| match seat.stage {
            Stage::Claimed(_, said) if said == *outcome => Some((lease, seat.worker)),
            _ => None,
        };
        self.seats.iter().filter_map(agrees).collect()
    }

    /// Peers that can serve this output. Large outputs: every worker that claimed it. Small ones:
    /// only workers that were asked to attach it, because the others have dropped it.
    pub fn holders(&self, outcome: &Outcome, item: &Item, len: u64) -> Vec<PeerId> {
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
    /// decided the task, or a member of our fleet. Then nobody audits the result.
    pub fn delivery(&self, outcome: &Outcome) -> Option<(LeaseId, PeerId, ClaimId)> {
        let is_trusted = self.own.is_some() || self.trusted() == Some(*outcome);
        let mut seats = self.seats.iter().filter(|_| !is_trusted);
        seats.find_map(|(&lease, seat)| match seat.stage {
            Stage::Claimed(claim, said) if said == *outcome => Some((lease, seat.worker, claim)),
            _ => None,
        })
    }

    /// Marks all seats that agree with the decision as paid. Returns those that were not marked
    /// before.
    pub fn pay(&mut self) -> Vec<(LeaseId, Outcome)> {
        let Some(decided) = self.decided else {
            return Vec::new();
        };
        let agrees = |seat: &Seat| matches!(seat.stage, Stage::Claimed(_, said) if said == decided);
        let unpaid = self
            .seats
            .iter_mut()
            .filter(|(_, seat)| agrees(seat) && !seat.paid);
        let pay = |(&lease, seat): (&LeaseId, &mut Seat)| {
            seat.paid = true;
            (lease, decided)
        };
        unpaid.map(pay).collect()
    }

    /// When the longest-running seat got the task.
    pub fn running_since(&self) -> Option<Instant> {
        let running = |seat: &&Seat| seat.stage == Stage::Running;
        self.seats
            .values()
            .filter(running)
            .map(|seat| seat.assigned)
            .min()
    }

    /// Whether we still wait for a claim or for our own run, or still owe for a result.
    pub fn is_open(&self) -> bool {
        let unheard = |seat: &Seat| !matches!(seat.stage, Stage::Claimed(..));
        let unpaid = |seat: &Seat| {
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

    fn count(&self, holds: impl Fn(&Stage) -> bool) -> usize {
        self.seats
            .values()
            .filter(|seat| holds(&seat.stage))
            .count()
    }

    fn in_stage(&self, holds: impl Fn(&Stage) -> bool) -> Vec<LeaseId> {
        self.seats
            .iter()
            .filter(|(_, seat)| holds(&seat.stage))
            .map(|(&lease, _)| lease)
            .collect()
    }
}
