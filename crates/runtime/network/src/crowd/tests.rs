//! Twenty Sybils next to a key try to hide its provider from 200 peers.
//! specs/protocol/discovery.md §5.
//!
//! The swarms are real and use TCP, but run only Kademlia. No limit per prefix applies on loopback,
//! so this attacker is as strong as one with twenty networks.

use crate::kademlia::Behaviour;
use futures::{FutureExt, StreamExt, stream::select_all};
use libp2p::{
    Multiaddr, PeerId, StreamProtocol, Swarm, SwarmBuilder,
    identity::Keypair,
    kad::{self, KBucketKey, store::MemoryStore},
    swarm::{NetworkBehaviour, SwarmEvent},
    tcp, tls, yamux,
};
use std::{collections::HashSet, iter::repeat_with, time::Duration};
use tokio::{sync::mpsc, time::timeout};

const PROTOCOL: StreamProtocol = StreamProtocol::new("/test/kad/1");
const KEY: [u8; 32] = [42; 32];

type Contact = (PeerId, Multiaddr);

fn listening<B: NetworkBehaviour>(
    key: Keypair,
    build: impl FnOnce(PeerId) -> B,
) -> (Swarm<B>, Contact) {
    let me = key.public().to_peer_id();
    let mut swarm = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_tcp(
            tcp::Config::default(),
            tls::Config::new,
            yamux::Config::default,
        )
        .unwrap()
        .with_behaviour(|_| build(me))
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(1)))
        .build();
    swarm
        .listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap())
        .unwrap();
    let Some(Some(SwarmEvent::NewListenAddr { address, .. })) = swarm.next().now_or_never() else {
        panic!("it does not listen");
    };
    swarm.add_external_address(address.clone());
    (swarm, (me, address))
}

/// Starts Sybils that are nearer to the key than any honest peer, drop all records, and name only
/// each other.
fn sybils(honest: &[Contact]) -> Vec<Contact> {
    let distance = |peer: PeerId| KBucketKey::new(KEY.to_vec()).distance(&KBucketKey::from(peer));
    let nearest = honest
        .iter()
        .map(|(peer, _)| distance(*peer))
        .min()
        .unwrap();
    let keys = repeat_with(Keypair::generate_ed25519)
        .filter(|key| distance(key.public().to_peer_id()) < nearest);
    let build = |me| {
        let mut config = kad::Config::new(PROTOCOL);
        config
            .set_kbucket_inserts(kad::BucketInserts::Manual)
            .set_record_filtering(kad::StoreInserts::FilterBoth);
        kad::Behaviour::with_config(me, MemoryStore::new(me), config)
    };
    let (swarms, contacts): (Vec<_>, Vec<_>) =
        keys.take(20).map(|key| listening(key, build)).unzip();
    for mut swarm in swarms {
        for (peer, address) in &contacts {
            swarm.behaviour_mut().add_address(peer, address.clone());
        }
        tokio::spawn(swarm.for_each(async |_| ()));
    }
    contacts
}

/// Runs the swarms until nothing has happened for two seconds.
async fn settle(swarms: &mut [Swarm<Behaviour>]) {
    let mut events = select_all(swarms);
    while timeout(Duration::from_secs(2), events.next()).await.is_ok() {}
}

/// How many of the other 199 peers find the provider of the attacked key, and that of another key.
#[tokio::main(worker_threads = 2)]
async fn successes(resists_eclipse: bool) -> [usize; 2] {
    let build = |me| Behaviour::new(me, PROTOCOL, resists_eclipse);
    let honest = repeat_with(|| listening(Keypair::generate_ed25519(), build));
    let (mut swarms, mut contacts): (Vec<_>, Vec<_>) = honest.take(200).unzip();
    contacts.extend(sybils(&contacts));
    swarms
        .iter_mut()
        .for_each(|swarm| swarm.behaviour_mut().set_server(true));
    for newcomer in 0..swarms.len() {
        let kademlia = swarms[newcomer].behaviour_mut();
        // Each peer meets all others, the Sybils too, in an order of its own.
        for (peer, address) in contacts.iter().collect::<HashSet<_>>() {
            kademlia.admit(*peer, None, std::slice::from_ref(address));
        }
        // If all joined at once, their queries would need too many open files.
        let _ = timeout(Duration::from_millis(200), select_all(&mut swarms).count()).await;
    }
    settle(&mut swarms).await;
    let mut found = [0; 2];
    for (key, found) in [KEY, [7; 32]].into_iter().zip(&mut found) {
        swarms[0].behaviour_mut().announcements.add(key);
        settle(&mut swarms).await;
        for searcher in 1..swarms.len() {
            let (sender, mut providers) = mpsc::channel(1);
            swarms[searcher].behaviour_mut().search(key, sender);
            let mut events = select_all(&mut swarms);
            loop {
                tokio::select! {
                    _ = events.next() => {}
                    provider = providers.recv() => match provider {
                        Some(_) => *found += 1,
                        None => break,
                    },
                }
            }
        }
    }
    found
}

#[test]
#[ignore = "takes some minutes: `just long eclipse`"]
fn sybils_next_to_a_key_do_not_hide_its_provider() {
    let [hardened, plain] = [true, false].map(successes);
    println!("of 199 found the attacked key and another: {hardened:?}; unhardened: {plain:?}");
    assert!(hardened[0] >= 190 && hardened[1] >= 190);
    assert!(plain[0] < 190, "the attack is too weak to prove anything");
}
