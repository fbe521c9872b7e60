//! Counts and limits the bytes of all direct connections. specs/protocol/nat.md §4,
//! specs/protocol/device.md.
//!
//! Every stream of every protocol passes through here, so no kind of traffic can escape the owner's
//! limits. A relayed connection runs inside such a stream, and is not counted again.

mod circuit;
mod negotiation;
mod paced;
mod pacer;
mod pulse;
mod relayed;
mod scheduler;
mod stream;
mod transfers;

pub(crate) use circuit::Counted;
pub use paced::Paced;
pub(crate) use pulse::Pulse;
pub use relayed::{RelayDay, RelayLimits, RelayMeter};
pub(crate) use scheduler::{Prioritised, Priority};
pub(crate) use stream::{Carrier, Metered};
pub(crate) use transfers::Transfers;

use crate::uplink::Uplink;
use pacer::{Pacer, Queue};
use pulse::Pulses;
use std::sync::Arc;

/// Bytes since the start, without the headers of packets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    pub sent: u64,
    pub received: u64,
    /// The part of both that has stayed in the home network.
    pub at_home: u64,
}

/// What all streams of a peer share.
#[derive(Debug, Default)]
pub(crate) struct Meters {
    pub(crate) upload: Pacer,
    pub(crate) download: Pacer,
    pub(crate) relayed: RelayMeter,
    pub(crate) transfers: Arc<Transfers>,
    pub(crate) uplink: Arc<Uplink>,
    pub(crate) pulses: Arc<Pulses>,
}

impl Meters {
    /// Meters at zero, without limits.
    pub(crate) fn new(transfers: Arc<Transfers>) -> Arc<Self> {
        Arc::new(Self {
            transfers,
            ..Self::default()
        })
    }
}
