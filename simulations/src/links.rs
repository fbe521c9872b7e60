//! Links: connections between peers, and what happens to the messages on them.
//!
//! Daemons exchange direct messages over ordered, reliable streams. A lost transmission is
//! therefore sent again and delays what follows it. When a connection breaks, everything on its way
//! over it is lost; both ends notice and reconnect. Messages can also arrive twice, or out of order
//! and across connections: the protocol promises to tolerate that.

use crate::{
    engine::{
        MS, SECOND,
        network::{self, ANY_EPOCH, Flight, Link, Network},
    },
    plant::Plant,
    rng::SimRng,
    seen::Observation,
    truth,
    world::{Scheduled, World},
};
use pocketmesh_types::{Bytes, Hash, OfferId, PeerId, Prefix, Route};
use pocketmesh_wire::{
    Kind, Message, Verified,
    message::{Bid, Reveal, Verdicts},
};

/// How many times a message is transmitted before its connection is given up.
const SENT_MAX: u32 = 6;
/// When a transmission counts as lost. Doubled each time.
const RESEND_AFTER: u64 = 200 * MS;
/// How long the ends of a broken connection wait before they reconnect, at least and at most.
const RECONNECT: (u64, u64) = (300 * MS, 3 * SECOND);
/// How much later a replayed message arrives, at most.
const REPLAYED_WITHIN: u64 = 10 * SECOND;
/// How much a reordered message is delayed, at most.
const LATE_BY: u64 = 500 * MS;
/// How long a banned peer is refused: the daemon's default.
const REFUSED_FOR: u64 = 600 * SECOND;
/// How long a connection made for a bid may be idle before it is closed: the daemon's default.
const IDLE: u64 = 60 * SECOND;
/// The traffic of setting up a connection: handshakes, and the introduction of both peers. Guess.
pub(crate) const CONNECT_BYTES: u64 = 6_000;
/// What an envelope and a signature add to a message body. Measured: by the test of `sized` below.
const ENVELOPE_BYTES: usize = 34;
const SEAL_BYTES: usize = 116;

/// The size of a message on the wire, and its id if the receiver needs one.
fn sized(kind: Kind, body: &[u8], attached: &[Bytes]) -> (usize, Hash) {
    let id = if matches!(
        kind,
        Kind::Bid | Kind::Lease | Kind::NativeLease | Kind::Claim | Kind::Offer | Kind::OfferClosed
    ) {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(b"pocketmesh/")
            .update(kind.name().as_bytes())
            .update(b"/1")
            .update(body);
        Hash(*hasher.finalize().as_bytes())
    } else {
        Hash::default()
    };
    let seal = if kind.is_sealed() { SEAL_BYTES } else { 0 };
    let attached: usize = attached.iter().map(|blob| blob.len() + 3).sum();
    (body.len() + ENVELOPE_BYTES + seal + attached, id)
}

impl Network for World {
    fn send(&mut self, from: u32, to: PeerId, message: Message, attached: Vec<Bytes>) {
        let name = self.core.host(from).id;
        self.observe(&Observation::Sent {
            from,
            name: &name,
            to: &to,
            message: &message,
        });
        let Some((message, attached)) = self.tamper(from, message, attached) else {
            return;
        };
        self.eavesdrop(from, &message);
        let receiver = truth::index_of(&to);
        if self.core.host(receiver).id != to {
            return;
        }
        if let Some((message, receiver)) = self.apply_planted_bugs(from, receiver, message) {
            self.transmit(from, receiver, message, attached);
        }
    }

    fn publish(&mut self, from: u32, message: Message, near: OfferId, depth: u8) {
        self.gossip(from, message, near, depth);
    }

    /// Connects a peer to another one in order to bid. The offer contains the address.
    fn dial(&mut self, at: u32, peer: PeerId, _contacts: &[Bytes]) {
        let other = truth::index_of(&peer);
        if self.core.host(other).id != peer {
            return;
        }
        self.meter.on_overhead(CONNECT_BYTES);
        let wait = connecting(&self.links, &mut self.rng.links);
        self.core
            .schedule(wait, Scheduled::Connect { a: at, b: other });
        self.core.schedule(
            wait + IDLE,
            Scheduled::CloseIfIdle {
                a: at,
                b: other,
                epoch: ANY_EPOCH,
            },
        );
    }

    /// Bans a peer: closes the connection and refuses new ones for a while.
    fn ban(&mut self, at: u32, peer: PeerId, _reason: &'static str) {
        let other = truth::index_of(&peer);
        self.meter.banned += 1;
        if self.core.host(other).id == peer
            && let Some(epoch) = self.core.host(at).link(other).map(|link| link.epoch)
        {
            self.refused.insert((at, peer), self.core.now + REFUSED_FOR);
            self.core.schedule(
                0,
                Scheduled::BreakLink {
                    a: at,
                    b: other,
                    epoch,
                },
            );
            self.core
                .schedule(REFUSED_FOR, Scheduled::Connect { a: at, b: other });
        }
    }

    fn prefix(&self, at: u32, seen_by: u32) -> Option<Prefix> {
        let prefix = self.truth.prefix(at, seen_by);
        prefix.filter(|_| self.plant != Some(Plant::PrefixHidden))
    }

    fn route(&self, at: u32, seen_by: u32) -> Route {
        if self.plant == Some(Plant::PrefixHidden) {
            return Route::Direct(None);
        }
        self.truth.route(at, seen_by)
    }

    fn on_message(&mut self, to: u32, from: u32, message: &Verified<Message>) {
        self.observe(&Observation::Received {
            to,
            from,
            name: &message.signer,
            message: &message.content,
        });
        self.overhear(to, message);
    }

    /// A message that runs into a partition breaks its connection.
    fn passes(&mut self, to: u32, from: u32) -> bool {
        let are_apart = self.are_apart(to, from);
        if are_apart && let Some(link) = self.core.host(to).link(from) {
            self.break_link(to, from, link.epoch);
        }
        !are_apart
    }

    fn times_heard(&mut self, to: u32, flight: &Flight) -> u32 {
        if self.are_apart(truth::index_of(&flight.message.signer), to) {
            return 0;
        }
        self.meter
            .on_gossip_received(flight.message.content.kind(), flight.bytes);
        1 + u32::from(self.rng.gossip.chance(self.faults.replay))
    }
}

impl World {
    /// Applies the planted bugs that change messages.
    fn apply_planted_bugs(
        &mut self,
        from: u32,
        to: u32,
        message: Message,
    ) -> Option<(Message, u32)> {
        match (self.plant, message) {
            (Some(Plant::VerdictTwice), Message::Verdicts(verdicts)) => {
                let mut again: Verdicts = verdicts.clone();
                again.owed.0 += again.owed.0 / 2 + 1;
                self.transmit(from, to, verdicts.into(), Vec::new());
                Some((again.into(), to))
            }
            (Some(Plant::EndsLost), Message::LeaseEnd(_)) => None,
            (Some(Plant::PriceSwapped), Message::Lease(mut lease)) => {
                lease.price.0 += 1;
                Some((lease.into(), to))
            }
            (Some(Plant::VoidAstray), Message::Void(void)) => {
                let honest = |link: &&Link| link.peer != to && self.truth.is_honest(link.peer);
                let other = self
                    .core
                    .host(from)
                    .links
                    .iter()
                    .find(honest)
                    .map_or(to, |link| link.peer);
                Some((void.into(), other))
            }
            (Some(Plant::ClosesByCount), Message::Bid(bid)) => self
                .is_among_first(from, bid.offer)
                .then(|| (bid.into(), to)),
            (Some(Plant::BidsDoubled), Message::Bid(bid)) => {
                let again = Bid {
                    price: bid.price,
                    ..bid.clone()
                };
                self.phantom_bid(to, from, again);
                Some((bid.into(), to))
            }
            (Some(Plant::DearBidsUncounted), Message::Bid(bid)) => {
                (bid.price.0 <= self.group(to).ask).then(|| (bid.into(), to))
            }
            (Some(Plant::RevealEarly), Message::Commit(commit)) => {
                let tasks = commit.commits.iter().map(|row| row.task).collect();
                let reveal = Reveal {
                    lease: commit.lease,
                    tasks,
                    digest_only: false,
                };
                self.transmit(to, from, reveal.into(), Vec::new());
                Some((commit.into(), to))
            }
            (_, message) => Some((message, to)),
        }
    }

    /// Puts a message on the link: decides when it arrives, and whether it is lost, replayed or
    /// reordered.
    pub(crate) fn transmit(&mut self, from: u32, to: u32, message: Message, attached: Vec<Bytes>) {
        let kind = message.kind();
        if kind == Kind::Bid && self.group(from).never_bids {
            return;
        }
        let body = message.encode_body();
        let (bytes, id) = sized(kind, &body, &attached);
        self.meter.on_sent(kind, &body, bytes);
        let Some(link) = self.core.host(from).link(to) else {
            return;
        };
        let queued = self.send_up(from, bytes as u64);
        let legs = 1 + u64::from(self.truth.are_relayed(from, to));
        let faults = self.faults;
        let mut arrival = self.core.now + queued;
        if kind == Kind::Bid {
            arrival += self.group(from).bid_delay_ms * MS;
        }
        let rng = &mut self.rng.links;
        if !self.is_scripted {
            arrival += legs * latency(&self.links, rng);
        }
        let mut sent = 1;
        // Each lost transmission delays the message. Too many of them break the connection.
        while rng.chance(faults.loss) {
            arrival += RESEND_AFTER << sent;
            sent += 1;
            if sent > SENT_MAX {
                break;
            }
        }
        if sent > SENT_MAX || rng.chance(faults.cut) {
            self.meter.lost += 1;
            return self.core.schedule_at(
                arrival,
                Scheduled::BreakLink {
                    a: from,
                    b: to,
                    epoch: link.epoch,
                },
            );
        }
        let replays = rng
            .chance(faults.replay)
            .then(|| arrival + rng.below(REPLAYED_WITHIN));
        // The stream is ordered: unless this fault occurs, no message overtakes an earlier one.
        if rng.chance(faults.reorder) {
            arrival += rng.below(LATE_BY);
        } else {
            arrival = self.core.host_mut(from).keep_order(to, arrival);
        }
        let message = Verified {
            signer: self.core.host(from).id,
            id,
            content: message,
            attached,
        };
        if let Some(again) = replays {
            self.meter.replayed += 1;
            let any = Link {
                epoch: ANY_EPOCH,
                ..link
            };
            self.core.deliver_at(again, from, any, message.clone());
        }
        self.core.deliver_at(arrival, from, link, message);
    }

    /// Whether a partition or the door of a closed mesh separates two peers.
    pub(crate) fn are_apart(&self, a: u32, b: u32) -> bool {
        self.sides
            .as_ref()
            .is_some_and(|sides| sides[a as usize] != sides[b as usize])
            || self.is_shut_out(a, b)
    }

    /// Connects two peers if both are up and nothing separates them.
    pub(crate) fn connect(&mut self, a: u32, b: u32) {
        let up = |at: u32| self.core.host(at).is_up();
        if a == b || !up(a) || !up(b) || self.are_apart(a, b) || self.is_refused(a, b) {
            return;
        }
        let known = |one: u32, other: u32| self.core.host(one).link(other).map(|link| link.epoch);
        match (known(a, b), known(b, a)) {
            (Some(one), Some(other)) if one == other => return,
            (one, other) => {
                // A peer can restart before the other has noticed that it was gone. The old
                // connection ends first.
                one.into_iter()
                    .for_each(|epoch| network::close(self, a, b, epoch));
                other
                    .into_iter()
                    .for_each(|epoch| network::close(self, b, a, epoch));
            }
        }
        network::open(self, a, b);
    }

    /// Closes a connection that was made for a bid, once it has been idle for long enough.
    pub(crate) fn close_if_idle(&mut self, a: u32, b: u32, epoch: u32) {
        let ends = (self.core.host(a).link(b), self.core.host(b).link(a));
        let (Some(one), Some(other)) = ends else {
            return;
        };
        if self.edges[a as usize].contains(&b) || (epoch != ANY_EPOCH && one.epoch != epoch) {
            return;
        }
        let quiet_from = one.last.max(other.last);
        if quiet_from + IDLE <= self.core.now {
            network::close(self, a, b, one.epoch);
            network::close(self, b, a, other.epoch);
        } else {
            self.core.schedule_at(
                quiet_from + IDLE,
                Scheduled::CloseIfIdle {
                    a,
                    b,
                    epoch: one.epoch,
                },
            );
        }
    }

    /// Breaks a connection. Both ends notice, and neighbours reconnect.
    pub(crate) fn break_link(&mut self, a: u32, b: u32, epoch: u32) {
        let there = self
            .core
            .host(a)
            .link(b)
            .is_some_and(|link| link.epoch == epoch);
        network::close(self, a, b, epoch);
        network::close(self, b, a, epoch);
        if there && self.edges[a as usize].contains(&b) {
            let wait = self.rng.links.between(RECONNECT.0, RECONNECT.1);
            self.core.schedule(wait, Scheduled::Connect { a, b });
        }
    }

    /// Whether one of two peers refuses the other.
    fn is_refused(&self, a: u32, b: u32) -> bool {
        [(a, b), (b, a)].into_iter().any(|(one, other)| {
            let until = self.refused.get(&(one, self.core.host(other).id));
            until.is_some_and(|&until| self.core.now < until)
        })
    }
}

/// How long it takes to set up a connection, in microseconds: TCP, encryption, multiplexing,
/// introduction, and a stream.
pub(crate) fn connecting(links: &crate::scenario::Links, rng: &mut SimRng) -> u64 {
    const ROUND_TRIPS: u64 = 5;
    2 * ROUND_TRIPS * latency(links, rng)
}

/// One-way latency, in microseconds.
pub(crate) fn latency(links: &crate::scenario::Links, rng: &mut SimRng) -> u64 {
    (rng.log_normal(links.ms_p50, links.ms_p99) * 1e3) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::{LeaseId, UnixTime};
    use pocketmesh_wire::{
        Envelope, Signer, envelope,
        message::{Decline, DeclineReason, OfferClosed},
    };

    struct Nobody;
    impl Signer for Nobody {
        fn peer(&self) -> PeerId {
            PeerId([9; 32])
        }
        fn sign(&self, _: &[u8]) -> [u8; 64] {
            [7; 64]
        }
    }

    #[test]
    fn modelled_sizes_and_ids_match_the_wire_format() {
        let closed: Message = OfferClosed {
            offer: OfferId::default(),
            depth: 0,
            expires: UnixTime(1 << 40),
        }
        .into();
        let decline: Message = Decline {
            lease: LeaseId::default(),
            reason: DeclineReason::Busy,
        }
        .into();
        for message in [closed, decline] {
            let attached = vec![Bytes(vec![1; 40])];
            let real = Envelope::seal(&message, attached.clone(), &Nobody)
                .encode()
                .len();
            let (bytes, id) = sized(message.kind(), &message.encode_body(), &attached);
            assert!(real.abs_diff(bytes) <= 8, "{real} and {bytes}");
            assert!(id == Hash::default() || id == envelope::id(&message));
        }
    }
}
