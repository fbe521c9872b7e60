//! A plain libp2p swarm that speaks enough of our protocols to be accepted as a peer. Tests control
//! it directly.

#![expect(
    unreachable_code,
    reason = "libp2p's derived code passes on the events of behaviours that have none"
)]

use futures::StreamExt;
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, Swarm, SwarmBuilder, identify,
    identity::Keypair,
    kad::{self, store::MemoryStore},
    relay::client,
    swarm::{NetworkBehaviour, SwarmEvent, behaviour::toggle::Toggle},
    tcp, tls, yamux,
};
use std::time::Duration;

/// The same as in the network itself.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
/// Longer than any test.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The protocols that a peer must speak to be accepted.
#[derive(NetworkBehaviour)]
pub struct Behaviour {
    identify: identify::Behaviour,
    pub streams: libp2p_stream::Behaviour,
    pub kademlia: kad::Behaviour<MemoryStore>,
    circuits: Toggle<client::Behaviour>,
}

/// A peer that accepts messages without reading them. It can look up others but does not appear in
/// their tables.
pub fn swarm(network: &str) -> Swarm<Behaviour> {
    let swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(
            tcp::Config::default().nodelay(true),
            tls::Config::new,
            yamux::Config::default,
        )
        .expect("a transport")
        .with_behaviour(|key| behaviour(network, key, None))
        .expect("a behaviour")
        .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_TIMEOUT));
    accepting(network, swarm.build())
}

fn protocol(network: &str, name: &str) -> StreamProtocol {
    StreamProtocol::try_from_owned(format!("/pocketmesh/{network}/{name}/1"))
        .expect("the name starts with a slash")
}

/// With `circuits`, a peer can also dial through relays.
pub fn behaviour(network: &str, key: &Keypair, circuits: Option<client::Behaviour>) -> Behaviour {
    let me = key.public().to_peer_id();
    let mut config = kad::Config::new(protocol(network, "kad"));
    config
        .set_query_timeout(QUERY_TIMEOUT)
        .set_periodic_bootstrap_interval(None);
    let about = identify::Config::new(format!("/pocketmesh/{network}/1"), key.public());
    Behaviour {
        identify: identify::Behaviour::new(about),
        streams: libp2p_stream::Behaviour::new(),
        kademlia: kad::Behaviour::with_config(me, MemoryStore::new(me), config),
        circuits: circuits.into(),
    }
}

/// Makes a swarm a client of the DHT that accepts message streams.
pub fn accepting(network: &str, mut swarm: Swarm<Behaviour>) -> Swarm<Behaviour> {
    let kademlia = &mut swarm.behaviour_mut().kademlia;
    kademlia.set_mode(Some(kad::Mode::Client));
    let mut control = swarm.behaviour().streams.new_control();
    let direct = protocol(network, "direct");
    let mut streams = control.accept(direct).expect("accepted once");
    // Peers keep a message stream open to each of their neighbours, and disconnect those that do
    // not accept it.
    tokio::spawn(async move {
        let mut held = Vec::new();
        while let Some((_, stream)) = streams.next().await {
            held.push(stream);
        }
    });
    swarm
}

/// Pushes eight new addresses to a peer whenever it has received the last ones, until `times`
/// pushes are done or the peer disconnects. Returns the id of the pushing peer.
pub async fn push_addresses(network: &str, victim: Multiaddr, times: u32) -> PeerId {
    let mut swarm = swarm(network);
    let kademlia = &mut swarm.behaviour_mut().kademlia;
    kademlia.set_mode(Some(kad::Mode::Server));
    swarm.dial(victim).expect("an address");
    let mut pushed = 0;
    let mut said = Vec::<Multiaddr>::new();
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::ConnectionClosed { .. } => break,
            SwarmEvent::Behaviour(BehaviourEvent::Identify(
                identify::Event::Received { peer_id, .. } | identify::Event::Pushed { peer_id, .. },
            )) => {
                if pushed == times {
                    break;
                }
                said.drain(..)
                    .for_each(|old| swarm.remove_external_address(&old));
                let ports = (0..8).map(|n| 1_024 + (8 * pushed + n) % 60_000);
                let address = |port| format!("/ip4/127.0.0.1/tcp/{port}").parse::<Multiaddr>();
                said.extend(ports.map(|port| address(port).expect("one")));
                said.iter()
                    .for_each(|new| swarm.add_external_address(new.clone()));
                swarm.behaviour_mut().identify.push([peer_id]);
                pushed += 1;
            }
            _ => {}
        }
    }
    *swarm.local_peer_id()
}
