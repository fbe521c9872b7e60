//! Offers that this peer does not bid for. It counts them for its owner, and tells their authors
//! why. It also limits the replies to probes. specs/protocol/bidding.md §1.

use crate::{
    compute::{Event, market::offers::OfferKey},
    context::Context,
};
use alloc::collections::BTreeMap;
use pocketmesh_types::{
    Instant, NoBidReason, PeerId,
    fairness::{Buckets, Rate},
};
use pocketmesh_wire::message::{NoBid, Refusal};

/// How many answers one requester gets: one for each offer, unless it makes many. So nobody can
/// make us send more than a few bytes a second. Guess.
const ANSWERS: Rate = Rate {
    burst: 32,
    per_second: 1,
};
/// How many probes of one neighbour are answered: more than a person sends. Guess.
const REPLIES: Rate = Rate {
    burst: 16,
    per_second: 2,
};
/// Requesters whose answers are counted.
const ANSWERED_MAX: usize = 1024;

/// What this peer has not bid for, by reason.
#[derive(Debug)]
pub struct NoBids {
    counts: BTreeMap<NoBidReason, u64>,
    answers: Buckets<PeerId>,
    /// Apart from `answers`, so that a requester with many offers can still ask.
    replies: Buckets<PeerId>,
}

impl Default for NoBids {
    fn default() -> Self {
        Self {
            counts: BTreeMap::new(),
            answers: Buckets::new(ANSWERS, ANSWERED_MAX),
            replies: Buckets::new(REPLIES, ANSWERED_MAX),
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
    pub fn count(&mut self, context: &mut Context, id: OfferKey, refusal: Refusal) {
        let (offer, requester) = id;
        *self.counts.entry(refusal.reason).or_default() += 1;
        context.notify(Event::NotBid {
            offer,
            requester,
            refusal,
        });
    }

    /// Counts an offer that we do not bid for, and tells its author why, if it is connected.
    pub fn answer(&mut self, context: &mut Context, id: OfferKey, refusal: Refusal) {
        self.count(context, id, refusal);
        let (offer, author) = id;
        if context.mesh.is_compatible(&author) && self.answers.take(author, 1, context.now) {
            let Refusal { reason, limit } = refusal;
            context.send(
                author,
                NoBid {
                    offer,
                    reason,
                    limit,
                },
            );
        }
    }

    /// Counts a probe of a neighbour. Returns whether it gets a reply.
    pub fn take_reply(&mut self, neighbour: PeerId, now: Instant) -> bool {
        self.replies.take(neighbour, 1, now)
    }
}
