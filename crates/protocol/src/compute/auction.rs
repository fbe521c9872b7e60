//! How an auction is cleared: sealed bids go in, drawn seats and their prices come out.
//! specs/protocol/auction.md.
//!
//! This file has the arithmetic. [`Book`] collects the bids for the requester, and [`check`] lets a
//! bidder verify the disclosed result. Both sides run the same [`clear`], so a result that cannot
//! be recomputed proves that the requester lied.
//!
//! The draw never looks at prices: every accepted bidder gets a seat with the same probability. So
//! a clique cannot take all seats by underbidding everybody.
//!
//! ```
//! use pocketmesh_protocol::compute::auction::{clear, score};
//! use pocketmesh_types::{Hash, PeerId, Price};
//! use pocketmesh_wire::message::{BidEntry, Standing};
//!
//! let bid = |name: u8, price| BidEntry {
//!     bidder: PeerId([name; 32]),
//!     bid: Hash([name; 32]),
//!     score: score(Price(price), 900_000),
//!     delivery_ppm: 900_000,
//! };
//! let bids = [bid(1, 10), bid(2, 20), bid(3, 30), bid(4, 40), bid(5, 50), bid(6, 60)];
//! let result = clear(&Hash([0; 32]), 2, Price(100), &bids);
//!
//! // Two thirds of the six bids are accepted, and two of these get a seat.
//! assert_eq!((result.accepted, result.winners.len()), (4, 2));
//! // The first rejected bid sets the price of both seats.
//! assert!(result.winners.iter().all(|seat| seat.price == Price(50)));
//! assert_eq!(result.outcomes[5].standing, Standing::TooDear);
//! ```

mod book;
mod check;

pub use book::{Book, SealedBid, Terms};
pub use check::{Cheat, Checked, check, co_fetchers};

use alloc::vec::Vec;
use pocketmesh_types::{Hash, PeerId, Price};
use pocketmesh_wire::message::{BidEntry, Standing};

const PPM: u32 = 1_000_000;

/// Prices above this count as above every ceiling (18,446 credits a gigafuel). So no score
/// saturates. A saturated score would make it pay to bid above the true cost.
pub const PRICE_MAX: Price = Price(u64::MAX / PPM as u64);

/// From this number of bids on, the most expensive third is rejected and sets the price. With
/// fewer, the first rejected score would depend on one or two bidders, who could agree on it.
/// specs/protocol/auction.md §4.
pub const THICK: usize = 5;

/// The hash context for drawing seats. It differs from [`TIE`], so that a bid accepted by a lucky
/// tie is not also lucky in the draw.
const DRAW: &str = "pocketmesh auction 1 draw";
/// The hash context for ordering bids of equal score.
const TIE: &str = "pocketmesh auction 1 tie";

/// The result of an auction. It does not depend on the order of the bids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clearing {
    /// The outcome of each bid, in the order in which the bids were given.
    pub outcomes: Vec<Outcome>,
    /// The seats, in the order in which they were drawn.
    pub winners: Vec<Seat>,
    /// The number of bids that took part in the draw.
    pub accepted: usize,
    /// The lowest score that did not take part in the draw. `None` if there are fewer than
    /// [`THICK`] bids.
    pub first_rejected: Option<u64>,
}

/// The outcome of a bid that counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outcome {
    /// `Won`, `NotDrawn` or `TooDear`.
    pub standing: Standing,
    /// What a seat pays this bidder, whether it won one or not. For a bid that was too dear, the
    /// price at which it would have tied with the last accepted one.
    pub price: Price,
}

/// A seat that was drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seat {
    pub bidder: PeerId,
    pub price: Price,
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

/// How many of this number of bids take part in the draw.
pub fn accepted_of(bids: usize) -> usize {
    // specs/protocol/auction.md §3: ⌈⅔ N⌉ of a thick market, all of a thin one.
    if bids < THICK {
        bids
    } else {
        (2 * bids).div_ceil(3)
    }
}

/// Clears an auction. `bids` are those that counted, at most one from each peer, in any order.
pub fn clear(nonce: &Hash, seats: u16, ceiling: Price, bids: &[BidEntry]) -> Clearing {
    let ranked = ranking(nonce, bids);
    let accepted = accepted_of(bids.len());
    let score_at = |rank: usize| ranked.get(rank).map(|&index| bids[index].score);
    let first_rejected = score_at(accepted);
    let last_accepted = accepted.checked_sub(1).and_then(score_at);

    let worth = |limit: Option<u64>, bid: &BidEntry| {
        // specs/protocol/auction.md §4: in a thin market there is no rejected score, and a seat is
        // paid as bid.
        price_of(limit.unwrap_or(bid.score), bid.delivery_ppm).min(ceiling)
    };
    let too_dear = |bid| Outcome {
        standing: Standing::TooDear,
        price: worth(last_accepted, bid),
    };
    let mut outcomes: Vec<_> = bids.iter().map(too_dear).collect();
    let mut winners = Vec::with_capacity(accepted.min(usize::from(seats)));
    for (place, index) in draw(nonce, bids, &ranked[..accepted])
        .into_iter()
        .enumerate()
    {
        let price = worth(first_rejected, &bids[index]);
        let has_seat = place < usize::from(seats);
        outcomes[index] = Outcome {
            standing: if has_seat {
                Standing::Won
            } else {
                Standing::NotDrawn
            },
            price,
        };
        if has_seat {
            winners.push(Seat {
                bidder: bids[index].bidder,
                price,
            });
        }
    }
    Clearing {
        outcomes,
        winners,
        accepted,
        first_rejected,
    }
}

/// The indexes of the bids, cheapest first.
fn ranking(nonce: &Hash, bids: &[BidEntry]) -> Vec<usize> {
    let mut ranked: Vec<_> = (0..bids.len()).collect();
    ranked.sort_by_cached_key(|&index| (bids[index].score, lot(TIE, nonce, &bids[index])));
    ranked
}

/// The indexes of the accepted bids, in the order in which seats are drawn.
fn draw(nonce: &Hash, bids: &[BidEntry], accepted: &[usize]) -> Vec<usize> {
    let mut drawn = accepted.to_vec();
    drawn.sort_by_cached_key(|&index| lot(DRAW, nonce, &bids[index]));
    drawn
}

/// A bidder's number in a draw. Nobody can know it before the nonce is disclosed.
fn lot(context: &str, nonce: &Hash, bid: &BidEntry) -> Hash {
    Hash::of_parts(context, &[&nonce.0, &bid.bidder.0])
}
