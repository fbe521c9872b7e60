//! Builds the swarm: the libp2p behaviours of one peer, with their configuration. No decisions
//! here.

#![expect(
    unreachable_code,
    reason = "libp2p's derived code passes on the events of behaviours that have none"
)]

use crate::{
    config::{Config, IDLE_TIMEOUT, Limits},
    door::{self, Door},
    gate,
    gossip::{self, Gossip},
    kademlia,
    lazy::Lazy,
    line::Line,
    names::Names,
    nat::{
        autonat, circuits,
        public_only::{self, PublicOnly},
        relay,
    },
    streams,
    traffic::Meters,
    transport,
};
use libp2p::{
    Swarm, dcutr, identify,
    identity::Keypair,
    mdns, ping,
    swarm::{NetworkBehaviour, behaviour::toggle::Toggle},
};
use libp2p_connection_limits::ConnectionLimits;
use std::{sync::Arc, time::Duration};

/// Above this share of the machine's memory, new connections are refused.
const MEMORY_SHARE_MAX: f64 = 0.9;
/// Two peers that dial each other at once end up with two connections. AutoNAT adds one for each
/// address that it tests, for a moment.
const CONNECTIONS_PER_PEER_MAX: u32 = 6;
/// How often an idle connection is checked. Each ping wakes the radio of a phone at the other end.
const PING_INTERVAL: Duration = Duration::from_secs(180);
/// How often a peer is asked to identify itself again. It reports changes without being asked.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(3600);

/// All behaviours of a connection. The limits come first: the others never see a connection that
/// the limits refuse.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    pub(crate) gate: gate::Behaviour,
    limits: libp2p_connection_limits::Behaviour,
    memory: libp2p_memory_connection_limits::Behaviour,
    pub(crate) identify: Lazy<identify::Behaviour>,
    ping: Lazy<ping::Behaviour>,
    pub(crate) kademlia: Lazy<kademlia::Behaviour>,
    pub(crate) gossip: Gossip,
    mdns: Toggle<mdns::tokio::Behaviour>,
    pub(crate) streams: streams::Behaviour,
    pub(crate) autonat: Lazy<autonat::Behaviour>,
    pub(crate) dial_back: Lazy<PublicOnly<libp2p::autonat::v2::server::Behaviour>>,
    pub(crate) relay: Lazy<relay::Behaviour>,
    /// Not lazy: its handler passes on one inbound circuit per poll, and may leave no waker for
    /// the others.
    circuits: circuits::Behaviour,
    pub(crate) hole_punching: Lazy<PublicOnly<dcutr::Behaviour>>,
}

impl Behaviour {
    pub(crate) fn has_mdns(&self) -> bool {
        self.mdns.is_enabled()
    }

    fn new(
        key: &Keypair,
        config: &Config,
        names: &Names,
        circuits: circuits::Behaviour,
        door: &Door,
    ) -> Result<Self, String> {
        let me = key.public().to_peer_id();
        let identify = identify::Config::new(names.identity(), key.public())
            .with_agent_version(config.agent.clone())
            .with_interval(IDENTIFY_INTERVAL)
            // The driver chooses the addresses that others hear of.
            .with_hide_listen_addrs(true)
            // The cache would add addresses to a dial that have not passed our filter.
            .with_cache_size(0);
        let accepted = config
            .streams
            .iter()
            .map(|name| names.protocol(name))
            .chain([
                names.direct(),
                names.instance(),
                names.introductions(),
                names.crowded(),
                names.relay_limit(),
                names.origin(),
                names.size(),
                names.listings(),
                door::NOTICE,
            ]);
        let mut kademlia = kademlia::Behaviour::new(me, names.kademlia(), true);
        kademlia.prefers_tcp = config.frugal;
        Ok(Self {
            gate: gate::Behaviour::new(config.limits.clone(), door.clone()),
            limits: libp2p_connection_limits::Behaviour::new(connection_limits(&config.limits)),
            memory: libp2p_memory_connection_limits::Behaviour::with_max_percentage(
                MEMORY_SHARE_MAX,
            ),
            identify: Lazy(identify::Behaviour::new(identify)),
            ping: Lazy(ping::Behaviour::new(
                ping::Config::new().with_interval(PING_INTERVAL),
            )),
            kademlia: Lazy(kademlia),
            gossip: gossip::build(names, me, config.frugal)?,
            mdns: config.mdns.then(|| multicast(me)).flatten().into(),
            streams: streams::Behaviour::new(accepted),
            autonat: Lazy(autonat::Behaviour::default()),
            dial_back: Lazy(PublicOnly::new(Default::default())),
            relay: Lazy(relay::Behaviour::new(me, config.limits.connections)),
            circuits,
            hole_punching: Lazy(PublicOnly::new(dcutr::Behaviour::new(me))),
        })
    }
}

fn connection_limits(limits: &Limits) -> ConnectionLimits {
    ConnectionLimits::default()
        .with_max_established(Some(limits.connections))
        .with_max_established_incoming(Some(limits.inbound()))
        .with_max_established_per_peer(Some(CONNECTIONS_PER_PEER_MAX))
        .with_max_pending_incoming(Some(limits.connections_pending))
        .with_max_pending_outgoing(Some(
            limits.connections_pending + 2 * public_only::DIALS_MAX as u32,
        ))
}

/// Multicast discovery, if the system permits it. Phones do not, and only announce themselves.
fn multicast(me: libp2p::PeerId) -> Option<mdns::tokio::Behaviour> {
    mdns::tokio::Behaviour::new(mdns::Config::default(), me)
        .inspect_err(
            |error| tracing::info!(%error, "mDNS cannot run, so this peer only announces itself"),
        )
        .ok()
}

/// A swarm that listens nowhere yet.
pub(crate) fn build_swarm(
    key: &Keypair,
    config: &Config,
    names: &Names,
    meters: Arc<Meters>,
    line: &Line,
    door: &Door,
) -> Result<Swarm<Behaviour>, String> {
    let me = key.public().to_peer_id();
    let (through_relays, circuits) = libp2p::relay::client::new(me);
    let transport = transport::build(key, through_relays, meters, line, door)
        .map_err(|error| error.to_string())?;
    let behaviour = Behaviour::new(key, config, names, circuits::Behaviour::new(circuits), door)?;
    let settings = libp2p::swarm::Config::with_tokio_executor()
        .with_idle_connection_timeout(IDLE_TIMEOUT)
        .with_smart_dial();
    Ok(Swarm::new(transport, behaviour, me, settings))
}
