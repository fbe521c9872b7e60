//! Decides whom this peer dials, what it asks of its router, and what it tells others about the
//! way to it. specs/protocol/nat.md.
//!
//! [`Connectivity`] has no socket and no clock. The driver tells it what has happened, shows it a
//! [`Situation`], and carries out its [`Action`]s. The tests do the same among modelled routers.
//!
//! | file | decides |
//! | --- | --- |
//! | `addresses.rs` | which of our addresses are tested and advertised, and the roles that follow |
//! | `calls.rs` | when the absent members of a closed mesh are dialled |
//! | `homes.rs` | which peers without a public address become neighbours |
//! | `listings.rs` | what our listing says, and who hears of new ones |
//! | `lookups.rs` | when listings are published and looked up outside the mesh |
//! | `ports.rs` | when the router is asked for ports |
//! | `roaming.rs`, `redials.rs` | whether the network has changed or failed, and whom we dial then |

mod addresses;
mod calls;
mod homes;
mod listings;
mod lookups;
mod ports;
mod redials;
mod roaming;
mod seam;
#[cfg(test)]
mod tests;

pub(crate) use seam::{Action, Dials, Event, Neighbour, Outcome, Redial, Round, Situation};

use crate::{address::Socket, config::Participation, handle::Reachability, nat::mapping::Answer};
use addresses::Addresses;
use calls::Calls;
use homes::Homes;
use listings::Listings;
use lookups::Lookups;
use pocketmesh_types::PeerId;
use ports::Ports;
use roaming::Roaming;
use std::{net::IpAddr, time::Instant};

/// The neighbours that a frugal peer chooses. It stays in the mesh while one of them fails.
pub(crate) const FRUGAL_NEIGHBOURS: usize = 2;

/// All that this peer knows and plans about the ways between it and others.
#[derive(Default)]
pub(crate) struct Connectivity {
    addresses: Addresses,
    ports: Ports,
    listings: Listings,
    calls: Calls,
    lookups: Lookups,
    homes: Homes,
    roaming: Roaming,
    /// What events have asked for since the last decision.
    actions: Vec<Action>,
}

impl Connectivity {
    /// Takes note of an event. The next [`decide`](Self::decide) acts on it.
    pub(crate) fn note(&mut self, now: Instant, event: Event) {
        match event {
            Event::Woke => {
                // A port mapping may have expired, since our timers have slept too.
                if self.addresses.evidence.router.is_some() {
                    self.addresses.reset();
                    self.ports.renew(now);
                }
                self.listings.renew();
                self.doubt_connections(now);
            }
            Event::AddressExpired => self.doubt_connections(now),
            Event::Dialled(sockets) => self.calls.on_dial(sockets, now),
            Event::Connected(peer) => self.roaming.redials.remove(&peer),
            Event::Overdue => self.roaming.on_overdue(now),
            Event::Lost(peer, redial) => self.on_lost(peer, redial, now),
            Event::HomeLost => self.homes.hurry(),
            Event::HomesNamed(routes) => self.homes.on_named(routes),
            Event::Tested(socket, has_arrived) => self.addresses.on_tested(socket, has_arrived),
            Event::Router(answer) => self.on_router(answer, now),
            Event::Located(ip) => {
                self.addresses.evidence.last_ip = Some(ip);
                self.calls.retry();
            }
            Event::Listed { peer, from } => {
                self.listings.on_news(peer, from);
                self.calls.forget(&peer);
                self.lookups.on_listed(peer);
            }
            Event::Reply { peer, addresses } => self.calls.add_reply(peer, &addresses, now),
            Event::Invited { by } => self.lookups.on_invited(by, now),
            Event::LookedUp(outcome) => self.on_looked_up(outcome, now),
        }
    }

    /// What to do now. Call it after events, and every few seconds.
    pub(crate) fn decide(&mut self, now: Instant, situation: &Situation<'_>) -> Vec<Action> {
        if self.roaming.has_moved(&situation.routes) {
            tracing::info!(addresses = ?situation.routes, "the network has changed");
            self.forget_network();
            self.listings.renew();
            self.doubt_connections(now);
        }
        if self.roaming.is_back(now, situation) {
            tracing::debug!("the internet answers again");
            self.forgive_dials(now);
        }
        let mut actions = std::mem::take(&mut self.actions);
        self.addresses.review(now, situation, &mut actions);
        let evidence = &self.addresses.evidence;
        self.ports.review(now, situation, evidence, &mut actions);
        if self.listings.review(now, situation, evidence, &mut actions) {
            self.lookups.on_own_listing(now);
        }
        if situation.rules.participation != Participation::Offline {
            self.calls.review(now, situation, &mut actions);
            self.lookups.review(now, situation, evidence, &mut actions);
            self.roaming.review(now, situation, &mut actions);
            let nat = self.addresses.reachability.nat;
            self.homes.review(now, situation, nat, &mut actions);
        }
        actions
    }

    fn forget_network(&mut self) {
        self.addresses.reset();
        self.ports.reset();
        self.homes = Homes::default();
    }

    fn doubt_connections(&mut self, now: Instant) {
        self.actions.push(Action::ProbeAll);
        self.forgive_dials(now);
    }

    /// Forgets all failures, because our own network was to blame for them.
    fn forgive_dials(&mut self, now: Instant) {
        self.actions.push(Action::ForgiveDials);
        self.calls.retry();
        self.lookups.retry(now);
        self.roaming.retry(now);
    }

    fn on_lost(&mut self, peer: PeerId, redial: Redial, now: Instant) {
        self.lookups.on_lost(now);
        match redial {
            Redial::Needed => self.roaming.redials.add(peer, now),
            Redial::Unwanted => self.roaming.redials.remove(&peer),
            Redial::Needless => {}
        }
    }

    fn on_router(&mut self, answer: Answer, now: Instant) {
        let Some(forwarding) = self.ports.on_answer(answer, now) else {
            return;
        };
        let had_ports = self.addresses.evidence.router.is_some();
        if self.addresses.on_forwarding(forwarding) && had_ports {
            self.doubt_connections(now);
        }
    }

    fn on_looked_up(&mut self, outcome: Outcome, now: Instant) {
        if self.lookups.on_outcome(outcome) {
            tracing::debug!("the lookup answers again");
            self.listings.renew();
            self.ports.hurry();
            self.calls.retry();
        }
        let evidence = &mut self.addresses.evidence;
        let Some(ip) = outcome.outer_ip.map(IpAddr::V4) else {
            return;
        };
        if evidence.last_ip.replace(ip) != Some(ip) {
            tracing::debug!(%ip, "the lookup has seen us at another address");
            self.ports.hurry();
            self.calls.retry();
            self.lookups.on_lost(now);
        }
    }

    /// How others can reach this peer, as of the last decision.
    pub(crate) fn reachability(&self) -> &Reachability {
        &self.addresses.reachability
    }

    /// Whether others can dial us only through a relay.
    pub(crate) fn needs_relay(&self) -> bool {
        self.addresses.evidence.needs_relay()
    }

    /// Our addresses on the internet, as far as anybody has told us.
    pub(crate) fn outer_ips(&self) -> impl Iterator<Item = IpAddr> {
        let evidence = &self.addresses.evidence;
        let seen = [true, false].map(|is_v4| evidence.outer_ip(is_v4));
        let announced = evidence.announced.iter().map(|it| it.ip);
        seen.into_iter().flatten().chain(announced)
    }

    /// Whether the router or the lookup may be about to tell our address.
    pub(crate) fn awaits_address(&self, now: Instant) -> bool {
        self.ports.is_awaited(now) || self.lookups.is_awaited()
    }

    /// Whether a connection from there may have come in only because we have dialled it.
    pub(crate) fn has_hole_for(&self, socket: &Socket, now: Instant) -> bool {
        self.calls.has_hole_for(socket, now)
    }

    /// Whether unsigned private addresses in other subnets may be dialled too.
    pub(crate) fn is_in_routed_network(&self) -> bool {
        self.addresses.is_in_routed_network
    }

    /// Whether the last round of the lookup got no answer.
    pub(crate) fn is_lookup_silent(&self) -> bool {
        self.lookups.is_silent()
    }

    pub(crate) fn is_offline(&self) -> bool {
        self.roaming.is_offline
    }

    /// Whether neighbours have yet to hear of a change.
    pub(crate) fn has_news(&self) -> bool {
        self.addresses.is_unannounced()
    }

    /// Whether a peer that was lost in the middle of work is being dialled.
    pub(crate) fn is_redialling(&self) -> bool {
        !self.roaming.redials.is_empty()
    }
}
