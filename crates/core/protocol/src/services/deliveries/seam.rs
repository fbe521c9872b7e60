//! The inputs of deliveries in single lots.

use crate::settlement::Agreement;

/// Units that have gone from a payee to its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lot {
    pub agreement: Agreement,
    pub units: u64,
    /// In nano-credits for each unit.
    pub price: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// The client has, or may have, received it.
    Delivered(Lot),
    /// This peer has received it, and pays even if the payee is away by now.
    Received(Lot),
}

nest!(Deliveries: Input);
