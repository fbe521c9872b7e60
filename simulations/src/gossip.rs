//! Gossip: how offers and notices reach the part of the mesh that they are for.

use crate::{
    engine::{SECOND, network::Flight},
    links, overlay,
    plant::Plant,
    seen::Observation,
    world::World,
};
use pocketmesh_types::OfferId;
use pocketmesh_wire::{Message, Verified, envelope};

/// What an envelope with a signature and GossipSub's frame add to a body.
const FRAME_BYTES: usize = 170;
/// How many requests of a look-up run in parallel: Kademlia's α.
const PARALLEL_REQUESTS: u64 = 3;
/// How many bits nearer to a key each round of a look-up gets. Every peer knows twenty peers in
/// every part of the key space, as seen from its own position.
const BITS_PER_ROUND: u64 = 4;
/// The size of one look-up request and its answer, which names twenty peers with their addresses.
/// Guess.
const REQUEST_BYTES: u64 = 2_000;
/// How many subscribers a publisher connects to if it is not subscribed to the topic.
const ENTRY_POINTS: u64 = 3;

impl World {
    /// Publishes a gossip message: the topic's subscribers receive it one after the other.
    pub(crate) fn gossip(&mut self, from: u32, message: Message, near: OfferId, depth: u8) {
        self.observe(&Observation::Published {
            from,
            message: &message,
        });
        let is_lost = self.plant == Some(Plant::OffersLost)
            && self.core.now > 15 * SECOND
            && matches!(message, Message::Offer(_));
        // A peer without connections reaches nobody.
        if is_lost || self.core.host(from).links.is_empty() {
            return;
        }
        let audience = self.key_space.near(near.0.to_u64(), depth);
        let Some(found) = self.find_subscriber(from, &audience, depth) else {
            return;
        };
        let arrivals =
            overlay::draw_arrivals(&self.overlay.gossip, &audience, from, &mut self.rng.gossip);
        let bytes = (message.encode_body().len() + FRAME_BYTES) as u32;
        let queued = self.send_up(from, bytes.into());
        let message = Verified {
            signer: self.core.host(from).id,
            id: envelope::id(&message),
            content: message,
            attached: Vec::new(),
        };
        self.core.spread(Box::new(Flight {
            message,
            bytes,
            depth,
            published_at: self.core.now + found + queued,
            arrivals: arrivals.into_iter(),
        }));
    }

    /// How long it takes until a publisher knows a subscriber; `None` if it finds none. It may be
    /// one itself, or be connected to one. Otherwise it looks some up and connects to them.
    fn find_subscriber(&mut self, from: u32, audience: &[u32], depth: u8) -> Option<u64> {
        let knows = |peer: &u32| *peer == from || self.core.host(from).link(*peer).is_some();
        if audience.iter().any(knows) {
            return Some(0);
        }
        let lookup = self.overlay.lookup;
        let rng = &mut self.rng.gossip;
        // Down to this depth, a peer's own routing table contains subscribers.
        let rounds = (u64::from(depth).saturating_sub(BITS_PER_ROUND)).div_ceil(BITS_PER_ROUND);
        debug_assert!(
            rounds <= u64::from(lookup.rounds_max),
            "no look-up takes more rounds than `rounds_max`"
        );
        self.meter.on_overhead(
            rounds * PARALLEL_REQUESTS * REQUEST_BYTES + ENTRY_POINTS * links::CONNECT_BYTES,
        );
        let trip = 2 * links::latency(&self.links, rng);
        let found = rounds == 0 || rng.chance(lookup.success_min);
        found.then(|| rounds * trip + links::connecting(&self.links, rng))
    }
}
