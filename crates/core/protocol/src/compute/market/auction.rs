//! How an auction is cleared: sealed bids go in, workers and their prices come out.
//! specs/protocol/auction.md.
//!
//! This file has the arithmetic. [`Book`] collects the bids for the requester, and [`check`] lets a
//! bidder recompute its price.
//!
//! A bid only decides whether its device can be hired. Its price follows from what others ask, and
//! a lot decides who gets a seat. So asking more does not raise the pay, and a clique cannot take
//! all seats by underbidding everybody.
//!
//! ```
//! use pocketmesh_protocol::compute::market::auction::{NEWCOMER_PPM, price_among, score};
//! use pocketmesh_types::Price;
//!
//! let others = [1, 100, 1_000].map(|ask| score(Price(ask), NEWCOMER_PPM));
//! assert_eq!(price_among(&others, NEWCOMER_PPM, Price(1_000)), Price(125));
//! ```

mod book;
mod check;

pub use book::{Book, Clearing, Device, SealedBid, Seat, Terms};
pub use check::{Cheat, check, co_fetchers};

use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{Hash, PeerId, Prefix, Price};

const PPM: u32 = 1_000_000;

/// The chance of delivery of a peer without a record. The requester's own price counts with it.
pub const NEWCOMER_PPM: u32 = 900_000;

/// No chance of delivery counts as lower. So a peer with a bad record is not too dear at the usual
/// price, and can mend its record. It only comes last in the lot.
pub const RELIABLE_PPM: u32 = 800_000;

/// Prices above this count as above every ceiling (18,446 credits a gigafuel). So no score
/// saturates. A saturated score would make it pay to bid above the true cost.
pub const PRICE_MAX: Price = Price(u64::MAX / PPM as u64);

/// Devices that one person may own. specs/protocol/verification.md §1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// All devices behind a public prefix, or all unverified ones. In a closed mesh, those of one
    /// owner.
    Behind(Prefix),
    /// A device with a private address.
    Alone(PeerId),
}

impl Group {
    /// The group of a peer with this prefix.
    pub fn of(peer: PeerId, prefix: Option<Prefix>) -> Self {
        prefix.map_or(Self::Alone(peer), Self::Behind)
    }

    /// The same for the count of a job's bidders. Each unverified key may have an address of its
    /// own, whatever its relay says. specs/protocol/cross-checks.md §2.
    pub fn of_bidder(peer: PeerId, prefix: Option<Prefix>) -> Self {
        Self::of(peer, prefix.filter(|&prefix| prefix != Prefix::UNVERIFIED))
    }

    /// Its number in the lot. Nobody can know it before the nonce is disclosed, and further keys
    /// do not change it.
    fn lot(&self, nonce: &Hash) -> Hash {
        let name: &[u8] = match self {
            Self::Behind(Prefix::V4(bytes)) => bytes,
            Self::Behind(Prefix::V6(bytes)) => bytes,
            Self::Behind(Prefix::Owner(bytes)) => bytes,
            Self::Alone(peer) => &peer.0,
        };
        Hash::of_parts("pocketmesh auction 2 lot", &[&nonce.0, name])
    }
}

/// What the prices of a job follow from, in all of its auctions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PriceList {
    /// The lowest score of each group.
    entries: BTreeMap<Group, u64>,
    /// The score of the requester's own price.
    own: u64,
}

impl PriceList {
    /// The list of these bids, for a requester that itself asks this price.
    pub fn of(bids: &[SealedBid], own: Price) -> Self {
        let mut entries = BTreeMap::new();
        for bid in bids {
            let entry = entries.entry(bid.group()).or_insert(u64::MAX);
            *entry = bid.score().min(*entry);
        }
        let own = score(own.min(PRICE_MAX), NEWCOMER_PPM);
        Self { entries, own }
    }

    /// The scores that set the price of a group, the lowest first. None of them is its own, and
    /// their number is odd.
    pub fn others(&self, group: Group) -> Vec<u64> {
        let others = self.entries.iter().filter(|(other, _)| **other != group);
        let mut scores: Vec<u64> = others.map(|(_, &score)| score).collect();
        scores.push(self.own);
        // An even number has two medians. With the upper one, a single high bid could multiply the
        // price. With the lower one, a single low bid could make an honest worker too dear.
        if scores.len().is_multiple_of(2) {
            scores.push(self.own);
        }
        scores.sort_unstable();
        scores
    }

    /// What a seat pays this bidder, if it asks no more.
    pub fn price_for(&self, bid: &SealedBid, ceiling: Price) -> Price {
        price_among(&self.others(bid.group()), bid.chance(), ceiling)
    }
}

/// The price of a bidder with this chance of delivery: a quarter more than the median of the
/// `others`, which are sorted scores. specs/protocol/auction.md §3.
pub fn price_among(others: &[u64], delivery_ppm: u32, ceiling: Price) -> Price {
    let median = others.get(others.len() / 2).copied().unwrap_or_default();
    with_margin(price_of(median, delivery_ppm)).min(ceiling)
}

/// What workers are paid if all of them ask this price. With the margin, most bidders can be hired
/// although their prices differ.
pub fn with_margin(ask: Price) -> Price {
    Price(ask.0.saturating_add(ask.0 / 4))
}

/// The expected cost of a correct and timely result, in nano-credits per gigafuel: the price
/// divided by the chance of delivery, rounded up, saturating. The chance is in parts per million
/// and is clamped to 1 to a million.
pub fn score(price: Price, delivery_ppm: u32) -> u64 {
    let expected =
        (u128::from(price.0) * u128::from(PPM)).div_ceil(u128::from(chance(delivery_ppm)));
    u64::try_from(expected).unwrap_or(u64::MAX)
}

/// The highest price whose score is at most `score`. The chance is at most 1, so different prices
/// have different scores, and this is the exact inverse: `price_of(score(p, c), c) == p` for every
/// `p` up to [`PRICE_MAX`].
pub fn price_of(score: u64, delivery_ppm: u32) -> Price {
    let price = u128::from(score) * u128::from(chance(delivery_ppm)) / u128::from(PPM);
    Price(u64::try_from(price).expect("a chance is at most 1, so a price is at most its score"))
}

fn chance(delivery_ppm: u32) -> u32 {
    delivery_ppm.clamp(1, PPM)
}

/// The `nonce_hash` of an offer with this nonce.
pub fn nonce_hash(nonce: &Hash) -> Hash {
    Hash::of(&nonce.0)
}
