//! The exact bytes of all that passes between a holder and its coordinator, with the framing.

#[path = "../../../../runtime/io/tests/frames/mod.rs"]
mod frames;

use crate::{
    Invitation,
    masks::{self, Advertised, ByHolder},
    message::{Call, FRAMING, Hello, Purpose},
    network,
    noise::Csprng,
    sum::Sum,
    terms,
};
use frames::Vectors;
use pocketmesh_types::{Bytes, Hash, PeerId};
use pocketmesh_wire::{Key, Signer};
use std::collections::{BTreeMap, BTreeSet};

const TERMS: &str = r#"{"v":1}"#;

/// Four holders share their secrets, and the last one then drops out.
async fn add_masked_round(vectors: &mut Vectors, context: Hash) {
    let mut rng = Csprng::from_seed([7; 32]);
    let mut keys = [1_u8, 2, 3, 4].map(|seed| Key::from_seed(&[seed; 32]));
    keys.sort_by_key(|key| key.peer());
    let holders = keys
        .each_ref()
        .map(|key| Advertised::new(key, context, &mut rng));
    let adverts = Vec::from_iter(holders.iter().map(|holder| holder.advert.clone()));
    vectors.add("advert", &adverts[0]).await;
    vectors.add("adverts", &adverts).await;

    let mut shared = Vec::new();
    let mut written = BTreeMap::new();
    for (place, holder) in holders.into_iter().enumerate() {
        let (holder, envelopes) = holder.share(adverts.clone(), 3, &mut rng).unwrap();
        shared.push(holder);
        written.insert(place, envelopes);
    }
    vectors.add("envelopes-from", &written[&0]).await;
    vectors
        .add("envelopes-to", &masks::addressed_to(0, &written))
        .await;

    let survivors = BTreeSet::from([0_usize, 1, 2]);
    let mut confirmed = Vec::new();
    let mut signatures = ByHolder::new();
    for (place, holder) in shared.into_iter().take(3).enumerate() {
        let mut sum = Sum(vec![1, -2, 3]);
        let envelopes = masks::addressed_to(place, &written);
        let holder = holder.mask(&envelopes, &mut sum).unwrap();
        let name = format!("masked-sum-{place}");
        vectors.add(&name, &Bytes(sum.to_bytes())).await;
        let (holder, signature) = holder.confirm(&keys[place], survivors.clone()).unwrap();
        confirmed.push(holder);
        signatures.insert(place, signature);
    }
    vectors.add("survivors", &survivors).await;
    vectors.add("signature", &signatures[&0]).await;
    vectors.add("signatures", &signatures).await;
    let shares = confirmed.remove(0).reveal(&signatures).unwrap();
    vectors.add("shares", &shares).await;
    vectors.add("done", &true).await;
}

#[tokio::test]
async fn the_stream_has_its_golden_bytes() {
    let mut vectors = Vectors::new(FRAMING, "");
    let study = terms::id_of(TERMS);
    let secret = Hash([2; 32]);
    let invitation = Invitation {
        researcher: PeerId([1; 32]),
        study,
        secret,
        contacts: vec![Bytes(vec![4, 192, 0, 2, 1])],
    };
    vectors.push("invitation", String::from(invitation).as_bytes());

    for (name, purpose) in [
        ("hello-terms", Purpose::Terms),
        ("hello-attend", Purpose::Attend { answered: 300 }),
        ("hello-spent", Purpose::Spent),
        ("hello-resume", Purpose::Resume { received: 300 }),
    ] {
        vectors
            .add(
                name,
                &Hello {
                    study,
                    secret,
                    purpose,
                },
            )
            .await;
    }
    let model = Bytes(network::to_bytes(&[0.5, -1.0]));
    let context = masks::context(study, 301, &model);
    for (name, call) in [
        ("terms", Call::Terms(TERMS.into())),
        ("over", Call::Over),
        ("resume", Call::Resume { received: 300 }),
        ("round", Call::Round { number: 301, model }),
    ] {
        vectors.add(name, &call).await;
    }
    vectors.add("no-envelopes", &ByHolder::new()).await;
    vectors
        .add("sum", &Bytes(Sum(vec![1, -2, 3]).to_bytes()))
        .await;
    add_masked_round(&mut vectors, context).await;
    vectors.assert_golden("study.txt");
}
