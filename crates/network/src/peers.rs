//! The state of each peer that has a connection or a session. Only data; the driver acts on it.

use crate::{address, dial::DialError, nat::assessment::Observation, self_report::SelfReports};
use libp2p::{Multiaddr, Stream, core::transport::ListenerId, swarm::ConnectionId};
use pocketmesh_types::{Direction, PeerId, Prefix};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicU64},
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// Receives the outcome of a dial.
pub(crate) type DialReply = oneshot::Sender<Result<PeerId, DialError>>;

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
    pub(crate) is_identified: bool,
    /// Whether it may be dead, and has not answered a probe yet.
    pub(crate) is_in_doubt: bool,
}

impl Link {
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
    pub(crate) inbound: Option<oneshot::Sender<Stream>>,
    /// Dropping it ends the session.
    pub(crate) stop: Option<oneshot::Sender<()>>,
    pub(crate) since: Instant,
    /// Counts messages in both directions.
    pub(crate) messages: Arc<AtomicU64>,
    /// The count when its connections were last probed.
    pub(crate) probed: Activity,
}

/// A session's message count, and when it was read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Activity {
    pub(crate) messages: u64,
    pub(crate) since: Instant,
}

/// Everything the driver knows about one peer.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) links: BTreeMap<ConnectionId, Link>,
    pub(crate) phase: Phase,
    /// A stream that the peer opened before our session could take it.
    pub(crate) early: Option<Stream>,
    /// Consecutive sessions that broke early. The delay before the next one grows with it.
    pub(crate) broken: u32,
    pub(crate) agent: String,
    /// Those of our stream protocols that it accepts too.
    pub(crate) protocols: Vec<&'static str>,
    /// Whether it offers to relay.
    pub(crate) is_relay: bool,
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
}

impl Peer {
    /// A peer whose first connection is being added. It must complete identify before `until`.
    pub(crate) fn new(now: Instant, until: Instant) -> Self {
        Self {
            links: BTreeMap::new(),
            phase: Phase::Unidentified { until },
            early: None,
            broken: 0,
            agent: String::new(),
            protocols: Vec::new(),
            is_relay: false,
            reservation: Reservation::None,
            reservations_ended: 0,
            self_reports: SelfReports::new(now),
            useful_at: now,
            round_trip: None,
            dialled: Vec::new(),
            dial_error: DialError::Closed,
            transient: None,
            pause: Duration::ZERO,
        }
    }

    /// The connection for new streams: the oldest that is known to work, and direct if possible.
    pub(crate) fn best_link(&self) -> Option<(ConnectionId, &Link)> {
        let links = self.links.iter().map(|(id, link)| (*id, link));
        links.min_by_key(|(_, link)| (!link.is_identified, link.is_in_doubt, link.is_relayed()))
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

    /// Whether we opened one of its connections.
    pub(crate) fn is_outbound(&self) -> bool {
        self.links
            .values()
            .any(|link| link.direction == Direction::Outbound)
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
