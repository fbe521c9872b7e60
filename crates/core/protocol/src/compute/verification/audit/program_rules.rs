//! Which audits a checking program does. specs/protocol/verification.md §11.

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
