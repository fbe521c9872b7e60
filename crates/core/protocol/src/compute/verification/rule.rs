//! Decides the outcome of a task from what workers claim. specs/protocol/verification.md.
//!
//! A [`TaskState`] records what is known about one task: the workers' assignments, their
//! commitments and claims, and the outcome of our own run. A [`Rule`] looks at a task state and
//! returns the next [`Step`].
//!
//! Everything here is pure: it sends nothing, and knows neither time nor randomness.

use super::{
    audit::program_rules::Method,
    task_state::{Audit, Stage, TaskState},
};
use alloc::vec::Vec;
use pocketmesh_types::{LeaseId, Outcome, Policy, Regime};

/// The next step for a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// Assign the task to another worker.
    Assign,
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
    /// The number of assignments that must agree. If they differ, our own run decides.
    pub seats: u8,
    /// Whether our own run must confirm them in any case.
    pub confirms: bool,
    /// Whether workers commit to their outcomes before any of them is revealed.
    pub commits_first: bool,
}

impl Rule {
    /// A fixed number of assignments. With more than one, workers commit first, so that none can
    /// copy another.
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
            (Policy::Audited(_), Regime::Middle | Regime::Big) => Self::replicas(1),
            (Policy::Audited(_), Regime::Small | Regime::Unknown) => Self {
                seats: 1,
                confirms: true,
                commits_first: true,
            },
        }
    }

    /// The next step for a task. If it is an audit, other claims or our own run are compared with
    /// the result. Otherwise the first matching case applies:
    ///
    /// 1. Enough workers have committed: ask them to reveal.
    /// 2. Our own run has an outcome: that is the decision.
    /// 3. This device has taken the task, and no believed worker has claimed an outcome, or its
    ///    outputs are still on their way, or this is a spot check: run it here.
    /// 4. A worker was asked to reveal and has not answered: wait.
    /// 5. Claims contradict each other or the decision: run the task here.
    /// 6. The task is decided: wait for the remaining claims.
    /// 7. A believed worker has claimed an outcome: that is the decision.
    /// 8. A believed worker is at work, and there are too few other claims: wait.
    /// 9. Too many of the committed workers are lost, so later ones could copy a revealed claim:
    ///    run the task here.
    /// 10. Enough claims agree: decide, or first confirm them by our own run if the rule says so.
    /// 11. There are too few claims: add an assignment if one is missing, else wait.
    pub fn step(&self, ballot: &TaskState) -> Step {
        match ballot.audit() {
            Some(audit) => step_of_audit(ballot, &audit),
            None => self.step_of_assignments(ballot),
        }
    }

    fn step_of_assignments(&self, ballot: &TaskState) -> Step {
        let wanted = usize::from(self.seats);
        let committed: Vec<LeaseId> = ballot.in_stage(|stage| matches!(stage, Stage::Committed(_)));
        let asked = ballot.count(|stage| matches!(stage, Stage::Asked(..)));
        let claims: Vec<Outcome> = ballot.claims().map(|(_, _, outcome)| outcome).collect();
        let trusted = ballot.trusted();
        // specs/protocol/verification.md §2: nothing is revealed before enough workers have
        // committed. Once it is, later ones may follow.
        let bound = ballot.bound();
        if !committed.is_empty() && (bound >= wanted || ballot.decided().is_some()) {
            return Step::Reveal(committed);
        }
        // Our own run has the last word. Without it, all that were asked must answer before claims
        // are compared.
        match (ballot.own(), ballot.decided()) {
            (Some(own), Some(decided)) if own == decided && ballot.is_settled() => {
                return Step::Wait;
            }
            (Some(own), _) => return Step::Decide(own),
            (None, None) if ballot.is_ours() && trusted.is_none() => return Step::RunHere,
            (None, Some(_)) if ballot.is_ours() && !ballot.is_settled() => return Step::RunHere,
            (None, _) if ballot.is_spot_check() => return Step::RunHere,
            (None, _) if asked > 0 => return Step::Wait,
            (None, _) => {}
        }
        let mut said = ballot.decided().into_iter().chain(claims.iter().copied());
        let first = said.next();
        match (said.all(|outcome| Some(outcome) == first), ballot.decided()) {
            // Claims contradict each other or the decision. Only our own run can tell who is right.
            (false, _) => Step::RunHere,
            (true, Some(_)) => Step::Wait,
            // specs/protocol/fleet.md §5: nobody contradicts the member.
            (true, None) if trusted.is_some() => Step::Decide(claims[0]),
            (true, None) if ballot.has_believed() && claims.len() < wanted => Step::Wait,
            // The remaining workers may all have copied one claim.
            (true, None) if ballot.lacks_timely_assignments(wanted) => Step::RunHere,
            // Enough claims agree.
            (true, None) if claims.len() >= wanted && self.confirms => Step::RunHere,
            (true, None) if claims.len() >= wanted => Step::Decide(claims[0]),
            // More claims are needed.
            (true, None) if ballot.assignments().len() < wanted => Step::Assign,
            (true, None) => Step::Wait,
        }
    }
}

/// The next step for an audit. Other workers execute the task again, or we do. If the outcomes
/// differ, our own run decides.
fn step_of_audit(ballot: &TaskState, audit: &Audit) -> Step {
    let committed: Vec<LeaseId> = ballot.in_stage(|stage| matches!(stage, Stage::Committed(_)));
    let mut claims = ballot.claims().map(|(_, _, outcome)| outcome);
    match ballot.own() {
        _ if !committed.is_empty() => Step::Reveal(committed),
        _ if audit.method != Method::Rerun => step_of_check(ballot, audit),
        // Our own run has the last word.
        Some(own) if !audit.agreed || own != audit.outcome => Step::Decide(own),
        Some(_) => Step::Wait,
        // The auditor contradicts the owner. Only our own run can tell who is right.
        None if claims.any(|outcome| outcome != audit.outcome) => Step::RunHere,
        None if audit.agreed => Step::Wait,
        None if audit.own => Step::RunHere,
        None if ballot.has_heard_auditors() => Step::Agree,
        None if ballot.is_ours() => Step::RunHere,
        None if ballot.auditors_missing() > 0 => Step::Assign,
        None => Step::Wait,
    }
}

/// The next step for the state of a check.
fn step_of_check(ballot: &TaskState, audit: &Audit) -> Step {
    let claimed = ballot.claims().map(|(_, _, outcome)| outcome).next();
    match (ballot.own(), claimed) {
        _ if audit.agreed => Step::Wait,
        (Some(own), _) => Step::Checked(own),
        _ if audit.own => Step::RunHere,
        (_, Some(said)) if audit.method == Method::Check && is_silent_pass(&said) => {
            Step::Checked(said)
        }
        // Otherwise an auditor could make us run whole tasks, or bill output, at no risk.
        (_, Some(_)) => Step::RunHere,
        _ if ballot.assignments().is_empty() => Step::Assign,
        _ => Step::Wait,
    }
}

fn is_silent_pass(outcome: &Outcome) -> bool {
    outcome.is_plain_success() && outcome.stdout.is_empty()
}
