//! Who checks the answer of a shared model, who is convicted, and who is paid.
//! specs/protocol/sharing.md §5.
//!
//! A question has no state beyond its votes, so these are functions of the votes. The asker reports
//! each payment to [`deliveries`](super::deliveries).

use alloc::vec::Vec;
use pocketmesh_types::answers::{Judge, Tally, Verdict, Vote, Voter};

/// Accepts an answer on which two owners agree.
#[derive(Debug, Clone, Copy)]
pub struct TwoOwners;

impl Judge for TwoOwners {
    fn needs_check(&self, first: &Voter, is_replayable: bool) -> bool {
        // A server would write other tokens each time.
        is_replayable && !first.is_trusted
    }

    fn may_vote(&self, candidate: &Voter, earlier: &[Voter]) -> bool {
        // As in jobs, each peer on a private network of an open mesh is its own owner.
        let is_independent = |other: &Voter| {
            other.peer != candidate.peer
                && (other.owner.is_none() || other.owner != candidate.owner)
        };
        earlier.iter().all(is_independent)
    }

    fn tally(&self, votes: &[Vote]) -> Tally {
        let Some((newest, earlier)) = votes.split_last() else {
            return Tally::Undecided;
        };
        let ally = earlier.iter().position(|it| it.output == newest.output);
        match (earlier.len(), ally) {
            // Nobody had to check it, or nobody could.
            (0, _) => verdict(votes, 0, None),
            // A check consists of a hash. Each later vote brings its output.
            (1, Some(_)) => verdict(votes, 0, Some(1)),
            (index, Some(ally)) => verdict(votes, index, Some(ally)),
            (_, None) => Tally::Undecided,
        }
    }
}

fn verdict(votes: &[Vote], answer: usize, check: Option<usize>) -> Tally {
    // Only those who gave the final answer have earned anything.
    let paid = Vec::from_iter([answer].into_iter().chain(check));
    // Another release may compute another output, and still be honest.
    let is_refuted = |index: &usize| {
        let is_comparable = |winner: &usize| votes[*winner].program == votes[*index].program;
        !paid.contains(index) && paid.iter().all(is_comparable)
    };
    let refuted = Vec::from_iter((0..votes.len()).filter(is_refuted));
    Tally::Final(Verdict {
        answer,
        check,
        paid,
        refuted,
    })
}
