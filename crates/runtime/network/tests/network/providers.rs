//! Provider records: announced by a provider, found by others.

use crate::{
    node::{Node, POLL, config, in_time, mesh, quiet},
    relays::relay,
};
use futures::future::join_all;
use pocketmesh_network::Provider;
use tokio::time::sleep;

const KEY: [u8; 32] = [42; 32];

/// Everything that one search finds.
async fn search(node: &Node, key: [u8; 32]) -> Vec<Provider> {
    let mut found = node.handle.providers(key).await.expect("it runs");
    let mut all = Vec::new();
    while let Some(provider) = in_time("the end of the search", found.recv()).await {
        all.push(provider);
    }
    all
}

/// Searches until a provider is found: announcing a record takes a moment.
pub async fn search_until_found(node: &Node, key: [u8; 32]) -> Vec<Provider> {
    let searching = async {
        loop {
            let found = search(node, key).await;
            if !found.is_empty() {
                return found;
            }
            sleep(POLL).await;
        }
    };
    in_time("a provider", searching).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_provider_is_found_and_with_its_address() {
    let mut nodes = mesh(6).await;
    join_all(nodes.iter_mut().map(|node| node.until_connected_to(5))).await;

    assert_eq!(search(&nodes[1], KEY).await, []);
    nodes[3].handle.provide(KEY).await.expect("it runs");
    let provider = nodes[3].id();
    for node in [&nodes[1], &nodes[5]] {
        let found = search_until_found(node, KEY).await;
        assert_eq!(
            found.iter().map(|found| found.peer).collect::<Vec<_>>(),
            [provider]
        );
    }
    assert_eq!(search(&nodes[1], [7; 32]).await, []);

    // A newcomer that knows a single address can dial the provider that it finds.
    let mut newcomer = Node::join(config(9), nodes[0].bare_address()).await;
    newcomer.until_connected(nodes[0].id()).await;
    let found = search_until_found(&newcomer, KEY).await;
    assert_eq!(found[0].peer, provider);
    let at = nodes[3].bare_address().to_string();
    let mut addresses = found[0].addresses.iter().map(ToString::to_string);
    assert!(addresses.any(|told| told.starts_with(&at)), "{found:?}");
}

#[tokio::test]
async fn records_from_before_the_first_neighbour_get_the_address_of_a_later_relay() {
    let relay = relay(u64::MAX).await;
    let mut config = quiet(2);
    config.listen.clear();
    let keeper = Node::start(config).await;
    let keys = (0..20).map(|n| [n; 32]);
    for key in keys.clone() {
        keeper.handle.provide(key).await.expect("it runs");
    }
    keeper.dial(&relay).await;
    let client = Node::join(quiet(3), relay.address()).await;
    for key in keys {
        let found = search_until_found(&client, key).await;
        let contacts = found[0].addresses.iter().map(|it| it.to_vec()).collect();
        client
            .handle
            .reach(keeper.id(), contacts)
            .await
            .expect("it runs");
        assert!(client.handle.reached(keeper.id()).await);
    }
}

#[tokio::test]
async fn a_server_that_has_restarted_gets_the_records_again() {
    let mut keeper = Node::start(quiet(2)).await;
    keeper.handle.provide(KEY).await.expect("it runs");
    for _ in 0..2 {
        let server = Node::start(config(1)).await;
        keeper.dial(&server).await;
        keeper.until_connected(server.id()).await;
        assert_eq!(search_until_found(&server, KEY).await[0].peer, keeper.id());
        server.handle.shutdown().await;
        keeper.until_disconnected(server.id()).await;
    }
}
