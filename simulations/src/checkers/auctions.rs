//! No auction uses a nonce twice, and a closed auction lists only bids that were made.

use super::{Checker, Violations};
use crate::{seen::Observation, truth::Truth};
use pocketmesh_types::{Hash, OfferId, PeerId};
use pocketmesh_wire::Message;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How many offers are remembered with their bids.
const OFFERS_MAX: usize = 50_000;

/// The bidders of each offer.
#[derive(Debug, Default)]
pub struct Auctions {
    nonces: BTreeSet<Hash>,
    bids: BTreeMap<OfferId, BTreeSet<PeerId>>,
    order: VecDeque<OfferId>,
}

impl Checker for Auctions {
    fn name(&self) -> &'static str {
        "auctions"
    }

    fn observe(
        &mut self,
        _truth: &Truth,
        observation: &Observation<'_>,
        violations: &mut Violations,
    ) {
        match observation {
            Observation::Published {
                from,
                message: Message::Offer(offer),
            } if !self.nonces.insert(offer.nonce_hash) => {
                violations.add(|| format!("peer {from} uses the nonce of an earlier auction"));
            }
            Observation::Sent {
                name,
                message: Message::Bid(bid),
                ..
            } => {
                if !self.bids.contains_key(&bid.offer) {
                    self.order.push_back(bid.offer);
                }
                self.bids.entry(bid.offer).or_default().insert(**name);
                if self.order.len() > OFFERS_MAX
                    && let Some(oldest) = self.order.pop_front()
                {
                    self.bids.remove(&oldest);
                }
            }
            Observation::Sent {
                from,
                message: Message::Closing(closing),
                ..
            } => {
                let Some(bids) = self.bids.get(&closing.offer) else {
                    return;
                };
                let winners = closing.pricing.iter().flat_map(|it| &it.winners);
                for bidder in winners.filter(|bidder| !bids.contains(bidder)) {
                    violations.add(|| format!("peer {from} lists {bidder:?}, which made no bid"));
                }
            }
            _ => {}
        }
    }
}
