//! Twenty Sybils next to a key try to hide its providers. specs/discovery.md §3.
//!
//! Everybody is on loopback, where no limit per prefix applies. So this attacker is as strong as
//! one with twenty networks.

use crate::{
    bare,
    node::{Node, config},
};
use futures::{StreamExt, stream};
use libp2p::{
    Multiaddr, PeerId,
    identity::Keypair,
    kad::{self, KBucketKey, store::RecordStore},
    swarm::SwarmEvent,
};
use pocketmesh_network::Handle;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const SYBILS: usize = 20;

/// Generates a name that is nearer to `key` than those of the honest peers.
fn grind(key: [u8; 32], honest: &[Handle]) -> Keypair {
    let key = KBucketKey::new(key.to_vec());
    let distance = |peer: PeerId| key.distance(&KBucketKey::from(peer));
    let names = honest
        .iter()
        .flat_map(|peer| peer.peer_id().to_string().parse());
    let nearest = names.map(distance).min();
    std::iter::repeat_with(Keypair::generate_ed25519)
        .find(|pair| Some(distance(pair.public().to_peer_id())) < nearest)
        .expect("the search is endless")
}

/// Starts Sybils that drop all records, name only each other, and make themselves known to `victims`.
async fn attack(key: [u8; 32], honest: &[Handle], victims: &[Multiaddr]) {
    let mut sybils = Vec::new();
    let mut addresses = Vec::new();
    for _ in 0..SYBILS {
        let mut sybil = bare::swarm_of(grind(key, honest), "test");
        sybil
            .listen_on("/ip4/127.0.0.1/tcp/0".parse().expect("an address"))
            .expect("a port");
        if let SwarmEvent::NewListenAddr { address, .. } = sybil.select_next_some().await {
            addresses.push((*sybil.local_peer_id(), address));
        }
        sybils.push(sybil);
    }
    for mut sybil in sybils {
        let kademlia = &mut sybil.behaviour_mut().kademlia;
        kademlia.set_mode(Some(kad::Mode::Server));
        for (peer, address) in &addresses {
            kademlia.add_address(peer, address.clone());
        }
        victims
            .iter()
            .for_each(|victim| drop(sybil.dial(victim.clone())));
        let friends: Vec<_> = addresses.iter().map(|(peer, _)| *peer).collect();
        // It stays in their tables without a connection, which saves this test 8,000 open files.
        let _ = timeout(
            Duration::from_secs(2),
            sybil.by_ref().for_each(async |_| ()),
        )
        .await;
        for victim in Vec::from_iter(sybil.connected_peers().copied()) {
            if !friends.contains(&victim) {
                sybil.behaviour_mut().kademlia.remove_peer(&victim);
                let _ = sybil.disconnect_peer_id(victim);
            }
        }
        tokio::spawn(async move {
            loop {
                let event = sybil.select_next_some().await;
                let kademlia = &mut sybil.behaviour_mut().kademlia;
                if let SwarmEvent::Behaviour(bare::BehaviourEvent::Kademlia(
                    kad::Event::RoutingUpdated { peer, .. },
                )) = event
                    && !friends.contains(&peer)
                {
                    kademlia.remove_peer(&peer);
                }
                for record in kademlia.store_mut().providers(&key.to_vec().into()) {
                    kademlia
                        .store_mut()
                        .remove_provider(&record.key, &record.provider);
                }
            }
        });
    }
}

/// The share of the peers that find the provider of `key`.
async fn success(peers: &[Handle], provider: &Handle, key: [u8; 32]) -> f64 {
    provider.provide(key).await.expect("it runs");
    sleep(Duration::from_secs(10)).await;
    let finds = async |peer: &Handle| peer.providers(key).await.ok()?.recv().await;
    let found: Vec<_> = stream::iter(peers)
        .map(finds)
        .buffer_unordered(4)
        .collect()
        .await;
    found.iter().flatten().count() as f64 / peers.len() as f64
}

#[tokio::main(worker_threads = 2)]
async fn measure(resists_eclipse: bool) -> f64 {
    let mut peers: Vec<Handle> = Vec::new();
    for seed in 1..=200 {
        let mut config = config(seed);
        config.limits.resists_eclipse = resists_eclipse;
        config.limits.outbound_target = 8;
        config.limits.transient_idle = Duration::from_secs(5);
        config.bootstrap = peers
            .get(peers.len() / 2)
            .map(Handle::listen_addrs)
            .unwrap_or_default();
        let Node {
            handle, mut events, ..
        } = Node::start(config).await;
        tokio::spawn(async move { while events.recv().await.is_some() {} });
        peers.push(handle);
        sleep(Duration::from_millis(500)).await;
    }
    sleep(Duration::from_secs(30)).await;
    println!("the mesh stands");
    let everybody: Vec<_> = peers.iter().flat_map(Handle::listen_addrs).collect();
    attack([42; 32], &peers, &everybody).await;
    sleep(Duration::from_secs(20)).await;
    println!("the Sybils have joined");
    let provider = peers.swap_remove(100);
    let attacked = success(&peers, &provider, [42; 32]).await;
    let other = success(&peers, &provider, [7; 32]).await;
    println!(
        "hardened: {resists_eclipse}; found the attacked key: {attacked:.3}, another: {other:.3}"
    );
    attacked
}

#[test]
#[ignore = "takes minutes, and 20,000 open files: `just eclipse`"]
fn sybils_next_to_a_key_do_not_hide_its_provider() {
    assert!(measure(true) >= 0.95);
    assert!(
        measure(false) < 0.95,
        "the attack is too weak to prove anything"
    );
}
