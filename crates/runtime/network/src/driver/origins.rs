//! Learns the address of a relayed peer from its relay. specs/protocol/nat.md §3.
//!
//! Only a relay sees the address behind it, and it may lie. [`Route::group`] decides whose word
//! counts for jobs. For limits, any relay's word can add a peer to a prefix that a neighbour has,
//! but never makes a new one.

use super::{Driver, questions::Heard};
use crate::{
    address,
    line::Window,
    peers::{Peer, Whereabouts},
};
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::Stream;
use pocketmesh_types::{PeerId, Prefix, Route};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::{sync::oneshot, time::timeout};

/// The session with a relayed peer waits this long for its relay's answer.
const ANSWER: Window = Window::new(Duration::from_secs(2), 3);
/// The other prefixes to which one relay can add peers, and whose limits a liar can use up.
const PREFIXES_PER_RELAY_MAX: usize = 3;
/// The latest circuits of a peer that its relay remembers.
const CIRCUITS_MAX: usize = 32;
/// The bytes of a prefix of IPv6.
const PREFIX_BYTES_MAX: u64 = 6;

impl Driver {
    /// Asks a relay where the other end of a new circuit is. In a closed mesh, owners are groups.
    pub(super) fn ask_origin(&mut self, relay: PeerId, peer: PeerId) {
        // A peer may come through several relays, and only the word of a bootstrap peer counts.
        let asked = self.peers.get(&peer).and_then(|entry| entry.origin.relay());
        if asked.is_some_and(|asked| self.is_bootstrap(asked) || !self.is_bootstrap(relay)) {
            return;
        }
        let Some(entry) = self.peers.get_mut(&peer).filter(|it| it.owner.is_none()) else {
            return;
        };
        entry.origin = Whereabouts::Asked(relay);
        let (reply, opened) = oneshot::channel();
        self.open(relay, self.names.origin(), reply);
        let asking = timeout(self.shared.line.time(ANSWER), async move {
            let mut stream = opened.await.ok()?.ok()?;
            stream.write_all(&peer.0).await.ok()?;
            stream.flush().await.ok()?;
            let mut bytes = Vec::new();
            stream
                .take(PREFIX_BYTES_MAX)
                .read_to_end(&mut bytes)
                .await
                .ok()?;
            let v4 = bytes[..].try_into().map(Prefix::V4);
            v4.or(bytes[..].try_into().map(Prefix::V6)).ok()
        });
        self.questions.tasks.spawn(async move {
            let prefix = asking.await.ok().flatten();
            Some(Heard::Origin {
                relay,
                peer,
                prefix,
            })
        });
    }

    pub(super) fn on_origin(&mut self, relay: PeerId, peer: PeerId, prefix: Option<Prefix>) {
        if let Some(entry) = self.peers.get_mut(&peer)
            && entry.origin == Whereabouts::Asked(relay)
        {
            entry.origin = prefix.map_or(Whereabouts::Unknown, |prefix| Whereabouts::At {
                relay,
                prefix,
            });
            self.advance(peer, Instant::now());
        }
    }

    /// We carry a circuit between these peers. Each may ask about the other.
    pub(super) fn on_carrying(&mut self, one: PeerId, other: PeerId) {
        for (peer, end) in [(one, other), (other, one)] {
            if let Some(entry) = self.peers.get_mut(&peer) {
                entry.circuit_ends.push_front(end);
                entry.circuit_ends.truncate(CIRCUITS_MAX);
            }
        }
    }

    /// Tells nothing new to a peer that can punch a hole, and nothing at all to a third one.
    pub(super) fn tell_origin(&mut self, asker: PeerId, mut stream: Stream) {
        if !self.questions.admits(asker) {
            return;
        }
        let ends = self
            .peers
            .get(&asker)
            .into_iter()
            .flat_map(|it| &it.circuit_ends);
        let known: BTreeMap<PeerId, Prefix> = ends
            .filter_map(|end| Some((*end, self.peers.get(end)?.direct_prefix()?)))
            .collect();
        let telling = timeout(self.shared.line.time(ANSWER), async move {
            let mut peer = PeerId([0; 32]);
            stream.read_exact(&mut peer.0).await.ok()?;
            match known.get(&peer)? {
                Prefix::V4(bytes) => stream.write_all(bytes).await.ok()?,
                Prefix::V6(bytes) => stream.write_all(bytes).await.ok()?,
                Prefix::Owner(_) => {}
            }
            stream.close().await.ok()
        });
        self.questions.tasks.spawn(async move {
            // Without an answer, the peer's address stays unverified.
            let _ = telling.await;
            None
        });
    }

    /// Whether the user has named this peer, or its very address. Its prefix would not do, because
    /// anybody can rent a server there.
    pub(super) fn is_bootstrap(&self, peer: PeerId) -> bool {
        let entry = self.peers.get(&peer);
        let links = entry.into_iter().flat_map(|entry| entry.links.values());
        let ips = Vec::from_iter(links.filter_map(|link| address::direct_ip(&link.address)));
        let mut named = self.bootstrap_peers.iter();
        named.any(|bootstrap_peer| bootstrap_peer.names(peer, &ips))
    }

    /// What shows the address of a peer whose session begins.
    pub(super) fn route_to(&self, peer: PeerId) -> Option<Route> {
        let entry = self.peers.get(&peer)?;
        let (_, link) = entry.best_link()?;
        let seen = entry.owner.or(entry.direct_prefix());
        if seen.is_some() || !link.is_relayed() {
            return Some(Route::Direct(seen));
        }
        let asked = entry.origin.relay();
        Some(Route::Relayed {
            relay: link.prefix,
            is_bootstrap: asked.is_some_and(|relay| self.is_bootstrap(relay)),
            reported: entry.origin.prefix(),
        })
    }

    /// The prefix whose limits it shares: that of a neighbour at the same address, if any.
    pub(super) fn shared_prefix(&self, peer: PeerId) -> Option<Prefix> {
        let entry = self.peers.get(&peer)?;
        let own = entry.group();
        let Some(address) = address_of(entry).filter(|_| entry.owner.is_none()) else {
            return own;
        };
        let live = || self.peers.values().filter(|other| other.is_live());
        let housemate = live().find(|other| address_of(other) == Some(address));
        let joined = housemate.and_then(|other| other.session_prefix).or(own);
        let same_way = live().filter(|other| other.group() == own);
        let mut prefixes = BTreeSet::from_iter(same_way.map(|other| other.session_prefix));
        prefixes.insert(joined);
        prefixes.remove(&own);
        if prefixes.len() <= PREFIXES_PER_RELAY_MAX {
            joined
        } else {
            own
        }
    }
}

fn address_of(entry: &Peer) -> Option<Prefix> {
    entry.direct_prefix().or(entry.origin.prefix())
}
