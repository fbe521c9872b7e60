//! Takes the streams on which members of the fleet hand over jobs, and ask about them.

use super::{StreamHandler, slots::Slots};
use crate::control::custody::Custodian;
use pocketmesh_network::Stream;
use pocketmesh_types::PeerId;
use std::sync::{Arc, OnceLock};

pub const PROTOCOL: &str = "custody";
/// As many as a command opens at once for the files of a job.
const STREAMS_PER_PEER_MAX: usize = 64;

/// The control API answers, and that is made after the services.
pub type Desk = Arc<OnceLock<Arc<Custodian>>>;

pub struct Inbox {
    desk: Desk,
    slots: Slots,
}

impl Inbox {
    pub fn new(desk: Desk) -> Self {
        Self {
            desk,
            slots: Slots::new(STREAMS_PER_PEER_MAX),
        }
    }
}

impl StreamHandler for Inbox {
    fn protocol() -> &'static str {
        PROTOCOL
    }

    fn accept(&mut self, peer: PeerId, stream: Stream) {
        if let Some(custodian) = self.desk.get() {
            self.slots
                .spawn(peer, Arc::clone(custodian).serve(peer, stream));
        }
    }
}
