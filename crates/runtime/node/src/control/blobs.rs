//! The requests for blobs: the owner stores, reads, keeps and fetches them.

use super::{ControlServer, damage, stream::pieces};
use crate::{compute::pins, driver::Driver};
use futures::{StreamExt, stream};
use pocketmesh_api::blob::{Batch, BatchSize, GET_BLOB, GET_BLOBS, PUT_BLOB, PUT_BLOBS};
use pocketmesh_api::held::{
    COLLECT_BLOBS, DESCRIBE_BLOB, FETCH_BLOB, KEEP_BLOB, LIST_BLOBS, RELEASE_BLOB,
};
use pocketmesh_api::{
    Answer, Api, Chunks, Code, CollectBlobs, CollectedBlobs, Failure, FetchBlob, FetchUpdate,
    HeldBlob, HeldBlobs, PeerBytes, endpoint::Items,
};
use pocketmesh_blobs::{
    Durability, FetchError, Fetched, Progress, Store, Wanted,
    store::{Blob, PutError},
};
use pocketmesh_home::services;
use pocketmesh_host::{
    answers::{on_disk, put_failure, put_into},
    transfer,
};
use pocketmesh_io::{Spawned, spawn, spawn_blocking};
use pocketmesh_local::outlast;
use pocketmesh_network::Handle;
use pocketmesh_types::{BlobId, PeerId, limits};
use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

/// The time between two progress updates of a fetch.
const UPDATE_EVERY: Duration = Duration::from_millis(100);

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(PUT_BLOB, server, put);
    api.on(GET_BLOB, server, get);
    api.on(PUT_BLOBS, server, put_batch);
    api.on(GET_BLOBS, server, get_batch);
    api.on(LIST_BLOBS, server, list);
    api.on(DESCRIBE_BLOB, server, describe);
    api.on(KEEP_BLOB, server, keep);
    api.on(RELEASE_BLOB, server, release);
    api.on(FETCH_BLOB, server, fetch);
    api.on(COLLECT_BLOBS, server, collect);
}

async fn put(server: &ControlServer, bytes: Chunks) -> Answer<pocketmesh_api::Blob> {
    server.require_room().await?;
    explain_quota(server, put_into(&server.store, bytes).await).await
}

async fn put_batch(server: &ControlServer, bytes: Chunks) -> Answer<Vec<pocketmesh_api::Blob>> {
    server.require_room().await?;
    let batch = Batch::receive(bytes).await?;
    let store = server.store.clone();
    let stored = on_disk(move || {
        let contents = batch.blobs()?;
        let ids = store.put_all_durable(&contents);
        let ids = ids.map_err(|error| put_failure(&error))?.into_iter();
        let lens = contents.iter().map(|bytes| bytes.len() as u64);
        let blobs = ids
            .zip(lens)
            .map(|(id, len)| pocketmesh_api::Blob { id, len });
        Ok(blobs.collect())
    });
    explain_quota(server, stored.await?).await
}

async fn explain_quota<T>(server: &ControlServer, stored: Answer<T>) -> Answer<T> {
    match stored {
        Err(failure) if failure.code == Code::Quota => {
            // The store knows only its quota, which falls with the free space.
            let refusal = server.with_driver(Driver::refusal_of_disk).await?;
            Err(refusal.map_or(failure, |why| {
                Failure::new(Code::Quota, format!("the data does not fit: {why}"))
            }))
        }
        stored => stored,
    }
}

pub(super) async fn get(server: &ControlServer, id: BlobId) -> Answer<Chunks> {
    let store = server.store.clone();
    let opened = on_disk(move || outlast(|| store.open_file(id))).await?;
    let (file, _) = opened.map_err(|error| unreadable(&server.store, id, &error))?;
    Ok(pieces(Box::new(move || Ok(Box::new(file)))))
}

/// Reads all blobs before it answers, so that a missing one is a failure with a reason.
async fn get_batch(server: &ControlServer, ids: Vec<BlobId>) -> Answer<Chunks> {
    let store = server.store.clone();
    let read = on_disk(move || {
        let mut batch = Batch::default();
        let mut size = BatchSize::default();
        for id in ids {
            let absent = || unreadable(&store, id, &io::ErrorKind::NotFound.into());
            let len = store.readable_len(id).ok_or_else(absent)?;
            if !size.has_room(len) {
                return Err(Batch::too_large());
            }
            size.add(len);
            let bytes = outlast(|| store.read_range(id, 0..len));
            batch.push(&bytes.map_err(|error| unreadable(&store, id, &error))?);
        }
        Ok(batch.into_chunks())
    });
    read.await?
}

fn unreadable(store: &Store, id: BlobId, error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::NotFound if store.is_damaged(id) => {
            let cause = store.fate_of(id);
            let message = format!("{cause}: `pocketmesh status` says what to do");
            Failure::new(Code::NotFound, message)
        }
        io::ErrorKind::NotFound => missing(id),
        _ => Failure::internal(error),
    }
}

async fn list(server: &ControlServer, (): ()) -> Answer<HeldBlobs> {
    let mut roles = roles(server).await?;
    let blobs = server.store.list().into_iter().map(|blob| HeldBlob {
        role: roles.remove(&blob.id),
        ..held(blob)
    });
    let usage = server.store.usage();
    let mut sent = peers(server.exchange.sent());
    sent.sort_by_key(|one| std::cmp::Reverse(one.bytes));
    Ok(HeldBlobs {
        blobs: blobs.collect(),
        used: usage.used_bytes,
        pinned: usage.pinned_bytes,
        quota: usage.quota_bytes,
        sent,
    })
}

async fn describe(server: &ControlServer, id: BlobId) -> Answer<HeldBlob> {
    server.store.blob(id).map(held).ok_or_else(|| missing(id))
}

async fn keep(server: &ControlServer, id: BlobId) -> Answer<HeldBlob> {
    set_kept(server, id, true).await
}

async fn release(server: &ControlServer, id: BlobId) -> Answer<HeldBlob> {
    set_kept(server, id, false).await
}

async fn set_kept(server: &ControlServer, id: BlobId, keep: bool) -> Answer<HeldBlob> {
    let blob = server.store.blob(id).ok_or_else(|| missing(id))?;
    let store = server.store.clone();
    let changed = spawn_blocking(move || {
        if keep {
            store.keep(id)
        } else {
            store.release(id)
        }
    });
    changed
        .await
        .map_err(Failure::internal)?
        .map_err(Failure::internal)?;
    if keep && blob.held == blob.len {
        server.exchange.announcements.add(id);
    } else if !keep {
        server.exchange.announcements.withdraw(id);
    }
    describe(server, id).await
}

async fn fetch(
    server: &ControlServer,
    (id, request): (BlobId, FetchBlob),
) -> Answer<Items<FetchUpdate>> {
    if !server.store.contains(id) {
        server.go_online().await?;
    }
    let progress = Arc::new(Progress::default());
    let wanted = Wanted {
        durability: Durability::Durable,
        ..Wanted::new(id, None, limits::SHARED_FILE_BYTES_MAX)
    };
    let exchange = server.exchange.clone();
    let seen = Arc::clone(&progress);
    let task = spawn(async move {
        exchange
            .fetch_for_owner(wanted, request.from.into(), seen)
            .await
    });
    let fetch = Fetch {
        task: Some(Task(task)),
        progress,
        store: server.store.clone(),
        network: server.network.clone(),
        id,
    };
    Ok(stream::unfold(fetch, Fetch::next).map(Ok).boxed())
}

async fn collect(server: &ControlServer, request: CollectBlobs) -> Answer<CollectedBlobs> {
    // The check comes first, because a job that has lost results needs its inputs again.
    let store = server.store.clone();
    let scrubbed = on_disk(move || request.check.then(|| store.scrub()).transpose());
    let scrubbed = scrubbed.await?.map_err(Failure::internal)?;
    let scrubbed = scrubbed.unwrap_or_default();
    if request.check {
        damage::check_all(server).await?;
    }
    let store = server.store.clone();
    let freed = on_disk(move || store.collect()).await?;
    let freed = freed.map_err(Failure::internal)?;
    Ok(CollectedBlobs {
        blobs: freed.blobs,
        partial: freed.partial,
        bytes: freed.bytes,
        good: scrubbed.good,
        damaged: scrubbed.damaged,
    })
}

/// Describes the owner's named blobs, the programs of jobs, and the blobs that jobs still need.
async fn roles(server: &ControlServer) -> Answer<BTreeMap<BlobId, String>> {
    let jobs = server.with_driver(|driver| {
        let jobs = driver.peer().jobs().iter();
        jobs.map(|job| (job.id(), job.spec().clone()))
            .collect::<Vec<_>>()
    });
    let mut roles = BTreeMap::new();
    for (id, spec) in jobs.await? {
        for owner in pins::owners_of(&id) {
            let kind = if owner == id.0 { "result" } else { "input" };
            for blob in server.store.pinned_by(owner) {
                roles.insert(blob, format!("{kind} of job {}", id.short()));
            }
        }
        roles.insert(spec.program, format!("program {}", spec.name));
        if let Some(check) = spec.check {
            roles.insert(check.id, format!("check of {}", spec.name));
        }
    }
    let dir = server.home().dir().to_owned();
    let store = server.store.clone();
    on_disk(move || {
        let lists = services::all()
            .iter()
            .map(|service| (service.named_blobs)(&dir));
        for (blob, role) in lists.flatten().flatten() {
            // The store moves a damaged blob aside, so the list shows it.
            let _ = store.open_file(blob);
            roles.insert(blob, role);
        }
        roles
    })
    .await
}

/// A fetch that is cancelled when its updates are dropped.
struct Task(Spawned<Result<Fetched, FetchError>>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A fetch whose reader waits for updates.
struct Fetch {
    /// `None` once the last update was sent.
    task: Option<Task>,
    progress: Arc<Progress>,
    store: Store,
    network: Handle,
    id: BlobId,
}

impl Fetch {
    async fn next(mut self) -> Option<(FetchUpdate, Self)> {
        let task = self.task.as_mut()?;
        let update = match tokio::time::timeout(UPDATE_EVERY, &mut task.0).await {
            Err(_) => self.running(),
            Ok(ended) => {
                self.task = None;
                match ended {
                    Ok(ended) => self.ended(ended),
                    Err(error) => FetchUpdate::Failed(Failure::internal(error)),
                }
            }
        };
        Some((update, self))
    }

    fn running(&self) -> FetchUpdate {
        let progress = &self.progress;
        FetchUpdate::Progress {
            len: progress.len(),
            held: progress.held(),
            received: progress.received(),
            transfer: transfer::view(
                &self.network,
                progress.activity(),
                progress.arrived(),
                progress.len(),
                progress.asked(),
            ),
        }
    }

    fn ended(&self, ended: Result<Fetched, FetchError>) -> FetchUpdate {
        match (ended, self.store.blob(self.id)) {
            (Ok(fetched), Some(blob)) => FetchUpdate::Done {
                blob: held(blob),
                liars: fetched.liars(),
                from: peers(fetched.from),
            },
            (Ok(_), None) => FetchUpdate::Failed(missing(self.id)),
            (Err(error), _) => FetchUpdate::Failed(failure(&self.network, &error)),
        }
    }
}

fn failure(network: &Handle, error: &FetchError) -> Failure {
    let with = |code| Failure::new(code, error.to_string());
    match error {
        FetchError::NotHere { .. } => transfer::unreached(network, with(Code::NotFound)),
        FetchError::TooLong { .. } => with(Code::TooLarge),
        FetchError::Store(PutError::QuotaExceeded { .. }) => with(Code::Quota),
        FetchError::Store(_) => with(Code::Internal),
    }
}

fn held(blob: Blob) -> HeldBlob {
    HeldBlob {
        id: blob.id,
        len: blob.len,
        held: blob.held,
        kept: blob.kept,
        pinned: blob.pinned,
        role: None,
    }
}

fn peers(bytes: BTreeMap<PeerId, u64>) -> Vec<PeerBytes> {
    bytes
        .into_iter()
        .map(|(peer, bytes)| PeerBytes { peer, bytes })
        .collect()
}

fn missing(id: BlobId) -> Failure {
    Failure::new(Code::NotFound, format!("no blob {id} here"))
}
