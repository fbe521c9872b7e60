//! Fetches many blobs of any size from one source. specs/protocol/blobs.md §4.
//!
//! Small blobs travel in batches, for one round trip each. A batch makes one attempt with each
//! peer, and leaves all waiting and all judging to the fetch of a single blob.

use super::{
    Connect, Fault, FetchError, Options, Providers, Sharing, Wanted,
    client::{Client, Reply, Subject},
    fetch, own_order,
    target::Target,
};
use crate::{
    Durability, PART_BYTES, Store,
    buffers::Buffer,
    exchange::frames::Mode,
    offload::blocking,
    store::{PutError, response::Selection},
    tree,
};
use futures::{
    FutureExt, future,
    stream::{self, StreamExt, TryStreamExt},
};
use pocketmesh_io::Activity;
use pocketmesh_types::{Output, PeerId};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::{Instant, timeout};

/// Batches and large blobs that are fetched at once, each on a stream of its own.
const AT_ONCE: usize = 4;
/// The requests of a batch are written before any answer is read, so they must fit into the buffer
/// of a stream.
const BATCH_BLOBS_MAX: usize = 256;
/// Fewer blobs arrive about as soon one by one, and so can come from any of their holders. *Guess*.
const BATCH_BLOBS_MIN: usize = 16;
/// The answers of a batch are in memory together.
const BATCH_BYTES_MAX: u64 = 1 << 20;
/// Picking a part takes time in proportion to the missing ones, so a blob comes in such ranges.
const RANGE_BYTES: u64 = 1024 * PART_BYTES;

/// Fetches those of these blobs that the store lacks, and fails as soon as one cannot be fetched.
/// All that was verified until then stays. With `sharing`, the source sends each blob once for all
/// who fetch it.
pub async fn fetch_all<C: Connect>(
    store: &Store,
    connect: &C,
    mut blobs: Vec<Output>,
    source: PeerId,
    sharing: Option<Sharing>,
    options: Options,
) -> Result<(), FetchError> {
    let fetcher = Fetcher {
        store,
        connect,
        source,
        sharing,
        options,
        activity: Activity::default(),
    };
    blobs.retain(|blob| store.reuse(blob.id).is_none());
    stream::iter(batches(own_order(blobs)))
        .map(Ok)
        .try_for_each_concurrent(AT_ONCE, |batch| fetcher.fetch_batch(batch))
        .boxed()
        .await
}

/// Asks once for those of these blobs that have a single part and that the store lacks. It stops at
/// a batch that brings nothing, and judges nobody: the caller has to [`fetch`] what is missing then.
pub async fn ask_for_small<C: Connect>(
    store: &Store,
    connect: &C,
    mut blobs: Vec<Output>,
    source: PeerId,
    sharing: Option<Sharing>,
    activity: Activity,
) {
    let fetcher = Fetcher {
        store,
        connect,
        source,
        sharing,
        options: Options::default(),
        activity,
    };
    blobs.retain(|blob| (1..=PART_BYTES).contains(&blob.len) && !store.contains(blob.id));
    if blobs.len() < BATCH_BLOBS_MIN {
        return;
    }
    stream::iter(batches(own_order(blobs)))
        .map(|batch| fetcher.brings_any(batch))
        .buffer_unordered(AT_ONCE)
        .all(future::ready)
        .boxed()
        .await;
}

/// A blob of several parts is alone in its batch.
fn batches(blobs: Vec<Output>) -> Vec<Vec<Output>> {
    let mut batches = Vec::new();
    let mut small = Vec::new();
    let mut bytes = 0;
    for blob in blobs {
        if blob.len > PART_BYTES {
            batches.push(vec![blob]);
            continue;
        }
        if small.len() == BATCH_BLOBS_MAX || bytes + blob.len > BATCH_BYTES_MAX {
            batches.push(std::mem::take(&mut small));
            bytes = 0;
        }
        small.push(blob);
        bytes += blob.len;
    }
    batches.push(small);
    batches
}

struct Fetcher<'a, C> {
    store: &'a Store,
    connect: &'a C,
    source: PeerId,
    sharing: Option<Sharing>,
    options: Options,
    /// Counts the bytes of batches.
    activity: Activity,
}

/// What one peer has answered to a batch.
#[derive(Default)]
struct Answers {
    given: Vec<(Output, Buffer)>,
    /// By the peers to which it has handed them.
    elsewhere: BTreeMap<PeerId, Vec<Output>>,
    not_here: Vec<Output>,
}

impl<C: Connect> Fetcher<'_, C> {
    async fn fetch_batch(&self, mut blobs: Vec<Output>) -> Result<(), FetchError> {
        let _expected = Vec::from_iter(blobs.iter().map(|&blob| self.store.await_blob(blob)));
        while !blobs.is_empty() {
            if blobs.len() > 1 {
                self.ask_around(&blobs).await?;
                blobs.retain(|blob| !self.store.contains(blob.id));
            }
            // What has held up this one has probably held up the others too.
            if let Some(blob) = blobs.pop() {
                self.fetch_one(blob).await?;
            }
        }
        Ok(())
    }

    async fn brings_any(&self, blobs: Vec<Output>) -> bool {
        let _expected = Vec::from_iter(blobs.iter().map(|&blob| self.store.await_blob(blob)));
        let asked = self.ask_around(&blobs).await;
        asked.is_ok() && blobs.iter().any(|blob| self.store.contains(blob.id))
    }

    async fn fetch_one(&self, blob: Output) -> Result<(), FetchError> {
        let mut known = vec![self.source];
        for start in (0..blob.len.max(1)).step_by(RANGE_BYTES as usize) {
            let wanted = Wanted {
                bytes: Some(start..start.saturating_add(RANGE_BYTES)),
                ..Wanted::new(blob.id, Some(blob.len), blob.len)
            };
            let providers = Providers {
                sharing: self.sharing.clone(),
                ..known.clone().into()
            };
            let (store, connect) = (self.store, self.connect);
            let fetching = fetch(
                store,
                connect,
                wanted,
                providers,
                self.options,
                Arc::default(),
            );
            // Whoever has passed on one range probably has the next.
            known.truncate(1);
            known.extend(fetching.await?.from.into_keys());
        }
        Ok(())
    }

    /// Asks the source, then the takers that it names, and then the source for what those lack.
    async fn ask_around(&self, blobs: &[Output]) -> Result<(), PutError> {
        let Some(sharing) = &self.sharing else {
            return self.ask(self.source, blobs, Mode::Plain).await.map(drop);
        };
        let mut refused = Vec::new();
        for (taker, blobs) in self
            .ask(self.source, blobs, Mode::Referable)
            .await?
            .elsewhere
        {
            if sharing.unreliable().contains(&taker) {
                refused.extend(blobs);
            } else {
                refused.extend(self.ask(taker, &blobs, Mode::Direct).await?.not_here);
            }
        }
        if !refused.is_empty() {
            self.ask(self.source, &refused, Mode::Direct).await?;
        }
        Ok(())
    }

    /// Stores what a peer gives, and returns its other answers.
    async fn ask(&self, peer: PeerId, blobs: &[Output], mode: Mode) -> Result<Answers, PutError> {
        let mut answers = Answers::default();
        let began = Instant::now();
        let ended = self.exchange(peer, blobs, mode, &mut answers).await;
        let given = std::mem::take(&mut answers.given);
        if let Some(sharing) = &self.sharing {
            let bytes = given.iter().map(|(_, encoded)| encoded.len()).sum();
            if bytes > 0 {
                sharing.on_received(peer, bytes, began.elapsed());
            }
            // Otherwise the next fetch would wait as long for the same finding.
            if matches!(ended, Err(Fault::Stalled | Fault::Unresponsive)) {
                sharing.on_failed(peer);
            }
        }
        let store = self.store.clone();
        blocking(move || keep(&store, given)).await??;
        Ok(answers)
    }

    async fn exchange(
        &self,
        peer: PeerId,
        blobs: &[Output],
        mode: Mode,
        answers: &mut Answers,
    ) -> Result<(), Fault> {
        let opened = timeout(self.options.silence, self.connect.open(peer, false)).await;
        let stream = opened.map_err(|_| Fault::Unresponsive)?;
        let subject = |blob: Output| Subject {
            id: blob.id,
            len: Some(blob.len),
            max_bytes: blob.len,
            activity: self.activity.clone(),
        };
        let mut client = Client::new(
            stream.map_err(Fault::Unreachable)?,
            subject(blobs[0]),
            self.options,
            self.connect.line(peer),
            self.store.buffers().clone(),
        );
        client.request_each(blobs, Selection::Last, mode).await?;
        for &blob in blobs {
            client.subject = subject(blob);
            match client.answer(Selection::Last).await {
                Ok(Reply::Given { encoded, .. }) => answers.given.push((blob, encoded)),
                Ok(Reply::Elsewhere(taker)) => {
                    answers.elsewhere.entry(taker).or_default().push(blob);
                }
                // It is on its way to that peer.
                Ok(Reply::Held { .. }) => {}
                Err(Fault::NotHere) => answers.not_here.push(blob),
                Err(fault) => return Err(fault),
            }
        }
        self.connect.keep(peer, client.into_stream());
        Ok(())
    }
}

/// Stores those of these blobs of one part that match their hashes. Blocks.
fn keep(store: &Store, given: Vec<(Output, Buffer)>) -> Result<(), PutError> {
    for (Output { id, len }, encoded) in given {
        let target = Target::open(store, id, len)?;
        if target
            .accept(&tree::groups_of_part(len, 0), &encoded)
            .is_ok()
        {
            target.finish(store, Durability::Refetchable)?;
        }
    }
    Ok(())
}
