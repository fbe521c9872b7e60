//! The API of the network for its caller. A [`Handle`] is cheap to clone and can be used from any
//! task. [`Handle::send`] never waits. The other methods wait for the driver, which never blocks.

use crate::{
    address_book::AddressBook,
    config::{Config, KnownNodes, Lookup, Rules},
    dial::DialError,
    door::{Door, Members},
    event::GossipToken,
    hindrance::{Hindrance, Outages, ReachedLimit},
    line::{Line, Window},
    mesh_size::MeshSize,
    outbox::{Outboxes, SendError},
    providers::{FOUND_MAX, Provider},
    read_budget::ReadBudgets,
    streams::{self, OpenError},
    traffic::{Meters, RelayLimits, RelayMeter, Traffic},
};
use libp2p::{Multiaddr, Stream, multiaddr::Protocol};
use parking_lot::Mutex;
use pocketmesh_types::{
    Acceptance, Direction, Exclusion, Nat, PeerId, Via,
    limits::{CONTACTS_MAX, OFFER_BYTES_MAX, OFFER_DEPTH_MAX},
};
use pocketmesh_wire::Key;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::{mpsc, oneshot, watch};

/// A laptop moves between a few networks.
const OUTER_IPS_MAX: usize = 16;
/// For this long, a way that has worked is taken to be there. To try it again costs a phone data.
const RESTED_FOR: Duration = Duration::from_secs(600);
/// A direct connection replaces a circuit, and ends the streams that are being opened on that. The
/// second attempt may come before the driver has noticed.
const REOPENINGS_MAX: usize = 2;

/// The network has been shut down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the network is shut down")]
pub struct Stopped;

/// Why a message was not gossiped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    #[error("there is no topic at depth {0}; {OFFER_DEPTH_MAX} is the deepest")]
    TooDeep(u8),
    #[error("a message of {0} bytes is larger than the {OFFER_BYTES_MAX} that are gossiped")]
    TooLarge(usize),
    #[error("the network is shut down")]
    Stopped,
}

/// Why the caller disconnects a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisconnectReason {
    /// The caller does not need the peer now. The peer may reconnect.
    Requested,
    /// The peer broke this rule. It is banned for a while and its score falls. Logged once per peer
    /// and reason.
    Misbehaved(&'static str),
}

/// A connected peer.
#[derive(Debug, Clone, PartialEq)]
pub struct PeerInfo {
    pub peer: PeerId,
    /// The remote end of the connection.
    pub address: Multiaddr,
    pub direction: Direction,
    /// How we first heard of it.
    pub via: Via,
    /// The latest measured round trip, or `None` before the first.
    pub round_trip: Option<Duration>,
    /// The name and version that it gives for its software; printable, at most 64 characters.
    pub agent: String,
    pub connected_for: Duration,
    /// Its gossip score. Negative after misbehaviour.
    pub score: f64,
    /// Bytes of messages queued for it.
    pub queued_bytes: usize,
}

/// How others can reach this peer, and what it therefore does for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reachability {
    pub nat: Nat,
    /// Whether a dial from outside has arrived at a public address that we still have.
    pub is_tested: bool,
    /// Whether the router says that its outer address is a private one.
    pub is_behind_two_routers: bool,
    /// The addresses that others are told, the most useful first, without our own `/p2p/…`.
    pub addresses: Vec<Multiaddr>,
    /// The relays through which some of these addresses lead.
    pub relays: Vec<PeerId>,
    /// Whether it relays for others.
    pub is_relay: bool,
    /// Whether it answers queries of the distributed hash table.
    pub serves_dht: bool,
}

/// State shared by the driver and all handles.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) me: PeerId,
    pub(crate) streams: Vec<&'static str>,
    pub(crate) outboxes: Outboxes,
    pub(crate) read_budgets: ReadBudgets,
    pub(crate) meters: Arc<Meters>,
    pub(crate) line: Line,
    pub(crate) door: Door,
    pub(crate) rules: watch::Sender<Rules>,
    pub(crate) reachability: Mutex<Reachability>,
    pub(crate) outages: Mutex<Outages>,
    /// Whether the router or the lookup was just asked for our address, and may still answer.
    pub(crate) awaits_address: watch::Sender<bool>,
    pub(crate) book: Mutex<AddressBook>,
    pub(crate) known_nodes: Mutex<KnownNodes>,
    /// When the last connection with each member ended, if it had worked and was only idle.
    pub(crate) rested: Mutex<BTreeMap<PeerId, Instant>>,
    listening: Mutex<Vec<Multiaddr>>,
    failure: Mutex<Option<DialError>>,
    /// Where the internet has seen us, the newest first. It outlasts the neighbours who said so.
    outer_ips: Mutex<Vec<IpAddr>>,
    /// Those that this device offers to the mesh.
    pub(crate) cores: AtomicU16,
}

impl Shared {
    pub(crate) fn new(
        me: PeerId,
        config: &Config,
        meters: Arc<Meters>,
        line: Line,
        door: Door,
    ) -> Self {
        Self {
            me,
            streams: config.streams.clone(),
            meters,
            line,
            door,
            rules: watch::Sender::new(config.rules),
            reachability: Mutex::default(),
            outboxes: Outboxes::default(),
            read_budgets: ReadBudgets::default(),
            outages: Mutex::default(),
            awaits_address: watch::Sender::new(false),
            book: Mutex::default(),
            known_nodes: Mutex::new(config.known_nodes.clone()),
            rested: Mutex::default(),
            listening: Mutex::default(),
            failure: Mutex::default(),
            outer_ips: Mutex::default(),
            cores: AtomicU16::new(0),
        }
    }

    pub(crate) fn note_outer_ips(&self, ips: impl Iterator<Item = IpAddr>) {
        let mut known = self.outer_ips.lock();
        for ip in ips {
            known.retain(|it| *it != ip);
            known.insert(0, ip);
        }
        known.truncate(OUTER_IPS_MAX);
    }

    /// Notes why a peer could not become a neighbour.
    pub(crate) fn fail(&self, error: DialError) {
        *self.failure.lock() = Some(error);
    }

    /// `address` with our own `/p2p/…` appended.
    pub(crate) fn full(&self, address: Multiaddr) -> Multiaddr {
        address.with(Protocol::P2p(crate::identity::libp2p_of(self.me)))
    }

    pub(crate) fn listen(&self, address: &Multiaddr) {
        let mut listening = self.listening.lock();
        // A link-local address cannot be dialled without the name of an interface.
        let is_link_local =
            matches!(address.iter().next(), Some(Protocol::Ip6(ip)) if ip.is_unicast_link_local());
        if !is_link_local && !listening.contains(address) {
            listening.push(address.clone());
        }
    }

    pub(crate) fn unlisten(&self, address: &Multiaddr) {
        self.listening.lock().retain(|known| known != address);
    }

    pub(crate) fn listening(&self) -> Vec<Multiaddr> {
        self.listening.lock().clone()
    }
}

/// A request to the driver.
#[derive(Debug)]
pub(crate) enum Command {
    Publish {
        key: [u8; 32],
        depth: u8,
        bytes: Vec<u8>,
    },
    Reach {
        peer: PeerId,
        contacts: Vec<Vec<u8>>,
    },
    Reached {
        peer: PeerId,
        reply: oneshot::Sender<()>,
    },
    MeshSize {
        reply: oneshot::Sender<usize>,
    },
    Survey {
        reply: oneshot::Sender<MeshSize>,
    },
    Report {
        token: GossipToken,
        acceptance: Acceptance,
    },
    Dial {
        address: Multiaddr,
        reply: oneshot::Sender<Result<PeerId, DialError>>,
    },
    Disconnect {
        peer: PeerId,
        reason: DisconnectReason,
    },
    AddBootstrap(Multiaddr),
    RemoveBootstrap(Multiaddr),
    Useful(Vec<PeerId>),
    Rename(Option<String>),
    Locate {
        ip: IpAddr,
        reply: oneshot::Sender<()>,
    },
    Call(Vec<Multiaddr>),
    SetLookup(Option<Lookup>),
    Reply {
        inviter: PeerId,
        ticket: Box<Key>,
    },
    Relay(Option<RelayLimits>),
    Open {
        peer: PeerId,
        protocol: &'static str,
        reply: streams::Reply,
    },
    Provide([u8; 32]),
    Withdraw([u8; 32]),
    Search {
        key: [u8; 32],
        found: mpsc::Sender<Provider>,
    },
    Peers {
        reply: oneshot::Sender<Vec<PeerInfo>>,
    },
    Known {
        reply: oneshot::Sender<Vec<(PeerId, Vec<Multiaddr>)>>,
    },
    Shutdown {
        reply: oneshot::Sender<()>,
    },
}

/// Controls the network. Obtained from [`start`](crate::start).
///
/// Dropping all handles, or [`shutdown`](Self::shutdown), ends the network. Messages to peers go
/// through [`send`](Self::send); gossip through [`publish`](Self::publish), with a verdict on each
/// received message through [`report`](Self::report).
#[derive(Debug, Clone)]
pub struct Handle {
    pub(crate) shared: Arc<Shared>,
    pub(crate) commands: mpsc::Sender<Command>,
}

impl Handle {
    /// Our own peer id.
    pub fn peer_id(&self) -> PeerId {
        self.shared.me
    }

    /// The addresses that we listen on, each with our `/p2p/…`.
    pub fn listen_addrs(&self) -> Vec<Multiaddr> {
        self.shared
            .listening()
            .into_iter()
            .map(|address| self.shared.full(address))
            .collect()
    }

    /// Why the last peer that answered could not become a neighbour, or why nobody answered at the
    /// last bootstrap address. `None` if neither has happened.
    pub fn failure(&self) -> Option<DialError> {
        let excluded = self.exclusion().map(DialError::Excluded);
        excluded.or_else(|| self.shared.failure.lock().clone())
    }

    /// Why a closed mesh has refused this peer, unless it has let it in since.
    pub fn exclusion(&self) -> Option<Exclusion> {
        self.shared.door.answers.lock().exclusion
    }

    /// Whether the last member that this peer has dialled said that it is removed from the mesh.
    pub fn is_removed(&self) -> bool {
        self.shared.door.answers.lock().is_removed
    }

    /// Names the members of a closed mesh. Connections with all others end. Never waits.
    pub fn set_members(&self, members: Members) {
        self.shared.door.members.send_replace(Some(members));
    }

    /// Where the members of a closed mesh say that they are, this one included.
    pub fn address_book(&self) -> AddressBook {
        self.shared.book.lock().clone()
    }

    /// Waits for some seconds if the router or the lookup was just asked for our address. Afterwards
    /// our listing has the answer.
    pub async fn await_address(&self) -> Result<(), Stopped> {
        // Earlier commands may ask for it.
        self.mesh_size().await?;
        let mut awaits = self.shared.awaits_address.subscribe();
        tokio::select! {
            _ = awaits.wait_for(|awaits| !awaits) => {}
            () = self.commands.closed() => {}
        }
        // The driver answers when it has finished its tick.
        self.mesh_size().await.map(drop)
    }

    /// Changes [`Config::name`].
    pub async fn rename(&self, name: Option<String>) -> Result<(), Stopped> {
        self.command(Command::Rename(name)).await
    }

    /// The owner says which address the router has. That counts until the router or a neighbour
    /// names another. Returns when our listing has it.
    pub async fn set_outer_ip(&self, ip: IpAddr) -> Result<(), Stopped> {
        self.ask(|reply| Command::Locate { ip, reply }).await
    }

    /// Dials a device that is dialling us too, until it answers or an hour has passed.
    pub async fn call(&self, addresses: Vec<Multiaddr>) -> Result<(), Stopped> {
        self.command(Command::Call(addresses)).await
    }

    /// Changes [`Config::lookup`].
    pub async fn set_lookup(&self, lookup: Option<Lookup>) -> Result<(), Stopped> {
        self.command(Command::SetLookup(lookup)).await
    }

    /// The form for [`Config::known_nodes`].
    pub fn known_nodes(&self) -> KnownNodes {
        self.shared.known_nodes.lock().clone()
    }

    /// Until this device has a neighbour, it looks its inviter up, and publishes its own addresses
    /// under the secret of its invitation.
    pub async fn reply_by_lookup(&self, inviter: PeerId, secret: &[u8; 32]) -> Result<(), Stopped> {
        let ticket = Box::new(Key::from_seed(secret));
        self.command(Command::Reply { inviter, ticket }).await
    }

    /// Queues a message for a connected peer; never waits.
    ///
    /// Accepted messages arrive in order and without gaps until `Disconnected`. If the queue
    /// overflows, the peer is disconnected.
    pub fn send(&self, peer: PeerId, bytes: Vec<u8>) -> Result<(), SendError> {
        self.shared.outboxes.send(peer, bytes)
    }

    /// Reports what the latest message of `peer` has cost and brought: `checks` is the number of
    /// signatures verified in it beyond its own, `tasks` the total number of tasks completed with
    /// the peer. Never waits. [`Limits::unproven`](crate::Limits::unproven) describes the bound
    /// that this feeds.
    pub fn record_work(&self, peer: PeerId, checks: usize, tasks: u64) {
        self.shared.read_budgets.record_work(&peer, checks, tasks);
    }

    /// Reports that these peers are of use now. They will not be evicted for
    /// [`Limits::evictable_after`](crate::Limits::evictable_after). Until the next call they
    /// are also dialled whenever they are not connected, through relays if necessary.
    pub async fn note_use(&self, peers: Vec<PeerId>) -> Result<(), Stopped> {
        self.command(Command::Useful(peers)).await
    }

    /// Gossips a message to the 2^-`depth` of the mesh whose positions are nearest to `key`. Depth
    /// 0 addresses everybody.
    ///
    /// At depth 0 the message is sent once the first neighbour is connected. At other depths we
    /// search and dial subscribers for up to three seconds, and drop the message if there are none.
    /// Publishing the same bytes again has no effect.
    pub async fn publish(
        &self,
        key: [u8; 32],
        depth: u8,
        bytes: Vec<u8>,
    ) -> Result<(), PublishError> {
        if depth > OFFER_DEPTH_MAX {
            return Err(PublishError::TooDeep(depth));
        }
        if bytes.len() > OFFER_BYTES_MAX {
            return Err(PublishError::TooLarge(bytes.len()));
        }
        self.command(Command::Publish { key, depth, bytes })
            .await
            .map_err(|Stopped| PublishError::Stopped)
    }

    /// Reports the verdict on a gossiped message. Only an accepted message is forwarded.
    pub async fn report(&self, token: GossipToken, acceptance: Acceptance) -> Result<(), Stopped> {
        self.command(Command::Report { token, acceptance }).await
    }

    /// Connects to the peer at `address`, with or without `/p2p/…`. Returns its id once messages
    /// can be sent to it.
    pub async fn dial(&self, address: Multiaddr) -> Result<PeerId, DialError> {
        self.ask(|reply| Command::Dial { address, reply })
            .await
            .unwrap_or(Err(DialError::Stopped))
    }

    /// Adds an address to those of [`Config::bootstrap`](crate::Config::bootstrap), and dials it.
    pub async fn add_bootstrap(&self, address: Multiaddr) -> Result<(), Stopped> {
        self.command(Command::AddBootstrap(address)).await
    }

    /// Dials a bootstrap address no more, and stops believing its relay. Connections stay.
    pub async fn remove_bootstrap(&self, address: Multiaddr) -> Result<(), Stopped> {
        self.command(Command::RemoveBootstrap(address)).await
    }

    /// Connects to `peer` at addresses that a third party gave, in the form of [`Self::contacts`],
    /// and at those that are known already.
    ///
    /// Without a public neighbour, it also searches a route through homes. [`Self::reached`] tells
    /// the outcome. The connection is closed when it is no longer used.
    pub async fn reach(&self, peer: PeerId, contacts: Vec<Vec<u8>>) -> Result<(), Stopped> {
        self.command(Command::Reach { peer, contacts }).await
    }

    /// Waits while a connection with `peer` is being set up. Returns whether it is connected.
    pub async fn reached(&self, peer: PeerId) -> bool {
        self.ask(|reply| Command::Reached { peer, reply })
            .await
            .is_ok()
    }

    /// What holds up a transfer with `peer`, if anything is known to. Never waits.
    pub fn hindrance(&self, peer: PeerId) -> Option<Hindrance> {
        let is_connected = self.shared.outboxes.contains(&peer);
        let meters = &self.shared.meters;
        let is_limited = meters.upload.is_limiting() || meters.download.is_limiting();
        let outage = self.shared.outages.lock().of(peer, is_connected);
        outage
            .or(is_limited.then_some(Hindrance::OwnLimit))
            .or(meters.uplink.is_full().then_some(Hindrance::OwnLine))
    }

    /// Whether a connection with this member has lately worked, and was closed only for being idle.
    pub fn has_rested_connection(&self, peer: &PeerId) -> bool {
        let rested = self.shared.rested.lock();
        rested.get(peer).is_some_and(|at| at.elapsed() < RESTED_FOR)
    }

    /// Whether this device is cut off from its mesh.
    pub fn is_offline(&self) -> bool {
        self.shared.outages.lock().is_offline
    }

    /// Whether the lookup is on, and its last round got no answer.
    pub fn is_lookup_silent(&self) -> bool {
        self.shared.outages.lock().is_lookup_silent
    }

    /// The limits that relays have told us of, the newest first.
    pub fn reached_limits(&self) -> Vec<ReachedLimit> {
        self.shared.outages.lock().limits.clone()
    }

    /// The bytes of bulk streams to and from `peer`. The count may begin again when it reconnects.
    pub fn transferred(&self, peer: PeerId) -> u64 {
        self.shared.meters.transfers.bytes(peer)
    }

    /// The length of `window` on our line, as it was last measured.
    pub fn time(&self, window: Window) -> Duration {
        self.shared.line.time(window)
    }

    /// The most useful addresses at which others can reach us, encoded for [`Self::reach`].
    pub fn contacts(&self) -> Vec<Vec<u8>> {
        let addresses = self.reachability().addresses;
        addresses
            .iter()
            .take(CONTACTS_MAX)
            .map(Multiaddr::to_vec)
            .collect()
    }

    /// How others can reach this peer at the moment.
    pub fn reachability(&self) -> Reachability {
        self.shared.reachability.lock().clone()
    }

    /// Applies the owner's rules. Never waits.
    pub fn set_rules(&self, rules: Rules) {
        self.shared
            .rules
            .send_if_modified(|old| std::mem::replace(old, rules) != rules);
    }

    /// Sets the peers for which this one does not relay, and which it does not use as relays. Their
    /// open circuits carry no further byte. Direct messages, such as payments, still pass. Never
    /// waits.
    pub fn set_denied(&self, peers: BTreeSet<PeerId>) {
        self.shared.meters.relayed.set_denied(peers);
    }

    /// Sets the only peers for which this one relays, or with `None` lifts that limit. The circuits
    /// and reservations of all others end. Never waits.
    pub fn set_allowed(&self, peers: Option<BTreeSet<PeerId>>) {
        self.shared.meters.relayed.set_allowed(peers);
    }

    /// All traffic since the start, relaying included.
    pub fn traffic(&self) -> Traffic {
        let meters = &self.shared.meters;
        Traffic {
            // It comes first, so that it never exceeds the totals.
            at_home: meters.upload.exempt() + meters.download.exempt(),
            sent: meters.upload.total(),
            received: meters.download.total(),
        }
    }

    /// The addresses that we listen on, and those of the routers before us.
    pub fn own_ips(&self) -> Vec<IpAddr> {
        let mut ips = self.shared.outer_ips.lock().clone();
        ips.extend(self.shared.listening().iter().filter_map(crate::direct_ip));
        ips
    }

    /// Counts and limits the bytes of a socket as those of the mesh.
    pub fn pace(&self, socket: tokio::net::TcpStream) -> crate::Paced {
        crate::Paced::new(socket, Arc::clone(&self.shared.meters))
    }

    /// Changes [`Config::relay`].
    pub async fn set_relay(&self, limits: Option<RelayLimits>) -> Result<(), Stopped> {
        self.command(Command::Relay(limits)).await
    }

    /// The meter of relayed bytes.
    pub fn relayed(&self) -> &RelayMeter {
        &self.shared.meters.relayed
    }

    /// The estimated number of other peers in the mesh. Exact while there are few.
    pub async fn mesh_size(&self) -> Result<usize, Stopped> {
        self.ask(|reply| Command::MeshSize { reply }).await
    }

    /// Asks the neighbours for the size of the mesh, which may take some round trips.
    pub async fn survey(&self) -> Result<MeshSize, Stopped> {
        self.ask(|reply| Command::Survey { reply }).await
    }

    /// Sets what a [survey](Self::survey) learns of this device. Never waits.
    pub fn set_cores(&self, cores: u16) {
        self.shared.cores.store(cores, Ordering::Relaxed);
    }

    pub async fn disconnect(&self, peer: PeerId, reason: DisconnectReason) -> Result<(), Stopped> {
        self.command(Command::Disconnect { peer, reason }).await
    }

    /// Opens a bulk stream to a connected peer. The peer must list `protocol` in
    /// [`Config::streams`](crate::Config::streams).
    pub async fn open(&self, peer: PeerId, protocol: &'static str) -> Result<Stream, OpenError> {
        for _ in 0..REOPENINGS_MAX {
            match self.open_once(peer, protocol).await {
                // A connection that ends in the midst of the negotiation looks like a refusal.
                Err(OpenError::NotConnected | OpenError::Unsupported) => {}
                outcome => return outcome,
            }
        }
        self.open_once(peer, protocol).await
    }

    async fn open_once(&self, peer: PeerId, protocol: &'static str) -> Result<Stream, OpenError> {
        let (reply, outcome) = oneshot::channel();
        self.command(Command::Open {
            peer,
            protocol,
            reply,
        })
        .await
        .map_err(|Stopped| OpenError::Stopped)?;
        outcome.await.unwrap_or(Err(OpenError::NotConnected))
    }

    /// Announces in the hash table that this peer has the blob named by the hash `key`, and repeats
    /// it until [`withdraw`](Self::withdraw). At most 256 keys are announced.
    pub async fn provide(&self, key: [u8; 32]) -> Result<(), Stopped> {
        self.command(Command::Provide(key)).await
    }

    /// Ends [`provide`](Self::provide). Other peers may keep the record for up to an hour.
    pub async fn withdraw(&self, key: [u8; 32]) -> Result<(), Stopped> {
        self.command(Command::Withdraw(key)).await
    }

    /// Searches the hash table for providers of the blob named by the hash `key`.
    ///
    /// Sends up to 32 of them as they are found. The channel closes when the search ends, or at
    /// once if too many searches are running. Nobody has verified that a provider has the blob.
    pub async fn providers(&self, key: [u8; 32]) -> Result<mpsc::Receiver<Provider>, Stopped> {
        let (found, receiver) = mpsc::channel(FOUND_MAX);
        self.command(Command::Search { key, found }).await?;
        Ok(receiver)
    }

    /// The connected peers.
    pub async fn peers(&self) -> Result<Vec<PeerInfo>, Stopped> {
        self.ask(|reply| Command::Peers { reply }).await
    }

    /// Peers that were connected at some time, with their addresses, the most useful first. Pass
    /// them to the next run as [`crate::Config::known`].
    pub async fn known_addresses(&self) -> Result<Vec<(PeerId, Vec<Multiaddr>)>, Stopped> {
        self.ask(|reply| Command::Known { reply }).await
    }

    /// Sends queued messages for up to two seconds, then shuts the network down.
    pub async fn shutdown(&self) {
        // An error means that the driver has stopped already.
        let _ = self.ask(|reply| Command::Shutdown { reply }).await;
    }

    async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> Result<T, Stopped> {
        let (reply, outcome) = oneshot::channel();
        self.command(command(reply)).await?;
        outcome.await.map_err(|_| Stopped)
    }

    async fn command(&self, command: Command) -> Result<(), Stopped> {
        self.commands.send(command).await.map_err(|_| Stopped)
    }
}
