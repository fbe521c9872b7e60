//! An auction as its requester keeps it.

use super::{Group, PPM, PRICE_MAX, PriceList, RELIABLE_PPM, score};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Hash, Instant, OfferId, PeerId, Prefix, Price, limits};
use pocketmesh_wire::message::{Closing, Offer, Pricing, Standing};

/// What the offer promised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    pub offer: OfferId,
    /// The number of workers that are wanted.
    pub seats: u16,
    /// Bids above this price do not count.
    pub ceiling: Price,
}

impl Terms {
    /// The terms of a published offer.
    pub fn of(id: OfferId, offer: &Offer) -> Self {
        Self {
            offer: id,
            seats: offer.seats,
            ceiling: offer.ceiling,
        }
    }
}

/// A bidder's device, as the bidder describes it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Device {
    /// The number of tasks that it runs at once.
    pub slots: u16,
    /// The speed of one core. 0 if it is not known.
    pub speed: u32,
}

/// A bid as it arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SealedBid {
    pub bidder: PeerId,
    /// The id of the bid.
    pub bid: Hash,
    pub ask: Price,
    /// The chance that this peer delivers, as the requester itself measured it, in parts per
    /// million.
    pub delivery_ppm: u32,
    /// The prefix of the bidder's address at the time of the bid, if that is public.
    pub prefix: Option<Prefix>,
    pub device: Device,
}

impl SealedBid {
    pub fn group(&self) -> Group {
        Group::of(self.bidder, self.prefix)
    }

    /// The chance of delivery that counts for prices.
    pub(super) fn chance(&self) -> u32 {
        self.delivery_ppm.clamp(RELIABLE_PPM, PPM)
    }

    pub(super) fn score(&self) -> u64 {
        score(self.ask, self.chance())
    }

    fn has_bad_record(&self) -> bool {
        self.delivery_ppm < RELIABLE_PPM
    }
}

/// A bidder that is hired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seat {
    pub bid: SealedBid,
    pub price: Price,
    /// Whether it asked more than its price, and gets that because nobody else can do the job.
    pub is_dear: bool,
}

/// The result of an auction. It does not depend on the order of the bids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clearing {
    /// In the order of the lot.
    pub winners: Vec<Seat>,
    /// The groups that had the best chance in the lot. Cheats can always be among them.
    pub favoured: BTreeSet<Group>,
}

/// One auction, from the offer to the last answer.
///
/// The book accepts bids with [`on_bid`](Self::on_bid) until its deadline.
/// [`close`](Self::close) clears the auction, and [`closing_for`](Self::closing_for) then answers
/// each bidder. It discloses nothing before that, and remembers a bounded number of bids.
#[derive(Debug, Clone)]
pub struct Book {
    nonce: Hash,
    terms: Terms,
    deadline: Instant,
    bids: Vec<SealedBid>,
    turned_away: BTreeMap<PeerId, Standing>,
    /// The prices and the winners, once it is closed.
    closed: Option<(PriceList, Vec<PeerId>)>,
}

impl Book {
    /// An auction that accepts bids for the duration `closes` from `opened` on. The nonce must be
    /// new for every offer, and must stay secret until the auction closes.
    pub fn new(nonce: Hash, terms: Terms, opened: Instant, closes: Duration) -> Self {
        Self {
            nonce,
            terms,
            deadline: opened + closes,
            bids: Vec::new(),
            turned_away: BTreeMap::new(),
            closed: None,
        }
    }

    /// The time at which the auction closes at the latest.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// The bids that count.
    pub fn bids(&self) -> &[SealedBid] {
        &self.bids
    }

    /// The number of groups that have made them.
    pub fn groups(&self) -> usize {
        BTreeSet::from_iter(self.bids.iter().map(SealedBid::group)).len()
    }

    /// The bid of a peer, if it counts.
    pub fn bid_of(&self, bidder: &PeerId) -> Option<&SealedBid> {
        self.bids.iter().find(|bid| bid.bidder == *bidder)
    }

    /// Accepts a bid, or returns why it does not count. A bid that is delivered twice is one bid.
    pub fn on_bid(&mut self, now: Instant, bid: SealedBid) -> Result<(), Standing> {
        if let Some(counted) = self.bid_of(&bid.bidder) {
            return if counted.bid == bid.bid {
                Ok(())
            } else {
                Err(Standing::SecondBid)
            };
        }
        if let Some(standing) = self.objection(now, &bid) {
            self.turn_away(bid.bidder, standing);
            return Err(standing);
        }
        self.turned_away.remove(&bid.bidder);
        self.bids.push(bid);
        if self.bids.len() > limits::BIDS_PER_OFFER_MAX {
            // The lot decides who has no room, so that a flood of early names gains nothing.
            self.bids = in_order_of_lot(&self.nonce, core::mem::take(&mut self.bids));
            if let Some(last) = self.bids.pop() {
                self.turn_away(last.bidder, Standing::Late);
            }
        }
        self.bid_of(&bid.bidder).map(drop).ok_or(Standing::Late)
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
        if self.closed.is_some() || now >= self.deadline {
            Some(Standing::Late)
        } else if bid.ask > self.terms.ceiling.min(PRICE_MAX) {
            Some(Standing::AboveCeiling)
        } else {
            None
        }
    }

    /// Whether any bidder asks no more than its price.
    pub fn has_taker(&self, prices: &PriceList) -> bool {
        self.bids.iter().any(|bid| self.meets(bid, prices))
    }

    fn meets(&self, bid: &SealedBid, prices: &PriceList) -> bool {
        bid.ask <= prices.price_for(bid, self.terms.ceiling)
    }

    /// Closes and clears the auction. If the job cannot go on with fewer than `needed` winners,
    /// the cheapest of those that ask too much make up the number.
    pub fn close(&mut self, prices: &PriceList, needed: usize) -> Clearing {
        let (takers, dear): (Vec<SealedBid>, Vec<SealedBid>) =
            self.bids.iter().partition(|bid| self.meets(bid, prices));
        let reliable = takers.iter().filter(|bid| !bid.has_bad_record());
        let favoured = reliable.map(SealedBid::group).collect();

        let drawn = in_order_of_lot(&self.nonce, takers).into_iter();
        let mut winners = Vec::from_iter(drawn.map(|bid| Seat {
            bid,
            price: prices.price_for(&bid, self.terms.ceiling),
            is_dear: false,
        }));
        let mut dear = in_order_of_lot(&self.nonce, dear);
        dear.sort_by_key(|bid| bid.ask);
        dear.truncate(needed.saturating_sub(winners.len()));
        winners.extend(dear.into_iter().map(|bid| Seat {
            bid,
            price: bid.ask,
            is_dear: true,
        }));
        winners.truncate(self.terms.seats.into());

        let names = winners.iter().map(|seat| seat.bid.bidder).collect();
        self.closed = Some((prices.clone(), names));
        Clearing { winners, favoured }
    }

    /// The answer to one bidder. `None` before the auction is closed, and for unknown bidders. A
    /// book forgets bidders that did not count if there are too many.
    pub fn closing_for(&self, bidder: &PeerId) -> Option<Closing> {
        let (prices, winners) = self.closed.as_ref()?;
        let bare = |standing| Closing {
            offer: self.terms.offer,
            nonce: self.nonce,
            standing,
            pricing: None,
        };
        let Some(bid) = self.bid_of(bidder) else {
            return self.turned_away.get(bidder).copied().map(bare);
        };
        let standing = if winners.contains(bidder) {
            Standing::Won
        } else if self.meets(bid, prices) {
            Standing::NotDrawn
        } else {
            Standing::TooDear
        };
        let beside = winners
            .iter()
            .filter(|&winner| standing == Standing::Won && winner != bidder);
        let pricing = Pricing {
            bid: bid.bid,
            score: bid.score(),
            delivery_ppm: bid.chance(),
            others: prices.others(bid.group()),
            winners: beside.copied().take(Pricing::WINNERS_MAX).collect(),
        };
        Some(Closing {
            pricing: Some(pricing),
            ..bare(standing)
        })
    }
}

/// One device of each group, then a second one of each, and so on. In each such turn the lot
/// decides, but devices with a bad record come last.
fn in_order_of_lot(nonce: &Hash, mut bids: Vec<SealedBid>) -> Vec<SealedBid> {
    bids.sort_by_cached_key(|bid| (bid.has_bad_record(), Group::Alone(bid.bidder).lot(nonce)));
    let mut turns: BTreeMap<Group, usize> = BTreeMap::new();
    let mut places = Vec::from_iter(bids.into_iter().map(|bid| {
        let turn = turns.entry(bid.group()).or_default();
        *turn += 1;
        ((*turn, bid.has_bad_record(), bid.group().lot(nonce)), bid)
    }));
    places.sort_by_key(|&(place, _)| place);
    places.into_iter().map(|(_, bid)| bid).collect()
}
