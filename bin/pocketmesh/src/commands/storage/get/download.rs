//! Reads stored files from the daemon, and waits through outages.

use crate::commands::storage::{Trouble, sync::OUTAGE_PATIENCE};
use futures::TryStreamExt;
use pocketmesh_api::{
    Chunk, Chunks, Client, ClientError, Code,
    storage::{GET_STORAGE_TRANSFERS, GET_STORED, GetStored, StorageTransfers, StoredFile},
    transfer::Wait,
};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Keepers that give not even a first byte are more likely off than cut off.
const FIRST_PATIENCE: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_secs(2);

/// The downloads of one command. They share their patience, or each file would wait anew.
pub struct Downloads {
    client: Client,
    timeout: Option<Duration>,
    /// The daemon's count of bytes from keepers, when the command began.
    received_before: u64,
    has_delivered: Cell<bool>,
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
            has_delivered: Cell::new(false),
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

    /// Pauses before another attempt, or fails with the reason for which the last one has.
    async fn pause(&self, why: String) -> Result<(), Trouble> {
        let since = self.failing_since.get().unwrap_or_else(Instant::now);
        self.failing_since.set(Some(since));
        let transfers = self.client.call(GET_STORAGE_TRANSFERS, ()).await?;
        // Bytes alone prove nothing: they may come from too few keepers to give a file.
        let is_cut_off =
            self.received(&transfers) > 0 && transfers.download.wait == Some(Wait::Offline);
        let usual = if is_cut_off || self.has_delivered.get() {
            OUTAGE_PATIENCE
        } else {
            FIRST_PATIENCE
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
                self.all.has_delivered.set(true);
                self.all.failing_since.set(None);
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
        loop {
            let request = GetStored {
                path: format!("/{}", self.file.path),
                offset: self.offset,
                at: self.file.stored,
            };
            match self.all.client.call(GET_STORED, request).await {
                Err(ClientError::Failed(failure)) if failure.code == Code::Unreachable => {
                    self.all.pause(failure.message).await?;
                }
                Err(ClientError::Failed(failure)) => return Err(Trouble::File(failure.message)),
                opened => return Ok(opened?),
            }
        }
    }
}
