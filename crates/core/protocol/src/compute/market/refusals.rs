//! Why peers do not bid for a job, by their own account. specs/protocol/bidding.md §1.
//!
//! Nothing is decided by this. Peers may lie about their reasons, so it only helps the owner of the
//! job to see what it lacks.

use crate::compute::status::Refused;
use alloc::collections::BTreeMap;
use pocketmesh_types::{NoBidReason, PeerId, limits};
use pocketmesh_wire::message::NoBid;

/// The last answer of each peer that did not bid.
#[derive(Debug, Default)]
pub struct Refusals(BTreeMap<PeerId, (NoBidReason, Option<u64>)>);

impl Refusals {
    /// A peer says why it does not bid.
    pub fn add(&mut self, peer: PeerId, no_bid: &NoBid) {
        let has_room = self.0.len() < limits::BIDS_PER_OFFER_MAX || self.0.contains_key(&peer);
        if has_room {
            self.0.insert(peer, (no_bid.reason, no_bid.limit));
        }
    }

    /// A peer has bid after all, or is gone.
    pub fn remove(&mut self, peer: &PeerId) {
        self.0.remove(peer);
    }

    /// The number of peers that did not bid.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether no peer has said why it does not bid.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The most frequent reason. If two are equally frequent, the one that will not pass by itself.
    pub fn main(&self) -> Option<Refused> {
        let mut by_reason: BTreeMap<NoBidReason, Refused> = BTreeMap::new();
        for &(reason, limit) in self.0.values() {
            let refused = by_reason.entry(reason).or_insert(Refused {
                reason,
                peers: 0,
                limit,
            });
            refused.peers += 1;
            refused.limit = closest(reason, refused.limit, limit);
        }
        let refused = by_reason.into_values();
        refused.max_by_key(|refused| (refused.peers, refused.reason.is_lasting()))
    }
}

/// The limit that is closer to a bid: the lower price, or the higher limit of anything that a task
/// may use. A peer may state none.
fn closest(reason: NoBidReason, one: Option<u64>, other: Option<u64>) -> Option<u64> {
    match reason {
        NoBidReason::PriceTooLow | NoBidReason::BytesPriceTooLow => {
            one.into_iter().chain(other).min()
        }
        _ => one.max(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::OfferId;

    fn refusals(answers: &[(NoBidReason, u64)]) -> Refusals {
        let mut refusals = Refusals::default();
        for (number, &(reason, limit)) in (0..).zip(answers) {
            let no_bid = NoBid {
                offer: OfferId::default(),
                reason,
                limit: Some(limit),
            };
            refusals.add(PeerId([number; 32]), &no_bid);
        }
        refusals
    }

    #[test]
    fn the_most_frequent_reason_counts_with_the_closest_limit() {
        use NoBidReason::{Busy, MemoryTooLarge, PriceTooLow};
        let main = |answers: &[(NoBidReason, u64)]| {
            let refused = refusals(answers).main().expect("a reason");
            (refused.reason, refused.peers, refused.limit)
        };
        assert_eq!(refusals(&[]).main(), None);
        assert_eq!(
            main(&[(Busy, 0), (MemoryTooLarge, 64), (MemoryTooLarge, 128)]),
            (MemoryTooLarge, 2, Some(128))
        );
        assert_eq!(
            main(&[(PriceTooLow, 900), (PriceTooLow, 700), (Busy, 0)]),
            (PriceTooLow, 2, Some(700))
        );
        assert_eq!(main(&[(PriceTooLow, 9), (Busy, 0)]).0, PriceTooLow);
    }

    #[test]
    fn a_peer_that_states_no_price_hides_no_other() {
        let reason = NoBidReason::PriceTooLow;
        assert_eq!(closest(reason, None, Some(7)), Some(7));
        assert_eq!(closest(reason, Some(7), None), Some(7));
    }

    #[test]
    fn a_peer_counts_once_and_strangers_cannot_fill_the_memory() {
        let mut refusals = refusals(&[(NoBidReason::Busy, 0)]);
        let no_bid = NoBid {
            offer: OfferId::default(),
            reason: NoBidReason::Paused,
            limit: None,
        };
        refusals.add(PeerId([0; 32]), &no_bid);
        assert_eq!(refusals.len(), 1);
        for number in 0..1_000_u16 {
            let mut name = [9; 32];
            name[..2].copy_from_slice(&number.to_le_bytes());
            refusals.add(PeerId(name), &no_bid);
        }
        assert_eq!(refusals.len(), limits::BIDS_PER_OFFER_MAX);
    }
}
