//! Peers that no routing table lists find each other, and go on without a public peer.
//! specs/protocol/discovery.md §3.
//!
//! Loopback has no routers, so a dial on the local network stands in for a punched hole.

use crate::{
    node::{Node, POLL, in_time, quiet},
    providers::search_until_found,
};
use futures::future::join_all;
use pocketmesh_network::{Config, Event, Participation, RelayLimits, Rules, direct_ip};
use pocketmesh_types::{PeerId, Prefix};
use tokio::time::sleep;

const KEY: [u8; 32] = [42; 32];

/// A home that relays, and chooses no neighbours.
fn home(seed: u8) -> Config {
    let mut config = quiet(seed);
    config.relay = Some(RelayLimits {
        free: u64::MAX,
        per_peer: u64::MAX,
        total: u64::MAX,
    });
    config
}

/// Homes of which each is connected to the one before.
async fn street(homes: u8) -> Vec<Node> {
    let nodes = join_all((1..=homes).map(|seed| Node::start(home(seed)))).await;
    for pair in nodes.windows(2) {
        pair[1].dial(&pair[0]).await;
    }
    nodes
}

async fn reaches(node: &Node, peer: PeerId) -> bool {
    node.handle.reach(peer, Vec::new()).await.expect("it runs");
    in_time("an outcome", node.handle.reached(peer)).await
}

/// Reservations take a moment, and no event reports them.
async fn until_reached(node: &Node, peer: PeerId) {
    in_time("a route", async {
        while !reaches(node, peer).await {
            sleep(POLL).await;
        }
    })
    .await;
}

async fn direct_peers(node: &Node) -> usize {
    let peers = node.handle.peers().await.expect("it runs");
    peers.iter().filter_map(|it| direct_ip(&it.address)).count()
}

#[tokio::test]
async fn the_clients_of_a_relay_connect_directly_and_outlast_it() {
    let relay = Node::start(home(1)).await;
    let homes = join_all((2..5).map(|seed| {
        let mut config = home(seed);
        config.limits.outbound_target = 4;
        Node::join(config, relay.address())
    }));
    let mut homes = homes.await;
    for home in &mut homes {
        home.until_connected_to(3).await;
        in_time("no circuit", async {
            while direct_peers(home).await < 3 {
                sleep(POLL).await;
            }
        })
        .await;
    }
    relay.handle.shutdown().await;
    for home in &mut homes {
        home.until_disconnected(relay.id()).await;
        home.until_connected_to(2).await;
    }
}

#[tokio::test]
async fn a_provider_is_found_and_reached_through_three_homes() {
    let homes = street(5).await;
    homes[4].handle.provide(KEY).await.expect("it runs");
    let found = search_until_found(&homes[0], KEY).await;
    assert_eq!(
        Vec::from_iter(found.iter().map(|it| it.peer)),
        [homes[4].id()]
    );
    until_reached(&homes[0], homes[4].id()).await;
    assert!(!reaches(&homes[0], PeerId([9; 32])).await);
}

#[tokio::test]
async fn a_home_introduces_nobody_while_its_owners_rules_pause_it() {
    let mut homes = street(3).await;
    let participation = Participation::OwnJobs;
    homes[1].handle.set_rules(Rules {
        participation,
        ..Rules::default()
    });
    while homes[1].handle.reachability().is_relay {
        homes[1].next().await;
    }
    assert!(!reaches(&homes[0], homes[2].id()).await);
    homes[1].handle.set_rules(Rules::default());
    until_reached(&homes[0], homes[2].id()).await;
}

#[tokio::test]
async fn peers_behind_homes_share_one_prefix_and_do_not_advertise_those_homes() {
    let mut homes = street(2).await;
    let mut strict = quiet(3);
    strict.listen.clear();
    let strict = Node::join(strict, homes[1].address()).await;
    until_reached(&homes[0], strict.id()).await;
    let connected = homes[0].until(|event| match event {
        Event::Connected { peer, prefix, .. } if peer == strict.id() => Some(prefix),
        _ => None,
    });
    assert_eq!(connected.await, Some(Prefix::V4([0; 3])));
    assert_eq!(strict.handle.reachability().addresses, []);
}
