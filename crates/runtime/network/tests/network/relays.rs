//! Relays, their meters and limits, and the owner's rules. specs/protocol/nat.md.

use crate::{
    bare,
    node::{Node, POLL, config, in_time, pair, quiet},
};
use futures::{AsyncReadExt, AsyncWriteExt, StreamExt, future::join_all};
use libp2p::{relay::HOP_PROTOCOL_NAME, swarm::SwarmEvent};
use pocketmesh_network::{
    DialError, DisconnectReason, Event, Hindrance, Multiaddr, Participation, RelayLimits, Rules,
    Stream, direct_ip,
};
use pocketmesh_types::PeerId;
use std::time::{Duration, Instant, UNIX_EPOCH};

const MIB: u64 = 1 << 20;

/// A relay that carries `free` bytes for each peer without payment.
pub async fn relay(free: u64) -> Node {
    let mut config = config(1);
    // Its clients use the address at which it has answered them.
    config.announce = vec!["/ip4/192.0.2.1/tcp/1".parse().expect("an address")];
    config.relay = Some(RelayLimits {
        free,
        per_peer: u64::MAX,
        total: u64::MAX,
    });
    Node::start(config).await
}

/// A peer that listens nowhere, and its address through the relay.
pub async fn hidden(seed: u8, relay: &Node) -> (Node, Multiaddr) {
    let mut config = config(seed);
    config.listen.clear();
    reserved(Node::join(config, relay.address()).await).await
}

async fn reserved(mut node: Node) -> (Node, Multiaddr) {
    while node.handle.reachability().relays.is_empty() {
        node.next().await;
    }
    let address = format!(
        "{}/p2p/{}",
        node.handle.reachability().addresses[0],
        node.id()
    );
    (node, address.parse().expect("an address"))
}

async fn relayed_pair(relay: &Node) -> (Node, Node) {
    let ((a, _), (mut b, address)) = tokio::join!(hidden(2, relay), hidden(3, relay));
    assert_eq!(a.handle.dial(address).await, Ok(b.id()));
    b.until_connected(a.id()).await;
    (a, b)
}

/// Writes to a new stream for as long as it takes bytes. Returns its other end.
async fn flood(from: &Node, to: &mut Node) -> Stream {
    let mut stream = from.handle.open(to.id(), "blobs").await.expect("a stream");
    tokio::spawn(async move { while stream.write_all(&[7; 16 << 10]).await.is_ok() {} });
    to.until(|event| match event {
        Event::Stream { stream, .. } => Some(stream),
        _ => None,
    })
    .await
}

/// Reads until the stream breaks, but at most `bytes`. Returns how many there were.
async fn drain(stream: &mut Stream, bytes: u64) -> u64 {
    let mut read = Vec::new();
    let _ = stream.take(bytes).read_to_end(&mut read).await;
    read.len() as u64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_gets_its_free_share_and_what_it_pays_for_and_no_more() {
    let relay = relay(2 * MIB).await;
    let (a, mut b) = relayed_pair(&relay).await;
    let mut stream = flood(&a, &mut b).await;
    assert_eq!(drain(&mut stream, MIB).await, MIB);
    relay.handle.relayed().on_paid(&a.id(), MIB);
    relay.handle.relayed().on_paid(&b.id(), MIB);
    let rest = drain(&mut stream, 9 * MIB).await;
    assert!((MIB * 19 / 10..2 * MIB).contains(&rest), "{rest}");
    let carried = relay.handle.relayed().take();
    assert_eq!(
        carried.values().map(|bytes| bytes.by_us).max(),
        Some(3 * MIB)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_counts_as_accepted_only_the_connections_that_it_keeps() {
    let relay = relay(u64::MAX).await;
    // A bootstrap address need not name the relay.
    let mut config = config(3);
    config.listen.clear();
    let client = Node::join(config, relay.bare_address()).await;
    let (mut client, address) = reserved(client).await;
    let counted = |client: &Node| client.handle.relayed().take()[&relay.id()];

    let (banned, _) = hidden(4, &relay).await;
    let reason = DisconnectReason::Misbehaved("a test");
    client
        .handle
        .disconnect(banned.id(), reason)
        .await
        .expect("it runs");
    assert!(banned.handle.dial(address.clone()).await.is_err());
    let refused = counted(&client);
    assert!(
        refused.for_us > 1_000 && refused.accepted == 0,
        "{refused:?}"
    );

    let (friend, _) = hidden(5, &relay).await;
    assert_eq!(friend.handle.dial(address).await, Ok(client.id()));
    client.until_connected(friend.id()).await;
    assert_eq!(
        drain(&mut flood(&friend, &mut client).await, MIB).await,
        MIB
    );
    for end in [&client, &friend] {
        let bytes = counted(end);
        let nearly_all = bytes.for_us * 99 / 100..=bytes.for_us;
        assert!(
            bytes.for_us > MIB && nearly_all.contains(&bytes.accepted),
            "{bytes:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_denial_by_the_relay_or_its_client_ends_their_circuits_until_it_is_taken_back() {
    tokio::join!(deny_and_take_back(true), deny_and_take_back(false));
}

async fn deny_and_take_back(is_by_relay: bool) {
    let relay = relay(u64::MAX).await;
    let (mut other, others_address) = hidden(2, &relay).await;
    let (mut client, address) = hidden(3, &relay).await;
    assert_eq!(other.handle.dial(address.clone()).await, Ok(client.id()));
    client.until_connected(other.id()).await;
    other.until_connected(client.id()).await;
    let mut stream = flood(&other, &mut client).await;
    assert_eq!(drain(&mut stream, MIB).await, MIB);

    let (owner, denied) = if is_by_relay {
        (relay.handle.clone(), client.id())
    } else {
        (client.handle.clone(), relay.id())
    };
    owner.set_denied([denied].into());
    // Bytes that were already on their way still arrive.
    assert!(drain(&mut stream, 64 * MIB).await < 64 * MIB);
    other.until_disconnected(client.id()).await;
    client.until_disconnected(relay.id()).await;
    client.until_connected(relay.id()).await;
    assert!(other.handle.dial(address).await.is_err());
    assert!(client.handle.dial(others_address.clone()).await.is_err());
    assert!(client.handle.reachability().relays.is_empty());

    owner.set_denied([].into());
    assert_eq!(client.handle.dial(others_address).await, Ok(other.id()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_allow_list_ends_the_circuits_and_reservations_of_all_others() {
    let relay = relay(u64::MAX).await;
    let (mut friend, friends_address) = hidden(2, &relay).await;
    let (mut stranger, address) = hidden(3, &relay).await;
    // A client's own list does not limit the relays that it uses.
    friend.handle.set_allowed(Some([].into()));
    assert_eq!(friend.handle.dial(address).await, Ok(stranger.id()));
    stranger.until_connected(friend.id()).await;
    friend.until_connected(stranger.id()).await;
    let mut stream = flood(&friend, &mut stranger).await;
    assert_eq!(drain(&mut stream, MIB).await, MIB);

    relay.handle.set_allowed(Some([friend.id()].into()));
    assert!(drain(&mut stream, 64 * MIB).await < 64 * MIB);
    friend.until_disconnected(stranger.id()).await;
    stranger.until_disconnected(relay.id()).await;
    stranger.until_connected(relay.id()).await;
    assert!(stranger.handle.dial(friends_address.clone()).await.is_err());
    assert!(stranger.handle.reachability().relays.is_empty());

    let both = [friend.id(), stranger.id()];
    relay.handle.set_allowed(Some(both.into()));
    assert_eq!(stranger.handle.dial(friends_address).await, Ok(friend.id()));
}

async fn until_hindrance(node: &Node, peer: PeerId, expected: Option<Hindrance>) {
    in_time(&format!("{expected:?}"), async {
        while node.handle.hindrance(peer) != expected {
            tokio::time::sleep(POLL).await;
        }
    })
    .await;
}

#[tokio::test]
async fn both_ends_tell_the_limit_of_their_relay_from_a_silent_peer() {
    let relay = relay(u64::MAX).await;
    let limits = RelayLimits {
        free: u64::MAX,
        per_peer: MIB,
        total: u64::MAX,
    };
    relay.handle.set_relay(Some(limits)).await.expect("it runs");
    let (a, mut b) = relayed_pair(&relay).await;
    assert_eq!(a.handle.hindrance(b.id()), None);
    drain(&mut flood(&a, &mut b).await, u64::MAX).await;
    for (one, other) in [(&a, &b), (&b, &a)] {
        until_hindrance(one, other.id(), Some(Hindrance::RelayLimit)).await;
        assert_eq!(one.handle.reached_limits()[0].relay, relay.id());
        assert_eq!(
            one.handle.hindrance(PeerId([9; 32])),
            Some(Hindrance::SilentPeer)
        );
    }
}

/// Only the lower bound of the time is checked, which holds on the slowest machine.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_owners_limits_hold_for_relaying() {
    for (upload, download) in [(Some(MIB), None), (None, Some(MIB))] {
        let relay = relay(u64::MAX).await;
        relay.handle.set_rules(Rules {
            upload,
            download,
            ..Rules::default()
        });
        let (a, mut b) = relayed_pair(&relay).await;
        let began = Instant::now();
        assert_eq!(drain(&mut flood(&a, &mut b).await, 2 * MIB).await, 2 * MIB);
        let rate = 2.0 / began.elapsed().as_secs_f64();
        println!("relayed at {rate:.3} MiB/s");
        assert!(rate < 1.1 && relay.handle.traffic().sent > 2 * MIB);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hundred_busy_circuits_leave_room_for_the_relays_own_transfer() {
    let relay = relay(u64::MAX).await;
    relay.handle.set_rules(Rules {
        upload: Some(8 * MIB),
        ..Rules::default()
    });
    let mut senders = join_all((10..30).map(|seed| hidden(seed, &relay))).await;
    let mut receivers = senders.split_off(10);
    let dials = senders
        .iter()
        .flat_map(|(from, _)| receivers.iter().map(|(_, to)| from.handle.dial(to.clone())));
    assert_eq!(join_all(dials).await.iter().flatten().count(), 100);
    let mut streams = Vec::new();
    for (from, _) in &senders {
        for (to, _) in &mut receivers {
            streams.push(flood(from, to).await);
        }
    }
    for stream in streams {
        tokio::spawn(async { futures::io::copy(stream, &mut futures::io::sink()).await });
    }
    tokio::time::sleep(Duration::from_millis(200)).await;

    let mut own = flood(&relay, &mut senders[0].0).await;
    let before = relay.handle.traffic().sent;
    assert_eq!(drain(&mut own, 4 * MIB).await, 4 * MIB);
    let share = 4.0 * MIB as f64 / (relay.handle.traffic().sent - before) as f64;
    println!(
        "the relay's own transfer got {:.0} % of its uplink",
        share * 100.0
    );
    assert!(share > 0.05, "an equal share would be 1 %");
}

#[tokio::test]
async fn an_offline_peer_refuses_everybody_and_returns_by_itself() {
    let (mut a, b) = pair(config(1), config(2)).await;
    let participation = Participation::Offline;
    a.handle.set_rules(Rules {
        participation,
        ..Rules::default()
    });
    a.until_disconnected(b.id()).await;
    assert!(matches!(
        a.handle.dial(b.address()).await,
        Err(DialError::Denied(_))
    ));
    assert!(b.handle.dial(a.bare_address()).await.is_err());
    a.handle.set_rules(Rules::default());
    a.until_connected(b.id()).await;
}

#[tokio::test]
async fn a_relay_that_is_paused_breaks_its_circuits() {
    let relay = relay(u64::MAX).await;
    let (a, mut b) = relayed_pair(&relay).await;
    let mut stream = flood(&a, &mut b).await;
    let participation = Participation::OwnJobs;
    relay.handle.set_rules(Rules {
        participation,
        ..Rules::default()
    });
    assert!(drain(&mut stream, 64 * MIB).await < 64 * MIB);
    let found = relay.handle.reachability();
    assert!(!found.is_relay && !found.serves_dht);
}

#[tokio::test]
async fn streams_open_while_a_direct_connection_replaces_the_circuit() {
    let relay = relay(u64::MAX).await;
    let (mut b, address) = hidden(2, &relay).await;
    let a = Node::start(quiet(3)).await;
    let (far, near) = (b.id(), b.handle.clone());
    assert_eq!(a.handle.dial(address).await, Ok(far));
    b.until_connected(a.id()).await;
    tokio::spawn(async move { while b.events.recv().await.is_some() {} });

    let keep_opening = async |_| {
        let mut after_the_change = 0;
        while after_the_change < 10 {
            a.handle.open(far, "blobs").await.expect("a stream");
            let mut peers = a.handle.peers().await.expect("it runs").into_iter();
            let is_direct = peers.any(|it| it.peer == far && direct_ip(&it.address).is_some());
            after_the_change += u8::from(is_direct);
        }
    };
    let opening = in_time("the change", join_all((0..16).map(keep_opening)));
    let (_, dialled) = tokio::join!(opening, near.dial(a.bare_address()));
    assert_eq!(dialled, Ok(a.id()));
}

#[tokio::test]
async fn twenty_bidders_reach_a_peer_at_once() {
    let relay = relay(MIB).await;
    let (_requester, address) = hidden(2, &relay).await;
    let bidders = join_all((10..30).map(|seed| hidden(seed, &relay))).await;
    let dials = bidders
        .iter()
        .map(|(from, _)| from.handle.dial(address.clone()));
    assert_eq!(join_all(dials).await.iter().flatten().count(), 20);
}

#[tokio::test]
async fn a_relay_whose_reservations_expire_absurdly_is_banned() {
    for expiry in [
        u64::MAX,
        UNIX_EPOCH.elapsed().expect("a clock").as_secs() + 5,
    ] {
        let mut hostile = bare::swarm("test");
        let mut control = hostile.behaviour().streams.new_control();
        let mut requests = control.accept(HOP_PROTOCOL_NAME).expect("accepted once");
        hostile
            .listen_on(config(0).listen.remove(0))
            .expect("a port");
        let SwarmEvent::NewListenAddr { address, .. } = hostile.select_next_some().await else {
            panic!("it does not listen");
        };
        tokio::spawn(hostile.for_each(async |_| ()));
        tokio::spawn(async move {
            while let Some((_, mut stream)) = requests.next().await {
                // HopMessage { type: STATUS, reservation: { expire, addrs: [/ip4/9.9.9.9] },
                // status: OK }
                let varint =
                    (0..10).map(|at| (expiry >> (7 * at)) as u8 & 0x7f | u8::from(at < 9) << 7);
                let answer = [24, 8, 2, 26, 18, 8]
                    .into_iter()
                    .chain(varint)
                    .chain([18, 5, 4, 9, 9, 9, 9, 40, 100]);
                let _ = stream.write_all(&Vec::from_iter(answer)).await;
                drain(&mut stream, 99).await;
            }
        });
        let mut config = config(2);
        config.listen.clear();
        let mut victim = Node::start(config).await;
        let relay = victim.handle.dial(address.clone()).await.expect("a peer");
        victim.until_connected(relay).await;
        victim.until_disconnected(relay).await;
        assert!(matches!(
            victim.handle.dial(address).await,
            Err(DialError::Denied(_))
        ));
    }
}
