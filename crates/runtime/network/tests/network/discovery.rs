//! Peers find each other, given a single address.

use crate::node::{HANG_TIMEOUT, Node, config, mesh, parsed};
use futures::future::join_all;
use pocketmesh_network::{DialError, Event, Multiaddr};
use pocketmesh_types::{PeerId, Via};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

/// Takes events until `peers` are connected, and returns how we heard of each.
async fn learn(node: &mut Node, peers: usize) -> BTreeMap<PeerId, Via> {
    let mut learned = BTreeMap::new();
    while node.connected.len() < peers {
        if let Event::Learned { peer, via } = node.next().await {
            let before = learned.insert(peer, via);
            assert_eq!(before, None, "each peer is reported once");
        }
    }
    learned
}

#[tokio::test]
async fn three_peers_find_each_other_from_one_address_without_a_peer_id() {
    let mut a = Node::start(config(1)).await;
    let mut b = Node::join(config(2), a.bare_address()).await;
    let mut of_b = learn(&mut b, 1).await;
    let mut c = Node::join(config(3), a.bare_address()).await;
    let (of_a, more, of_c) = tokio::join!(learn(&mut a, 2), learn(&mut b, 2), learn(&mut c, 2));
    of_b.extend(more);

    assert_eq!(
        of_a,
        BTreeMap::from([(b.id(), Via::Inbound), (c.id(), Via::Inbound)])
    );
    assert_eq!(
        (of_b[&a.id()], of_c[&a.id()]),
        (Via::Bootstrap, Via::Bootstrap)
    );
    let told = Via::Kademlia { from: Some(a.id()) };
    let between = [of_b[&c.id()], of_c[&b.id()]];
    assert!(
        between.contains(&told),
        "only a could name them: {between:?}"
    );
    assert!(
        between.iter().all(|via| [told, Via::Inbound].contains(via)),
        "{between:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn eight_peers_that_start_together_all_connect_to_each_other() {
    let begin = Instant::now();
    let mut nodes = mesh(8).await;
    join_all(nodes.iter_mut().map(|node| node.until_connected_to(7))).await;
    println!("8 peers all to all: {:?}", begin.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twenty_peers_that_start_together_each_connect_to_eight() {
    let begin = Instant::now();
    let mut nodes = mesh(20).await;
    join_all(nodes.iter_mut().map(|node| node.until_connected_to(8))).await;
    println!("20 peers with 8 each: {:?}", begin.elapsed());
}

#[tokio::test]
async fn an_address_works_with_and_without_a_peer_id_and_by_dns() {
    let a = Node::start(config(1)).await;
    let listened = a.address().to_string();
    let by_name = parsed(&listened.replace("/ip4/127.0.0.1/", "/dns4/localhost/"));
    for (seed, address) in [(2, a.address()), (3, a.bare_address()), (4, by_name)] {
        let b = Node::start(config(seed)).await;
        for time in ["first", "second"] {
            let reached = b.handle.dial(address.clone()).await;
            assert_eq!(reached, Ok(a.id()), "{address} the {time} time");
        }
        assert_eq!(b.info(a.id()).await.via, Via::Manual);
    }
}

#[tokio::test]
async fn addresses_that_cannot_be_dialled_are_reported() {
    let a = Node::start(config(1)).await;
    let gone = {
        let b = Node::start(config(2)).await;
        b.handle.shutdown().await;
        b.bare_address()
    };
    let error = async |address: Multiaddr| a.handle.dial(address).await.expect_err("no peer");
    let refused = error(gone).await;
    assert!(refused.to_string().contains("refused"), "{refused}");
    assert!(matches!(error(a.bare_address()).await, DialError::Own(_)));
    assert!(matches!(error(a.address()).await, DialError::Own(_)));
    let no_port = parsed("/ip4/127.0.0.1");
    assert!(matches!(error(no_port).await, DialError::BadAddress(_)));
    let nowhere = parsed("/dns4/no-such-host.invalid/tcp/1");
    assert!(matches!(error(nowhere).await, DialError::Unresolved { .. }));
}

#[tokio::test]
async fn another_peer_at_the_address_is_reported() {
    let a = Node::start(config(1)).await;
    let b = Node::start(config(2)).await;
    let c = Node::start(config(3)).await;
    let claimed = parsed(&format!("{}/p2p/{}", a.bare_address(), b.id()));
    let dialled = c.handle.dial(claimed).await;
    assert!(matches!(dialled, Err(DialError::WrongPeer { .. })));
}

#[tokio::test]
async fn a_peer_of_another_network_is_rejected_and_both_sides_know_why() {
    let mut beta = config(2);
    beta.network = "beta".into();
    let mut a = Node::start(config(1)).await;
    let b = Node::start(beta).await;
    let other = |theirs: &str, ours: &str| {
        Err(DialError::OtherNetwork {
            theirs: theirs.into(),
            ours: ours.into(),
        })
    };
    assert_eq!(b.handle.dial(a.bare_address()).await, other("test", "beta"));
    assert_eq!(a.handle.dial(b.address()).await, other("beta", "test"));
    assert_eq!(b.handle.failure().map(Err), Some(other("test", "beta")));
    assert!(a.handle.peers().await.expect("it runs").is_empty());
    a.handle.shutdown().await;
    while let Some(event) = a.events.recv().await {
        assert!(
            !matches!(event, Event::Connected { .. }),
            "it was never connected"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_for_queries_close_again_and_cause_no_further_queries() {
    const PEERS: u8 = 24;
    let mut nodes: Vec<Node> = Vec::new();
    for seed in 1..=PEERS {
        let mut config = config(seed);
        config.limits.outbound_target = 8;
        config.limits.transient_idle = Duration::from_secs(3);
        config.bootstrap.extend(nodes.last().map(Node::address));
        let mut node = Node::start(config).await;
        node.until_connected_to(nodes.len().min(8)).await;
        nodes.push(node);
    }
    let settled = async {
        loop {
            sleep(Duration::from_secs(1)).await;
            let lists = join_all(nodes.iter().map(|node| node.handle.peers())).await;
            let peers = lists.iter().flatten().flatten();
            let youngest = peers.clone().map(|peer| peer.connected_for).min();
            if youngest > Some(Duration::from_secs(5)) {
                return peers.count() / 2;
            }
        }
    };
    let connections = timeout(8 * HANG_TIMEOUT, settled)
        .await
        .expect("the mesh comes to rest");
    let pairs = nodes.len() * (nodes.len() - 1) / 2;
    assert!(connections < pairs, "{connections}");
}
