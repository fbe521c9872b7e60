//! The exact bytes of all that passes between a client and an exit, with the framing.

#[path = "../../../../runtime/io/tests/frames/mod.rs"]
mod frames;

use crate::{
    Refusal, Terms,
    request::{FRAMING, Request, Target, TunnelId},
    tunnel::{Event, Memory, Tunnel},
};
use frames::Vectors;
use pocketmesh_types::PerGib;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const REFUSALS: [Refusal; 17] = [
    Refusal::Off,
    Refusal::Paused,
    Refusal::Forbidden,
    Refusal::Mail,
    Refusal::NotListed,
    Refusal::OtherName,
    Refusal::NotExposed,
    Refusal::Price,
    Refusal::Connections,
    Refusal::Destinations,
    Refusal::Bytes,
    Refusal::Unpaid,
    Refusal::Log,
    Refusal::NoName,
    Refusal::NoAnswer,
    Refusal::Lost,
    Refusal::Gone,
];

#[tokio::test]
async fn the_stream_has_its_golden_bytes() {
    let mut vectors = Vectors::new(FRAMING, "");
    let price = PerGib(10_000);
    let id = TunnelId(7);
    let open = |target| Request::Open {
        id,
        target,
        price_max: price,
    };
    let internet = Target::Internet {
        host: "www.example.org".into(),
        port: 443,
    };
    for (name, request) in [
        ("ask-terms", Request::Terms(None)),
        ("ask-terms-exposed", Request::Terms(Some("ssh".into()))),
        ("open", open(internet)),
        ("open-exposed", open(Target::Exposed("ssh".into()))),
    ] {
        vectors.add(name, &request).await;
    }

    let listed = vec!["www.example.org".parse().unwrap()];
    for (name, only) in [("terms", None), ("terms-listed", Some(listed))] {
        let terms = Terms {
            price,
            only,
            log_days: 30,
        };
        vectors.add(name, &Ok::<_, Refusal>(terms)).await;
    }
    vectors.add("connected", &Ok::<_, Refusal>(())).await;
    for refusal in REFUSALS {
        let name = format!("refused-{refusal:?}").to_lowercase();
        vectors.add(&name, &Err::<(), _>(refusal)).await;
    }

    vectors
        .add("resume", &Request::Resume { id, received: 3 })
        .await;
    vectors.add("resumed", &Ok::<u64, Refusal>(2)).await;

    let reset = b"\0\0\0\x02hi\x02\0\0\0";
    vectors.push("tunnel-reset", reset);
    vectors.push("tunnel-acknowledged", &frames_for_hello(reset).await);
    vectors.assert_golden("exit.txt");
}

/// All that a tunnel sends if its socket says "hello", and the peer then answers "hi".
async fn frames_for_hello(answer: &[u8]) -> Vec<u8> {
    let (stream, mut peer) = tokio::io::duplex(1024);
    let mut tunnel = Tunnel::new(Box::new(stream), &Memory::default());
    let mut socket = tokio::io::join(&b"hello"[..], Vec::new());
    while !matches!(
        tunnel.next(&mut socket).await,
        Event::Progress { read: Some(0), .. }
    ) {}
    peer.write_all(answer).await.unwrap();
    while tunnel.next(&mut socket).await != Event::Ended {}
    tunnel.close().await;
    assert_eq!(socket.writer(), b"hi");
    let mut frames = Vec::new();
    peer.read_to_end(&mut frames).await.unwrap();
    frames
}
