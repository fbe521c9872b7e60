//! The state of each peer that has a connection or a session. Only data; the driver acts on it.

use crate::{
    address, dial::DialError, liveness::Liveness, nat::assessment::Observation,
    self_report::SelfReports, session::Inbound, traffic::Pulse,
};
use libp2p::{Multiaddr, core::transport::ListenerId, swarm::ConnectionId};
use pocketmesh_types::{Direction, PeerId, Prefix};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// A transfer counts as under way for this long after its last byte. It takes nearly as long to
/// give up a connection.
const TRANSFER_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Receives the outcome of a dial.
pub(crate) type DialReply = oneshot::Sender<Result<PeerId, DialError>>;

/// Why a connection was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Ordinary,
    /// We dialled it to punch a hole, which either end can cause.
    Punch,
    /// The peer has probably dialled it to test our address, and will close it in a few seconds.
    AddressTest,
}

/// One connection.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) address: Multiaddr,
    pub(crate) direction: Direction,
    /// The protocol that names the process at the other end, once it is identified.
    pub(crate) instance: Option<libp2p::StreamProtocol>,
    /// The public prefix of the peer, or that of its relay.
    pub(crate) prefix: Option<Prefix>,
    /// Where the peer sees us, if this is a direct connection over the internet.
    pub(crate) observation: Option<Observation>,
    pub(crate) since: Instant,
    pub(crate) purpose: Purpose,
    pub(crate) is_identified: bool,
    /// Whether it may be dead, and has not answered a probe yet.
    pub(crate) is_in_doubt: bool,
    pub(crate) pulse: Pulse,
    pub(crate) liveness: Liveness,
    /// When the last probe was sent. Before that, when the connection opened.
    pub(crate) probed: Instant,
}

impl Link {
    /// Looks for signs of life. Returns the time since the last one.
    pub(crate) fn listen(&mut self) -> Duration {
        let now = Instant::now();
        let silence = self.pulse.silence();
        if self.liveness.hear(now, silence) {
            self.is_in_doubt = false;
        }
        silence
    }

    pub(crate) fn is_punched(&self) -> bool {
        self.purpose == Purpose::Punch
    }

    pub(crate) fn is_relayed(&self) -> bool {
        address::is_circuit(&self.address)
    }
}

/// Our reservation at a peer that is a relay.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reservation {
    None,
    Requested(ListenerId),
    Accepted(ListenerId),
    Refused { until: Instant },
}

impl Reservation {
    pub(crate) fn is_refused(self, now: Instant) -> bool {
        matches!(self, Self::Refused { until } if now < until)
    }

    pub(crate) fn listener(self) -> Option<ListenerId> {
        match self {
            Self::Requested(listener) | Self::Accepted(listener) => Some(listener),
            Self::None | Self::Refused { .. } => None,
        }
    }
}

/// The steps from a connection to a session.
///
/// `Unidentified` → `Waiting` → `Opening` → `Live`, and back to `Waiting` when the session ends. A
/// peer that is not on our network goes from `Unidentified` to `Rejected`.
#[derive(Debug)]
pub(crate) enum Phase {
    /// Connected. The peer must complete identify before `until`.
    Unidentified { until: Instant },
    /// Identified. We open our stream for messages at `until`.
    Waiting { until: Instant },
    /// Our stream for messages is being opened.
    Opening,
    /// A session is running, or has ended and is still reporting that to the caller.
    Live(Live),
    /// Not on our network. Disconnected at `at`, which leaves the peer time to notice the reason
    /// itself.
    Rejected { at: Instant },
}

/// The driver's end of a session.
#[derive(Debug)]
pub(crate) struct Live {
    /// Passes the peer's stream to the session. `None` once that has happened.
    pub(crate) inbound: Option<oneshot::Sender<Inbound>>,
    /// Dropping it ends the session.
    pub(crate) stop: Option<oneshot::Sender<()>>,
    pub(crate) since: Instant,
    /// Counts messages in both directions.
    pub(crate) messages: Arc<AtomicU64>,
    /// The count at the last tick.
    pub(crate) messages_seen: u64,
}

/// A session's message count, and when it was read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Activity {
    pub(crate) messages: u64,
    pub(crate) since: Instant,
}

/// What a peer does for others, by its own report.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Roles {
    /// Whether it answers queries of the hash table.
    pub(crate) is_server: bool,
    pub(crate) is_relay: bool,
    /// Whether it knows the protocol of introductions.
    pub(crate) introduces: bool,
    /// Whether it does, and has no public address.
    pub(crate) is_home: bool,
}

/// The steps by which a home becomes a neighbour of our choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Acquaintance {
    None,
    /// One of our relays has named it.
    Introduced,
    /// We do not close its connection when that is idle.
    Kept,
}

/// Where a relayed peer is, by the word of its relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Whereabouts {
    Unknown,
    /// This relay has not answered yet.
    Asked(PeerId),
    At {
        relay: PeerId,
        prefix: Prefix,
    },
}

impl Whereabouts {
    pub(crate) fn is_awaited(self) -> bool {
        matches!(self, Self::Asked(_))
    }

    /// The relay whose word this is, or will be.
    pub(crate) fn relay(self) -> Option<PeerId> {
        match self {
            Self::Unknown => None,
            Self::Asked(relay) | Self::At { relay, .. } => Some(relay),
        }
    }

    pub(crate) fn prefix(self) -> Option<Prefix> {
        match self {
            Self::At { prefix, .. } => Some(prefix),
            Self::Unknown | Self::Asked(_) => None,
        }
    }
}

/// Everything the driver knows about one peer.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) links: BTreeMap<ConnectionId, Link>,
    pub(crate) phase: Phase,
    /// `None` in an open mesh.
    pub(crate) owner: Option<Prefix>,
    pub(crate) origin: Whereabouts,
    /// The prefix that the caller was told when its session began.
    pub(crate) session_prefix: Option<Prefix>,
    /// The other ends of its latest circuits through us.
    pub(crate) circuit_ends: VecDeque<PeerId>,
    /// A stream that the peer opened before our session could take it.
    pub(crate) early: Option<Inbound>,
    /// Consecutive sessions that broke early. The delay before the next one grows with it.
    pub(crate) broken: u32,
    pub(crate) agent: String,
    /// Those of our stream protocols that it accepts too.
    pub(crate) protocols: Vec<&'static str>,
    pub(crate) roles: Roles,
    pub(crate) acquaintance: Acquaintance,
    /// Whether we have given it a reservation.
    pub(crate) is_client: bool,
    /// Whether we may name it to our other clients.
    pub(crate) is_listed: bool,
    /// Whether it may name us to its clients, as we have last told it.
    pub(crate) lists_us: Option<bool>,
    pub(crate) reservation: Reservation,
    /// How many reservations it has refused or ended.
    pub(crate) reservations_ended: u32,
    /// What it reports about itself through identify.
    pub(crate) self_reports: SelfReports,
    /// When it was last of use; initially the time of connection.
    pub(crate) useful_at: Instant,
    pub(crate) round_trip: Option<Duration>,
    /// Callers that wait for the outcome of a dial.
    pub(crate) dialled: Vec<DialReply>,
    /// What they are told if the dial fails.
    pub(crate) dial_error: DialError,
    /// Set while the connection exists only for one bid or offer. It is closed when idle.
    pub(crate) transient: Option<Activity>,
    /// How long we do not dial it after its last connection has closed.
    pub(crate) pause: Duration,
    /// Whether we have chosen to disconnect it.
    pub(crate) is_dismissed: bool,
    /// The bulk bytes to and from it at the last tick.
    transferred: u64,
    /// When that count last rose.
    pub(crate) transferred_at: Option<Instant>,
}

impl Peer {
    /// A peer whose first connection is being added. It must complete identify before `until`.
    pub(crate) fn new(now: Instant, until: Instant) -> Self {
        Self {
            links: BTreeMap::new(),
            phase: Phase::Unidentified { until },
            owner: None,
            origin: Whereabouts::Unknown,
            session_prefix: None,
            circuit_ends: VecDeque::new(),
            early: None,
            broken: 0,
            agent: String::new(),
            protocols: Vec::new(),
            roles: Roles::default(),
            acquaintance: Acquaintance::None,
            is_client: false,
            is_listed: false,
            lists_us: None,
            reservation: Reservation::None,
            reservations_ended: 0,
            self_reports: SelfReports::new(now),
            useful_at: now,
            round_trip: None,
            dialled: Vec::new(),
            dial_error: DialError::Closed,
            transient: None,
            pause: Duration::ZERO,
            is_dismissed: false,
            transferred: 0,
            transferred_at: None,
        }
    }

    /// The connection for new streams: the oldest that is known to work, and direct if possible.
    pub(crate) fn best_link(&self) -> Option<(ConnectionId, &Link)> {
        let links = self.links.iter().map(|(id, link)| (*id, link));
        links.min_by_key(|(_, link)| {
            // The arrival of a test puts the other connections in doubt, but they will outlast it.
            let is_test = link.purpose == Purpose::AddressTest;
            (
                !link.is_identified,
                is_test,
                link.is_in_doubt,
                link.is_relayed(),
            )
        })
    }

    pub(crate) fn prefix(&self) -> Option<Prefix> {
        self.best_link()?.1.prefix
    }

    /// The prefix at which we see it ourselves.
    pub(crate) fn direct_prefix(&self) -> Option<Prefix> {
        let mut direct = self.links.values().filter(|link| !link.is_relayed());
        direct.find_map(|link| link.prefix)
    }

    /// What it shares with all peers that may be one person: its owner, or else its prefix.
    pub(crate) fn group(&self) -> Option<Prefix> {
        self.owner.or(self.prefix())
    }

    /// The best connection, if that works and needs no relay.
    pub(crate) fn direct_link(&self) -> Option<&Link> {
        let (_, link) = self.best_link()?;
        (link.is_identified && !link.is_relayed()).then_some(link)
    }

    /// Whether it is a server that everybody can dial.
    pub(crate) fn is_public(&self) -> bool {
        self.roles.is_server && !self.roles.is_home
    }

    pub(crate) fn is_direct_home(&self) -> bool {
        self.roles.is_home && self.direct_link().is_some()
    }

    /// Whether it is a home that has offered to do something for its neighbours. Phones have not.
    pub(crate) fn takes_searches(&self) -> bool {
        self.is_direct_home() && (self.roles.is_relay || self.is_listed || self.is_kept())
    }

    pub(crate) fn introduce(&mut self) {
        self.acquaintance = self.acquaintance.max(Acquaintance::Introduced);
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.acquaintance == Acquaintance::Kept && self.is_direct_home()
    }

    /// Notes its count of bulk bytes. Returns whether that has changed.
    pub(crate) fn note_transferred(&mut self, bytes: u64, now: Instant) -> bool {
        let has_changed = std::mem::replace(&mut self.transferred, bytes) != bytes;
        if has_changed {
            self.transferred_at = Some(now);
        }
        has_changed
    }

    pub(crate) fn is_transferring(&self, now: Instant) -> bool {
        self.transferred_at
            .is_some_and(|at| now < at + TRANSFER_PAUSE_MAX)
    }

    /// Whether messages have passed since the last call.
    pub(crate) fn take_messages(&mut self) -> bool {
        let Phase::Live(live) = &mut self.phase else {
            return false;
        };
        let messages = live.messages.load(Ordering::Relaxed);
        std::mem::replace(&mut live.messages_seen, messages) != messages
    }

    /// Whether none of its connections answers.
    pub(crate) fn is_silent(&self, now: Instant) -> bool {
        let round_trip = self.round_trip.unwrap_or_default();
        self.links
            .values()
            .all(|link| link.liveness.is_silent(now, round_trip))
    }

    /// Whether messages can be sent to it.
    pub(crate) fn is_live(&self) -> bool {
        matches!(&self.phase, Phase::Live(live) if live.stop.is_some())
    }

    /// Whether neither a connection nor a session is left.
    pub(crate) fn is_gone(&self) -> bool {
        self.links.is_empty() && !matches!(self.phase, Phase::Live(_))
    }

    /// Whether we chose this peer as a neighbour, rather than for one bid or offer.
    pub(crate) fn is_chosen(&self) -> bool {
        self.is_outbound() && self.transient.is_none()
    }

    /// Whether we opened one of its connections of our own accord.
    pub(crate) fn is_outbound(&self) -> bool {
        self.links
            .values()
            .any(|link| link.direction == Direction::Outbound && !link.is_punched())
    }

    /// Ends the wait for hole punching, but not the pause after a broken session.
    pub(crate) fn end_wait_for_hole(&mut self) {
        if let (Phase::Waiting { until }, 0) = (&mut self.phase, self.broken) {
            *until = Instant::now();
        }
    }

    /// Tells all waiting callers the outcome of the dial.
    pub(crate) fn answer(&mut self, outcome: &Result<PeerId, DialError>) {
        for reply in self.dialled.drain(..) {
            // The caller may have stopped waiting.
            let _ = reply.send(outcome.clone());
        }
    }
}

/// The name of a peer's software, reduced to printable ASCII because a stranger has chosen it.
pub(crate) fn printable(agent: &str) -> String {
    agent
        .chars()
        .filter(|c| c.is_ascii_graphic() || *c == ' ')
        .take(64)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(purpose: Purpose, is_in_doubt: bool) -> Link {
        Link {
            address: Multiaddr::empty(),
            direction: Direction::Inbound,
            instance: None,
            prefix: None,
            observation: None,
            since: Instant::now(),
            purpose,
            is_identified: true,
            is_in_doubt,
            pulse: Pulse::default(),
            liveness: Liveness::default(),
            probed: Instant::now(),
        }
    }

    #[test]
    fn streams_leave_a_doubted_connection_for_a_new_one_but_not_for_a_test() {
        let [old, new] = [1, 2].map(ConnectionId::new_unchecked);
        let mut peer = Peer::new(Instant::now(), Instant::now());
        peer.links.insert(old, link(Purpose::Ordinary, true));
        for (purpose, best) in [(Purpose::Ordinary, new), (Purpose::AddressTest, old)] {
            peer.links.insert(new, link(purpose, false));
            assert_eq!(peer.best_link().map(|(id, _)| id), Some(best));
        }
    }
}
