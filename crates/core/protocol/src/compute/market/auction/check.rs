//! How a bidder checks the answer to its bid: it recomputes its price, and names the lie if there
//! is one.
//!
//! specs/protocol/auction.md §6 lists what cannot be recomputed. Nothing here relies on that.
//! Nothing here punishes a requester either: the caller decides what a lie costs it.

use super::{PRICE_MAX, nonce_hash, price_among, score};
use alloc::vec::Vec;
use pocketmesh_types::{Hash, PeerId, Price};
use pocketmesh_wire::message::{Closing, Offer, Standing};

/// A lie of the requester, as the bidder found it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Cheat {
    #[error("the disclosed nonce is not the one that the offer promised")]
    OtherNonce,
    #[error("the requester says that our bid counted, but does not disclose its price")]
    NoPricing,
    #[error("the bid that was priced is not the one that we sent")]
    OtherBid,
    #[error("our bid is listed with score {listed}; its price and delivery rate give {right}")]
    WrongScore { listed: u64, right: u64 },
    #[error("our bid was refused as too dear, but the disclosed scores give a price of {}", .0.0)]
    NotTooDear(Price),
    #[error("our bid was refused as above the ceiling, but it is not")]
    NotAboveCeiling,
}

/// Checks the answer to the bid `my_bid`, which asked this price. Returns the least that a
/// lease has to pay. The caller has found the offer by `closing.offer`.
pub fn check(offer: &Offer, closing: &Closing, my_bid: Hash, ask: Price) -> Result<Price, Cheat> {
    if nonce_hash(&closing.nonce) != offer.nonce_hash {
        return Err(Cheat::OtherNonce);
    }
    match closing.standing {
        Standing::AboveCeiling if ask <= offer.ceiling.min(PRICE_MAX) => {
            return Err(Cheat::NotAboveCeiling);
        }
        // Only the requester can know whether the other reasons apply.
        Standing::AboveCeiling | Standing::Late | Standing::Distrusted => {
            return Ok(ask);
        }
        Standing::Won | Standing::TooDear | Standing::NotDrawn | Standing::SecondBid => {}
    }
    let pricing = closing.pricing.as_ref().ok_or(Cheat::NoPricing)?;
    let (listed, right) = (pricing.score, score(ask, pricing.delivery_ppm));
    if pricing.bid != my_bid {
        return Err(Cheat::OtherBid);
    }
    if listed != right {
        return Err(Cheat::WrongScore { listed, right });
    }
    let price = price_among(&pricing.others, pricing.delivery_ppm, offer.ceiling);
    if closing.standing == Standing::TooDear && ask <= price {
        return Err(Cheat::NotTooDear(price));
    }
    Ok(price.max(ask))
}

/// Other winners than `me`. They need the job's program too, and share what they already have of
/// it.
pub fn co_fetchers(closing: &Closing, me: &PeerId) -> Vec<PeerId> {
    let winners = closing.pricing.iter().flat_map(|pricing| &pricing.winners);
    winners.filter(|&peer| peer != me).copied().collect()
}
