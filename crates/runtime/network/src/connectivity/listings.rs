//! Keeps this member's listing true, and passes new listings on. specs/protocol/nat.md §6.

use super::{Action, Situation};
use crate::{
    address::{self, Socket, Transport},
    address_book::{Listing, PRIVATE_ADDRESSES_MAX},
    nat::assessment::Evidence,
};
use libp2p::Multiaddr;
use pocketmesh_types::{Nat, PeerId};
use std::{
    collections::BTreeMap,
    net::IpAddr,
    time::{Duration, Instant},
};

/// News leaves no more often, so that no member can make all others busy.
const NEWS_EVERY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Listings {
    /// Those that the neighbours have yet to hear: whose, and from whom we have each.
    sources: BTreeMap<PeerId, PeerId>,
    sent: Option<Instant>,
    /// Whether we had no neighbour on the internet when we last signed.
    was_alone: Option<bool>,
}

impl Listings {
    /// Has our listing signed anew if we are alone, as it is whenever that begins or ends. Members
    /// dial one whose listing is new to them at once, however long it has been absent.
    pub(super) fn renew(&mut self) {
        self.was_alone.take_if(|was_alone| *was_alone);
    }

    pub(super) fn on_news(&mut self, peer: PeerId, from: PeerId) {
        self.sources.insert(peer, from);
    }

    /// Returns whether we sign a new listing.
    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        evidence: &Evidence,
        actions: &mut Vec<Action>,
    ) -> bool {
        if situation.members.is_empty() {
            return false;
        }
        let me = situation.me;
        let own = own_listing(situation, evidence);
        let is_alone = !situation.has_remote_neighbour();
        let is_renewed = self.was_alone.replace(is_alone) != Some(is_alone)
            && own.on_internet().next().is_some();
        let listed = situation.listings.get(&me);
        let is_new = is_renewed || own != *listed.unwrap_or(&Listing::default());
        if is_new {
            tracing::debug!(listing = ?own, "signing a new listing");
            actions.push(Action::List(own));
            self.on_news(me, me);
        }
        if !self.sources.is_empty() && self.sent.is_none_or(|at| at + NEWS_EVERY <= now) {
            self.sent = Some(now);
            actions.push(Action::SaveListings);
            self.pass_on(situation, actions);
        }
        is_new
    }

    fn pass_on(&mut self, situation: &Situation<'_>, actions: &mut Vec<Action>) {
        let mut sources = std::mem::take(&mut self.sources);
        // A frugal device leaves it to others to pass listings on.
        sources.retain(|of, _| *of == situation.me || !situation.config.frugal);
        for neighbour in situation.neighbours.iter().filter(|it| it.is_live) {
            let to = neighbour.peer;
            let news = sources
                .iter()
                .filter(|&(&of, &from)| to != of && to != from);
            let of = Vec::from_iter(news.map(|(&of, _)| of));
            actions.extend((!of.is_empty()).then_some(Action::PassOn { to, of }));
        }
    }
}

fn own_listing(situation: &Situation<'_>, evidence: &Evidence) -> Listing {
    let config = situation.config;
    let mut listing = Listing {
        name: config.name.clone(),
        ..Listing::default()
    };
    // Others would keep connections with it, or dial it in vain.
    let has_public = situation.count(|it| it.is_public) > 0;
    if config.frugal && (has_public || evidence.nat() == Nat::Symmetric) {
        return listing;
    }
    let public = evidence.public();
    let announced = config.announce.iter();
    let names = announced.filter(|it| address::ip_of(it).is_none());
    let sockets = public.iter().copied().filter(Socket::is_public);
    listing.public = names.cloned().chain(sockets.map(Multiaddr::from)).collect();
    listing.is_tested = evidence.is_tested();
    // Only in QUIC can two ends dial each other without agreeing on their roles.
    let mut outer = evidence.punchable();
    outer.retain(|it| it.transport == Transport::Quic && it.is_public() && !public.contains(it));
    let private = (!config.frugal).then(|| private_sockets(situation, evidence));
    let others = outer.into_iter().chain(private.into_iter().flatten());
    listing.others = others.map(Multiaddr::from).collect();
    listing
}

/// Our sockets in private networks, the most promising first.
fn private_sockets(situation: &Situation<'_>, evidence: &Evidence) -> Vec<Socket> {
    let all = evidence.announced.iter().chain(&evidence.listening);
    let mut sockets = Vec::from_iter(all.copied().filter(Socket::is_routed_privately));
    // A host is the first address of the networks that it makes for its containers.
    let is_gateway = |ip| match ip {
        IpAddr::V4(ip) => ip.octets()[3] == 1,
        IpAddr::V6(ip) => ip.segments()[7] == 1,
    };
    sockets.sort_by_key(|it| {
        let is_chosen = evidence.announced.contains(it) || situation.routes.contains(&it.ip);
        (!is_chosen, is_gateway(it.ip), it.ip, *it)
    });
    sockets.dedup();
    sockets.truncate(PRIVATE_ADDRESSES_MAX);
    sockets
}
