//! TLS between our peers, and Noise with those that have nothing else.
//! specs/protocol/network.md §1.

use crate::{
    bare,
    node::{Node, config},
    relays::{hidden, relay},
};
use futures::StreamExt;
use libp2p::{Swarm, SwarmBuilder, multiaddr::Protocol, noise, swarm::SwarmEvent, tcp, yamux};
use pocketmesh_network::{Event, Multiaddr};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
};

fn noise_swarm() -> Swarm<bare::Behaviour> {
    let swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(
            tcp::Config::default(),
            noise::Config::new,
            yamux::Config::default,
        )
        .expect("a transport")
        .with_relay_client(noise::Config::new, yamux::Config::default)
        .expect("circuits")
        .with_behaviour(|key, circuits| bare::behaviour("test", key, Some(circuits)))
        .expect("a behaviour");
    bare::accepting("test", swarm.build())
}

/// Runs the swarm, and waits until the node has accepted it as a peer.
pub async fn joins(mut swarm: Swarm<bare::Behaviour>, node: &mut Node) {
    let id = swarm.local_peer_id().to_string();
    tokio::spawn(async move { while swarm.next().await.is_some() {} });
    node.until(|event| match event {
        Event::Connected { peer, .. } => (peer.to_string() == id).then_some(()),
        _ => None,
    })
    .await;
}

#[tokio::test]
async fn a_peer_with_only_noise_can_dial_us_and_be_dialled() {
    let mut node = Node::start(config(1)).await;
    let mut dialler = noise_swarm();
    dialler.dial(node.address()).expect("an address");
    joins(dialler, &mut node).await;

    let mut listener = noise_swarm();
    let any_port = config(1).listen.remove(0);
    listener.listen_on(any_port).expect("it listens");
    let Some(SwarmEvent::NewListenAddr { address, .. }) = listener.next().await else {
        panic!("it has no address");
    };
    joins(listener, &mut Node::join(config(2), address).await).await;
}

#[tokio::test]
async fn a_peer_with_only_noise_reaches_us_through_a_relay() {
    let relay = relay(u64::MAX).await;
    let (mut node, address) = hidden(2, &relay).await;
    let mut dialler = noise_swarm();
    dialler.dial(address).expect("an address");
    joins(dialler, &mut node).await;
}

#[tokio::test]
async fn two_of_our_peers_choose_tls() {
    let listener = Node::start(config(1)).await;
    let dialler = Node::start(config(2)).await;
    let Some(Protocol::Tcp(port)) = listener.bare_address().pop() else {
        panic!("it listens on TCP");
    };
    // The choice is made in the clear, so a proxy between the two can read it.
    let proxy = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let through = proxy.local_addr().expect("an address");
    let through = Multiaddr::from(through.ip()).with(Protocol::Tcp(through.port()));
    let answer = tokio::spawn(async move {
        let (mut from_dialler, mut to_dialler) = proxy.accept().await?.0.into_split();
        let onward = TcpStream::connect(("127.0.0.1", port)).await?;
        let (mut from_listener, mut to_listener) = onward.into_split();
        tokio::spawn(async move { copy(&mut from_dialler, &mut to_listener).await });
        let mut answer = [0; 32];
        from_listener.read_exact(&mut answer).await?;
        to_dialler.write_all(&answer).await?;
        tokio::spawn(async move { copy(&mut from_listener, &mut to_dialler).await });
        std::io::Result::Ok(answer)
    });
    assert_eq!(dialler.handle.dial(through).await, Ok(listener.id()));
    let answer = answer.await.expect("no panic").expect("an answer");
    assert_eq!(&answer, b"\x13/multistream/1.0.0\n\x0b/tls/1.0.0\n");
}
