//! Gossip: who receives a message, and what is forwarded.

use crate::node::{Node, config, mesh, quiet};
use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use pocketmesh_network::{Event, PublishError, max_depth};
use pocketmesh_types::{Acceptance, PeerId, limits::OFFER_BYTES_MAX};
use std::time::Duration;

/// The key of all messages here, unless a test needs another.
const KEY: [u8; 32] = [9; 32];

/// Waits for a gossiped message, reports the verdict on it, and returns it.
async fn judge(node: &mut Node, acceptance: Acceptance) -> (PeerId, u8, Vec<u8>) {
    loop {
        if let Event::Gossip {
            token,
            source,
            depth,
            bytes,
        } = node.next().await
        {
            let reported = node.handle.report(token, acceptance).await;
            reported.expect("it runs");
            return (source, depth, bytes);
        }
    }
}

async fn accept(node: &mut Node) -> (PeerId, u8, Vec<u8>) {
    judge(node, Acceptance::Accept).await
}

async fn publish(node: &Node, key: [u8; 32], depth: u8, bytes: &[u8]) {
    let published = node.handle.publish(key, depth, bytes.to_vec()).await;
    published.expect("published");
}

/// Connects to a peer as a bidder does.
async fn reach(node: &mut Node, other: &Node) {
    let asked = node.handle.reach(other.id(), other.handle.contacts()).await;
    asked.expect("it runs");
    node.until_connected(other.id()).await;
}

/// `a — b — c`, without other connections.
async fn line() -> (Node, Node, Node) {
    let mut a = Node::start(quiet(1)).await;
    let mut b = Node::start(quiet(2)).await;
    let mut c = Node::start(quiet(3)).await;
    for end in [&mut a, &mut c] {
        end.dial(&b).await;
        end.until_connected(b.id()).await;
    }
    b.until_connected_to(2).await;
    (a, b, c)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offer_reaches_every_peer() {
    let mut nodes = mesh(6).await;
    nodes[0].until_connected_to(5).await;
    let offer = vec![7; OFFER_BYTES_MAX];
    publish(&nodes[0], KEY, 0, &offer).await;
    for (_, depth, bytes) in join_all(nodes[1..].iter_mut().map(accept)).await {
        assert!(depth == 0 && bytes == offer);
    }
}

#[tokio::test]
async fn an_offer_made_without_neighbours_is_sent_to_the_first_one() {
    let a = Node::start(config(1)).await;
    let mut b = Node::start(config(2)).await;
    publish(&a, KEY, 0, b"early").await;
    a.dial(&b).await;
    assert_eq!(accept(&mut b).await, (a.id(), 0, b"early".to_vec()));
}

#[tokio::test]
async fn only_accepted_messages_are_forwarded_and_rejected_ones_lower_the_score() {
    let (a, mut b, mut c) = line().await;
    for (message, acceptance) in [("good", Acceptance::Accept), ("late", Acceptance::Ignore)] {
        publish(&a, KEY, 0, message.as_bytes()).await;
        assert_eq!(judge(&mut b, acceptance).await, (a.id(), 0, message.into()));
    }
    let score = b.info(a.id()).await.score;
    assert!(score >= 0.0, "an ignored message does not lower the score");
    publish(&a, KEY, 0, b"bad").await;
    judge(&mut b, Acceptance::Reject).await;
    assert!(b.info(a.id()).await.score < 0.0);
    publish(&a, KEY, 0, b"last").await;
    accept(&mut b).await;

    let heard = [accept(&mut c).await, accept(&mut c).await];
    assert_eq!(
        heard,
        [(b.id(), 0, b"good".to_vec()), (b.id(), 0, b"last".to_vec())]
    );
}

#[tokio::test]
async fn messages_that_are_too_large_or_too_deep_are_rejected() {
    let a = Node::start(config(1)).await;
    let bytes = OFFER_BYTES_MAX + 1;
    assert_eq!(
        a.handle.publish(KEY, 0, vec![0; bytes]).await,
        Err(PublishError::TooLarge(bytes))
    );
    assert_eq!(
        a.handle.publish(KEY, 17, vec![0]).await,
        Err(PublishError::TooDeep(17))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_reaches_its_part_of_the_mesh_and_no_other_peer() {
    let mut nodes = mesh(16).await;
    for node in &mut nodes {
        node.until_connected_to(15).await;
    }
    // A part of the mesh with at least two peers but without the publisher.
    let is_for = |key: &[u8; 32], node: &Node| max_depth(key, node.id()) >= 2;
    let fits = |key: &[u8; 32]| {
        !is_for(key, &nodes[0]) && nodes.iter().filter(|node| is_for(key, node)).count() >= 2
    };
    let key = (0..=255)
        .map(|n| [n; 32])
        .find(fits)
        .expect("four parts of sixteen peers");
    publish(&nodes[0], key, 2, b"for few").await;
    for node in nodes.iter_mut().filter(|node| is_for(&key, node)) {
        assert_eq!(accept(node).await.1, 2);
    }
    // Messages arrive in order. So if one of the others had received the first message, it would
    // see that before this one.
    publish(&nodes[0], key, 0, b"for all").await;
    for node in nodes.iter_mut().skip(1) {
        assert_eq!(accept(node).await.1, 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publisher_looks_up_and_connects_to_unknown_subscribers() {
    // Every peer is connected to the first one only, and can be found through it.
    let sparse = |seed| {
        let mut config = config(seed);
        config.limits.outbound_target = 1;
        config
    };
    let mut first = Node::start(config(1)).await;
    let address = first.bare_address();
    let mut nodes = join_all((2..=14).map(|seed| Node::join(sparse(seed), address.clone()))).await;
    first.until_connected_to(13).await;
    nodes[0].until_connected(first.id()).await;
    let (publisher, others) = nodes.split_first_mut().expect("thirteen");
    let is_for = |key: &[u8; 32], node: &Node| max_depth(key, node.id()) >= 1;
    let key = (0..=255).map(|n| [n; 32]).find(|key| {
        let subscribers = others.iter().filter(|node| is_for(key, node)).count();
        !is_for(key, publisher) && !is_for(key, &first) && subscribers >= 3
    });
    let key = key.expect("two parts");
    publish(publisher, key, 1, b"who is there?").await;
    // The publisher connects to at least three subscribers. Nobody else is connected to them here,
    // so the others may miss the message.
    let listeners = others.iter_mut().filter(|node| is_for(&key, node));
    let heard: FuturesUnordered<_> = listeners.map(accept).collect();
    let depths = heard.take(3).map(|(_, depth, _)| depth);
    assert_eq!(depths.collect::<Vec<_>>().await, [1, 1, 1]);
}

#[tokio::test]
async fn a_connection_made_for_a_bid_is_closed_when_idle() {
    let mut a = quiet(1);
    let mut b = quiet(2);
    a.limits.transient_idle = Duration::ZERO;
    b.limits.transient_idle = Duration::ZERO;
    let mut a = Node::start(a).await;
    let b = Node::start(b).await;
    reach(&mut a, &b).await;
    a.until_disconnected(b.id()).await;
}

#[tokio::test]
async fn a_chosen_neighbour_stays_connected_after_a_bid() {
    let mut a = quiet(1);
    a.limits.transient_idle = Duration::ZERO;
    let mut a = Node::start(a).await;
    let b = Node::start(quiet(2)).await;
    let c = Node::start(quiet(3)).await;
    a.dial(&b).await;
    reach(&mut a, &b).await;
    reach(&mut a, &c).await;
    a.until_disconnected(c.id()).await;
    assert!(a.connected.contains(&b.id()));
}

#[tokio::test]
async fn the_size_of_a_small_mesh_is_exact() {
    for node in &mut mesh(5).await[1..] {
        node.until_connected_to(4).await;
        assert_eq!(node.handle.mesh_size().await, Ok(4));
    }
}

#[tokio::test]
async fn a_survey_adds_up_the_cores_that_the_devices_offer_now() {
    let mut nodes = mesh(3).await;
    nodes[1].until_connected_to(2).await;
    for (offered, sum) in [([1, 2, 300], 303), ([0, 2, 4], 6)] {
        for (node, cores) in nodes.iter().zip(offered) {
            node.handle.set_cores(cores);
        }
        let size = nodes[1].handle.survey().await.expect("it runs");
        assert_eq!(
            (size.devices, size.cores, size.is_estimate),
            (3, sum, false)
        );
    }
}
