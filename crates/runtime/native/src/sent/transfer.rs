//! Joins sent files with the exchange of `pocketmesh_blobs`. specs/protocol/sent.md §3.
//!
//! A stream begins with a [`Hello`], which decides what its asker may have. The rest of it is that
//! exchange, or one question.

use super::{
    Folders, Leases,
    exchange::{self, Answer, Connection, HELLO_BYTES_MAX, Hello},
    grant::Grant,
};
use crate::{
    process::TICK,
    task::{Fault, Flags},
};
use futures::{AsyncWriteExt, FutureExt, future::pending};
use parking_lot::Mutex;
use pocketmesh_blobs::{
    Connect, Content, Durability, FetchError, InPlace, Line, Options, Sharing, Store, fetch_all,
    store::PutError,
};
use pocketmesh_io::{Activity, Pool, STALL_TIMEOUT, spawn_blocking};
use pocketmesh_types::{BlobId, Native, Output, PeerId};
use std::{
    collections::BTreeMap,
    io::{self, ErrorKind, Read},
    path::Path,
    sync::{
        Arc,
        mpsc::{RecvTimeoutError, sync_channel},
    },
    time::Duration,
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use tracing::Instrument;

/// How long a task waits for an owner that gives nothing. Its laptop may be changing networks.
pub const ABSENCE_MAX: Duration = Duration::from_secs(120);
pub const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The owner sends fewer bytes sooner than its workers could find each other.
const SHARED_BYTES_MIN: u64 = 512 << 10;
/// As many as one transfer uses at once.
const IDLE_STREAMS_MAX: usize = 4;
/// An answer passes the limits of the uplink in steps of this size.
const STEP_BYTES: usize = 64 << 10;

/// A file that a cache lacks, with one of its places in the list. The list itself has none.
pub type Missing<'a> = (&'a str, Output);

/// The worker's end.
impl Folders {
    /// Puts files of one of `owner`'s lists into its cache.
    pub(super) fn receive(
        self: &Arc<Self>,
        store: &Store,
        (owner, list): (PeerId, BlobId),
        files: &[Missing<'_>],
        flags: &Flags,
    ) -> Result<(), Fault> {
        if files.is_empty() {
            return Ok(());
        } else if owner == self.me {
            return self.copy(store, list, files, flags);
        }
        let blobs = Vec::from_iter(files.iter().map(|(_, blob)| *blob));
        let bytes = blobs.iter().map(|blob| blob.len);
        // Workers pass on the files of a list, but never the list.
        let is_shared =
            bytes.fold(0, u64::saturating_add) >= SHARED_BYTES_MIN && blobs[0].id != list;
        let sharing = is_shared.then(|| Sharing::new(self.me, owner));
        let streams = Streams {
            folders: Arc::clone(self),
            hello: Hello {
                owner,
                list,
                has_question: false,
            },
            idle: Arc::new(Pool::new(IDLE_STREAMS_MAX, None)),
            lines: Arc::default(),
        };
        let fetched = self.wait(flags, streams.fetch(store.clone(), blobs, sharing))?;
        fetched.map_err(|error| match error {
            FetchError::Store(error) => not_stored(error),
            error => match refused_by(owner, &error) {
                Some(id) => {
                    let file = files.iter().find(|(_, blob)| blob.id == id);
                    Fault::changed(file.map_or("", |(place, _)| place))
                }
                None => unreachable_owner(&error).into(),
            },
        })
    }

    /// Takes this device's own files from where they are.
    fn copy(
        &self,
        store: &Store,
        list: BlobId,
        files: &[Missing<'_>],
        flags: &Flags,
    ) -> Result<(), Fault> {
        let own = self.in_place(list);
        let own = own.map_err(|error| Fault::unreadable(files[0].0, error))?;
        for &(place, blob) in files {
            flags.require_wanted()?;
            let mut candidates = own.files_of(blob.id);
            while !store.contains(blob.id) {
                let (_, file) = candidates.next().ok_or_else(|| Fault::changed(place))??;
                let mut bytes = file.take(blob.len);
                let found = store.put_reader(&mut bytes, blob.len, Durability::Refetchable);
                let found = found.map_err(not_stored)?;
                if found != blob.id {
                    store.remove_unpinned(found)?;
                }
            }
        }
        Ok(())
    }

    /// Runs `work` on the runtime. A process that waits for a file outlasts even `SIGKILL`, so this
    /// gives up as soon as the task is to end.
    pub(super) fn wait<T: Send + 'static>(
        &self,
        flags: &Flags,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Fault> {
        flags.require_wanted()?;
        let (reply, answer) = sync_channel(1);
        let work = work.map(move |output| drop(reply.send(output)));
        let task = self.peers.runtime().spawn(work.in_current_span().boxed());
        loop {
            match answer.recv_timeout(TICK) {
                Err(RecvTimeoutError::Timeout) => {
                    flags.require_wanted().inspect_err(|_| task.abort())?;
                }
                answer => return Ok(answer.map_err(io::Error::other)?),
            }
        }
    }
}

/// The streams of one transfer.
#[derive(Clone)]
struct Streams {
    folders: Arc<Folders>,
    hello: Hello,
    idle: Arc<Pool<PeerId, Box<dyn Connection>>>,
    lines: Arc<Mutex<BTreeMap<PeerId, Line>>>,
}

impl Streams {
    /// Goes on however often the owner's line breaks, as long as more arrives.
    async fn fetch(
        self,
        store: Store,
        blobs: Vec<Output>,
        sharing: Option<Sharing>,
    ) -> Result<(), FetchError> {
        let owner = self.hello.owner;
        let options = Options {
            absence: RETRY_AFTER,
            ..Options::default()
        };
        let mut progressed = Instant::now();
        loop {
            let before = store.bytes_on_disk();
            let fetching = fetch_all(
                &store,
                &self,
                blobs.clone(),
                owner,
                sharing.clone(),
                options,
            );
            let error = match fetching.await {
                Err(error @ FetchError::NotHere { .. }) => error,
                ended => return ended,
            };
            if store.bytes_on_disk() > before {
                progressed = Instant::now();
            }
            if refused_by(owner, &error).is_some() || progressed.elapsed() > ABSENCE_MAX {
                return Err(error);
            }
            tracing::debug!(%error, "asking again for sent files");
            sleep(RETRY_AFTER).await;
        }
    }
}

impl Connect for Streams {
    type Stream = Box<dyn Connection>;

    async fn open(&self, peer: PeerId, fresh: bool) -> io::Result<Self::Stream> {
        if let Some(stream) = self.idle.take(&peer).filter(|_| !fresh) {
            return Ok(stream);
        }
        let opening = async {
            let mut stream = self.folders.peers.connect(peer).await?;
            exchange::send(&mut stream, &self.hello).await?;
            Ok(stream)
        };
        timeout(STALL_TIMEOUT, opening).await?
    }

    fn keep(&self, peer: PeerId, stream: Self::Stream) {
        self.idle.put(peer, stream);
    }

    fn line(&self, peer: PeerId) -> Line {
        self.lines.lock().entry(peer).or_default().clone()
    }
}

/// The blob of which the owner has said that it is not there. Only a changed file makes it say so.
fn refused_by(owner: PeerId, error: &FetchError) -> Option<BlobId> {
    let FetchError::NotHere { id, faults } = error else {
        return None;
    };
    matches!(faults.get(&owner)?, pocketmesh_blobs::Fault::NotHere).then_some(*id)
}

pub fn unreachable_owner(cause: &dyn std::error::Error) -> io::Error {
    io::Error::other(format!(
        "cannot get the sent files from their owner: {cause}"
    ))
}

pub fn no_room() -> Fault {
    Fault::unsupported("the disk of this device has no room for the sent files")
}

fn not_stored(error: PutError) -> Fault {
    let error = io::Error::from(error);
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => no_room(),
        _ => error.into(),
    }
}

/// The serving end.
impl Folders {
    /// Answers a stream until it ends. Of our own lists, the asker gets only those of its `leases`.
    /// For one of another requester, it suffices that it knows the id, which only leases reveal.
    pub async fn serve(
        self: Arc<Self>,
        mut stream: Box<dyn Connection>,
        asker: PeerId,
        leases: Arc<Leases>,
    ) -> io::Result<()> {
        let hello = exchange::receive(&mut stream, HELLO_BYTES_MAX);
        let hello: Hello = timeout(STALL_TIMEOUT, hello).await??;
        if hello.has_question {
            let activity = Activity::default();
            let mut stream = activity.watch(&mut stream);
            let answering = self.serve_question(&mut stream, asker, hello.list, &leases);
            activity.unless_stalled(STALL_TIMEOUT, answering).await??;
        } else if hello.owner == self.me {
            self.serve_own(&mut stream, asker, hello.list, &leases)
                .await?;
        } else {
            self.pass_on(&mut stream, asker, hello).await?;
        }
        // The end of the last answer may still be on its way.
        timeout(STALL_TIMEOUT, stream.close()).await?
    }

    async fn serve_question(
        self: Arc<Self>,
        stream: &mut impl Connection,
        asker: PeerId,
        grant: BlobId,
        leases: &Leases,
    ) -> io::Result<()> {
        let granted = || {
            let mut grants = Vec::from_iter(leases.lock().values().map(Grant::of)).into_iter();
            let granted = grants.find(|other| other.id() == grant);
            granted.ok_or(ErrorKind::PermissionDenied)
        };
        granted()?;
        let question = exchange::receive(stream, exchange::QUESTION_BYTES_MAX).await?;
        // The asker may have held its question back until the lease had ended.
        let grant = granted()?;
        let uplink = self.peers.uplink();
        let answer = spawn_blocking(move || self.answer(&grant, &question)).await??;
        let message = exchange::encode(&answer)?;
        let bytes = match answer {
            Answer::Bytes(bytes) => bytes,
            _ => Vec::new(),
        };
        for step in message.chunks(STEP_BYTES).chain(bytes.chunks(STEP_BYTES)) {
            uplink.take_for(asker, step.len()).await;
            stream.write_all(step).await?;
        }
        Ok(())
    }

    async fn serve_own(
        self: Arc<Self>,
        stream: &mut impl Connection,
        asker: PeerId,
        list: BlobId,
        leases: &Leases,
    ) -> io::Result<()> {
        let names_list = |job: &Native| super::lists_of(job).any(|other| other == list);
        let is_leased = || leases.lock().values().any(names_list);
        if !is_leased() {
            return Err(ErrorKind::PermissionDenied.into());
        }
        let folders = Arc::clone(&self);
        let files = spawn_blocking(move || folders.in_place(list)).await??;
        // A refusal would tell the worker that a file has changed, so the stream ends instead.
        let lease_ended = Notify::new();
        let authorise = |_| async {
            if !is_leased() {
                lease_ended.notify_one();
                pending::<()>().await;
            }
            true
        };
        tokio::select! {
            served = self.serve_blobs(stream, asker, Content::InPlace(files), authorise) => served,
            () = lease_ended.notified() => Err(ErrorKind::PermissionDenied.into()),
        }
    }

    /// Every refusal looks the same, so the asker does not learn who borrows here, or what.
    async fn pass_on(
        &self,
        stream: &mut impl Connection,
        asker: PeerId,
        hello: Hello,
    ) -> io::Result<()> {
        let cache = self.caches.lock().get(&hello.owner).cloned();
        let opener = cache.clone();
        let content = match spawn_blocking(move || opener?.store_if_open()).await? {
            Some(store) => Content::Stored(store),
            None => Content::InPlace(InPlace::new(self.hashes.trees.clone(), [])),
        };
        let passes_on = |id| {
            cache
                .as_ref()
                .is_some_and(|it| it.passes_on(hello.list, id))
        };
        let authorise = |id| std::future::ready(passes_on(id));
        self.serve_blobs(stream, asker, content, authorise).await
    }

    async fn serve_blobs<F: Future<Output = bool>>(
        &self,
        stream: &mut impl Connection,
        asker: PeerId,
        content: Content,
        authorise: impl Fn(BlobId) -> F,
    ) -> io::Result<()> {
        let uplink = self.peers.uplink().for_admitted();
        let serving =
            pocketmesh_blobs::serve(stream, asker, content, &uplink, authorise, STALL_TIMEOUT);
        serving.await.map(drop).map_err(io::Error::other)
    }

    /// One of this device's lists, and its files.
    fn in_place(&self, id: BlobId) -> io::Result<InPlace> {
        if let Some(files) = self.offered.lock().get(&id) {
            return Ok(files.clone());
        }
        let path = self.own_list(id);
        let list = self.read_list(&path)?;
        let len = path.metadata()?.len();
        let files = list.files();
        let files = files.map(|(place, file)| (Path::new("/").join(place), file.content));
        let files = files.chain([(path, Output { id, len })]);
        let files = InPlace::new(self.hashes.trees.clone(), files);
        Ok(self.offered.lock().entry(id).or_insert(files).clone())
    }
}
