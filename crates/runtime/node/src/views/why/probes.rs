//! The probes whose replies a request of the control API waits for.

use pocketmesh_types::PeerId;
use pocketmesh_wire::message::{Needs, Probe, ProbeReply};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// Matches replies to probes. A reply counts once, and only from the peer that was asked.
#[derive(Debug, Default)]
pub struct Probes {
    last_id: u64,
    waiting: BTreeMap<(PeerId, u64), oneshot::Sender<ProbeReply>>,
}

impl Probes {
    /// Returns a new probe, which the caller sends to `peer`.
    pub fn open(
        &mut self,
        peer: PeerId,
        needs: Option<Needs>,
        reply: oneshot::Sender<ProbeReply>,
    ) -> Probe {
        // Requests give up after seconds, so silent peers cannot make this grow.
        self.waiting.retain(|_, reply| !reply.is_closed());
        self.last_id += 1;
        let id = self.last_id;
        self.waiting.insert((peer, id), reply);
        Probe { id, needs }
    }

    /// Passes a reply on to its request.
    pub fn on_reply(&mut self, from: PeerId, reply: &ProbeReply) {
        if let Some(waiting) = self.waiting.remove(&(from, reply.id)) {
            // The request may have given up.
            let _ = waiting.send(*reply);
        }
    }
}
