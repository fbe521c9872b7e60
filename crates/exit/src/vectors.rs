//! The exact bytes of all that passes between a client and an exit, with the framing.

use crate::{
    Refusal, Terms,
    request::{self, Request, Target},
    tunnel,
};
use futures::future::ready;
use pocketmesh_types::PerGib;
use pocketmesh_wire::cbor;
use serde::{Serialize, de::DeserializeOwned};
use std::io::Cursor;

const FILE: &str = "exit.txt";
const REFUSALS: [Refusal; 16] = [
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
];

/// A line for each sample: its name, and its bytes in hex.
#[derive(Default)]
struct Vectors(String);

impl Vectors {
    /// Also checks that the receiver reads the same message from these bytes.
    async fn add<T: Serialize + DeserializeOwned + Sync>(&mut self, name: &str, message: &T) {
        let mut stream = Cursor::new(Vec::new());
        request::send(&mut stream, message).await.unwrap();
        self.push(name, stream.get_ref());
        stream.set_position(0);
        let received: T = request::receive(&mut stream).await.unwrap();
        assert_eq!(cbor::encode(&received), cbor::encode(message), "{name}");
    }

    /// Compares the lines with their file. With `UPDATE_VECTORS` set, writes them there first.
    fn assert_golden(self) {
        let path = format!("{}/../../specs/vectors/{FILE}", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("UPDATE_VECTORS").is_some() {
            std::fs::write(&path, &self.0).expect("vectors written");
        }
        assert_eq!(
            self.0,
            std::fs::read_to_string(&path).expect(FILE),
            "the wire format changed: if that is meant, run with UPDATE_VECTORS=1"
        );
    }

    fn push(&mut self, name: &str, bytes: &[u8]) {
        let hex = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
        self.0 += &format!("{name} {hex}\n");
    }
}

#[tokio::test]
async fn the_stream_has_its_golden_bytes() {
    let mut vectors = Vectors::default();
    let price = PerGib(10_000);
    let connect = |target| Request::Connect {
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
        ("connect", connect(internet)),
        ("connect-exposed", connect(Target::Exposed("ssh".into()))),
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

    let mut frames = Vec::new();
    tunnel::pack(&b"hello"[..], &mut frames, |_| ready(Ok(())))
        .await
        .unwrap();
    vectors.push("tunnel", &frames);
    let mut data = Vec::new();
    tunnel::unpack(&frames[..], &mut data, |_| ready(Ok(())))
        .await
        .unwrap();
    assert_eq!(data, b"hello");
    vectors.assert_golden();
}
