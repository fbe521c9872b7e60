//! Evicts inbound peers. Inbound slots are few and anybody can take one, so a peer that was of no
//! use loses its slot when they run out. specs/network.md §6.

use super::Driver;
use crate::{identity, peers::Peer};
use pocketmesh_types::{Direction, PeerId, Prefix};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// One in this many inbound slots is kept free for newcomers.
const FREE_SHARE: usize = 16;

impl Driver {
    /// Notes that these peers are of use now.
    pub(super) fn note_use(&mut self, peers: impl IntoIterator<Item = PeerId>) {
        let now = Instant::now();
        for peer in peers {
            if let Some(entry) = self.peers.get_mut(&peer) {
                entry.useful_at = now;
            }
        }
    }

    /// Disconnects one useless inbound peer if few inbound slots are left.
    ///
    /// An attacker can open many connections, but mostly from few prefixes. So the victim comes
    /// from the prefix with the most inbound peers, and among those it is the one whose last use is
    /// the longest ago. Our nearest neighbours in the hash table always stay: without them nobody
    /// finds us.
    pub(super) fn evict_useless(&mut self, now: Instant) {
        let slots = self.config.limits.inbound() as usize;
        let links = self.peers.values().flat_map(|entry| entry.links.values());
        let taken = links
            .filter(|link| link.direction == Direction::Inbound)
            .count();
        if taken + (slots / FREE_SHARE).max(1) <= slots {
            return;
        }
        let neighbours = self.swarm.behaviour_mut().kademlia.neighbours();
        let inbound = || self.peers.iter().filter(|(_, entry)| !entry.is_outbound());
        let mut per_prefix: BTreeMap<Option<Prefix>, usize> = BTreeMap::new();
        for (_, entry) in inbound() {
            *per_prefix.entry(prefix(entry)).or_default() += 1;
        }
        let unused_for = |entry: &Peer| now.saturating_duration_since(entry.useful_at);
        let evictable = inbound().filter(|(peer, entry)| {
            unused_for(entry) >= self.config.limits.evictable_after
                && !neighbours.contains(&identity::libp2p_of(**peer))
        });
        let victim = evictable
            .max_by_key(|(_, entry)| (per_prefix.get(&prefix(entry)), unused_for(entry)))
            .map(|(peer, _)| *peer);
        if let Some(peer) = victim {
            tracing::debug!(%peer, "evicting an unused inbound connection");
            self.disconnect(peer, Duration::ZERO);
        }
    }
}

fn prefix(entry: &Peer) -> Option<Prefix> {
    entry.best_link()?.1.prefix
}
