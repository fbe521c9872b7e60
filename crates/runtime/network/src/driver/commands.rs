//! Carries out the commands that come from [`Handle`](crate::Handle).

use super::{
    Driver,
    dials::{Awaited, Origin},
};
use crate::{
    config::Participation,
    connectivity::Event,
    handle::{Command, DisconnectReason, PeerInfo},
    identity,
    peers::{Peer, Phase},
};
use libp2p::{Multiaddr, gossipsub::IdentTopic};
use pocketmesh_types::{PeerId, Via};
use std::time::{Duration, Instant};

/// A peer that the caller disconnected is not dialled for this long.
const DISCONNECT_PAUSE: Duration = Duration::from_secs(60);

impl Driver {
    pub(super) fn on_command(&mut self, command: Command) {
        match command {
            Command::Publish { key, depth, bytes } => self.publish(&key, depth, bytes),
            Command::Reach { peer, contacts } => {
                let mut addresses: Vec<_> = contacts
                    .into_iter()
                    .filter_map(|contact| Multiaddr::try_from(contact).ok())
                    .collect();
                // Nothing tells us the addresses of a peer on mobile data that we have never met.
                if addresses.is_empty() {
                    addresses.extend_from_slice(self.discovery.addresses_of(&peer));
                    addresses.extend(self.likely_circuits(peer));
                }
                self.reach(peer, addresses);
            }
            Command::Reached { peer, reply } => {
                let since = Instant::now();
                self.awaited.push(Awaited { peer, since, reply });
                self.report_reached();
            }
            Command::MeshSize { reply } => {
                let _ = reply.send(self.other_peers());
            }
            Command::Survey { reply } => self.survey(reply),
            Command::Report { token, acceptance } => self.report(&token, acceptance),
            Command::Dial { address, reply } => self.dial(Origin::User(reply), address),
            Command::AddBootstrap(address) => self.add_bootstrap(address),
            Command::RemoveBootstrap(address) => self.remove_bootstrap(&address),
            Command::Disconnect { peer, reason } => self.on_disconnect(peer, reason),
            Command::Useful(peers) => {
                self.note_use(peers.iter().copied());
                self.partners = peers;
            }
            Command::Rename(name) => {
                self.config.name = name;
                self.on_tick();
            }
            Command::Locate { ip, reply } => {
                self.steer_after(Event::Located(ip));
                // The caller may have stopped waiting for the reply.
                let _ = reply.send(());
            }
            Command::Call(addresses) => {
                let peer = None;
                self.steer_after(Event::Reply { peer, addresses });
            }
            Command::SetLookup(lookup) if lookup == self.config.lookup => {}
            Command::SetLookup(lookup) => {
                self.config.lookup = lookup;
                self.steer(Instant::now());
            }
            Command::Reply { inviter, ticket } => {
                self.lookups.invitation = Some((inviter, *ticket));
                self.steer_after(Event::Invited { by: inviter });
            }
            Command::Relay(limits) => self.config.relay = limits,
            Command::Open {
                peer,
                protocol,
                reply,
            } => {
                self.open(peer, self.names.protocol(protocol), reply);
            }
            Command::Provide(key) => self.swarm.behaviour_mut().kademlia.announcements.add(key),
            Command::Withdraw(key) => self.swarm.behaviour_mut().kademlia.withdraw(key),
            Command::Search { key, found } => self.search_providers(key, found),
            // The caller may have stopped waiting for the reply.
            Command::Peers { reply } => drop(reply.send(self.peer_infos())),
            Command::Known { reply } => drop(reply.send(self.discovery.anchors())),
            // `run` handles this one before it gets here.
            Command::Shutdown { reply } => drop(reply),
        }
    }

    /// Applies the owner's rules. The next tick adjusts the roles of this peer.
    pub(super) fn apply_rules(&mut self) {
        let rules = *self.rules.borrow_and_update();
        self.shared.meters.upload.set_rate(rules.upload);
        self.shared.meters.download.set_rate(rules.download);
        self.shared.meters.uplink.set_yielding(!rules.fills_uplink);
        let behaviour = self.swarm.behaviour_mut();
        for topic in self
            .topics
            .keys()
            .map(|hash| IdentTopic::new(hash.as_str()))
        {
            if rules.participation == Participation::Full {
                // Our own topics pass our filter, so this cannot fail.
                let _ = behaviour.gossip.subscribe(&topic);
            } else {
                behaviour.gossip.unsubscribe(&topic);
            }
        }
        behaviour.gate.is_closed = rules.participation == Participation::Offline;
        if behaviour.gate.is_closed {
            self.disconnect_all();
        }
    }

    fn on_disconnect(&mut self, peer: PeerId, reason: DisconnectReason) {
        match reason {
            DisconnectReason::Requested => self.disconnect(peer, DISCONNECT_PAUSE, "asked to"),
            DisconnectReason::Misbehaved(how) => self.ban(peer, "a peer broke the rules", &how),
        }
    }

    fn peer_infos(&self) -> Vec<PeerInfo> {
        self.peers
            .iter()
            .filter_map(|(peer, entry)| self.info(*peer, entry))
            .collect()
    }

    fn info(&self, peer: PeerId, entry: &Peer) -> Option<PeerInfo> {
        let Phase::Live(live) = &entry.phase else {
            return None;
        };
        let (_, link) = entry.best_link()?;
        Some(PeerInfo {
            peer,
            address: link.address.clone(),
            direction: link.direction,
            via: self.discovery.via(&peer).unwrap_or(Via::Inbound),
            round_trip: entry.round_trip,
            agent: entry.agent.clone(),
            connected_for: live.since.elapsed(),
            score: self
                .swarm
                .behaviour()
                .gossip
                .peer_score(&identity::libp2p_of(peer))
                .unwrap_or(0.0),
            queued_bytes: self.shared.outboxes.queued_bytes(&peer),
        })
    }
}
