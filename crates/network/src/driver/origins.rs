//! Keeps the peers of one address in one group, whether they connect directly or through a relay.
//! specs/protocol/nat.md §3.
//!
//! Only a relay sees the address behind it. Its word can add a peer to a group that exists, but
//! never makes a new one: a relay that lies could otherwise pass for any number of owners.

use super::{Driver, questions::Heard};
use crate::{
    line::Window,
    peers::{Peer, Whereabouts},
};
use futures::{AsyncReadExt, AsyncWriteExt};
use libp2p::Stream;
use pocketmesh_types::{PeerId, Prefix};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use tokio::{sync::oneshot, time::timeout};

/// The session with a relayed peer waits this long for its relay's answer.
const ANSWER: Window = Window::new(Duration::from_secs(2), 3);
/// The other groups to which one relay can add peers. A liar gets no more lots than that.
const GROUPS_PER_RELAY_MAX: usize = 3;
/// The latest circuits of a peer that its relay remembers.
const CIRCUITS_MAX: usize = 32;
/// The bytes of a prefix of IPv6.
const PREFIX_BYTES_MAX: u64 = 6;

impl Driver {
    /// Asks a relay where the other end of a new circuit is. In a closed mesh, owners are groups.
    pub(super) fn ask_origin(&mut self, relay: PeerId, peer: PeerId) {
        let entry = self.peers.get_mut(&peer);
        let Some(entry) =
            entry.filter(|it| it.owner.is_none() && it.origin == Whereabouts::Unknown)
        else {
            return;
        };
        entry.origin = Whereabouts::Asked;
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
        self.questions
            .tasks
            .spawn(async move { Some(Heard::Origin(peer, asking.await.ok().flatten())) });
    }

    pub(super) fn on_origin(&mut self, peer: PeerId, prefix: Option<Prefix>) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.origin = prefix.map_or(Whereabouts::Unknown, Whereabouts::At);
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
            // Without an answer, the peer counts as a part of its relay.
            let _ = telling.await;
            None
        });
    }

    /// The group of a peer whose session begins: that of a neighbour at the same address, if any.
    pub(super) fn group_of(&self, peer: PeerId) -> Option<Prefix> {
        let entry = self.peers.get(&peer)?;
        let own = entry.group();
        let Some(address) = address_of(entry).filter(|_| entry.owner.is_none()) else {
            return own;
        };
        let live = || self.peers.values().filter(|other| other.is_live());
        let housemate = live().find(|other| address_of(other) == Some(address));
        let joined = housemate.and_then(|other| other.session_group).or(own);
        let same_way = live().filter(|other| other.group() == own);
        let mut groups = BTreeSet::from_iter(same_way.map(|other| other.session_group));
        groups.insert(joined);
        groups.remove(&own);
        if groups.len() <= GROUPS_PER_RELAY_MAX {
            joined
        } else {
            own
        }
    }
}

fn address_of(entry: &Peer) -> Option<Prefix> {
    entry.direct_prefix().or(match entry.origin {
        Whereabouts::At(prefix) => Some(prefix),
        Whereabouts::Unknown | Whereabouts::Asked => None,
    })
}
