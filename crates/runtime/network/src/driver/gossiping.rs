//! Publishes and receives gossip, and reports verdicts on it to GossipSub.

use super::Driver;
use crate::{
    event::{Event, GossipToken},
    gossip::UnsentMessage,
    identity,
    line::Window,
    position::Position,
};
use libp2p::{
    Multiaddr,
    core::ConnectedPoint,
    gossipsub::{self, MessageAcceptance, PublishError},
    swarm::{ConnectionId, FromSwarm, NetworkBehaviour, behaviour::ConnectionEstablished},
};
use pocketmesh_types::{Acceptance, PeerId};
use std::time::{Duration, Instant};

/// A message at depth > 0 is published once this many subscribers of its topic are connected. A
/// single one could withhold it from everybody else.
const SUBSCRIBERS_WANTED: usize = 3;
/// Dials made per message to find subscribers.
const DIALS_MAX: usize = 3 * SUBSCRIBERS_WANTED;
/// After this time we publish to whatever subscribers there are.
const SEARCH: Window = Window::new(Duration::from_secs(3), 8);

impl Driver {
    /// Gossips a message to the peers around `key`. If we know too few subscribers of its topic, we
    /// connect to some first.
    pub(super) fn publish(&mut self, key: &[u8; 32], depth: u8, bytes: Vec<u8>) {
        let until = (depth > 0).then(|| Instant::now() + self.shared.line.time(SEARCH));
        let unsent = UnsentMessage {
            position: Position::of_key(key),
            depth,
            bytes,
            until,
            dialled: 0,
        };
        let Some(unsent) = self.try_publish(unsent, Instant::now()) else {
            return;
        };
        self.unsent.keep(unsent);
        if depth > 0 {
            let kademlia = &mut self.swarm.behaviour_mut().kademlia;
            let known = kademlia.subscribers(key, depth);
            if known.len() < SUBSCRIBERS_WANTED {
                kademlia.look_up(key);
            }
            known
                .iter()
                .filter_map(identity::ours_of)
                .for_each(|peer| self.try_subscriber(peer, Vec::new()));
        }
    }

    /// Publishes a message if enough subscribers are connected or its search has timed out. Returns
    /// the message if it must wait.
    fn try_publish(&mut self, unsent: UnsentMessage, now: Instant) -> Option<UnsentMessage> {
        let topic = self.names.offers(&unsent.position, unsent.depth);
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        let enough = if unsent.until.is_some_and(|until| until > now) {
            SUBSCRIBERS_WANTED
        } else {
            1
        };
        let hash = topic.hash();
        if gossip
            .all_peers()
            .filter(|(_, topics)| topics.contains(&&hash))
            .take(enough)
            .count()
            < enough
        {
            // Without any subscriber until the end of the search, the message is dropped: the
            // requester's next offer uses a smaller depth.
            let timed_out = unsent.until.is_some_and(|until| until <= now);
            if timed_out {
                tracing::debug!(
                    depth = unsent.depth,
                    "dropped a message: no subscriber was found"
                );
            }
            return (!timed_out).then_some(unsent);
        }
        match gossip.publish(topic, unsent.bytes.clone()) {
            Ok(_) | Err(PublishError::Duplicate) => None,
            Err(PublishError::NoPeersSubscribedToTopic) => Some(unsent),
            Err(error) => {
                tracing::warn!(%error, "failed to gossip a message");
                None
            }
        }
    }

    /// Publishes the messages whose search has timed out or has found enough subscribers.
    pub(super) fn publish_unsent(&mut self, now: Instant) {
        for unsent in self.unsent.take() {
            if let Some(unsent) = self.try_publish(unsent, now) {
                self.unsent.keep(unsent);
            }
        }
    }

    /// Connects to a peer if it must subscribe to the topic of a message that still looks for
    /// subscribers.
    pub(super) fn try_subscriber(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        let position = Position::of_peer(identity::libp2p_of(peer));
        let fits = |unsent: &&mut UnsentMessage| {
            unsent.dialled < DIALS_MAX && unsent.position.common_bits(&position) >= unsent.depth
        };
        let wanted = self
            .unsent
            .searching()
            .filter(fits)
            .map(|unsent| unsent.dialled += 1)
            .count();
        if wanted > 0 {
            self.reach(peer, addresses);
        }
    }

    /// The server that shares most topics with a frugal peer. Its few other neighbours may share
    /// none on which a large mesh publishes.
    pub(super) fn source_of_offers(&self) -> Option<PeerId> {
        if !self.config.frugal {
            return None;
        }
        let me = Position::of_peer(*self.swarm.local_peer_id());
        let servers = self.peers.iter().filter(|(_, entry)| entry.roles.is_server);
        servers
            .map(|(peer, _)| *peer)
            .max_by_key(|peer| me.common_bits(&Position::of_peer(identity::libp2p_of(*peer))))
    }

    /// One of several connections with a peer has closed.
    ///
    /// GossipSub sends its subscriptions only when a peer first connects. But a peer that has moved
    /// or restarted has forgotten them, while we still held its dead connection. So we tell
    /// GossipSub that the peer is new. Without our subscriptions, it would never send us an offer.
    pub(super) fn repeat_subscriptions(
        &mut self,
        peer_id: libp2p::PeerId,
        connection_id: ConnectionId,
    ) {
        // Without an address, so that the score's list of addresses stays right.
        let endpoint = &ConnectedPoint::Listener {
            local_addr: Multiaddr::empty(),
            send_back_addr: Multiaddr::empty(),
        };
        let first = ConnectionEstablished {
            peer_id,
            connection_id,
            endpoint,
            failed_addresses: &[],
            other_established: 0,
        };
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        gossip.on_swarm_event(FromSwarm::ConnectionEstablished(first));
    }

    pub(super) fn report(&mut self, token: &GossipToken, acceptance: Acceptance) {
        let answer = match acceptance {
            Acceptance::Accept => MessageAcceptance::Accept,
            Acceptance::Ignore => MessageAcceptance::Ignore,
            Acceptance::Reject => MessageAcceptance::Reject,
        };
        match (acceptance, identity::ours_of(&token.source)) {
            (Acceptance::Accept, Some(peer)) => self.note_use([peer]),
            (Acceptance::Reject, Some(peer)) => {
                self.warn_once(peer, "a neighbour sent invalid gossip", &"its score falls");
            }
            _ => {}
        }
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        if !gossip.report_message_validation_result(&token.id, &token.source, answer) {
            tracing::debug!(id = %token.id, "the verdict on a message came too late");
        }
    }

    pub(super) fn on_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message {
                propagation_source,
                message_id,
                message,
            } => {
                self.on_message(
                    GossipToken {
                        id: message_id,
                        source: propagation_source,
                    },
                    message,
                );
            }
            gossipsub::Event::Subscribed { .. } => self.publish_unsent(Instant::now()),
            _ => {}
        }
    }

    fn on_message(&mut self, token: GossipToken, message: gossipsub::Message) {
        let depth = self.topics.get(&message.topic).copied();
        let (Some(source), Some(depth)) = (identity::ours_of(&token.source), depth) else {
            return self.report(&token, Acceptance::Ignore);
        };
        let event = Event::Gossip {
            token: token.clone(),
            source,
            depth,
            bytes: message.data,
        };
        if self.events.notify(event).is_err() {
            self.report(&token, Acceptance::Ignore);
        }
    }
}
