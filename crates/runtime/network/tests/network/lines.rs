//! Slow lines and long transfers. Only lower bounds of time are checked.

use crate::node::{Node, POLL, parsed, quiet};
use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::multiaddr::Protocol;
use pocketmesh_network::Event;
use std::{io, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::sleep,
};

const DELAY: Duration = Duration::from_millis(100);

/// Connects the first caller to `port`, and delays the answers.
async fn slow_line(listener: TcpListener, port: u16) -> io::Result<()> {
    let (mut from_caller, mut to_caller) = listener.accept().await?.0.into_split();
    let (mut from_peer, mut to_peer) = TcpStream::connect(("127.0.0.1", port)).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_caller, &mut to_peer).await });
    let mut buffer = vec![0; 64 << 10];
    while let bytes @ 1.. = from_peer.read(&mut buffer).await? {
        sleep(DELAY).await;
        to_caller.write_all(&buffer[..bytes]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn both_ends_know_the_round_trip_when_they_connect() {
    let far = Node::start(quiet(1)).await;
    let Some(Protocol::Tcp(port)) = far.bare_address().pop() else {
        panic!("it listens on TCP");
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let entrance = listener.local_addr().expect("it is bound").port();
    tokio::spawn(slow_line(listener, port));
    let near = Node::join(quiet(2), parsed(&format!("/ip4/127.0.0.1/tcp/{entrance}"))).await;
    for node in &mut [near, far] {
        let round_trip = node.until(|event| match event {
            Event::Connected { round_trip, .. } => Some(round_trip),
            _ => None,
        });
        assert!(round_trip.await >= DELAY);
    }
}

#[tokio::test]
async fn a_transient_connection_lasts_as_long_as_its_transfer() {
    let mut config = quiet(1);
    config.limits.transient_idle = 16 * POLL;
    let client = Node::start(config).await;
    let mut keeper = Node::start(quiet(2)).await;
    let reaching = client.handle.reach(keeper.id(), keeper.handle.contacts());
    reaching.await.expect("it runs");
    keeper.until_connected(client.id()).await;
    let mut sent = client
        .handle
        .open(keeper.id(), "blobs")
        .await
        .expect("a stream");
    let received = keeper.until(|event| match event {
        Event::Stream { stream, .. } => Some(stream),
        _ => None,
    });
    let mut received = received.await;
    for _ in 0..28 {
        sent.write_all(&[7]).await.expect("written");
        sent.flush().await.expect("sent");
        received.read_exact(&mut [0]).await.expect("received");
        sleep(POLL).await;
    }
    keeper.until_disconnected(client.id()).await;
}
