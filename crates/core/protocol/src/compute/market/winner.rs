//! A worker that has won a seat in an auction.

use super::auction::{Device, Seat};
use pocketmesh_types::{PeerId, Prefix, Price};

/// A winner of an auction.
#[derive(Debug, Clone, Copy)]
pub struct Winner {
    pub(crate) worker: PeerId,
    /// The prefix of its address when it named its price. It may be away when it is hired.
    pub(crate) prefix: Option<Prefix>,
    pub(crate) ask: Price,
    pub(crate) price: Price,
    pub(crate) device: Device,
}

impl Winner {
    pub(super) fn of(seat: &Seat) -> Self {
        Self {
            worker: seat.bid.bidder,
            prefix: seat.bid.prefix,
            ask: seat.bid.ask,
            price: seat.price,
            device: seat.bid.device,
        }
    }
}
