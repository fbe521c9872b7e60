//! The rules for audits by a checking program. specs/protocol/verification.md §11.

use crate::compute::verification::{
    rule::Step,
    task_state::{Audit, TaskState},
};
use pocketmesh_types::Outcome;

/// A check does not see the claimed fuel. So one audit in this many runs the program. *Guess*.
const AUDITS_PER_RERUN: usize = 8;
/// An auditor can guess that a check passes, but not the fuel that it takes. So the requester
/// repeats one check in this many. *Guess*.
const CHECKS_PER_REPEAT: usize = 8;

/// How a result is audited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// The auditor runs the job's program.
    Rerun,
    /// It runs the checking program.
    Check,
    /// The same, and if the auditor is a worker, we run the check too. The worker is not told.
    RepeatedCheck,
}

impl Method {
    /// Draws the method for a result of a job with a checking program. `below(m)` is a random
    /// number below m.
    pub fn draw(claimed: &Outcome, mut below: impl FnMut(usize) -> usize) -> Self {
        // A check sees standard output only. It must not confirm anything else.
        if !claimed.is_plain_success() || below(AUDITS_PER_RERUN) == 0 {
            Self::Rerun
        } else if below(CHECKS_PER_REPEAT) == 0 {
            Self::RepeatedCheck
        } else {
            Self::Check
        }
    }
}

/// The next step for the state of a check.
pub(crate) fn step(ballot: &TaskState, audit: &Audit) -> Step {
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
