//! Requesters that publish many good offers and answer no bid. Workers still have slots for others.

use super::{hash, in_a_minute, offer, still_works, visit};
use crate::rig::{self, Mesh};
use pocketmesh_api::status::GET_STATUS;
use pocketmesh_network::{Event, Handle};
use pocketmesh_sandbox::{Config, Engine};
use pocketmesh_types::{JobId, PeerId, Price};
use pocketmesh_wire::{Envelope, Key, Message, Strict, message::Offer};
use std::{collections::BTreeMap, time::Duration};

const OFFERS: u64 = 40;

/// Publishes an offer for which every worker may bid.
pub(super) async fn publish_offer(handle: &Handle, seed: u8, number: u64) {
    let Message::Offer(offer) = offer(in_a_minute()) else {
        unreachable!("it is one")
    };
    let profile = Engine::new(&Config::default())
        .expect("an engine")
        .profile();
    let job = JobId(hash(&format!("job {number} of {seed}")));
    let offer = Message::from(Offer {
        job,
        profile,
        ceiling: Price(1_000),
        closes_ms: u32::MAX,
        ..offer
    });
    let sealed = Envelope::seal(&offer, vec![], &Key::from_seed(&[seed; 32])).encode();
    handle.publish([0; 32], 0, sealed).await.expect("published");
}

#[tokio::test(flavor = "multi_thread")]
async fn offers_that_are_never_answered_take_at_most_one_bid_per_slot() {
    let mesh = Mesh::start(3).await;
    let mut mutes = Vec::new();
    for seed in [90, 91] {
        let (handle, events, _) = visit("test", [seed; 32], &mesh.addresses()).await;
        for number in 0..OFFERS {
            publish_offer(&handle, seed, number).await;
        }
        mutes.push((handle, events));
    }
    let all_heard = async {
        for number in 0..mesh.daemons.len() {
            while mesh.ask(number, GET_STATUS, ()).await.offers.heard < 2 * OFFERS {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    };
    rig::within("every offer is heard", all_heard).await;
    still_works(&mesh).await;
    let slots = mesh.ask(0, GET_STATUS, ()).await.provide.cores as usize;
    for (handle, mut events) in mutes {
        handle.shutdown().await;
        let mut bids: BTreeMap<PeerId, usize> = BTreeMap::new();
        while let Some(event) = events.recv().await {
            let Event::Message { from, bytes } = event else {
                continue;
            };
            let envelope = Envelope::decode(&bytes).expect("an envelope");
            let message = envelope
                .open_direct(from, &Strict)
                .expect("a message")
                .content;
            *bids.entry(from).or_default() += usize::from(matches!(message, Message::Bid(_)));
        }
        assert!(bids.values().all(|&bids| bids <= slots), "{bids:?}");
    }
}
