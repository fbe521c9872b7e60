//! `blobs`: the exchange of blobs, with a stranger that sends requests or a provider that sends
//! answers.

use crate::targets::vectors;
use futures::io::{AsyncRead, AsyncWrite, Cursor};
use pocketmesh_blobs::{
    Connect, Options, Progress, Rates, ServeError, Store, Uplink, Wanted, fetch, serve,
};
use pocketmesh_types::{BlobId, PeerId};
use std::{
    io,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
    time::Duration,
};
use tempfile::TempDir;
use tokio::runtime::Runtime;

const PEER: PeerId = PeerId([1; 32]);
const REQUEST_BYTES: usize = 53;
/// Sixteen groups of 16 KiB with their hashes, and the header.
const ANSWER_BYTES_MAX: usize = (256 << 10) + 16 * 64 + 9;
/// Longer than any run takes.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Two stores and a runtime for each thread. The folders are deleted when the thread ends.
struct Fixture {
    runtime: Runtime,
    source: Store,
    /// Empty.
    destination: Store,
    _folders: [TempDir; 2],
}

thread_local! {
    static FIXTURE: Fixture = Fixture::new().expect("temporary folders can be created");
}

/// A blob smaller than one group, and one with several groups in two parts.
fn contents() -> [Vec<u8>; 2] {
    [
        b"a small blob".to_vec(),
        (0..300_000_u32).map(|at| (at / 7) as u8).collect(),
    ]
}

impl Fixture {
    fn new() -> io::Result<Self> {
        let folders = [tempfile::tempdir()?, tempfile::tempdir()?];
        let open = |folder: &TempDir| Store::open(folder.path(), 1 << 30).map_err(io::Error::other);
        let source = open(&folders[0])?;
        let destination = open(&folders[1])?;
        for content in contents() {
            source.put(&content).map_err(io::Error::other)?;
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()?;
        Ok(Self {
            runtime,
            source,
            destination,
            _folders: folders,
        })
    }
}

/// A stream that replays recorded input and records the output.
struct Replay {
    input: Cursor<Vec<u8>>,
    output: Vec<u8>,
}

impl Replay {
    fn new(bytes: &[u8]) -> Self {
        Self {
            input: Cursor::new(bytes.to_vec()),
            output: Vec::new(),
        }
    }
}

impl AsyncRead for Replay {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.input).poll_read(cx, bytes)
    }
}

impl AsyncWrite for Replay {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.output.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Connects once, to a provider that answers with the fuzzer's input.
#[derive(Clone)]
struct Once(Arc<Mutex<Option<Replay>>>);

impl Connect for Once {
    type Stream = Replay;

    async fn open(&self, _: PeerId, _: bool) -> io::Result<Replay> {
        let replay = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        replay.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
    }

    fn keep(&self, _: PeerId, _: Replay) {}
}

/// The first byte selects the role of the stranger: it sends requests, or it provides the small or
/// the large blob.
pub fn run(bytes: &[u8]) {
    let Some((&role, sent)) = bytes.split_first() else {
        return;
    };
    FIXTURE.with(|fixture| match role % 4 {
        0 | 1 => drop(serve_requests(fixture, sent)),
        role => fetch_from(fixture, sent, &contents()[usize::from(role - 2)]),
    });
}

/// Answers the requests of a stranger. Returns the answers.
fn serve_requests(fixture: &Fixture, requests: &[u8]) -> Vec<u8> {
    let mut replay = Replay::new(requests);
    let uplink = Uplink::new(Rates::default());
    let served = fixture.runtime.block_on(serve(
        &mut replay,
        PEER,
        &fixture.source,
        &uplink,
        async |_| true,
        TIMEOUT,
    ));
    if let Err(error) = served {
        assert!(
            matches!(error, ServeError::Malformed),
            "malformed requests are the only possible error: {error}"
        );
    }
    let answers_max = requests.len() / REQUEST_BYTES;
    assert!(
        replay.output.len() <= answers_max * ANSWER_BYTES_MAX,
        "an answer holds one part at most"
    );
    replay.output
}

/// Fetches a blob from a provider that sends these answers.
fn fetch_from(fixture: &Fixture, answers: &[u8], content: &[u8]) {
    let connect = Once(Arc::new(Mutex::new(Some(Replay::new(answers)))));
    let wanted = Wanted::new(BlobId::of(content), None, 1 << 20);
    let options = Options {
        patience: TIMEOUT,
        overdue: TIMEOUT,
        silence: TIMEOUT,
        reach: Duration::ZERO,
        absence: Duration::ZERO,
        refresh: Duration::ZERO,
        give_up: Duration::ZERO,
    };
    let id = wanted.id;
    let fetching = fetch(
        &fixture.destination,
        &connect,
        wanted,
        vec![PEER],
        options,
        Arc::new(Progress::default()),
    );
    let fetched = fixture.runtime.block_on(fetching);
    let here = fixture.destination.get(id, 1 << 20).ok();
    assert_eq!(
        here.is_some(),
        fetched.is_ok(),
        "a blob is stored exactly if it was fetched"
    );
    assert!(
        here.is_none_or(|bytes| bytes == content),
        "a stored blob has the requested bytes"
    );
    fixture
        .destination
        .remove(id)
        .expect("the blob can be removed");
}

/// The vectors, requests for both blobs, and correct answers to these.
pub fn seeds() -> Vec<Vec<u8>> {
    let with = |first: u8, bytes: &[u8]| [&[first], bytes].concat();
    let vectors = vectors::bytes_of(vectors::BLOBS).map(|bytes| with(0, &bytes));
    let mut seeds: Vec<_> = vectors.collect();
    for (at, content) in contents().iter().enumerate() {
        let request = |kind: u8, first: u32, count: u32| {
            let id = BlobId::of(content);
            let max = 1_u64 << 20;
            [
                &b"pmb2"[..],
                &[kind],
                id.as_bytes(),
                &max.to_le_bytes(),
                &first.to_le_bytes(),
                &count.to_le_bytes(),
            ]
            .concat()
        };
        let requests = [
            request(2, 0, 0),
            request(1, 0, 16),
            request(1, 16, 16),
            request(0, 0, 0),
        ]
        .concat();
        seeds.push(with(
            2 + at as u8,
            &FIXTURE.with(|fixture| serve_requests(fixture, &requests)),
        ));
        seeds.push(with(0, &requests));
    }
    seeds
}
