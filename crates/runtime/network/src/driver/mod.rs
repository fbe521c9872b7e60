//! The task that owns the swarm. It carries out commands, turns swarm events into events for the
//! caller, and runs all timers. It never waits for the caller or for a peer.
//!
//! Each concern has its own file: [`dials`], [`connections`], [`sessions`], [`gossiping`],
//! [`steering`], [`relays`], [`introductions`], [`questions`], [`routes`], [`listeners`],
//! [`eviction`], [`listings`], [`lookups`], [`origins`], [`probes`], [`relay_limits`], [`size`],
//! [`commands`].

mod commands;
mod connections;
mod dials;
mod doubles;
mod eviction;
mod gossiping;
mod introductions;
mod listeners;
mod listings;
mod lookups;
mod origins;
mod probes;
mod questions;
mod relay_limits;
mod relays;
mod routes;
mod sessions;
mod spans;
mod steering;

use crate::{
    address::{self, Socket},
    behaviour::{Behaviour, BehaviourEvent},
    config::{Config, Rules},
    connectivity::{self, Connectivity, FRUGAL_NEIGHBOURS},
    discovery::{BootstrapPeer, Discovery, FEW_PEERS, MANY_PEERS},
    event::{self, Event},
    gossip::Unsent,
    handle::{Command, Shared},
    identity, kademlia,
    names::Names,
    nat::mapping::Router,
    peers::{Peer, Reservation},
    position::Position,
    session::End,
    streams,
};
use dials::{Attempt, Awaited};
use futures::{FutureExt, StreamExt};
use libp2p::{
    Multiaddr, Stream, Swarm,
    gossipsub::TopicHash,
    identify,
    identity::Keypair,
    mdns, ping,
    swarm::{ConnectionId, SwarmEvent},
};
use listeners::Listeners;
use lookups::Lookups;
use pocketmesh_types::{PeerId, Via, limits::OFFER_DEPTH_MAX};
use questions::Questions;
use routes::Approach;
use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
    time::{sleep, timeout},
};

/// Interval of the timer while a connection, a search or a query is in progress.
const TICK_BUSY: Duration = Duration::from_millis(100);
/// Interval during a transfer, and while a probe is unanswered or a peer is lost.
const TICK_WATCHFUL: Duration = Duration::from_millis(500);
/// Interval while a failed dial should soon be repeated: we have partners, or few neighbours.
const TICK_ALERT: Duration = Duration::from_secs(1);
/// Interval otherwise, and for a frugal peer. Each tick wakes the processor up.
const TICK_IDLE: Duration = Duration::from_secs(5);
/// Time that peers get at shutdown to receive their queued messages.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Warnings remembered, so that each is logged once.
const WARNED_MAX: usize = 4096;
/// Peers taken from one multicast announcement.
const ANNOUNCED_MAX: usize = 64;

/// A background task of the driver has finished.
enum Finished {
    Session(PeerId, End),
    /// With the time that it took.
    Opened(PeerId, Result<Stream, streams::OpenError>, Duration),
    /// With the connection whose process is to be told next.
    ToldDouble(PeerId, Option<ConnectionId>),
    Probed(PeerId, ConnectionId),
    DialledBack(ConnectionId),
    Resolved(Attempt, Result<Vec<Multiaddr>, crate::DialError>),
}

/// Owns the swarm and everything known about connected peers; see the module for its duties.
///
/// [`run`](Self::run) is its event loop. All other methods handle one event and return at once.
pub(crate) struct Driver {
    swarm: Swarm<Behaviour>,
    /// Signs our listing.
    key: Keypair,
    names: Names,
    config: Config,
    rules: watch::Receiver<Rules>,
    shared: Arc<Shared>,
    commands: mpsc::Receiver<Command>,
    events: event::Sender,
    peers: BTreeMap<PeerId, Peer>,
    /// The peers that the caller has business with.
    partners: Vec<PeerId>,
    connectivity: Connectivity,
    router: Router,
    lookups: Lookups,
    listeners: Listeners,
    /// The relay and the other end of our latest circuits, open or not.
    circuits: VecDeque<(PeerId, PeerId)>,
    discovery: Discovery,
    next_feeler: Instant,
    bootstrap_peers: Vec<BootstrapPeer>,
    dials: HashMap<ConnectionId, Attempt>,
    awaited: Vec<Awaited>,
    approaches: BTreeMap<PeerId, Approach>,
    questions: Questions,
    tasks: JoinSet<Finished>,
    /// The depth of each topic that we subscribe to.
    topics: HashMap<TopicHash, u8>,
    unsent: Unsent,
    warned: HashSet<(PeerId, &'static str)>,
}

impl Driver {
    /// Drives `swarm`, which is listening already, except on `wildcards`.
    pub(crate) fn new(
        swarm: Swarm<Behaviour>,
        names: Names,
        mut config: Config,
        shared: Arc<Shared>,
        commands: mpsc::Receiver<Command>,
        events: event::Sender,
        wildcards: Vec<Socket>,
    ) -> Self {
        let now = Instant::now();
        let position = Position::of_peer(*swarm.local_peer_id());
        let known = std::mem::take(&mut config.known);
        if config.frugal {
            config.limits.outbound_target = FRUGAL_NEIGHBOURS;
        }
        let mut driver = Self {
            swarm,
            rules: shared.rules.subscribe(),
            partners: Vec::new(),
            connectivity: Connectivity::default(),
            router: Router::start(blake3::derive_key("pocketmesh pcp nonce 1", &*config.seed)),
            lookups: Lookups::new(&config.seed, Arc::clone(&shared)),
            key: identity::keypair(std::mem::take(&mut config.seed)),
            listeners: Listeners::new(wildcards),
            circuits: VecDeque::new(),
            next_feeler: now + dials::FEELER_INTERVAL,
            discovery: Discovery::new(shared.me),
            shared,
            commands,
            events,
            peers: BTreeMap::new(),
            bootstrap_peers: config
                .bootstrap
                .iter()
                .cloned()
                .map(|address| BootstrapPeer::new(address, now))
                .collect(),
            dials: HashMap::new(),
            awaited: Vec::new(),
            approaches: BTreeMap::new(),
            questions: Questions::new(now),
            tasks: JoinSet::new(),
            topics: (0..=OFFER_DEPTH_MAX)
                .map(|depth| (names.offers(&position, depth).hash(), depth))
                .collect(),
            unsent: Unsent::default(),
            warned: HashSet::new(),
            names,
            config,
        };
        for (peer, addresses) in known {
            let addresses = addresses
                .iter()
                .filter(|address| address::first_hop(address).is_some());
            driver.heard_of(
                peer,
                Via::Saved,
                addresses.map(dials::without_peer).collect(),
            );
        }
        driver.restore_listings();
        driver
    }

    /// Handles the swarm's events from before the driver started. Afterwards the caller can read
    /// the addresses of this peer.
    pub(crate) fn prepare(&mut self, early: Vec<SwarmEvent<BehaviourEvent>>) {
        self.apply_rules();
        self.watch_network(Instant::now());
        early
            .into_iter()
            .for_each(|event| self.on_swarm_event(event));
        while let Some(event) = self.swarm.select_next_some().now_or_never() {
            self.on_swarm_event(event);
        }
        self.on_tick();
    }

    /// Runs until the caller shuts the network down or drops its [`Events`](crate::Events).
    pub(crate) async fn run(mut self) {
        let events = self.events.clone();
        let meters = Arc::clone(&self.shared.meters);
        let mut members = self.shared.door.members.subscribe();
        let mut tick = Box::pin(sleep(TICK_BUSY));
        let stop_reply = loop {
            tokio::select! {
                event = self.swarm.select_next_some() => self.on_swarm_event(event),
                Some(finished) = self.tasks.join_next() => self.on_finished(finished),
                Some(heard) = self.questions.tasks.join_next() => {
                    if let Ok(Some(heard)) = heard {
                        self.on_heard(heard);
                    }
                }
                command = self.commands.recv() => match command {
                    Some(Command::Shutdown { reply }) => break Some(reply),
                    Some(command) => self.on_command(command),
                    None => break None,
                },
                Ok(()) = self.rules.changed() => {
                    self.apply_rules();
                    self.on_tick();
                }
                Ok(()) = members.changed() => {
                    self.expel_outsiders();
                    self.prune_listings();
                }
                Some(answer) = self.router.answers.recv() => {
                    self.steer_after(connectivity::Event::Router(answer));
                }
                Some(report) = self.lookups.client.reports.recv() => self.on_lookup(report),
                () = meters.relayed.due.notified() => {
                    self.note_use(meters.relayed.unread_peers());
                    self.notify(Event::Relayed);
                }
                () = &mut tick => {
                    self.on_tick();
                    tick.set(sleep(TICK_IDLE));
                }
                () = events.closed() => return,
            }
            let soon = tokio::time::Instant::now() + self.tick_interval();
            if tick.deadline() > soon {
                tick.as_mut().reset(soon);
            }
        };
        self.finish(stop_reply).await;
    }

    /// Gives sessions time to send what is queued, then drops the swarm, which closes every
    /// connection.
    async fn finish(mut self, reply: Option<oneshot::Sender<()>>) {
        self.shared.outboxes.clear();
        let release = self.router.release();
        let sessions_end = async {
            while !self.tasks.is_empty() {
                tokio::select! {
                    _ = self.swarm.select_next_some() => {}
                    _ = self.tasks.join_next() => {}
                }
            }
        };
        // Peers that are too slow for this lose the rest.
        let _ = timeout(SHUTDOWN_TIMEOUT, sessions_end).await;
        // The kernel closes no QUIC connection for us, so our peers would wait for its timeout.
        self.disconnect_all();
        let all_closed = async {
            while self.swarm.connected_peers().next().is_some() {
                self.swarm.select_next_some().await;
            }
        };
        let _ = timeout(TICK_BUSY, all_closed).await;
        drop(self);
        if let Some(release) = release {
            // It has its own limit of time.
            let _ = release.await;
        }
        if let Some(reply) = reply {
            let _ = reply.send(());
        }
    }

    fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour_event(event),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            } => {
                self.on_established(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                num_established,
                cause,
                ..
            } => {
                let _connection = spans::enter(Some(connection_id), Some(peer_id));
                // Without a cause, this device has closed it.
                tracing::debug!(cause = cause.map(tracing::field::display), "closed");
                self.on_closed(&peer_id, connection_id);
                if num_established > 0 {
                    self.repeat_subscriptions(peer_id, connection_id);
                }
            }
            SwarmEvent::OutgoingConnectionError {
                connection_id,
                peer_id,
                error,
            } => {
                self.on_dial_failed(connection_id, peer_id, &error);
            }
            SwarmEvent::IncomingConnectionError {
                send_back_addr,
                error,
                ..
            } => {
                tracing::debug!(from = %send_back_addr, %error, "an inbound connection failed");
            }
            SwarmEvent::NewListenAddr {
                address,
                listener_id,
            } if address::is_circuit(&address) => self.on_reserved(listener_id),
            SwarmEvent::NewListenAddr { address, .. } => self.shared.listen(&address),
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                self.shared.unlisten(&address);
                self.steer_after(connectivity::Event::AddressExpired);
            }
            SwarmEvent::ListenerClosed {
                listener_id,
                addresses,
                reason,
            } => {
                tracing::debug!(?addresses, ?reason, "a listener or a reservation has ended");
                addresses
                    .iter()
                    .for_each(|address| self.shared.unlisten(address));
                self.on_reservation_ended(listener_id);
            }
            SwarmEvent::ListenerError { error, .. } => {
                tracing::warn!(%error, "a listener failed to accept")
            }
            _ => {}
        }
    }

    fn on_behaviour_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Identify(identify::Event::Received {
                peer_id,
                info,
                connection_id,
            }) => {
                self.on_identified(&peer_id, connection_id, info);
            }
            BehaviourEvent::Ping(ping::Event { peer, result, .. }) => self.on_ping(&peer, result),
            BehaviourEvent::Kademlia(kademlia::Event::Reported { from, peers }) => {
                self.on_reported(&from, peers)
            }
            BehaviourEvent::Kademlia(kademlia::Event::Kad(event)) => {
                tracing::trace!(?event, "kademlia")
            }
            BehaviourEvent::Gossip(event) => self.on_gossip(event),
            BehaviourEvent::Mdns(mdns::Event::Discovered(peers)) => self.on_announced(peers),
            BehaviourEvent::Autonat(test) => {
                if let Some(socket) = Socket::of(&test.tested_addr) {
                    let tested = connectivity::Event::Tested(socket, test.result.is_ok());
                    self.connectivity.note(Instant::now(), tested);
                }
            }
            BehaviourEvent::HolePunching(event) => {
                let _connection = spans::enter(None, Some(event.remote_peer_id));
                tracing::debug!(result = ?event.result, "hole punching");
            }
            BehaviourEvent::Circuits(event) => self.on_circuit_event(event),
            BehaviourEvent::Relay(event) => self.on_relay_event(&event),
            BehaviourEvent::Streams(inbound) => self.on_inbound_stream(inbound),
            _ => {}
        }
    }

    fn on_finished(&mut self, finished: Result<Finished, tokio::task::JoinError>) {
        match finished {
            Ok(Finished::Session(peer, end)) => self.on_session_ended(peer, &end),
            Ok(Finished::Opened(peer, outcome, time)) => self.on_direct_opened(peer, outcome, time),
            Ok(Finished::ToldDouble(peer, Some(next))) => self.tell_double(peer, next, None),
            Ok(Finished::ToldDouble(_, None)) => {}
            Ok(Finished::Probed(peer, connection)) => self.on_probed(peer, connection),
            Ok(Finished::DialledBack(connection)) => drop(self.swarm.close_connection(connection)),
            Ok(Finished::Resolved(attempt, outcome)) => self.on_resolved(attempt, outcome),
            Err(error) => tracing::error!(%error, "a background task panicked"),
        }
    }

    fn on_tick(&mut self) {
        let now = Instant::now();
        self.watch_network(now);
        self.watch_connections(now);
        self.report_silent(now);
        self.review_limits(now);
        self.end_forbidden_reservations();
        // A call of a member may make the bootstrap addresses unnecessary, so this comes first.
        self.steer(now);
        self.measure_line();
        self.follow_routes(now);
        self.report_reached();
        if self.swarm.behaviour().gate.is_closed {
            return;
        }
        self.dial_bootstrap_peers(now);
        self.dial_partners(now);
        self.dial_candidates(now);
        self.dial_feeler(now);
        self.advance_all(now);
        self.apply_self_reports(now);
        self.close_idle(now);
        self.publish_unsent(now);
        self.query_if_due(now);
    }

    fn query_if_due(&mut self, now: Instant) {
        let frugal = self.config.frugal;
        let servers = match self.count(|entry| entry.is_live() && entry.roles.is_server) {
            // It has all that it wants. Measured: a query costs 12 kB for each server dialled.
            FRUGAL_NEIGHBOURS.. if frugal => MANY_PEERS,
            servers => servers,
        };
        let kademlia = &mut self.swarm.behaviour_mut().kademlia;
        kademlia.announcements.renew_if_due(now);
        if self.discovery.take_due_query(now, servers, frugal) {
            kademlia.refresh();
        }
    }

    fn measure_line(&self) {
        let remote = self.peers.values().filter(|entry| entry.prefix().is_some());
        self.shared
            .line
            .measure(remote.filter_map(|entry| entry.round_trip).collect());
    }

    fn tick_interval(&self) -> Duration {
        let is_alert = !self.partners.is_empty() || self.peers.len() < FEW_PEERS;
        if self.is_busy() {
            TICK_BUSY
        } else if self.is_watchful() && !self.swarm.behaviour().gate.is_closed {
            TICK_WATCHFUL
        } else if is_alert && !self.config.frugal {
            TICK_ALERT
        } else {
            TICK_IDLE
        }
    }

    fn is_busy(&self) -> bool {
        let is_in_progress =
            |peer: &Peer| !peer.is_live() || matches!(peer.reservation, Reservation::Requested(_));
        !self.swarm.behaviour().gate.is_closed
            && (self.peers.values().any(is_in_progress)
                || self.connectivity.has_news()
                || !self.approaches.is_empty()
                || !self.awaited.is_empty()
                || self.unsent.is_searching()
                || self.discovery.queries_soon(Instant::now()))
    }

    fn on_reported(&mut self, from: &libp2p::PeerId, peers: Vec<(libp2p::PeerId, Vec<Multiaddr>)>) {
        let via = Via::Kademlia {
            from: identity::ours_of(from),
        };
        for (peer, addresses) in peers {
            if let Some(peer) = identity::ours_of(&peer) {
                self.heard_of(peer, via, addresses.clone());
                self.try_subscriber(peer, addresses);
            }
        }
        self.dial_candidates(Instant::now());
    }

    fn on_announced(&mut self, peers: Vec<(libp2p::PeerId, Multiaddr)>) {
        // A peer also announces each of its reservations, which are of no use next door.
        let direct = peers.into_iter().filter(|(_, at)| !address::is_circuit(at));
        for (peer, address) in direct.take(ANNOUNCED_MAX) {
            let addresses = self
                .swarm
                .behaviour()
                .kademlia
                .dial_filter()
                .filter([address]);
            if let Some(peer) = identity::ours_of(&peer).filter(|_| !addresses.is_empty()) {
                self.heard_of(peer, Via::Mdns, addresses);
            }
        }
        self.dial_candidates(Instant::now());
    }

    /// Notes that `peer` may be reached at `addresses`, and tells the caller if the peer is new.
    fn heard_of(&mut self, peer: PeerId, via: Via, addresses: Vec<Multiaddr>) {
        self.learn(peer, via);
        self.discovery.suggest(peer, addresses, Instant::now());
    }

    fn learn(&mut self, peer: PeerId, via: Via) {
        if self.discovery.learn(peer, via) {
            self.notify(Event::Learned { peer, via });
        }
    }

    /// Sends an event that may be dropped if the caller has fallen far behind.
    fn notify(&mut self, event: Event) {
        if let Err(event) = self.events.notify(event) {
            tracing::debug!(?event, "dropped an event: the caller is too slow");
        }
    }

    /// The number of peers that we can send messages to.
    fn connected_count(&self) -> usize {
        self.count(Peer::is_live)
    }

    fn count(&self, fits: impl Fn(&Peer) -> bool) -> usize {
        self.peers.values().filter(|entry| fits(entry)).count()
    }

    /// Logs a warning about a peer, once for each peer and kind.
    fn warn_once(&mut self, peer: PeerId, kind: &'static str, detail: &dyn std::fmt::Display) {
        if self.warned.len() >= WARNED_MAX {
            self.warned.clear();
        }
        if self.warned.insert((peer, kind)) {
            tracing::warn!(%peer, %detail, "{kind}");
        }
    }
}
