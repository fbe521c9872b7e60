//! Finds dead connections, and whether our own line is the cause. specs/protocol/nat.md §5.

use super::{Driver, Finished};
use crate::{
    address::{Socket, Transport},
    connectivity::Event,
    identity,
    line::Window,
    liveness::Step,
    peers::{Link, Peer},
};
use futures::FutureExt;
use libp2p::swarm::ConnectionId;
use pocketmesh_types::PeerId;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Time for a sign of life if the connection is probably dead.
const DOUBT: Window = Window::new(Duration::from_secs(4), 2);
/// The same if silence is the only evidence that we would get of a new address.
const BRIEF: Window = Window::new(Duration::from_secs(5), 2);
/// The same otherwise: a public peer resets TCP from a new address, and a relay ends its circuits.
const PATIENT: Window = Window::new(Duration::from_secs(20), 2);
/// A relay's buffers hide a slow receiver from the sender. So during a transfer, both ends of a
/// circuit send something this often.
const CIRCUIT_KEEP_ALIVE: Duration = Duration::from_secs(3);
/// The neighbours that are probed when another one falls silent, relays first.
const WITNESSES: usize = 3;

impl Driver {
    /// Probes the connections that were used and have fallen silent, and closes the dead ones.
    pub(super) fn watch_connections(&mut self, now: Instant) {
        let mut steps = Vec::new();
        for (&peer, entry) in &mut self.peers {
            let has_transferred =
                entry.note_transferred(self.shared.meters.transfers.bytes(peer), now);
            let is_used = entry.take_messages() || has_transferred;
            let round_trip = entry.round_trip.unwrap_or_default();
            // Only a new connection tells a peer its new address, which it needs to punch holes.
            let may_renew = entry.is_client || !entry.is_transferring(now);
            for (&connection, link) in entry.links.iter_mut().filter(|(_, it)| it.is_identified) {
                if is_used {
                    link.liveness.on_use();
                }
                let silence = link.listen();
                let step = if may_renew && link.pulse.has_moved() {
                    Some(Step::Close)
                } else {
                    let owes_sign = has_transferred
                        && link.is_relayed()
                        && link.probed + CIRCUIT_KEEP_ALIVE <= now;
                    link.liveness
                        .step(now, silence, round_trip)
                        .or(owes_sign.then_some(Step::Probe))
                };
                steps.extend(step.map(|step| (peer, connection, step)));
            }
        }
        for (peer, connection, step) in steps {
            match step {
                Step::Probe => self.probe(peer, connection),
                Step::Investigate => self.investigate(peer, now),
                Step::Close => self.abandon(peer, connection),
            }
        }
    }

    /// Tells handles who does not answer.
    pub(super) fn report_silent(&mut self, now: Instant) {
        let transfers = &self.shared.meters.transfers;
        transfers.retain(|peer| self.peers.contains_key(peer));
        let silent = self.peers.iter().filter(|(_, entry)| entry.is_silent(now));
        self.shared.outages.lock().silent = silent.map(|(peer, _)| *peer).collect();
    }

    /// Whether a transfer, a probe or a lost peer needs frequent ticks.
    pub(super) fn is_watchful(&self) -> bool {
        let now = Instant::now();
        self.connectivity.is_redialling()
            || self.peers.values().any(|entry| {
                entry.is_transferring(now)
                    || entry.links.values().any(|link| link.liveness.is_probing())
            })
    }

    /// Probes the connections with a peer, except one that has just proved itself.
    pub(super) fn doubt(&mut self, peer: PeerId, except: Option<ConnectionId>) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let mut doubted = Vec::new();
        for (&connection, link) in &mut entry.links {
            link.listen();
            if Some(connection) != except && link.is_identified && !link.is_in_doubt {
                link.is_in_doubt = true;
                doubted.push(connection);
            }
        }
        for connection in doubted {
            self.probe(peer, connection);
        }
    }

    /// Has a peer probed as if it were busy. A relay that has lost its power closes no connection.
    pub(super) fn suspect(&mut self, peer: PeerId) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry
                .links
                .values_mut()
                .for_each(|link| link.liveness.on_use());
        }
    }

    /// A peer is silent. If our router has a new address, our relays are cut off too.
    fn investigate(&mut self, silent: PeerId, now: Instant) {
        tracing::debug!(peer = %silent, "a probe is overdue");
        if self.peers.get(&silent).and_then(Peer::prefix).is_none() {
            return;
        }
        self.connectivity.note(now, Event::Overdue);
        let relays = self.relays_in_use(|relay| !relay.roles.is_home);
        let mut witnesses = self.mixed(|peer, entry| peer != silent && entry.prefix().is_some());
        witnesses.sort_by_key(|peer| !relays.contains(peer));
        for witness in witnesses.into_iter().take(WITNESSES) {
            self.suspect(witness);
        }
    }

    /// Proposes a protocol that nobody speaks, so that the peer sends a refusal.
    fn probe(&mut self, peer: PeerId, connection: ConnectionId) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let Some(link) = entry.links.get_mut(&connection) else {
            return;
        };
        let patience = patience(link).at(entry.round_trip.unwrap_or_default());
        link.probed = Instant::now();
        link.liveness.on_probe(link.probed, patience);
        let (reply, outcome) = oneshot::channel();
        let protocol = self.names.protocol("probe/1");
        let streams = &mut self.swarm.behaviour_mut().streams;
        streams.open(identity::libp2p_of(peer), connection, protocol, reply);
        self.tasks
            .spawn(outcome.map(move |_| Finished::Probed(peer, connection)));
    }

    /// Ends a doubt without waiting for the next tick.
    pub(super) fn on_probed(&mut self, peer: PeerId, connection: ConnectionId) {
        if let Some(link) = self.link_mut(&peer, connection) {
            link.listen();
        }
    }

    fn abandon(&mut self, peer: PeerId, connection: ConnectionId) {
        tracing::debug!(%peer, "closing a connection that is silent or has moved");
        self.swarm.close_connection(connection);
        // The swarm reports the end only after it has waited for the peer once more.
        self.on_closed(&identity::libp2p_of(peer), connection);
    }
}

fn patience(link: &Link) -> Window {
    let is_quic = Socket::of(&link.address).is_some_and(|at| at.transport == Transport::Quic);
    if link.is_in_doubt {
        DOUBT
    } else if link.prefix.is_some() && !link.is_relayed() && (is_quic || link.is_punched()) {
        BRIEF
    } else {
        PATIENT
    }
}
