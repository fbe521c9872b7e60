//! Pins the bytes of every request and answer, with its framing: specs/vectors/sites.txt.

#[path = "../../../../runtime/io/tests/frames/mod.rs"]
mod frames;

use crate::{
    Content, Head,
    request::{Ask, EdgeStatus, FRAMING, Request},
};
use frames::Vectors;
use pocketmesh_types::{
    BlobId, Output, PeerId,
    factors::Requirements,
    site::{Address, Edge, EdgePrices, Offer, SiteName},
};
use pocketmesh_wire::{Key, Signed, Signer};

#[tokio::test]
async fn the_stream_has_its_golden_bytes() {
    let heading = "# The frames of specs/protocol/sites.md §2: a name, and the bytes.\n";
    let mut vectors = Vectors::new(FRAMING, heading);
    add_requests(&mut vectors).await;
    add_answers(&mut vectors).await;
    vectors.assert_golden("sites.txt");
}

fn key() -> Key {
    Key::from_seed(&[1; 32])
}

fn address() -> Address {
    Address {
        socket: "192.0.2.1:443".parse().unwrap(),
        host: Some("example.org".parse().unwrap()),
        has_tls: true,
    }
}

fn head() -> Head {
    let tree = Output {
        id: BlobId::of(b"tree"),
        len: 4,
    };
    let edge = Edge {
        peer: PeerId([3; 32]),
        address: address(),
    };
    Head {
        v: 1,
        serial: 1_700_000_000_000,
        revision: 2,
        publisher: PeerId([2; 32]),
        content: Some(Content {
            trees: vec![tree],
            bytes: 8192,
            is_spa: true,
        }),
        wanted: 3,
        chosen: vec![edge.peer],
        require: "country=DE|AT,network=home,uptime>=0.95".parse().unwrap(),
        roster: vec![edge],
    }
}

async fn add_requests(vectors: &mut Vectors) {
    let name = SiteName(key().peer().0);
    let removal = Head {
        content: None,
        require: Requirements::default(),
        ..head()
    };
    for (label, ask) in [
        ("look", Ask::Look),
        ("show", Ask::Show(Box::new(Signed::new(head(), &key())))),
        (
            "show-removal",
            Ask::Show(Box::new(Signed::new(removal, &key()))),
        ),
        ("volunteer", Ask::Volunteer),
        ("blobs", Ask::Blobs),
    ] {
        vectors
            .add(&format!("request-{label}"), &Request { name, ask })
            .await;
    }
}

async fn add_answers(vectors: &mut Vectors) {
    let offer = Offer {
        address: address(),
        prices: EdgePrices {
            rent: 1000,
            fee: 24,
        },
        room: 1 << 40,
    };
    let serving = EdgeStatus {
        head: Some(Signed::new(head(), &key())),
        offer: offer.clone(),
        left: 0,
        obstacle: None,
    };
    let address = Address {
        socket: "[2001:db8::1]:8080".parse().unwrap(),
        host: None,
        has_tls: false,
    };
    let blocked = EdgeStatus {
        head: None,
        offer: Offer { address, ..offer },
        left: 8192,
        obstacle: Some("its port is not open".into()),
    };
    vectors.add("answer-serving", &Some(serving)).await;
    vectors.add("answer-blocked", &Some(blocked)).await;
    vectors
        .add("answer-not-accepted", &None::<EdgeStatus>)
        .await;
}
