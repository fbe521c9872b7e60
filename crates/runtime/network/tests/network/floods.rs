//! Peers that keep every rule but take far more than their share: of address tables, of CPU time,
//! of connections.

use crate::{
    bare,
    node::{Node, config, in_time, libp2p_id, mesh, pair, quiet},
};
use futures::{StreamExt, future::join_all};
use libp2p::{
    PeerId,
    swarm::{DialError, SwarmEvent},
};
use pocketmesh_network::{Config, Event};
use pocketmesh_types::fairness::Rate;
use std::time::Duration;

/// The number of addresses that `teller` gives for the peer `about`: a newcomer asks `teller`, and
/// we count the addresses that libp2p then tries in vain.
async fn addresses_told(teller: &Node, about: PeerId) -> usize {
    let mut swarm = bare::swarm("test");
    let kademlia = &mut swarm.behaviour_mut().kademlia;
    kademlia.add_address(&libp2p_id(teller.id()), teller.bare_address());
    kademlia.get_closest_peers(about);
    let dialled = async {
        loop {
            if let SwarmEvent::OutgoingConnectionError {
                peer_id: Some(peer),
                error: DialError::Transport(tried),
                ..
            } = swarm.select_next_some().await
                && peer == about
            {
                break tried.len();
            }
        }
    };
    in_time("an answer", dialled).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_keeps_pushing_new_addresses_does_not_disturb_discovery() {
    let mut nodes = mesh(4).await;
    let address = nodes[0].bare_address();
    nodes[0].until_connected_to(3).await;
    let pushing = bare::push_addresses("test", address.clone(), 1_000);
    let pusher = in_time("banned or done", pushing).await;
    let mut newcomer = Node::join(config(5), address).await;
    for honest in &nodes {
        newcomer.until_connected(honest.id()).await;
    }
    let told = addresses_told(&nodes[0], pusher).await;
    assert!((1..=8).contains(&told), "{told} addresses of one peer");
}

/// A peer that reads a limited number of messages from each other peer, which time does not
/// increase.
fn with_budget(seed: u8, burst: u128) -> Config {
    let mut config = config(seed);
    config.limits.unproven = Some(Rate {
        burst,
        per_second: 0,
    });
    config
}

#[tokio::test]
async fn useless_messages_are_read_up_to_a_limit_and_do_not_delay_others() {
    let (mut a, b) = pair(with_budget(1, 10), config(2)).await;
    let c = Node::start(config(3)).await;
    c.handle.dial(a.address()).await.expect("connected");
    (0..100).for_each(|n| b.send(a.id(), vec![n]));
    for n in 0..10 {
        assert_eq!(a.message().await, (b.id(), vec![n]));
    }
    c.send(a.id(), b"and I?".to_vec());
    assert_eq!(
        a.message().await,
        (c.id(), b"and I?".to_vec()),
        "the eleventh message is not read"
    );
    a.handle.record_work(b.id(), 0, 7);
    a.handle.record_work(b.id(), 0, 8);
    for n in 10..15 {
        assert_eq!(
            a.message().await,
            (b.id(), vec![n]),
            "a completed task pays for more messages, and none was dropped"
        );
    }
}

#[tokio::test]
async fn a_peer_that_sends_only_useless_messages_is_banned_in_the_end() {
    let mut impatient = with_budget(1, 10);
    impatient.limits.unproven_for = Duration::ZERO;
    let (mut a, b) = pair(impatient, config(2)).await;
    (0..100).for_each(|n| b.send(a.id(), vec![n]));
    a.until_disconnected(b.id()).await;
    // Both peers may have dialled each other. Then the second connection closes a moment later.
    let refused = async { while b.handle.dial(a.address()).await.is_ok() {} };
    in_time("banned", refused).await;
}

#[tokio::test]
async fn useless_inbound_peers_are_evicted_for_others_and_useful_ones_stay() {
    let mut small = quiet(1);
    // Six of these slots are for inbound connections.
    small.limits.connections = 8;
    small.limits.evictable_after = Duration::ZERO;
    let mut a = Node::start(small).await;
    let mut callers = Vec::new();
    for seed in 2..16 {
        let caller = Node::start(quiet(seed)).await;
        caller.dial(&a).await;
        a.until_connected(caller.id()).await;
        callers.push(caller);
        let useful = vec![callers[0].id()];
        a.handle.note_use(useful).await.expect("it runs");
    }
    let gone = &callers[1];
    a.until_disconnected(gone.id()).await;
    assert!(
        a.connected.contains(&callers[0].id()),
        "the useful peer was the first to connect"
    );
}

#[tokio::test]
async fn recently_useful_inbound_peers_are_not_evicted() {
    let mut small = quiet(1);
    small.limits.connections = 8;
    let mut a = Node::start(small).await;
    let callers = join_all((2..8).map(|seed| Node::start(quiet(seed)))).await;
    for caller in &callers {
        caller.dial(&a).await;
    }
    let late = Node::start(quiet(9)).await;
    let dialled = late.handle.dial(a.address()).await;
    dialled.expect_err("there is no slot left");
    callers[0].send(a.id(), b"here".to_vec());
    let heard = a.until(|event| match event {
        Event::Disconnected { peer } => Some(Err(peer)),
        Event::Message { from, .. } => Some(Ok(from)),
        _ => None,
    });
    assert_eq!(heard.await, Ok(callers[0].id()));
}
