//! Provider records: announced by a provider, found by others.

use crate::node::{Node, config, in_time, mesh};
use futures::future::join_all;
use pocketmesh_network::Provider;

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
async fn search_until_found(node: &Node, key: [u8; 32]) -> Vec<Provider> {
    let searching = async {
        loop {
            let found = search(node, key).await;
            if !found.is_empty() {
                return found;
            }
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
