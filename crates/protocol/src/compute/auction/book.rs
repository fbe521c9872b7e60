//! An open auction as its requester keeps it.

use super::{Clearing, PRICE_MAX, clear, nonce_hash, price_of, score};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Hash, Instant, OfferId, PeerId, Prefix, Price, limits};
use pocketmesh_wire::message::{BidEntry, Closing, Offer, Standing};

/// What the offer promised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    pub offer: OfferId,
    /// The number of seats to draw.
    pub seats: u16,
    /// Bids above this price do not count.
    pub ceiling: Price,
    /// The auction closes when this number of bids count.
    pub bids_wanted: u16,
}

impl Terms {
    /// The terms of a published offer.
    pub fn of(id: OfferId, offer: &Offer) -> Self {
        Self {
            offer: id,
            seats: offer.seats,
            ceiling: offer.ceiling,
            bids_wanted: offer.bids_wanted,
        }
    }
}

/// A bid as it arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SealedBid {
    pub bidder: PeerId,
    /// The id of the bid.
    pub bid: Hash,
    pub price: Price,
    /// The chance that this peer delivers, as the requester itself measured it, in parts per
    /// million.
    pub delivery_ppm: u32,
    /// The prefix of the bidder's address (/24 or /48), if that is public.
    pub prefix: Option<Prefix>,
}

/// One auction, from the offer to the last answer.
///
/// The book accepts bids with [`on_bid`](Self::on_bid) until it [is full](Self::is_full) or its
/// deadline has passed. [`close`](Self::close) clears the auction, and
/// [`closing_for`](Self::closing_for) then answers each bidder. It discloses nothing before that,
/// and remembers a bounded number of bids. Prices decide neither when it closes nor who is drawn.
#[derive(Debug, Clone)]
pub struct Book {
    nonce: Hash,
    terms: Terms,
    deadline: Instant,
    entries: Vec<BidEntry>,
    /// The prefixes of the entries, each with its further bids. These count if seats are left.
    prefixes: BTreeMap<Prefix, Vec<SealedBid>>,
    turned_away: BTreeMap<PeerId, Standing>,
    clearing: Option<Clearing>,
}

impl Book {
    /// An auction that accepts bids for the duration `closes` from `opened` on. The nonce must be
    /// new for every offer, and must stay secret until the auction closes.
    pub fn new(nonce: Hash, terms: Terms, opened: Instant, closes: Duration) -> Self {
        Self {
            nonce,
            terms,
            deadline: opened + closes,
            entries: Vec::new(),
            prefixes: BTreeMap::new(),
            turned_away: BTreeMap::new(),
            clearing: None,
        }
    }

    /// The `nonce_hash` that the offer must carry.
    pub fn nonce_hash(&self) -> Hash {
        nonce_hash(&self.nonce)
    }

    /// The time at which the auction closes at the latest.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Whether there are enough bids, so that the auction should close now.
    pub fn is_full(&self) -> bool {
        self.entries.len() >= usize::from(self.terms.bids_wanted).min(limits::BIDS_PER_OFFER_MAX)
    }

    /// The bids that count, in order of arrival.
    pub fn entries(&self) -> &[BidEntry] {
        &self.entries
    }

    /// Accepts a bid, or returns why it does not count. A bid that is delivered twice is one bid.
    /// One that is turned away as `SamePrefix` may still count when the auction closes.
    pub fn on_bid(&mut self, now: Instant, bid: SealedBid) -> Result<(), Standing> {
        if let Some(counted) = self.entries.iter().find(|entry| entry.bidder == bid.bidder) {
            return if counted.bid == bid.bid {
                Ok(())
            } else {
                Err(Standing::SecondBid)
            };
        }
        if let Some(standing) = self.objection(now, &bid) {
            self.turn_away(bid.bidder, standing);
            if standing == Standing::SamePrefix {
                self.keep_spare(bid);
            }
            return Err(standing);
        }
        self.prefixes
            .extend(bid.prefix.map(|prefix| (prefix, Vec::new())));
        self.enter(&bid);
        Ok(())
    }

    /// Whether a bid of this peer counts, or may count when the auction closes.
    pub fn holds(&self, bidder: &PeerId) -> bool {
        let mut spares = self.prefixes.values().flatten();
        self.counts(bidder) || spares.any(|spare| spare.bidder == *bidder)
    }

    fn counts(&self, bidder: &PeerId) -> bool {
        self.entries.iter().any(|entry| entry.bidder == *bidder)
    }

    fn keep_spare(&mut self, bid: SealedBid) {
        let kept: usize = self.prefixes.values().map(Vec::len).sum();
        if kept < limits::BIDS_PER_OFFER_MAX
            && !self.holds(&bid.bidder)
            && let Some(prefix) = bid.prefix
        {
            self.prefixes.entry(prefix).or_default().push(bid);
        }
    }

    /// Lets further bids of each prefix count, in turns, for the seats that nobody else wants.
    ///
    /// specs/protocol/auction.md §1: names are free, so they must neither take the seat of another
    /// prefix, nor raise the price.
    fn admit_spares(&mut self) {
        let entries = self.entries.iter();
        let mut prices: Vec<Price> = entries
            .map(|entry| price_of(entry.score, entry.delivery_ppm))
            .collect();
        prices.sort_unstable();
        let Some(&median) = prices.get(prices.len().saturating_sub(1) / 2) else {
            return;
        };
        let mut spares: Vec<(usize, SealedBid)> = core::mem::take(&mut self.prefixes)
            .into_values()
            .flat_map(|bids| bids.into_iter().enumerate())
            .filter(|(_, bid)| bid.price <= median && !self.counts(&bid.bidder))
            .collect();
        spares.sort_by_key(|&(turn, _)| turn);
        for (_, bid) in spares {
            if !self.is_full() && self.entries.len() < usize::from(self.terms.seats) {
                self.enter(&bid);
            }
        }
    }

    fn enter(&mut self, bid: &SealedBid) {
        self.turned_away.remove(&bid.bidder);
        let score = score(bid.price, bid.delivery_ppm);
        self.entries.push(BidEntry {
            bidder: bid.bidder,
            bid: bid.bid,
            score,
            delivery_ppm: bid.delivery_ppm.clamp(1, super::PPM),
        });
    }

    /// Remembers why a bidder's bid does not count, for the answer after closing. The requester
    /// also calls this for a bidder from which it wants no bid.
    pub fn turn_away(&mut self, bidder: PeerId, standing: Standing) {
        if self.turned_away.len() < limits::BIDS_PER_OFFER_MAX {
            self.turned_away.insert(bidder, standing);
        }
    }

    /// Why a bid does not count, in the order of specs/protocol/auction.md §1.
    fn objection(&self, now: Instant, bid: &SealedBid) -> Option<Standing> {
        if self.clearing.is_some() || self.is_full() || now >= self.deadline {
            Some(Standing::Late)
        } else if bid.price > self.terms.ceiling.min(PRICE_MAX) {
            Some(Standing::AboveCeiling)
        } else if bid
            .prefix
            .is_some_and(|prefix| self.prefixes.contains_key(&prefix))
        {
            Some(Standing::SamePrefix)
        } else {
            None
        }
    }

    /// Closes and clears the auction. Closing it again changes nothing.
    pub fn close(&mut self) -> Clearing {
        self.admit_spares();
        let Terms { seats, ceiling, .. } = self.terms;
        self.clearing
            .get_or_insert_with(|| clear(&self.nonce, seats, ceiling, &self.entries))
            .clone()
    }

    /// The answer to one bidder. `None` before the auction is closed, and for unknown bidders. A
    /// book forgets bidders that did not count if there are too many.
    ///
    /// A bidder whose bid did not count learns nothing about the others: their bids do not explain
    /// its result.
    pub fn closing_for(&self, bidder: &PeerId) -> Option<Closing> {
        let clearing = self.clearing.as_ref()?;
        let position = self
            .entries
            .iter()
            .position(|entry| entry.bidder == *bidder);
        let (standing, bids) = match position {
            Some(index) => (clearing.outcomes[index].standing, self.entries.clone()),
            None => (*self.turned_away.get(bidder)?, Vec::new()),
        };
        Some(Closing {
            offer: self.terms.offer,
            nonce: self.nonce,
            bids,
            standing,
        })
    }
}
