//! Tests each end of an exchange against a hostile other end, byte by byte.

use crate::{
    pipe::{End, pipe},
    store::open,
    swarm::{PATIENT, PLENTY, Swarm, options, peer_id, wanted},
};
use futures::io::{AsyncReadExt, AsyncWriteExt};
use pocketmesh_blobs::{Fault, FetchError, Options, ServeError, Served, Uplink, Wanted, serve};
use pocketmesh_types::BlobId;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

/// For tests in which the other end never does what we wait for.
const IMPATIENT: Duration = Duration::from_millis(50);
const REQUEST_BYTES: usize = 53;

fn answer(status: u8, len: u64, body: &[u8]) -> Vec<u8> {
    [&[status], &len.to_le_bytes()[..], body].concat()
}

/// Fetches from a peer that answers any request with `answer` and then closes the stream, or keeps
/// it open in silence. Returns the fault.
async fn fetch_from_liar(wanted: Wanted, answer: Vec<u8>, closes: bool) -> Fault {
    let swarm = Swarm::default();
    let answer = Arc::new(answer);
    swarm.behave(1, move |_, mut stream| {
        let answer = Arc::clone(&answer);
        async move {
            let mut request = [0; REQUEST_BYTES];
            if stream.read_exact(&mut request).await.is_err() {
                return;
            }
            // The fetcher may close the stream during this write.
            let _ = stream.write_all(&answer).await;
            if !closes {
                std::future::pending::<()>().await;
            }
        }
    });
    let fetcher = swarm.join(9);
    let patience = if closes { PATIENT } else { IMPATIENT };
    let hasty = Options {
        patience,
        give_up: Duration::from_millis(1500),
        ..options()
    };
    let error = fetcher.fetch_with(wanted, &[1], hasty).await.unwrap_err();
    let usage = fetcher.store.usage();
    assert_eq!(
        (usage.blobs, usage.used_bytes),
        (0, 0),
        "something was left after: {error}"
    );
    match error {
        FetchError::NotHere { mut faults, .. } => faults.remove(&peer_id(1)).unwrap(),
        FetchError::TooLong { len, max_bytes } => Fault::TooLong { len, max_bytes },
        other => panic!("{other}"),
    }
}

#[tokio::test]
async fn wrong_bytes_are_blamed_and_never_visible() {
    let id = BlobId::of(b"right");
    for wanted in [wanted(id, 5), Wanted::new(id, None, PLENTY)] {
        let fault = fetch_from_liar(wanted, answer(0, 5, b"wrong"), true).await;
        assert!(matches!(fault, Fault::WrongBytes { group: 0 }), "{fault}");
        assert!(fault.is_lie());
    }
}

#[tokio::test]
async fn an_unexpected_length_is_refused_before_any_data_is_read() {
    let id = BlobId::of(b"right");
    for (wanted, len) in [
        (Wanted::new(id, None, PLENTY), PLENTY + 1),
        (Wanted::new(id, None, PLENTY), u64::MAX),
        (Wanted::new(id, None, 4), 5),
        (wanted(id, 5), 6),
        (wanted(id, 5), 4),
        (wanted(id, 10 << 20), 5),
        (wanted(id, 10 << 20), (10 << 20) + 1),
    ] {
        for status in [0, 2, 3] {
            let fault = fetch_from_liar(wanted.clone(), answer(status, len, &[0; 100]), true).await;
            assert!(
                matches!(fault, Fault::TooLong { .. } | Fault::WrongLength { .. }),
                "{fault}"
            );
        }
    }
}

#[tokio::test]
async fn a_stream_that_ends_early_is_reported_as_cut_short() {
    let id = BlobId::of(b"right");
    let whole = answer(0, 100_000, &[1; 99_999]);
    for bytes in [0, 5, 9, 50, whole.len()] {
        let fault = fetch_from_liar(wanted(id, 100_000), whole[..bytes].to_vec(), true).await;
        assert!(matches!(fault, Fault::CutShort), "{fault}");
        assert!(!fault.is_lie());
    }
}

#[tokio::test]
async fn an_invalid_answer_is_malformed() {
    let id = BlobId::of(b"right");
    for garbage in [
        answer(9, 0, b""),
        answer(1, 1, b""),
        answer(2, 5, b""),
        b"HTTP/1.1 400 Bad Request".to_vec(),
    ] {
        let fault = fetch_from_liar(wanted(id, 5), garbage, true).await;
        assert!(matches!(fault, Fault::Malformed), "{fault}");
    }
}

#[tokio::test]
async fn a_provider_that_never_answers_is_asked_once() {
    let swarm = Swarm::default();
    let asked = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&asked);
    swarm.behave(1, move |_, mut stream| {
        let count = Arc::clone(&count);
        async move {
            let mut request = [0; REQUEST_BYTES];
            while stream.read_exact(&mut request).await.is_ok() {
                count.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    let fetcher = swarm.join(9);
    // The fetch must end long before the timeouts for a stalled provider and for the whole fetch.
    let options = Options {
        silence: Duration::from_millis(100),
        patience: PATIENT,
        give_up: PATIENT,
        ..options()
    };
    let wanted = wanted(BlobId::of(b"right"), 5);
    let error = fetcher.fetch_with(wanted, &[1], options).await.unwrap_err();
    let FetchError::NotHere { faults, .. } = error else {
        panic!("{error}")
    };
    assert!(
        matches!(faults[&peer_id(1)], Fault::Unresponsive) && faults[&peer_id(1)].is_silence(),
        "{faults:?}"
    );
    assert_eq!(asked.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_server_that_stalls_anywhere_is_given_up() {
    let id = BlobId::of(b"right");
    let whole = answer(0, 100_000, &[1; 80_000]);
    for bytes in [0, 3, 9, 500, whole.len()] {
        let fault = fetch_from_liar(wanted(id, 100_000), whole[..bytes].to_vec(), false).await;
        assert!(matches!(fault, Fault::Stalled), "{fault}");
    }
}

#[tokio::test]
async fn a_server_without_any_part_is_given_up() {
    let id = BlobId::of(b"right");
    let fault = fetch_from_liar(wanted(id, 5_000_000), answer(3, 5_000_000, &[0; 3]), false).await;
    assert!(matches!(fault, Fault::Stalled), "{fault}");
}

/// Runs `serve` against `client`. The client's return value lives until the server is done, so a
/// client can return its end of the stream to keep it open.
async fn serve_to<T>(
    client: impl AsyncFnOnce(End) -> T,
    patience: Duration,
) -> Result<Served, ServeError> {
    let (_home, store) = open(PLENTY);
    store.put(&[7; 1_000_000]).unwrap();
    let (near, mut far) = pipe(100);
    let uplink = Uplink::default();
    let (_kept, served) = futures::join!(
        client(near),
        serve(
            &mut far,
            peer_id(1),
            &store,
            &uplink,
            async |_| true,
            patience
        )
    );
    served
}

fn request(id: BlobId, kind: u8, first: u32, count: u32) -> Vec<u8> {
    let numbers = [first.to_le_bytes(), count.to_le_bytes()].concat();
    [
        &b"pmb2"[..],
        &[kind],
        &id.as_bytes()[..],
        &u64::MAX.to_le_bytes(),
        &numbers,
    ]
    .concat()
}

fn whole() -> BlobId {
    BlobId::of(&[7; 1_000_000])
}

#[tokio::test]
async fn missing_and_forbidden_blobs_look_alike_and_the_stream_stays_usable() {
    let (_home, store) = open(PLENTY);
    let secret = store.put(b"secret").unwrap();
    let public = store.put(b"public").unwrap();
    let (mut near, mut far) = pipe(1000);
    let serving = tokio::spawn(async move {
        let uplink = Uplink::default();
        let is_public = |id| std::future::ready(id != secret);
        serve(&mut far, peer_id(1), &store, &uplink, is_public, PATIENT).await
    });
    for id in [secret, BlobId::of(b"absent")] {
        near.write_all(&request(id, 1, 0, 16)).await.unwrap();
        let mut head = [7; 9];
        near.read_exact(&mut head).await.unwrap();
        assert_eq!(head, [1, 0, 0, 0, 0, 0, 0, 0, 0]);
    }
    near.write_all(&request(public, 1, 0, 16)).await.unwrap();
    let mut head = [0; 15];
    near.read_exact(&mut head).await.unwrap();
    assert_eq!(head, *b"\x00\x06\0\0\0\0\0\0\0public");
    near.close().await.unwrap();
    let served = serving.await.unwrap().unwrap();
    assert_eq!((served.requests, served.bytes), (3, 6));
}

#[tokio::test]
async fn a_server_lists_its_parts_on_request_and_for_missing_groups() {
    let client = async |mut near: End| {
        for asked in [
            request(whole(), 0, 0, 0),
            request(whole(), 1, 62, 1),
            request(whole(), 1, u32::MAX, 16),
        ] {
            near.write_all(&asked).await.unwrap();
            let mut answer = [0; 10];
            near.read_exact(&mut answer).await.unwrap();
            assert_eq!(answer[0], 3);
            assert_eq!(answer[1..9], 1_000_000_u64.to_le_bytes());
            assert_eq!(answer[9], 0b0000_1111);
        }
    };
    let served = serve_to(client, PATIENT).await.unwrap();
    assert_eq!((served.requests, served.bytes), (3, 3));
}

#[tokio::test]
async fn a_client_that_sends_garbage_is_dropped() {
    let too_many = request(whole(), 1, 0, 17);
    for garbage in [
        vec![b'x'; 53],
        b"GET / HTTP/1.1\r\n".to_vec(),
        too_many,
        request(whole(), 1, 0, 1)[..52].to_vec(),
    ] {
        let client = async |mut near: End| near.write_all(&garbage).await.unwrap();
        let error = serve_to(client, PATIENT).await.unwrap_err();
        assert!(matches!(error, ServeError::Malformed), "{error}");
    }
}

#[tokio::test]
async fn an_idle_client_is_disconnected_without_an_error() {
    let client = async |near: End| near;
    assert_eq!(
        serve_to(client, IMPATIENT).await.unwrap(),
        Served::default()
    );
}

#[tokio::test]
async fn a_client_that_stalls_in_a_request_or_does_not_read_is_dropped() {
    for bytes in [
        request(whole(), 1, 0, 16)[..20].to_vec(),
        request(whole(), 1, 0, 16),
    ] {
        let client = async |mut near: End| {
            near.write_all(&bytes).await.unwrap();
            near
        };
        let error = serve_to(client, IMPATIENT).await.unwrap_err();
        assert!(matches!(error, ServeError::Stalled), "{error}");
    }
}

#[tokio::test]
async fn a_client_that_disconnects_during_an_answer_is_reported() {
    let client = async |mut near: End| {
        near.write_all(&request(whole(), 1, 0, 16)).await.unwrap();
        near.read_exact(&mut [0; 500]).await.unwrap();
    };
    let error = serve_to(client, PATIENT).await.unwrap_err();
    assert!(matches!(error, ServeError::Stream(_)), "{error}");
}
