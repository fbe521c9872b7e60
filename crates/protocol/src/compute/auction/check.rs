//! How a bidder verifies the disclosure of a closed auction: it recomputes its own result, and
//! names the lie if there is one.
//!
//! specs/protocol/auction.md §7 lists what cannot be recomputed. Nothing here relies on that.
//! Nothing here punishes a requester either: the caller decides what a lie costs it.

use super::{Clearing, Outcome, PRICE_MAX, clear, nonce_hash, price_of, score};
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_types::{Hash, PeerId, Price, limits};
use pocketmesh_wire::message::{BidEntry, Closing, Offer, Standing};

/// A result that the bidder could recompute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checked {
    pub standing: Standing,
    /// The price as in [`Outcome`]. `None` if the bid did not count.
    pub price: Option<Price>,
}

impl Checked {
    /// Checks that a lease at `price` pays at least what the auction has set.
    pub fn pays(&self, price: Price) -> Result<(), Cheat> {
        match self.price {
            Some(due) if price < due => Err(Cheat::Underpaid {
                due,
                offered: price,
            }),
            _ => Ok(()),
        }
    }
}

/// A lie of the requester, as the bidder found it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Cheat {
    /// The nonce is not the one whose hash is in the offer.
    #[error("the disclosed nonce is not the one that the offer promised")]
    OtherNonce,
    #[error("{listed} bids are listed, but the auction had to close after {wanted}")]
    TooManyBids {
        listed: usize,
        /// The number at which the auction closes.
        wanted: usize,
    },
    #[error("peer {0} is listed twice, so it had two chances in the draw")]
    ListedTwice(PeerId),
    #[error("no price has the score that is listed for peer {0}")]
    NoSuchScore(PeerId),
    #[error("the bid listed for peer {0} is above the offer's ceiling")]
    ListedAboveCeiling(PeerId),
    #[error("the requester says that our bid counted, but does not list it")]
    NotListed,
    #[error("the bid listed under our name is not the one that we sent")]
    OtherBid,
    #[error("our bid is listed with score {listed}; its price and delivery rate give {right}")]
    WrongScore { listed: u64, right: u64 },
    #[error("the requester says {told:?}, but the disclosed bids and nonce give {drawn:?}")]
    WrongStanding { told: Standing, drawn: Standing },
    #[error("our bid was refused as above the ceiling, but it is not")]
    NotAboveCeiling,
    #[error("the lease pays {}, but the auction set {}: decline the lease", offered.0, due.0)]
    Underpaid {
        /// The price that the auction set.
        due: Price,
        /// The price in the lease.
        offered: Price,
    },
}

/// Recomputes the result of the bid `my_bid` of `me`, at `my_price`, from the disclosure for
/// `offer`. The caller has found the offer by `closing.offer`.
pub fn check(
    offer: &Offer,
    closing: &Closing,
    me: PeerId,
    my_bid: Hash,
    my_price: Price,
) -> Result<Checked, Cheat> {
    check_inputs(offer, closing)?;
    let told = closing.standing;
    let Some(index) = closing.bids.iter().position(|entry| entry.bidder == me) else {
        return check_turned_away(offer, told, my_price);
    };
    check_own_entry(&closing.bids[index], my_bid, my_price)?;
    let Clearing { outcomes, .. } =
        clear(&closing.nonce, offer.seats, offer.ceiling, &closing.bids);
    let Outcome {
        standing: drawn,
        price,
    } = outcomes[index];
    if told != drawn {
        return Err(Cheat::WrongStanding { told, drawn });
    }
    Ok(Checked {
        standing: drawn,
        price: Some(price),
    })
}

/// The most other winners that are remembered. A blob is fetched from that many peers at once,
/// besides the requester.
const CO_FETCHERS_MAX: usize = 15;

/// The first few winners other than `me`. They need the job's program too, and share what they
/// already have of it.
pub fn co_fetchers(offer: &Offer, closing: &Closing, me: &PeerId) -> Vec<PeerId> {
    let Clearing { winners, .. } = clear(&closing.nonce, offer.seats, offer.ceiling, &closing.bids);
    winners
        .into_iter()
        .map(|seat| seat.bidder)
        .filter(|bidder| bidder != me)
        .take(CO_FETCHERS_MAX)
        .collect()
}

/// The checks that do not depend on the bidder's own bid.
fn check_inputs(offer: &Offer, closing: &Closing) -> Result<(), Cheat> {
    if nonce_hash(&closing.nonce) != offer.nonce_hash {
        return Err(Cheat::OtherNonce);
    }
    let listed = closing.bids.len();
    let wanted = usize::from(offer.bids_wanted).min(limits::BIDS_PER_OFFER_MAX);
    if listed > wanted {
        return Err(Cheat::TooManyBids { listed, wanted });
    }
    let mut bidders = BTreeSet::new();
    for entry in &closing.bids {
        if !bidders.insert(entry.bidder) {
            return Err(Cheat::ListedTwice(entry.bidder));
        }
        check_entry(offer.ceiling, entry)?;
    }
    Ok(())
}

fn check_entry(ceiling: Price, entry: &BidEntry) -> Result<(), Cheat> {
    let price = price_of(entry.score, entry.delivery_ppm);
    let is_chance = (1..=super::PPM).contains(&entry.delivery_ppm);
    if !is_chance || score(price, entry.delivery_ppm) != entry.score {
        return Err(Cheat::NoSuchScore(entry.bidder));
    }
    if price > ceiling.min(PRICE_MAX) {
        return Err(Cheat::ListedAboveCeiling(entry.bidder));
    }
    Ok(())
}

fn check_own_entry(entry: &BidEntry, my_bid: Hash, my_price: Price) -> Result<(), Cheat> {
    let right = score(my_price, entry.delivery_ppm);
    if entry.bid != my_bid {
        Err(Cheat::OtherBid)
    } else if entry.score != right {
        Err(Cheat::WrongScore {
            listed: entry.score,
            right,
        })
    } else {
        Ok(())
    }
}

/// Checks the reason given to a bidder whose bid is not listed. Only the requester can know whether
/// a bid was late, from a used prefix, or from a distrusted peer.
fn check_turned_away(offer: &Offer, told: Standing, my_price: Price) -> Result<Checked, Cheat> {
    match told {
        Standing::AboveCeiling if my_price <= offer.ceiling.min(PRICE_MAX) => {
            Err(Cheat::NotAboveCeiling)
        }
        Standing::AboveCeiling | Standing::Late | Standing::SamePrefix | Standing::Distrusted => {
            Ok(Checked {
                standing: told,
                price: None,
            })
        }
        Standing::Won | Standing::TooDear | Standing::NotDrawn | Standing::SecondBid => {
            Err(Cheat::NotListed)
        }
    }
}
