//! A full quota delays the fetch that has no room, and no other one.

use super::{Holders, hostile_tests::pair};
use pocketmesh_protocol::Item;
use pocketmesh_types::BlobId;
use std::time::Duration;

/// Room for the small output of the test, and not for the large one.
const QUOTA_BYTES: u64 = 50_000;

async fn until(is_so: impl Fn() -> bool) {
    while !is_so() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_output_without_room_is_fetched_when_there_is_room() {
    let (worker, requester, from) = pair().await;
    let holders = Holders {
        waits_for_room: true,
        ..from
    };
    requester.store.set_quota(QUOTA_BYTES).expect("set");
    let [large, small] = [100_000, 1_000].map(|len| {
        let bytes = vec![7u8; len];
        worker.store.put(&bytes).expect("stored");
        let id = BlobId::of(&bytes);
        let exchange = &requester.exchange;
        exchange.fetch(Item::Blob(id), len as u64, 0, holders.clone());
        id
    });
    until(|| requester.store.contains(small)).await;
    until(|| requester.exchange.shortage().is_some()).await;
    requester.exchange.use_room();
    assert!(!requester.store.contains(large));

    requester.store.set_quota(1 << 20).expect("set");
    requester.exchange.use_room();
    assert_eq!(requester.exchange.shortage(), None);
    until(|| requester.store.contains(large)).await;
}
