//! Reads stored files and blocks from the daemon, and waits through outages.

use super::{Trouble, sync::OUTAGE_TIMEOUT};
use futures::TryStreamExt;
use pocketmesh_api::{
    Chunk, Chunks, Client, ClientError, Code,
    storage::{
        ExportedBlock, GET_EXPORTED, GET_STORAGE_TRANSFERS, GET_STORED, GetStored,
        StorageTransfers, StoredFile,
    },
    transfer::Wait,
};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Keepers that give not even a first byte are more likely off than cut off.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_secs(2);

type Reply = Result<Chunks, ClientError>;

/// The downloads of one command. They share their timeout, or each file would wait anew.
pub struct Downloads {
    client: Client,
    timeout: Option<Duration>,
    /// The daemon's count of bytes from keepers, when the command began.
    received_before: u64,
    /// Whether keepers have delivered, or our own line has failed. Then they are probably not off.
    expects_keepers: Cell<bool>,
    failing_since: Cell<Option<Instant>>,
    has_given_up: Cell<bool>,
}

impl Downloads {
    pub async fn new(client: Client, timeout: Option<Duration>) -> Result<Self, ClientError> {
        let transfers = client.call(GET_STORAGE_TRANSFERS, ()).await?;
        Ok(Self {
            client,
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

    pub fn start<'a>(&'a self, file: &'a StoredFile, offset: u64) -> Download<'a> {
        Download {
            all: self,
            file,
            offset,
            chunks: None,
        }
    }

    /// One encrypted block of an export.
    pub async fn block(&self, block: &ExportedBlock) -> Result<Vec<u8>, Trouble> {
        let chunks = self.ask(|| self.client.call(GET_EXPORTED, block)).await??;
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
    async fn ask<F: Future<Output = Reply>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<Reply, Trouble> {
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
    async fn pause(&self, why: String) -> Result<(), Trouble> {
        let since = self.failing_since.get().unwrap_or_else(Instant::now);
        self.failing_since.set(Some(since));
        let transfers = self.client.call(GET_STORAGE_TRANSFERS, ()).await?;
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
            return Err(Trouble::File(why));
        }
        sleep(RETRY).await;
        Ok(())
    }
}

/// One version of one file.
pub struct Download<'a> {
    all: &'a Downloads,
    file: &'a StoredFile,
    offset: u64,
    chunks: Option<Chunks>,
}

impl Download<'_> {
    /// The next bytes, or `None` at the end of the file.
    pub async fn chunk(&mut self) -> Result<Option<Chunk>, Trouble> {
        while self.offset < self.file.len {
            let is_fresh = self.chunks.is_none();
            let mut chunks = match self.chunks.take() {
                Some(chunks) => chunks,
                None => self.open().await?,
            };
            if let Ok(Some(chunk)) = chunks.try_next().await {
                self.all.note_delivery();
                self.offset += chunk.len() as u64;
                self.chunks = Some(chunks);
                return Ok(Some(chunk));
            }
            // An answer that is cut has no reason. The next request gets it.
            if is_fresh {
                self.all
                    .pause("it broke off; see `pocketmesh storage status`".into())
                    .await?;
            }
        }
        Ok(None)
    }

    async fn open(&self) -> Result<Chunks, Trouble> {
        let request = || GetStored {
            path: format!("/{}", self.file.path),
            offset: self.offset,
            at: self.file.stored,
        };
        let client = &self.all.client;
        match self.all.ask(|| client.call(GET_STORED, request())).await? {
            Err(ClientError::Failed(failure)) => Err(Trouble::File(failure.message)),
            opened => Ok(opened?),
        }
    }
}
