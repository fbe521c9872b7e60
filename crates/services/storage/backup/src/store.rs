//! The requests that a command sends to the daemon.

use async_trait::async_trait;
use pocketmesh_api::{Chunks, Client, client::Reply};
use pocketmesh_storage_api::{
    snapshot::{self, Baseline, Snapshot, SnapshotSource},
    storage::{self, ListStored, PutStored, ReadStored, StorageTransfers, StoredFile},
};

/// A daemon's storage. The simulator answers with [`serve`](crate::serve) itself, in virtual time.
#[async_trait]
pub trait Store: Sync {
    async fn list(&self, request: ListStored) -> Reply<Vec<StoredFile>>;
    async fn put(&self, files: Chunks) -> Reply<Vec<String>>;
    async fn parts(&self, request: PutStored) -> Reply<Vec<String>>;
    async fn read(&self, request: ReadStored) -> Reply<Chunks>;
    async fn remove(&self, paths: Vec<String>) -> Reply<()>;
    async fn transfers(&self) -> Reply<StorageTransfers>;
    async fn snapshots(&self) -> Reply<Vec<Snapshot>>;
    /// The same with the pruned ones that can still be read.
    async fn readable_snapshots(&self) -> Reply<Vec<Snapshot>>;
    async fn baseline(&self, source: SnapshotSource) -> Reply<Baseline>;
    async fn record(&self, lines: Chunks) -> Reply<Snapshot>;
}

#[async_trait]
impl Store for Client {
    async fn list(&self, request: ListStored) -> Reply<Vec<StoredFile>> {
        self.call(storage::LIST_STORED, &request).await
    }

    async fn put(&self, files: Chunks) -> Reply<Vec<String>> {
        self.call(storage::PUT_STORED_FILES, files).await
    }

    async fn parts(&self, request: PutStored) -> Reply<Vec<String>> {
        self.call(storage::GET_STORED_PARTS, request).await
    }

    async fn read(&self, request: ReadStored) -> Reply<Chunks> {
        self.call(storage::READ_STORED_FILES, &request).await
    }

    async fn remove(&self, paths: Vec<String>) -> Reply<()> {
        self.call(storage::REMOVE_STORED, &paths).await
    }

    async fn transfers(&self) -> Reply<StorageTransfers> {
        self.call(storage::GET_STORAGE_TRANSFERS, ()).await
    }

    async fn snapshots(&self) -> Reply<Vec<Snapshot>> {
        self.call(snapshot::LIST_SNAPSHOTS, ()).await
    }

    async fn readable_snapshots(&self) -> Reply<Vec<Snapshot>> {
        self.call(snapshot::LIST_READABLE_SNAPSHOTS, ()).await
    }

    async fn baseline(&self, source: SnapshotSource) -> Reply<Baseline> {
        self.call(snapshot::GET_BASELINE, &source).await
    }

    async fn record(&self, lines: Chunks) -> Reply<Snapshot> {
        self.call(snapshot::RECORD_SNAPSHOT, lines).await
    }
}

/// Appends a line of JSON to the body of a request.
pub(crate) fn push_line(body: &mut Vec<u8>, value: &impl serde::Serialize) {
    serde_json::to_writer(&mut *body, value).expect("our types have only text as keys");
    body.push(b'\n');
}
