//! Shows [`Connectivity`](crate::connectivity::Connectivity) how things stand, and carries out what
//! it decides.

use super::{Driver, dials::Origin};
use crate::{
    address::Socket,
    address_book::Listing,
    connectivity::{self, Action, Dials, Neighbour, Redial, Situation},
    event::Event,
    liveness::OVERDUE,
    nearby,
    peers::{Acquaintance, Peer, Reservation},
};
use libp2p::Multiaddr;
use pocketmesh_types::{Nat, PeerId};
use std::{collections::BTreeMap, time::Instant};

impl Driver {
    /// Reports an event that should be acted on at once.
    pub(super) fn steer_after(&mut self, event: connectivity::Event) {
        let now = Instant::now();
        self.connectivity.note(now, event);
        self.steer(now);
    }

    pub(super) fn steer(&mut self, now: Instant) {
        let meter = &self.shared.meters.relayed;
        meter.set_limits(self.config.relay.filter(|_| self.serves()), now);
        let circuits = match self.connectivity.needs_relay() {
            true => self.keep_reservations(now),
            false => Vec::new(),
        };
        let book = self.shared.book.lock();
        let mut connectivity = std::mem::take(&mut self.connectivity);
        let actions = connectivity.decide(now, &self.situation(now, circuits, book.listings()));
        self.connectivity = connectivity;
        drop(book);
        self.share_conclusions(now);
        for action in actions {
            self.perform(action, now);
        }
        let awaits_address = self.connectivity.awaits_address(now);
        self.shared.awaits_address.send_replace(awaits_address);
    }

    pub(super) fn serves(&self) -> bool {
        self.rules.borrow().lets_serve(&self.config)
    }

    fn situation<'a>(
        &'a self,
        now: Instant,
        circuits: Vec<Multiaddr>,
        listings: &'a BTreeMap<PeerId, Listing>,
    ) -> Situation<'a> {
        let links = || self.peers.values().flat_map(|entry| entry.links.values());
        let remote = links().filter(|link| link.prefix.is_some());
        let behaviour = self.swarm.behaviour();
        let attempts = self.dials.values();
        let dials = Dials {
            count: self.dials.len(),
            peers: attempts.clone().filter_map(|it| it.peer()).collect(),
            of_homes: attempts
                .filter(|it| matches!(it.origin, Origin::Home))
                .count(),
            are_spared: self.spares_dials(now),
        };
        Situation {
            me: self.shared.me,
            config: &self.config,
            rules: *self.rules.borrow(),
            routes: self.listeners.routes.clone(),
            listening: Vec::from_iter(self.shared.listening().iter().filter_map(Socket::of)),
            circuits,
            neighbours: self.peers.iter().map(neighbour).collect(),
            ends: links().filter_map(|it| Socket::of(&it.address)).collect(),
            observations: links().filter_map(|link| link.observation).collect(),
            silence: remote.map(|link| link.pulse.silence()).min(),
            patience: self.shared.line.time(OVERDUE),
            is_in_doubt: links().any(|link| link.is_in_doubt),
            has_tester: behaviour.autonat.has_server(),
            may_relay: self.shared.meters.relayed.is_open(),
            lacks_mdns: self.config.mdns && !behaviour.has_mdns(),
            members: self.shared.door.listed_members(),
            listings,
            dials,
        }
    }

    /// Brings the swarm and the handles up to date.
    fn share_conclusions(&mut self, now: Instant) {
        self.shared.note_outer_ips(self.connectivity.outer_ips());
        let mut outages = self.shared.outages.lock();
        outages.is_offline = self.connectivity.is_offline();
        outages.is_lookup_silent = self.connectivity.is_lookup_silent();
        drop(outages);
        let dials_private = self.config.dial_private || self.connectivity.is_in_routed_network();
        let kademlia = &mut self.swarm.behaviour_mut().kademlia;
        kademlia.allow_private(dials_private);
        let new = self.connectivity.reachability().clone();
        // Behaviours add addresses by themselves. Only ours may stay.
        let known: Vec<_> = self.swarm.external_addresses().cloned().collect();
        for surplus in known.iter().filter(|known| !new.addresses.contains(known)) {
            self.swarm.remove_external_address(surplus);
        }
        for missing in new.addresses.iter().filter(|new| !known.contains(new)) {
            self.swarm.add_external_address(missing.clone());
            let kademlia = &mut self.swarm.behaviour_mut().kademlia;
            kademlia.announcements.outdate(now);
        }
        if *self.shared.reachability.lock() == new {
            return;
        }
        let behaviour = self.swarm.behaviour_mut();
        behaviour.kademlia.set_server(new.serves_dht);
        behaviour.relay.switch(new.is_relay);
        *self.shared.reachability.lock() = new;
        self.update_guests();
        self.notify(Event::Reachability);
    }

    fn perform(&mut self, action: Action, now: Instant) {
        match action {
            Action::Call(peer, addresses) => self.dial_peer(Origin::Member, peer, addresses),
            Action::CallAddress(address) => self.dial(Origin::Member, address),
            Action::Redial(peer) => self.reach(peer, Vec::new()),
            Action::DialHome { relay, home } => self.dial_through(Origin::Home, relay, home),
            Action::KeepHome(home) => {
                if let Some(entry) = self.peers.get_mut(&home) {
                    entry.acquaintance = Acquaintance::Kept;
                }
            }
            Action::AskForHomes { relay, is_listed } => self.ask_for_homes(relay, is_listed),
            Action::Probe(peer) => self.suspect(peer),
            Action::ProbeAll => {
                self.shared.rested.lock().clear();
                let peers: Vec<PeerId> = self.peers.keys().copied().collect();
                peers.into_iter().for_each(|peer| self.doubt(peer, None));
            }
            Action::ForgiveDials => {
                self.discovery.retry(now);
                self.bootstrap_peers.iter_mut().for_each(|it| it.retry(now));
            }
            Action::Test(sockets) => self.swarm.behaviour_mut().autonat.test(&sockets, now),
            Action::Punch {
                sockets,
                needs_ipv6,
            } => {
                let hole_punching = &mut self.swarm.behaviour_mut().hole_punching;
                hole_punching.needs_ipv6 = needs_ipv6;
                sockets.into_iter().for_each(|it| hole_punching.suggest(it));
            }
            Action::Announce => {
                let neighbours: Vec<_> = self.swarm.connected_peers().copied().collect();
                self.swarm.behaviour_mut().identify.push(neighbours);
            }
            Action::AnnounceNearby(sockets) => {
                if let Err(error) = nearby::announce(*self.swarm.local_peer_id(), &sockets) {
                    tracing::debug!(%error, "the local network was not told");
                }
            }
            Action::AskRouter(request) => self.router.ask(request),
            Action::List(listing) => self.shared.book.lock().publish(&self.key, &listing),
            Action::SaveListings => self.notify(Event::Listings),
            Action::PassOn { to, of } => self.send_listings(to, |peer| of.contains(&peer)),
            Action::LookUp(round) => self.look_up(round),
        }
    }

    /// The last connection with a peer has ended.
    pub(super) fn on_lost(&mut self, peer: PeerId, entry: &Peer, now: Instant) {
        // The partners of a frugal peer include an idle fleet, which is not worth its battery.
        let is_partner = self.partners.contains(&peer) && !self.config.frugal;
        // The client of a public peer cannot be dialled before it is back.
        let returns_itself = entry.is_client && self.connectivity.reachability().nat == Nat::Open;
        let redial = if entry.is_dismissed {
            Redial::Unwanted
        } else if (is_partner || entry.is_transferring(now)) && !returns_itself {
            Redial::Needed
        } else {
            Redial::Needless
        };
        self.connectivity
            .note(now, connectivity::Event::Lost(peer, redial));
        let has_rested =
            entry.owner.is_some() && entry.session_prefix.is_some() && entry.transient.is_some();
        match has_rested {
            true => self.shared.rested.lock().insert(peer, now),
            false => self.shared.rested.lock().remove(&peer),
        };
        if entry.acquaintance == Acquaintance::Kept || (entry.is_public() && self.relies_on_homes())
        {
            self.connectivity.note(now, connectivity::Event::HomeLost);
        }
    }
}

fn neighbour((&peer, entry): (&PeerId, &Peer)) -> Neighbour {
    Neighbour {
        peer,
        is_live: entry.is_live(),
        is_remote: entry.prefix().is_some(),
        is_public: entry.is_public(),
        is_direct_home: entry.is_direct_home(),
        direct_silence: entry.direct_link().map(|link| link.pulse.silence()),
        group: entry.group(),
        acquaintance: entry.acquaintance,
        introduces_us: entry.roles.introduces
            && matches!(entry.reservation, Reservation::Accepted(_)),
        lists_us: entry.lists_us,
    }
}
