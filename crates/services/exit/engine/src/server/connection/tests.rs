//! A stranger's connection. No stranger may reach loopback, so this begins after the dial.

use super::*;
use crate::{
    Consent, Proxy,
    quota::UNPAID_BYTES_MAX,
    request::{Request, TunnelId},
    tests::Mesh,
};
use pocketmesh_types::{PeerId, Prefix};
use std::{path::PathBuf, sync::Arc};
use tokio::io::{AsyncReadExt, DuplexStream, duplex};

const PRICE: PerGib = PerGib(1);
const ID: TunnelId = TunnelId(7);
const STRANGER: Client = Client {
    peer: PeerId([1; 32]),
    prefix: Some(Prefix::V4([11, 0, 1])),
    is_member: false,
    is_admitted: true,
    is_denied: false,
};

fn at_its_credit_limit(exit: &Exit) -> Connection<'_> {
    exit.enforce(Policy {
        consent: Consent {
            is_on: true,
            domains: ["example.org".parse().unwrap()].into(),
            ..Consent::default()
        },
        price: PRICE,
        per_stranger: u64::MAX,
        ..Policy::default()
    });
    let target = Target::Internet {
        host: "example.org".into(),
        port: 443,
    };
    let (connection, _) = Connection::admit(exit, STRANGER, target, PRICE).unwrap();
    assert!(connection.count(UNPAID_BYTES_MAX, true).unwrap());
    connection
}

/// Skips acknowledgements, and reads a segment of one byte.
async fn next_byte(stream: &mut DuplexStream) -> u8 {
    while stream.read_u32().await.unwrap() != 1 {}
    stream.read_u8().await.unwrap()
}

#[tokio::test]
async fn a_tunnel_without_credit_outlasts_an_outage_and_is_paid_from_a_new_address() {
    let exit = Exit::new(Arc::new(Mesh::default()), PathBuf::new());
    let connection = at_its_credit_limit(&exit);
    let listener = Proxy::bind(0).unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    let (mut server, _) = listener.accept().await.unwrap();
    let (mut stream, far) = duplex(1024);
    let tunnel = Tunnel::new(Box::new(far), &exit.memory);
    let mut session = exit.sessions.open(STRANGER.peer, ID).unwrap();

    let client = async {
        server.write_u8(1).await.unwrap();
        assert_eq!(next_byte(&mut stream).await, 1);
        server.write_u8(2).await.unwrap();
        drop(stream);
        time::pause();
        time::sleep(Duration::from_secs(200)).await;

        let (mut stream, far) = duplex(1024);
        let resume = Request::Resume {
            id: ID,
            received: 1,
        };
        request::send(&mut stream, &resume).await.unwrap();
        exit.serve(STRANGER.peer, Box::new(far)).await.unwrap();
        let answer: Result<u64, Refusal> = request::receive(&mut stream).await.unwrap();
        assert_eq!(answer, Ok(0));
        assert!(
            timeout(STALL_TIMEOUT, next_byte(&mut stream))
                .await
                .is_err()
        );

        let prefix = Some(Prefix::V4([11, 0, 2]));
        exit.on_paid(&Client { prefix, ..STRANGER }, 1 << 20);
        assert_eq!(connection.charge(0, false), Ok(()));
        assert_eq!(next_byte(&mut stream).await, 2);
    };
    tokio::select! {
        ended = connection.carry(tunnel, Box::new(socket), &mut session) => panic!("{ended:?}"),
        () = client => {}
    }
}
