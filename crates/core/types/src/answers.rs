//! The votes of a shared model's holders on one question, and what follows from them.
//! specs/protocol/sharing.md §5.

use crate::{Hash, Output, PeerId, Prefix};
use alloc::vec::Vec;

/// A holder, as the asker knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Voter {
    pub peer: PeerId,
    /// Its owner in a closed mesh, or else the prefix of its address if that is public.
    pub owner: Option<Prefix>,
    /// Whether the asker accepts its results without a check.
    pub is_trusted: bool,
}

/// One holder's signed answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vote {
    pub voter: Voter,
    pub output: Output,
    /// Equal for holders that have run the same program in the same way. `None` for a server.
    pub program: Option<Hash>,
}

/// What the votes so far amount to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tally {
    /// No two agree. Another holder may decide; without one, nobody is blamed or paid.
    Undecided,
    Final(Verdict),
}

/// The end of a question. Its numbers are positions among the votes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    pub answer: usize,
    /// The same output from another owner.
    pub check: Option<usize>,
    pub paid: Vec<usize>,
    /// The votes that are proved wrong. Their holders are not asked again.
    pub refuted: Vec<usize>,
}

/// The decisions about a question. The protocol makes them, and the asker carries them out.
pub trait Judge: Send + Sync {
    /// Whether a second holder gets the question that `first` answers.
    fn needs_check(&self, first: &Voter, is_replayable: bool) -> bool;

    /// Whether a holder may get a question that the `earlier` ones have.
    fn may_vote(&self, candidate: &Voter, earlier: &[Voter]) -> bool;

    /// Counts the answer, its check if there is one, and then the further votes in their order.
    fn tally(&self, votes: &[Vote]) -> Tally;
}
