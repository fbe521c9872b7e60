//! Reads stored files and blocks from the daemon, and waits through outages.

use crate::{FileError, Result, Store, listing::View};
use futures::TryStreamExt;
use pocketmesh_api::{Chunk, Chunks, Client, ClientError, Code, transfer::Wait};
use pocketmesh_storage_api::storage::{
    ExportedBlock, GET_EXPORTED, GetStored, ReadStored, StorageTransfers, StoredFile,
};
use std::{cell::Cell, time::Duration};
use tokio::time::{Instant, sleep};

/// How long a command waits for keepers that it cannot reach.
pub const OUTAGE_TIMEOUT: Duration = Duration::from_secs(600);
/// Keepers that give not even a first byte are more likely off than cut off.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_secs(2);

type Reply = Result<Chunks, ClientError>;

/// The downloads of one command. They share their timeout, or each file would wait anew.
pub struct Downloads<'a> {
    store: &'a dyn Store,
    timeout: Option<Duration>,
    /// The daemon's count of bytes from keepers, when the command began.
    received_before: u64,
    /// Whether keepers have delivered, or our own line has failed. Then they are probably not off.
    expects_keepers: Cell<bool>,
    failing_since: Cell<Option<Instant>>,
    has_given_up: Cell<bool>,
}

impl<'a> Downloads<'a> {
    pub async fn new(store: &'a dyn Store, timeout: Option<Duration>) -> Result<Self, ClientError> {
        let transfers = store.transfers().await?;
        Ok(Self {
            store,
            timeout,
            received_before: transfers.download.bytes_done,
            expects_keepers: Cell::new(false),
            failing_since: Cell::new(None),
            has_given_up: Cell::new(false),
        })
    }

    /// The bytes that have reached the daemon. On a slow line, a whole chunk takes a minute.
    pub fn received(&self, transfers: &StorageTransfers) -> u64 {
        transfers
            .download
            .bytes_done
            .saturating_sub(self.received_before)
    }

    /// The bytes of these files, each from an offset, one after the other.
    pub fn start<'f>(
        &self,
        view: &View,
        files: impl IntoIterator<Item = (&'f StoredFile, u64)>,
    ) -> Download<'_> {
        let mut len = 0;
        let request = |(file, offset): (&StoredFile, u64)| {
            len += file.len - offset;
            GetStored {
                path: format!("/{}", file.path),
                offset,
                at: file.stored,
                snapshot: view.snapshot.clone(),
                etag: view.snapshot.is_none().then(|| file.etag.clone()),
            }
        };
        let files = files.into_iter().map(request).collect();
        Download {
            all: self,
            request: ReadStored { files, offset: 0 },
            len,
            chunks: None,
            rest: Chunk::new(),
        }
    }

    /// One encrypted block of an export.
    pub async fn block(&self, client: &Client, block: &ExportedBlock) -> Result<Vec<u8>> {
        let chunks = self.ask(|| client.call(GET_EXPORTED, block)).await??;
        let bytes = chunks.map_ok(Vec::from).try_concat().await?;
        // Commits come from this device's disk.
        if block.pack.is_some() {
            self.note_delivery();
        }
        Ok(bytes)
    }

    fn note_delivery(&self) {
        self.expects_keepers.set(true);
        self.failing_since.set(None);
    }

    /// Repeats a request while the keepers cannot be reached, and returns the first other reply.
    async fn ask<F: Future<Output = Reply>>(&self, request: impl Fn() -> F) -> Result<Reply> {
        loop {
            match request().await {
                Err(ClientError::Failed(failure)) if failure.code == Code::Unreachable => {
                    self.pause(failure.message).await?;
                }
                reply => return Ok(reply),
            }
        }
    }

    /// Pauses before another attempt, or fails with the reason for which the last one has.
    async fn pause(&self, why: String) -> Result<()> {
        let since = self.failing_since.get().unwrap_or_else(Instant::now);
        self.failing_since.set(Some(since));
        let transfers = self.store.transfers().await?;
        if let Some(Wait::Offline | Wait::RelayLimit) = transfers.download.wait {
            self.expects_keepers.set(true);
        }
        let usual = if self.expects_keepers.get() {
            OUTAGE_TIMEOUT
        } else {
            FIRST_BYTE_TIMEOUT
        };
        if self.has_given_up.get() || since.elapsed() + RETRY > self.timeout.unwrap_or(usual) {
            self.has_given_up.set(true);
            return Err(FileError::Download(why).into());
        }
        sleep(RETRY).await;
        Ok(())
    }
}

/// One version of each of some files.
pub struct Download<'a> {
    all: &'a Downloads<'a>,
    /// Its offset counts the bytes that have come.
    request: ReadStored,
    len: u64,
    chunks: Option<Chunks>,
    /// What has come, and was not taken yet.
    rest: Chunk,
}

impl Download<'_> {
    /// The next bytes, up to `most`. `None` if that is 0, and at the end.
    pub async fn chunk(&mut self, most: u64) -> Result<Option<Chunk>> {
        while most > 0 && self.rest.is_empty() && self.request.offset < self.len {
            let is_fresh = self.chunks.is_none();
            let mut chunks = match self.chunks.take() {
                Some(chunks) => chunks,
                None => self.open().await?,
            };
            if let Ok(Some(chunk)) = chunks.try_next().await {
                self.all.note_delivery();
                self.request.offset += chunk.len() as u64;
                self.chunks = Some(chunks);
                self.rest = chunk;
                continue;
            }
            // An answer that is cut has no reason. The next request gets it.
            if is_fresh {
                self.all
                    .pause("it broke off; see `pocketmesh storage status`".into())
                    .await?;
            }
        }
        let len = most.min(self.rest.len() as u64) as usize;
        Ok((len > 0).then(|| self.rest.split_to(len)))
    }

    async fn open(&self) -> Result<Chunks> {
        let request = || self.all.store.read(self.request.clone());
        match self.all.ask(request).await? {
            Err(ClientError::Failed(failure)) => Err(FileError::Download(failure.message).into()),
            opened => Ok(opened?),
        }
    }
}
