//! Dials the absent members of a closed mesh at their listed addresses. specs/protocol/nat.md §6.
//!
//! They dial us too. An ordinary router lets in whom its device has dialled lately, so two homes
//! meet without a third peer.

use super::{Action, FRUGAL_NEIGHBOURS, Situation};
use crate::{
    address::{self, Socket, Transport},
    address_book::Listing,
};
use libp2p::Multiaddr;
use pocketmesh_types::{
    PeerId,
    rental::{DAY, HOUR},
};
use std::{
    collections::{BTreeMap, BTreeSet},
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
/// The replies that are dialled at once, and the addresses of each.
const REPLIES_MAX: usize = 8;
const REPLY_SOCKETS_MAX: usize = 8;

/// Whom we dial, and when.
#[derive(Default)]
pub(super) struct Calls {
    absent: BTreeMap<PeerId, Absence>,
    /// The oldest first.
    replies: Vec<Reply>,
    /// When we last dialled each address.
    holes: BTreeMap<Socket, Instant>,
}

struct Reply {
    peer: Option<PeerId>,
    sockets: BTreeSet<Socket>,
    absence: Absence,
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

    /// These addresses are dialled for an hour. No member has signed them, so only public ones count.
    pub(super) fn add_reply(
        &mut self,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        now: Instant,
    ) {
        let sockets = addresses.iter().filter_map(Socket::of);
        // To stay short, it names each port once. Only QUIC gets through a hole.
        let sockets = sockets.filter(Socket::is_public).flat_map(|it| {
            let transport = Transport::Quic;
            [it, Socket { transport, ..it }]
        });
        let sockets = BTreeSet::from_iter(sockets);
        let sockets = BTreeSet::from_iter(sockets.into_iter().take(REPLY_SOCKETS_MAX));
        self.replies
            .retain(|it| it.sockets != sockets && (peer.is_none() || it.peer != peer));
        if self.replies.len() >= REPLIES_MAX {
            self.replies.remove(0);
        }
        self.replies.push(Reply {
            peer,
            sockets,
            absence: Absence::new(now),
        });
    }

    pub(super) fn on_dial(&mut self, sockets: Vec<Socket>, now: Instant) {
        self.holes.retain(|_, at| now < *at + HOLE_LIFE);
        self.holes
            .extend(sockets.into_iter().map(|socket| (socket, now)));
    }

    pub(super) fn has_hole_for(&self, socket: &Socket, now: Instant) -> bool {
        let dialled = self.holes.get(socket);
        dialled.is_some_and(|&at| now < at + HOLE_LIFE)
    }

    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        actions: &mut Vec<Action>,
    ) {
        self.call_replies(now, situation, actions);
        let is_frugal = situation.config.frugal;
        let is_alone = !situation.has_remote_neighbour();
        // A frugal device dials only when it has nobody.
        let mut room = match (is_frugal, is_alone) {
            (false, _) => usize::MAX,
            (true, true) => FRUGAL_NEIGHBOURS,
            (true, false) => 0,
        };
        let mut are_spared = situation.dials.are_spared;
        let mut members = members_to_keep(situation);
        if is_frugal {
            // It dials few at once, so they take turns.
            members.sort_by_key(|(peer, _)| self.absent.get(peer).and_then(|it| it.dialled));
        }
        for (peer, listing) in members {
            if let Some(silence) = situation.neighbour(peer).and_then(|it| it.direct_silence) {
                self.forget(&peer);
                actions
                    .extend((!is_frugal && silence >= SILENCE_MAX).then_some(Action::Probe(peer)));
                continue;
            }
            let is_reachable = !listing.public.is_empty();
            if are_spared && !is_reachable {
                continue;
            }
            let absence = self.absent.entry(peer).or_insert(Absence::new(now));
            let is_afar = || listing.on_internet().next().is_some();
            let (pause, reason) = match now - absence.since {
                absent if absent < OFTEN_FOR => (OFTEN, "it has just left, or its listing is new"),
                _ if is_alone && !is_frugal && is_afar() => (OFTEN, "we have no neighbour"),
                absent if absent < DAY && !is_frugal => (SELDOM, "it has left today"),
                _ => (RARELY, "it has long been absent"),
            };
            let is_repeated = absence.dialled.is_some();
            if room > 0 && absence.take_turn(now, pause) {
                tracing::debug!(%peer, reason, "dialling a member");
                room -= 1;
                are_spared |= is_reachable && is_frugal && situation.rules.saves_data;
                call(peer, listing, is_repeated, situation, actions);
            }
        }
    }

    fn call_replies(&mut self, now: Instant, situation: &Situation<'_>, actions: &mut Vec<Action>) {
        self.replies.retain_mut(|reply| {
            let is_its_end = |end: &Socket| {
                let mut sockets = reply.sockets.iter();
                sockets.any(|it| (it.ip, it.port) == (end.ip, end.port))
            };
            let has_come = match reply.peer {
                Some(peer) => situation.neighbour(peer).is_some(),
                None => situation.ends.iter().any(is_its_end),
            };
            let is_awaited = !has_come && now < reply.absence.since + HOUR;
            if is_awaited && reply.absence.take_turn(now, OFTEN) {
                tracing::debug!(sockets = ?reply.sockets, "dialling the sender of a reply");
                let addresses = reply.sockets.iter().copied().map(Multiaddr::from);
                match reply.peer {
                    Some(peer) => actions.push(Action::Call(peer, addresses.collect())),
                    None => actions.extend(addresses.map(Action::CallAddress)),
                }
            }
            is_awaited
        });
    }
}

/// The reachable members first. Distance is the same from both ends, so in a larger mesh most of
/// those that we choose choose us.
fn members_to_keep<'a>(situation: &Situation<'a>) -> Vec<(PeerId, &'a Listing)> {
    let me = situation.me;
    let listed = situation.listings.iter().map(|(&peer, it)| (peer, it));
    let mut members = Vec::from_iter(listed.filter(|&(peer, it)| {
        peer != me && it.addresses().any(|address| is_worth(address, situation))
    }));
    members.sort_by_key(|(peer, _)| std::array::from_fn::<_, 8, _>(|at| peer.0[at] ^ me.0[at]));
    let reachable = members.extract_if(.., |(_, it)| !it.public.is_empty());
    let mut chosen = Vec::from_iter(reachable.take(REACHABLE));
    chosen.extend(members.into_iter().take(NEAREST));
    chosen
}

/// Whether a listed address is worth a dial. A private one counts because a member has signed it.
fn is_worth(address: &Multiaddr, situation: &Situation<'_>) -> bool {
    let Some(socket) = Socket::of(address) else {
        return address::ip_of(address).is_none();
    };
    let saves_dials = situation.config.frugal && !situation.neighbours.is_empty();
    socket.port != 0
        && !situation.listening.contains(&socket)
        && (socket.is_public() || (socket.is_routed_privately() && !saves_dials))
}

fn call(
    peer: PeerId,
    listing: &Listing,
    is_repeated: bool,
    situation: &Situation<'_>,
    actions: &mut Vec<Action>,
) {
    let addresses = listing.addresses().filter(|it| is_worth(it, situation));
    let (names, mut sockets): (Vec<_>, Vec<_>) = addresses
        .cloned()
        .partition(|it| address::ip_of(it).is_none());
    // Without a mapped port, a member's IPv6 is often behind a firewall. Only QUIC gets through.
    let mut public = listing.public.iter().filter_map(address::ip_of);
    let may_need_hole = !listing.public.is_empty() && public.all(|it| it.is_ipv6());
    if situation.config.frugal && !(is_repeated && may_need_hole) {
        address::prefer_tcp(&mut sockets);
    }
    actions.push(Action::Call(peer, sockets));
    actions.extend(names.into_iter().map(Action::CallAddress));
}
