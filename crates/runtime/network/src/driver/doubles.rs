//! Tells two devices that they have the same identity. specs/protocol/offers.md §5.
//!
//! Neither of them can see that, but a neighbour of both can: each process announces a protocol
//! with a random name, and so the neighbour finds two such names on the connections of one peer.

use super::{Driver, Finished};
use crate::identity;
use libp2p::{StreamProtocol, swarm::ConnectionId};
use pocketmesh_types::PeerId;
use tokio::sync::oneshot;

impl Driver {
    /// A peer has announced its protocols on one connection. If another process has done so in the
    /// same name, we tell that one first.
    pub(super) fn look_for_double(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        protocols: &[StreamProtocol],
    ) {
        let instance = protocols.iter().find(|name| self.names.is_instance(name));
        let Some(links) = self.peers.get_mut(&peer).map(|entry| &mut entry.links) else {
            return;
        };
        if let Some(link) = links.get_mut(&connection) {
            link.instance = instance.cloned();
        }
        let mut announced = links.iter().filter(|(_, link)| link.instance.is_some());
        let other = announced.find(|(_, link)| link.instance.as_ref() != instance);
        if let Some((&other, _)) = other {
            self.tell_double(peer, other, Some(connection));
        }
    }

    /// Tells the process behind a connection that it has a double, by opening a stream of its own
    /// protocol. The `next` one is told only if this one answers: otherwise the peer has merely
    /// restarted, and its old connection is not closed yet.
    pub(super) fn tell_double(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        next: Option<ConnectionId>,
    ) {
        let entry = self.peers.get(&peer);
        let link = entry.and_then(|entry| entry.links.get(&connection));
        let Some(protocol) = link.and_then(|link| link.instance.clone()) else {
            return;
        };
        let (reply, outcome) = oneshot::channel();
        let streams = &mut self.swarm.behaviour_mut().streams;
        streams.open(identity::libp2p_of(peer), connection, protocol, reply);
        self.tasks.spawn(async move {
            let has_answered = matches!(outcome.await, Ok(Ok(_)));
            Finished::ToldDouble(peer, next.filter(|_| has_answered))
        });
    }
}
