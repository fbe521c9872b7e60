//! Peers without a network. Each has a store and serves the others. Some are dishonest, slow or
//! dead.

use crate::{
    pipe::{End, pipe},
    store::open,
};
use futures::{AsyncReadExt, AsyncWriteExt, future::BoxFuture};
use pocketmesh_blobs::{
    Connect, FetchError, Fetched, Line, Options, Progress, Providers, Rates, Sharing, Store,
    Uplink, Wanted, fetch, fetch_all, serve,
};
use pocketmesh_types::{BlobId, Output, PeerId};
use std::{
    collections::BTreeMap,
    future::Future,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tempfile::TempDir;
use tokio::task::JoinHandle;

pub const PLENTY: u64 = 1 << 32;
/// A timeout that no test reaches.
pub const PATIENT: Duration = Duration::from_secs(60);

/// How a peer handles a stream that another peer opens.
type Behaviour = Arc<dyn Fn(PeerId, End) -> BoxFuture<'static, ()> + Send + Sync>;

/// All peers of a test, by id.
#[derive(Clone, Default)]
pub struct Swarm {
    peers: Arc<Mutex<BTreeMap<PeerId, Behaviour>>>,
    serving: Arc<Mutex<BTreeMap<PeerId, Vec<JoinHandle<()>>>>>,
}

/// An honest peer.
pub struct Peer {
    pub id: PeerId,
    pub store: Store,
    pub uplink: Uplink,
    pub home: TempDir,
    /// Of its fetches.
    pub progress: Arc<Progress>,
    dialler: Dialler,
}

/// Opens streams from one peer to the others.
#[derive(Clone)]
struct Dialler {
    me: PeerId,
    lines: Arc<Mutex<BTreeMap<PeerId, Line>>>,
    swarm: Swarm,
}

impl Connect for Dialler {
    type Stream = End;

    async fn open(&self, peer: PeerId, _fresh: bool) -> io::Result<End> {
        let behaviour = self.swarm.peers.lock().unwrap().get(&peer).cloned();
        let behaviour = behaviour.ok_or(io::ErrorKind::ConnectionRefused)?;
        let (near, far) = pipe(1 << 16);
        let serving = tokio::spawn(behaviour(self.me, far));
        let mut streams = self.swarm.serving.lock().unwrap();
        streams.entry(peer).or_default().push(serving);
        Ok(near)
    }

    fn keep(&self, _: PeerId, _: End) {}

    fn line(&self, peer: PeerId) -> Line {
        self.lines.lock().unwrap().entry(peer).or_default().clone()
    }
}

pub fn peer_id(number: u8) -> PeerId {
    PeerId([number; 32])
}

pub fn wanted(id: BlobId, len: u64) -> Wanted {
    Wanted::new(id, Some(len), PLENTY)
}

pub fn options() -> Options {
    Options {
        patience: PATIENT,
        silence: PATIENT,
        overdue: PATIENT,
        reach: Duration::ZERO,
        absence: Duration::ZERO,
        refresh: Duration::from_millis(5),
        give_up: PATIENT * 2,
    }
}

/// Pseudorandom bytes, determined by `seed`.
pub fn noise(len: u64, seed: u64) -> Vec<u8> {
    let mut state = seed | 1;
    let mut word = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    let bytes = (0..len.div_ceil(8)).flat_map(|_| word());
    bytes.take(len as usize).collect()
}

impl Swarm {
    /// Adds an honest peer with an empty store.
    pub fn join(&self, number: u8) -> Peer {
        let (home, store) = open(PLENTY);
        self.join_with(number, Rates::default(), home, store)
    }

    /// Adds an honest peer with an existing store.
    pub fn join_with(&self, number: u8, rates: Rates, home: TempDir, store: Store) -> Peer {
        let uplink = Uplink::new(rates);
        let giving = store.clone();
        let out = uplink.clone();
        self.behave(number, move |peer, mut stream| {
            let giving = giving.clone();
            let out = out.clone();
            async move {
                // The tests look at the other end.
                let _ = serve(&mut stream, peer, &giving, &out, async |_| true, PATIENT).await;
            }
        });
        Peer {
            id: peer_id(number),
            store,
            uplink,
            home,
            progress: Arc::default(),
            dialler: Dialler {
                me: peer_id(number),
                lines: Arc::default(),
                swarm: self.clone(),
            },
        }
    }

    /// Adds a peer with any behaviour.
    pub fn behave<F: Future<Output = ()> + Send + 'static>(
        &self,
        number: u8,
        behaviour: impl Fn(PeerId, End) -> F + Send + Sync + 'static,
    ) {
        let behaviour: Behaviour = Arc::new(move |peer, stream| Box::pin(behaviour(peer, stream)));
        self.peers
            .lock()
            .unwrap()
            .insert(peer_id(number), behaviour);
    }

    /// Adds a peer whose answers pass through `tamper`, which also gets the number of bytes sent
    /// before.
    pub fn behave_as_a_liar(
        &self,
        number: u8,
        store: Store,
        tamper: impl Fn(u64, &mut [u8]) + Clone + Send + Sync + 'static,
    ) {
        self.behave(number, move |peer, stream| {
            let store = store.clone();
            let tamper = tamper.clone();
            async move {
                let (mut near, mut far) = pipe(1 << 16);
                let uplink = Uplink::default();
                let serving = serve(&mut far, peer, &store, &uplink, async |_| true, PATIENT);
                let (mut asked, mut answers) = stream.split();
                let (mut from, mut to) = (&mut near).split();
                let requests = futures::io::copy(&mut asked, &mut to);
                let tampering = async {
                    let mut bytes = vec![0; 1 << 16];
                    let mut gone = 0;
                    loop {
                        let count = from.read(&mut bytes).await.unwrap_or(0);
                        if count == 0 {
                            break;
                        }
                        tamper(gone, &mut bytes[..count]);
                        gone += count as u64;
                        if answers.write_all(&bytes[..count]).await.is_err() {
                            break;
                        }
                    }
                };
                tokio::select! {
                    _ = serving => {}
                    _ = requests => {}
                    () = tampering => {}
                }
            }
        });
    }

    /// Kills a peer. Its streams break, and no new ones can be opened.
    pub fn kill(&self, peer: PeerId) {
        self.peers.lock().unwrap().remove(&peer);
        let serving = self.serving.lock().unwrap().remove(&peer);
        serving.iter().flatten().for_each(JoinHandle::abort);
    }
}

/// A fetch that can be awaited or spawned.
type Fetching = BoxFuture<'static, Result<Fetched, FetchError>>;

impl Peer {
    pub fn fetch(&self, wanted: Wanted, from: &[u8]) -> Fetching {
        self.fetch_with(wanted, from, options())
    }

    pub fn fetch_with(&self, wanted: Wanted, from: &[u8], options: Options) -> Fetching {
        let known: Vec<PeerId> = from.iter().copied().map(peer_id).collect();
        self.fetch_from(wanted, known.into(), options)
    }

    /// Fetches from peer 1, and from the peers to which it refers.
    pub fn fetch_shared(&self, wanted: Wanted, sharing: &Sharing) -> Fetching {
        let providers = Providers {
            sharing: Some(sharing.clone()),
            ..vec![peer_id(1)].into()
        };
        self.fetch_from(wanted, providers, Options::default())
    }

    /// The same for many blobs.
    pub async fn fetch_all(&self, blobs: &[Output], sharing: Sharing) -> Result<(), FetchError> {
        let (store, dialler) = (&self.store, &self.dialler);
        let options = Options::default();
        fetch_all(
            store,
            dialler,
            blobs.into(),
            peer_id(1),
            Some(sharing),
            options,
        )
        .await
    }

    fn fetch_from(&self, wanted: Wanted, providers: Providers, options: Options) -> Fetching {
        let store = self.store.clone();
        let progress = Arc::clone(&self.progress);
        let dialler = self.dialler.clone();
        Box::pin(async move { fetch(&store, &dialler, wanted, providers, options, progress).await })
    }
}
