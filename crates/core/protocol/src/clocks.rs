//! Checks our wall clock against those of other peers, to warn the owner.
//! specs/protocol/offers.md §4.
//!
//! An offer says when it expires, by its author's clock. A peer whose clock is far off drops every
//! offer as stale, and others drop its offers. The protocol decides nothing by this comparison,
//! because other peers may lie about the time.

use crate::context::Context;
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{PeerId, limits};
use pocketmesh_wire::{Message, Verified};

/// The least number of other clocks for a comparison. With one, we could not tell whose is wrong.
const CLOCKS_MIN: usize = 2;

/// What the offers of connected peers say about the time.
#[derive(Debug, Default)]
pub struct Clocks {
    /// When the newest offer of each peer expires, in milliseconds of its wall clock since our
    /// start. Anybody can repeat an old offer, which makes its author's clock look slow. So only
    /// the highest value counts.
    expiries: BTreeMap<PeerId, i64>,
}

impl Clocks {
    /// Records when a gossiped offer expires.
    pub fn hear(&mut self, context: &Context, message: &Verified<Message>) {
        let Message::Offer(offer) = &message.content else {
            return;
        };
        if context.mesh.is_connected(&message.signer) {
            let expiry = signed(offer.expires.0).saturating_sub(signed(context.now.0 / 1000));
            let known = self.expiries.entry(message.signer).or_insert(expiry);
            *known = expiry.max(*known);
        }
    }

    /// Forgets a disconnected peer. So there are never more entries than connections.
    pub fn forget(&mut self, peer: &PeerId) {
        self.expiries.remove(peer);
    }

    /// How many milliseconds our clock is ahead of the median of connected peers; negative if it is
    /// behind. `None` if the difference is small, or if too few peers have made offers.
    pub fn ahead_ms(&self, context: &Context) -> Option<i64> {
        let ours = signed((context.wall() + limits::OFFER_LIFE).0)
            .saturating_sub(signed(context.now.0 / 1000));
        let mut ahead: Vec<i64> = self
            .expiries
            .values()
            .map(|expiry| ours.saturating_sub(*expiry))
            .collect();
        ahead.sort_unstable();
        let middle = [
            ahead.get(ahead.len().saturating_sub(1) / 2),
            ahead.get(ahead.len() / 2),
        ];
        // If the number of clocks is even, the smaller of the two differences in the middle counts.
        let median = middle
            .into_iter()
            .flatten()
            .min_by_key(|ahead| ahead.unsigned_abs())
            .copied();
        let is_far =
            |ahead: &i64| u128::from(ahead.unsigned_abs()) > limits::CLOCK_SKEW.as_millis();
        median.filter(|ahead| self.expiries.len() >= CLOCKS_MIN && is_far(ahead))
    }
}

fn signed(millis: u64) -> i64 {
    i64::try_from(millis).unwrap_or(i64::MAX)
}
