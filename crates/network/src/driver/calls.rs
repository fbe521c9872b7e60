//! Dials the absent members of a closed mesh at their listed addresses. specs/protocol/nat.md §6.
//!
//! They dial us too. An ordinary router lets in whom its device has dialled lately, so two homes
//! meet without a third peer.

use super::{Driver, FRUGAL_NEIGHBOURS, dials::Origin};
use crate::{
    address::{self, Socket, Transport},
    peers::Peer,
};
use libp2p::Multiaddr;
use pocketmesh_types::{
    PeerId,
    rental::{DAY, HOUR},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// Half of the time for which a router remembers a dial that was not answered.
const OFTEN: Duration = Duration::from_secs(15);
/// A member that returns dials this long that often. So the others may dial it seldom.
const OFTEN_FOR: Duration = Duration::from_secs(600);
const SELDOM: Duration = Duration::from_secs(60);
/// For a member that has been absent for a day, and for a frugal device.
const RARELY: Duration = Duration::from_secs(240);
/// The members with which we keep in touch, and the further ones that are reachable.
const NEAREST: usize = 12;
const REACHABLE: usize = 4;
/// A connection with one of them is probed after this much silence, which QUIC's keep-alive ends
/// before. TCP would take minutes to show that a router has a new address.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How long a router may remember a dial of ours. Source: RFC 4787 §4.3.
const HOLE_LIFE: Duration = Duration::from_secs(300);
/// The addresses of replies that are dialled at once.
const REPLIES_MAX: usize = 32;

/// Whom we dial, and when.
#[derive(Default)]
pub(super) struct Calls {
    absent: BTreeMap<PeerId, Absence>,
    replies: BTreeMap<Socket, Absence>,
    /// When we last dialled each address.
    holes: BTreeMap<Socket, Instant>,
}

struct Absence {
    since: Instant,
    dialled: Option<Instant>,
}

impl Absence {
    fn new(since: Instant) -> Self {
        Self {
            since,
            dialled: None,
        }
    }

    /// Whether to dial now.
    fn take_turn(&mut self, now: Instant, pause: Duration) -> bool {
        let is_due = self.dialled.is_none_or(|at| at + pause <= now);
        if is_due {
            self.dialled = Some(now);
        }
        is_due
    }
}

impl Calls {
    /// A member has a new listing, so it is dialled at once, and often.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.absent.remove(peer);
    }

    /// The same for all, because our own network has changed.
    pub(super) fn retry(&mut self) {
        self.absent.clear();
    }

    /// The owner has got a reply with these addresses. They are dialled for an hour.
    pub(super) fn add_reply(&mut self, addresses: &[Multiaddr], now: Instant) {
        let sockets = addresses
            .iter()
            .filter_map(Socket::of)
            .filter(Socket::is_public);
        // To stay short, it names each port once. Only QUIC gets through a hole.
        let sockets = sockets.flat_map(|it| {
            [
                it,
                Socket {
                    transport: Transport::Quic,
                    ..it
                },
            ]
        });
        let room = REPLIES_MAX.saturating_sub(self.replies.len());
        self.replies
            .extend(sockets.take(room).map(|it| (it, Absence::new(now))));
    }

    pub(super) fn on_dial(&mut self, sockets: impl Iterator<Item = Socket>, now: Instant) {
        self.holes.retain(|_, at| now < *at + HOLE_LIFE);
        self.holes.extend(sockets.map(|socket| (socket, now)));
    }

    /// Whether a connection from this address may have come in only because we have dialled it.
    pub(super) fn has_hole_for(&self, address: &Multiaddr) -> bool {
        let dialled = Socket::of(address).and_then(|it| self.holes.get(&it));
        dialled.is_some_and(|at| at.elapsed() < HOLE_LIFE)
    }
}

impl Driver {
    pub(super) fn call_members(&mut self, now: Instant) {
        self.call_replies(now);
        let is_frugal = self.config.frugal;
        let is_alone = self.count(|entry| entry.prefix().is_some()) == 0;
        // A frugal device dials only when it has nobody.
        let mut room = if !is_frugal {
            usize::MAX
        } else if is_alone {
            FRUGAL_NEIGHBOURS
        } else {
            0
        };
        for peer in self.members_to_keep() {
            if let Some(link) = self.peers.get(&peer).and_then(Peer::direct_link) {
                self.calls.forget(&peer);
                if !is_frugal && link.pulse.silence() >= SILENCE_MAX {
                    self.suspect(peer);
                }
                continue;
            }
            if self.spares_dials(now) && !self.is_listed_as_reachable(peer) {
                continue;
            }
            let absence = self.calls.absent.entry(peer).or_insert(Absence::new(now));
            let pause = match now - absence.since {
                absent if absent < OFTEN_FOR || (is_alone && !is_frugal) => OFTEN,
                absent if absent < DAY && !is_frugal => SELDOM,
                _ => RARELY,
            };
            if room > 0 && absence.take_turn(now, pause) {
                room -= 1;
                self.call(peer);
            }
        }
    }

    fn is_listed_as_reachable(&self, peer: PeerId) -> bool {
        let book = self.shared.book.lock();
        book.get(&peer).is_some_and(|it| !it.public.is_empty())
    }

    /// The reachable members first. Distance is the same from both ends, so in a larger mesh most
    /// of those that we choose choose us.
    fn members_to_keep(&self) -> Vec<PeerId> {
        let me = self.shared.me;
        let book = self.shared.book.lock();
        let listed = book
            .iter()
            .filter(|(peer, it)| *peer != me && it.addresses().next().is_some());
        let mut members = Vec::from_iter(listed);
        members.sort_by_key(|(peer, _)| std::array::from_fn::<_, 8, _>(|at| peer.0[at] ^ me.0[at]));
        let reachable = members
            .extract_if(.., |(_, it)| !it.public.is_empty())
            .take(REACHABLE);
        let mut chosen = Vec::from_iter(reachable);
        chosen.extend(members.into_iter().take(NEAREST));
        chosen.into_iter().map(|(peer, _)| peer).collect()
    }

    fn call(&mut self, peer: PeerId) {
        let listing = self
            .shared
            .book
            .lock()
            .get(&peer)
            .cloned()
            .unwrap_or_default();
        let (names, sockets): (Vec<_>, Vec<_>) = listing
            .addresses()
            .cloned()
            .partition(|it| address::ip_of(it).is_none());
        let mut sockets = self
            .swarm
            .behaviour()
            .kademlia
            .dial_filter()
            .filter(sockets);
        if self.config.frugal {
            address::prefer_tcp(&mut sockets);
        }
        self.dial_peer(Origin::Member, peer, sockets);
        for name in names {
            self.dial(Origin::Member, name);
        }
    }

    fn call_replies(&mut self, now: Instant) {
        let links = || self.peers.values().flat_map(|entry| entry.links.values());
        let mut due = Vec::new();
        self.calls.replies.retain(|&socket, absence| {
            let mut ends = links().filter_map(|link| Socket::of(&link.address));
            let has_come = ends.any(|end| (end.ip, end.port) == (socket.ip, socket.port));
            let is_awaited = !has_come && now < absence.since + HOUR;
            due.extend((is_awaited && absence.take_turn(now, OFTEN)).then_some(socket));
            is_awaited
        });
        for socket in due {
            self.dial(Origin::Member, socket.into());
        }
    }
}
