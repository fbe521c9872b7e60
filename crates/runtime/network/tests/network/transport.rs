//! Our QUIC beside libp2p's, stalled streams, and new addresses. specs/protocol/transport.md.

use crate::{
    bare,
    node::{Node, in_time, pair, parsed, quiet},
    security::joins,
};
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt, future::try_join};
use libp2p::{Swarm, SwarmBuilder, multiaddr::Protocol, swarm::SwarmEvent};
use pocketmesh_network::{Config, Event, Multiaddr, Stream};
use std::{io, sync::Arc};
use tokio::{net::UdpSocket, task::JoinSet};

const READ_FIRST: usize = 32 << 10;

fn quic_at(port: u16) -> Multiaddr {
    parsed(&format!("/ip4/127.0.0.1/udp/{port}/quic-v1"))
}

fn on_quic(seed: u8) -> Config {
    let mut config = quiet(seed);
    config.listen = vec![quic_at(0)];
    config
}

/// Both ends of a new stream.
async fn stream(opener: &Node, other: &mut Node) -> (Stream, Stream) {
    let opened = opener.handle.open(other.id(), "blobs").await;
    let accepted = other.until(|event| match event {
        Event::Stream { stream, .. } => Some(stream),
        _ => None,
    });
    (opened.expect("a stream"), accepted.await)
}

async fn carries(from: &mut Stream, to: &mut Stream, len: usize) {
    let sent = vec![7; len];
    let mut received = vec![0; len];
    let both = try_join(from.write_all(&sent), to.read_exact(&mut received));
    in_time("the bytes", both).await.expect("the stream lives");
    assert!(sent == received);
}

fn libp2p_swarm() -> Swarm<bare::Behaviour> {
    let swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_quic()
        .with_behaviour(|key| bare::behaviour("test", key, None))
        .expect("a behaviour");
    bare::accepting("test", swarm.build())
}

#[tokio::test]
async fn the_quic_of_libp2p_can_dial_us_and_be_dialled() {
    let mut node = Node::start(on_quic(1)).await;
    let mut dialler = libp2p_swarm();
    dialler.dial(node.address()).expect("an address");
    joins(dialler, &mut node).await;

    let mut listener = libp2p_swarm();
    listener.listen_on(quic_at(0)).expect("it listens");
    let Some(SwarmEvent::NewListenAddr { address, .. }) = listener.next().await else {
        panic!("it has no address");
    };
    joins(listener, &mut Node::join(on_quic(2), address).await).await;
}

#[tokio::test]
async fn streams_that_nobody_reads_hold_up_neither_others_nor_messages() {
    for (configure, window) in [(on_quic as fn(u8) -> Config, 1 << 20), (quiet, 256 << 10)] {
        let (mut client, mut server) = pair(configure(1), configure(2)).await;
        let mut paused = Vec::new();
        let mut writers = JoinSet::new();
        for number in 0..28 {
            let (mut unread, mut download) = stream(&client, &mut server).await;
            if number % 2 == 1 {
                // The sender opens this one, and its reader pauses only after a while.
                (download, unread) = stream(&server, &mut client).await;
                carries(&mut download, &mut unread, READ_FIRST).await;
            }
            let bytes = vec![0; window - 2 * READ_FIRST];
            in_time("a window", download.write_all(&bytes))
                .await
                .expect("written");
            writers.spawn(async move { download.write_all(&bytes).await });
            paused.push(unread);
        }
        let (mut near, mut far) = stream(&client, &mut server).await;
        carries(&mut far, &mut near, 2 * window).await;
        server.send(client.id(), vec![7]);
        assert_eq!(client.message().await, (server.id(), vec![7]));
        assert!(
            writers.try_join_next().is_none(),
            "unread bytes are bounded"
        );
    }
}

/// Forwards the packets of one device to `port`, from a new port of its own.
async fn router(inside: Arc<UdpSocket>, port: u16) -> io::Result<()> {
    let outside = UdpSocket::bind("127.0.0.1:0").await?;
    outside.connect(("127.0.0.1", port)).await?;
    inside.connect(inside.peek_sender().await?).await?;
    let both = try_join(forward(&inside, &outside), forward(&outside, &inside));
    both.await.map(drop)
}

async fn forward(from: &UdpSocket, to: &UdpSocket) -> io::Result<()> {
    let mut packet = [0; 1500];
    loop {
        let len = from.recv(&mut packet).await?;
        to.send(&packet[..len]).await?;
    }
}

#[tokio::test]
async fn a_stream_outlasts_a_new_mapping_at_the_diallers_router() {
    let mut server = Node::start(on_quic(1)).await;
    let Some(Protocol::Udp(port)) = server.address().iter().nth(1) else {
        panic!("it listens on UDP");
    };
    let inside = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a port"));
    let entrance = quic_at(inside.local_addr().expect("it is bound").port());
    let first = tokio::spawn(router(Arc::clone(&inside), port));
    let mut client = Node::join(on_quic(2), entrance).await;
    client.until_connected(server.id()).await;
    server.until_connected(client.id()).await;
    let (mut near, mut far) = stream(&client, &mut server).await;
    carries(&mut near, &mut far, 10_000).await;

    first.abort();
    tokio::spawn(router(inside, port));
    carries(&mut near, &mut far, 10_000).await;
    carries(&mut far, &mut near, 10_000).await;
}
