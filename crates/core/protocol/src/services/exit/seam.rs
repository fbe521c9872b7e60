//! The inputs and the effect of exits.

use pocketmesh_types::{PeerId, PerGib};

/// Bytes from the internet since the last such input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    Sent {
        client: PeerId,
        bytes: u64,
        price: PerGib,
    },
    Read {
        exit: PeerId,
        bytes: u64,
        price: PerGib,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// A client has paid for these bytes, with credit that we accept.
    Paid { client: PeerId, bytes: u64 },
}

nest!(Exit: Input);
