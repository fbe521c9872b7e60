//! Offers that this peer does not bid for. It counts them for its owner, and tells their authors
//! why. specs/bidding.md §1.

use crate::context::Context;
use alloc::collections::BTreeMap;
use pocketmesh_types::{
    NoBidReason, PeerId,
    fairness::{Buckets, Rate},
};
use pocketmesh_wire::message::NoBid;

/// How many answers one requester gets: one for each offer, unless it makes many. So nobody can
/// make us send more than a few bytes a second. Guess.
const ANSWERS: Rate = Rate {
    burst: 32,
    per_second: 1,
};
/// Requesters whose answers are counted.
const ANSWERED_MAX: usize = 1024;

/// What this peer has not bid for, by reason.
#[derive(Debug)]
pub struct NoBids {
    counts: BTreeMap<NoBidReason, u64>,
    answers: Buckets<PeerId>,
}

impl Default for NoBids {
    fn default() -> Self {
        Self {
            counts: BTreeMap::new(),
            answers: Buckets::new(ANSWERS, ANSWERED_MAX),
        }
    }
}

impl NoBids {
    /// The number of offers for each reason, since the start.
    pub fn counts(&self) -> &BTreeMap<NoBidReason, u64> {
        &self.counts
    }

    /// Counts an offer that we have not bid for. Its author gets no answer: either it has enough
    /// bids, or we cannot reach it.
    pub fn count(&mut self, reason: NoBidReason) {
        *self.counts.entry(reason).or_default() += 1;
    }

    /// Counts an offer that we do not bid for, and tells its author why, if it is connected.
    pub fn answer(&mut self, context: &mut Context, author: PeerId, no_bid: NoBid) {
        self.count(no_bid.reason);
        if context.mesh.is_connected(&author) && self.answers.take(author, 1, context.now) {
            context.send(author, no_bid);
        }
    }
}
