//! Starting, stopping and restarting.

use crate::node::{Node, config, pair, parsed};
use pocketmesh_network::{Config, DialError, StartError, start};

async fn refusal(config: Config) -> StartError {
    start(config).await.map(drop).expect_err("it cannot start")
}

#[tokio::test]
async fn a_port_in_use_is_reported() {
    let first = Node::start(config(1)).await;
    let mut second = config(2);
    second.listen = vec![first.bare_address()];
    let error = refusal(second).await;
    assert!(matches!(error, StartError::AddressInUse(_)), "{error}");
    assert!(error.to_string().contains("in use"), "{error}");
}

#[tokio::test]
async fn one_port_serves_both_address_families() {
    let Ok(free) = std::net::TcpListener::bind("[::]:0") else {
        crate::skip::because("needs a kernel with IPv6");
        return;
    };
    let port = free.local_addr().expect("an address").port();
    drop(free);
    for families in [["/ip4/0.0.0.0", "/ip6/::"], ["/ip6/::", "/ip4/127.0.0.1"]] {
        let mut both = config(1);
        let with_port = |family: &str| parsed(&format!("{family}/tcp/{port}"));
        both.listen = families.map(with_port).into();
        let mut node = Node::start(both).await;
        node.handle.shutdown().await;
        node.until_stopped().await;
    }
}

#[tokio::test]
async fn addresses_that_cannot_be_listened_on_are_reported() {
    for (address, wanted) in [
        ("/ip4/127.0.0.1/udp/0", "give /ip4/ADDRESS/tcp/PORT"),
        ("/dns4/localhost/tcp/0", "give /ip4/ADDRESS/tcp/PORT"),
        ("/ip4/8.8.8.8/tcp/4001", "does not have that address"),
    ] {
        let mut config = config(1);
        config.listen = vec![parsed(address)];
        let error = refusal(config).await;
        assert!(error.to_string().contains(wanted), "{error}");
    }
}

#[tokio::test]
async fn a_bad_network_name_and_a_bad_bootstrap_address_are_reported() {
    let mut named = config(1);
    named.network = "no spaces".into();
    let error = refusal(named).await;
    assert!(matches!(error, StartError::BadNetworkName(_)));
    let mut led = config(1);
    led.bootstrap = vec![parsed("/ip4/127.0.0.1/udp/1")];
    let error = refusal(led).await;
    assert!(matches!(error, StartError::BadBootstrapAddress(_)));
}

#[tokio::test]
async fn listen_addresses_contain_the_bound_port_and_the_peer_id() {
    let node = Node::start(config(1)).await;
    let text = node.address().to_string();
    assert!(
        text.starts_with("/ip4/127.0.0.1/tcp/") && !text.contains("/tcp/0/"),
        "{text}"
    );
    assert!(text.ends_with(&format!("/p2p/{}", node.id())), "{text}");
}

#[tokio::test]
async fn a_peer_that_disappears_is_reported() {
    let (mut a, b) = pair(config(1), config(2)).await;
    let id = b.id();
    drop(b);
    a.until_disconnected(id).await;
    assert!(a.handle.peers().await.expect("it runs").is_empty());
}

#[tokio::test]
async fn a_shutdown_sends_what_is_queued() {
    let (mut a, b) = pair(config(1), config(2)).await;
    for n in 0..1000u32 {
        b.send(a.id(), n.to_be_bytes().to_vec());
    }
    let receiving = async {
        for n in 0..1000u32 {
            assert_eq!(a.message().await.1, n.to_be_bytes());
        }
    };
    tokio::join!(b.handle.shutdown(), receiving);
    a.until_disconnected(b.id()).await;
    assert_eq!(b.handle.dial(a.address()).await, Err(DialError::Stopped));
}

#[tokio::test]
async fn saved_peers_replace_the_bootstrap_address() {
    let (a, mut b) = pair(config(1), config(2)).await;
    let known = b.handle.known_addresses().await.expect("it runs");
    assert_eq!(known, vec![(a.id(), vec![a.bare_address()])]);
    b.handle.shutdown().await;
    b.until_stopped().await;

    let mut again = config(2);
    again.known = known;
    let mut b = Node::start(again).await;
    b.until_connected(a.id()).await;
}

#[tokio::test]
async fn a_restarted_peer_is_found_again() {
    let (mut a, mut b) = pair(config(1), config(2)).await;
    let address = a.bare_address();
    a.handle.shutdown().await;
    a.until_stopped().await;
    b.until_disconnected(a.id()).await;

    let mut again = config(1);
    again.listen = vec![address];
    let mut a = Node::start(again).await;
    b.until_connected(a.id()).await;
    a.until_connected(b.id()).await;
}
