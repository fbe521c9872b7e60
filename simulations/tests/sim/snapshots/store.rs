//! Answers a command from a locker, as the daemon's routes do.

use pocketmesh_api::{Chunks, client::Reply};
use pocketmesh_backup::{
    Store,
    serve::{files, snapshots, uploads},
};
use pocketmesh_storage::Locker;
use pocketmesh_storage_api::{
    snapshot::{Baseline, Snapshot, SnapshotSource},
    storage::{ListStored, PutStored, ReadStored, StorageTransfers, StoredFile},
};
use std::sync::Arc;

pub struct Direct<'a> {
    pub locker: Arc<Locker>,
    /// Runs when a command has read some files, and before it reads the next.
    pub on_put: &'a (dyn Fn() + Sync),
}

#[async_trait::async_trait]
impl Store for Direct<'_> {
    async fn list(&self, request: ListStored) -> Reply<Vec<StoredFile>> {
        Ok(files::list(self.locker.clone(), request).await?)
    }

    async fn put(&self, files: Chunks) -> Reply<Vec<String>> {
        (self.on_put)();
        Ok(uploads::many(self.locker.clone(), files).await?)
    }

    async fn parts(&self, request: PutStored) -> Reply<Vec<String>> {
        Ok(uploads::parts(self.locker.clone(), request).await?)
    }

    async fn read(&self, request: ReadStored) -> Reply<Chunks> {
        Ok(files::read(self.locker.clone(), request).await?)
    }

    async fn remove(&self, paths: Vec<String>) -> Reply<()> {
        Ok(files::remove(self.locker.clone(), paths).await?)
    }

    async fn transfers(&self) -> Reply<StorageTransfers> {
        Ok(StorageTransfers::default())
    }

    async fn snapshots(&self) -> Reply<Vec<Snapshot>> {
        Ok(snapshots::list(self.locker.clone(), ()).await?)
    }

    async fn readable_snapshots(&self) -> Reply<Vec<Snapshot>> {
        Ok(snapshots::list_readable(self.locker.clone(), ()).await?)
    }

    async fn baseline(&self, source: SnapshotSource) -> Reply<Baseline> {
        Ok(snapshots::baseline(self.locker.clone(), source).await?)
    }

    async fn record(&self, lines: Chunks) -> Reply<Snapshot> {
        Ok(snapshots::record(self.locker.clone(), lines).await?)
    }
}
