//! Turns inbound peers away. Inbound slots are few and anybody can take one. When they run out, a
//! peer loses its slot if it was of no use, or if its prefix has too many.
//! specs/protocol/network.md §6.

use super::{Driver, connections::REJECTION_GRACE};
use crate::{
    dial::DialError,
    identity,
    peers::{Peer, Phase},
};
use pocketmesh_types::{Direction, PeerId, Prefix};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// One in this many inbound slots is kept free for newcomers.
const FREE_SHARE: usize = 16;
/// A peer that has turned us away is not dialled for this long.
const TURNED_AWAY_PAUSE: Duration = Duration::from_secs(30);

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

    /// Tells a new caller that its prefix has too many connections, and then disconnects it.
    pub(super) fn turn_away(&mut self, peer: PeerId, now: Instant) {
        self.open(peer, self.names.crowded(), oneshot::channel().0);
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.phase = Phase::Rejected {
                at: now + REJECTION_GRACE,
            };
        }
    }

    /// A peer that we have dialled turns us away.
    pub(super) fn on_turned_away(&mut self, peer: PeerId, reason: DialError) {
        let Some(entry) = self.peers.get_mut(&peer).filter(|it| it.is_outbound()) else {
            return;
        };
        entry.dial_error = reason.clone();
        self.warn_once(peer, "a peer has turned us away", &reason);
        self.shared.fail(reason);
        self.disconnect(peer, TURNED_AWAY_PAUSE, "it has turned us away");
        for bootstrap_peer in &mut self.bootstrap_peers {
            if bootstrap_peer.peer == Some(peer) {
                bootstrap_peer.postpone(Instant::now() + TURNED_AWAY_PAUSE);
            }
        }
    }

    /// The members of a closed mesh have changed.
    pub(super) fn expel_outsiders(&mut self) {
        let door = &self.shared.door;
        let outsiders = self.peers.keys().filter(|peer| !door.admits(peer));
        for peer in Vec::from_iter(outsiders.copied()) {
            self.expel(peer);
        }
    }

    pub(super) fn expel(&mut self, peer: PeerId) {
        self.discovery.forget(&peer);
        let kademlia = &mut self.swarm.behaviour_mut().kademlia;
        kademlia.remove(&identity::libp2p_of(peer));
        self.disconnect(peer, TURNED_AWAY_PAUSE, "it is no member");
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
            *per_prefix.entry(entry.group()).or_default() += 1;
        }
        let unused_for = |entry: &Peer| now.saturating_duration_since(entry.useful_at);
        let evictable = inbound().filter(|(peer, entry)| {
            let limits = &self.config.limits;
            let is_surplus = entry.group().is_some()
                && per_prefix[&entry.group()] > limits.connections_per_prefix;
            (is_surplus || unused_for(entry) >= limits.evictable_after)
                && !entry.is_kept()
                && !neighbours.contains(&identity::libp2p_of(**peer))
        });
        let victim = evictable
            .max_by_key(|(_, entry)| (per_prefix.get(&entry.group()), unused_for(entry)))
            .map(|(peer, _)| *peer);
        if let Some(peer) = victim {
            self.disconnect(peer, Duration::ZERO, "unused, and inbound slots are scarce");
        }
    }
}
