//! Starts the network: checks the configuration, binds the addresses, and spawns the driver.

use crate::{
    address::{Socket, Transport},
    behaviour::{self, Behaviour, BehaviourEvent},
    config::{self, COMMANDS_MAX, Config},
    dial,
    door::Door,
    driver::Driver,
    event::{self, Events},
    handle::{Handle, Shared},
    identity,
    line::Line,
    names::Names,
    traffic::{Meters, Transfers},
};
use futures::StreamExt;
use libp2p::{Multiaddr, Swarm, TransportError, core::transport::ListenerId, swarm::SwarmEvent};
use std::{
    io,
    net::{Ipv6Addr, TcpListener, UdpSocket},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::mpsc, time::timeout};

/// Listening takes this long only if something is wrong with the machine.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Why the network did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    BadNetworkName(#[from] config::BadNetworkName),
    #[error("cannot listen on {0}: give /ip4/ADDRESS/tcp/PORT, /ip6/… or …/udp/PORT/quic-v1")]
    BadListenAddress(Multiaddr),
    #[error("bad bootstrap address: {0}")]
    BadBootstrapAddress(dial::DialError),
    #[error(
        "cannot listen on {0}: the port is in use, perhaps by another daemon; choose another or \
         use port 0"
    )]
    AddressInUse(Multiaddr),
    #[error("cannot listen on {0}: permission denied; choose a port above 1023")]
    PermissionDenied(Multiaddr),
    #[error("cannot listen on {0}: this machine does not have that address")]
    NotOurAddress(Multiaddr),
    #[error("cannot listen on {address}: {reason}")]
    Listen { address: Multiaddr, reason: String },
    /// The behaviours could not be built from this configuration, which is a bug in this crate.
    #[error("failed to set up the network: {0}")]
    Setup(String),
}

/// Starts the network in a task of the current tokio runtime. Returns when all addresses are bound.
pub async fn start(config: Config) -> Result<(Handle, Events), StartError> {
    config::check_network_name(&config.network)?;
    for address in &config.bootstrap {
        dial::Target::parse(address).map_err(StartError::BadBootstrapAddress)?;
    }
    let names = Names::new(&config.network);
    let bulk = config.streams.iter().map(|name| names.protocol(name));
    let meters = Meters::new(Arc::new(Transfers::new(bulk.collect())));
    let line = Line::default();
    let (sender, events) = event::channel();
    let door = Door::new(config.is_closed, &sender);
    let key = identity::keypair(config.seed.clone());
    let mut swarm =
        behaviour::build_swarm(&key, &config, &names, Arc::clone(&meters), &line, &door)
            .map_err(StartError::Setup)?;
    let me = identity::ours_of(swarm.local_peer_id()).expect("our key is ed25519");
    let shared = Arc::new(Shared::new(me, &config, meters, line, door));
    let (early, wildcards) = listen(&mut swarm, &config.listen, &shared).await?;

    let (commands, received) = mpsc::channel(COMMANDS_MAX);
    let mut driver = Driver::new(
        swarm,
        names,
        config,
        shared.clone(),
        received,
        sender,
        wildcards,
    );
    driver.prepare(early);
    tokio::spawn(driver.run());
    Ok((Handle { shared, commands }, events))
}

/// Swarm events from before the driver runs. It handles them first.
type Early = Vec<SwarmEvent<BehaviourEvent>>;

/// Binds all addresses and waits until the swarm confirms each. Also returns the wildcard
/// addresses for which the system does not let libp2p list the interfaces.
async fn listen(
    swarm: &mut Swarm<Behaviour>,
    wanted: &[Multiaddr],
    shared: &Shared,
) -> Result<(Early, Vec<Socket>), StartError> {
    let mut sockets = Vec::with_capacity(wanted.len());
    // All ports are probed before the first one is bound. By default, a socket for all addresses of
    // IPv6 takes the port of IPv4 too, so a later probe would find it in use by ourselves.
    for address in wanted {
        let socket =
            Socket::of(address).ok_or_else(|| StartError::BadListenAddress(address.clone()))?;
        // The default configuration names both families, also on a device without IPv6.
        if socket.ip == Ipv6Addr::UNSPECIFIED && UdpSocket::bind("[::1]:0").is_err() {
            continue;
        }
        probe(socket).map_err(|error| listen_error(address, &error))?;
        sockets.push((address, socket));
    }
    let mut early = Early::new();
    let mut wildcards = Vec::new();
    for (address, socket) in sockets {
        let listener = match swarm.listen_on(socket.into()) {
            Ok(listener) => listener,
            // The probe has shown that the port is not to blame.
            Err(_) if socket.ip.is_unspecified() => {
                wildcards.push(socket);
                continue;
            }
            Err(TransportError::Other(error)) => return Err(listen_error(address, &error)),
            Err(_) => return Err(StartError::BadListenAddress(address.clone())),
        };
        let bound = timeout(LISTEN_TIMEOUT, bound(swarm, listener, shared, &mut early)).await;
        bound
            .unwrap_or_else(|_| Err(io::Error::other("no network interface is up")))
            .map_err(|error| listen_error(address, &error))?;
    }
    Ok((early, wildcards))
}

/// Waits until `listener` is bound or fails, and collects other events in `early`.
async fn bound(
    swarm: &mut Swarm<Behaviour>,
    listener: ListenerId,
    shared: &Shared,
    early: &mut Early,
) -> io::Result<()> {
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::NewListenAddr {
                listener_id,
                address,
            } => {
                shared.listen(&address);
                if listener_id == listener {
                    return Ok(());
                }
            }
            SwarmEvent::ListenerClosed {
                listener_id,
                reason: Err(error),
                ..
            }
            | SwarmEvent::ListenerError { listener_id, error }
                if listener_id == listener =>
            {
                return Err(error);
            }
            other => early.push(other),
        }
    }
}

/// Binds the port once with the standard library. libp2p shares ports, so a second daemon on the
/// same port would start without an error, and each would get some of the connections.
fn probe(socket: Socket) -> io::Result<()> {
    let at = (socket.ip, socket.port);
    match socket.transport {
        Transport::Tcp => TcpListener::bind(at).map(drop),
        Transport::Quic => UdpSocket::bind(at).map(drop),
    }
}

fn listen_error(address: &Multiaddr, error: &io::Error) -> StartError {
    let address = address.clone();
    match error.kind() {
        io::ErrorKind::AddrInUse => StartError::AddressInUse(address),
        io::ErrorKind::PermissionDenied => StartError::PermissionDenied(address),
        io::ErrorKind::AddrNotAvailable => StartError::NotOurAddress(address),
        _ => StartError::Listen {
            address,
            reason: error.to_string(),
        },
    }
}
