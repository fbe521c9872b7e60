//! Answers the requests for past payments and fraud proofs, from the disk alone.

use super::server::{ControlServer, in_pieces};
use crate::credit::recent;
use pocketmesh_api::{Answer, Chunks, Code, Failure, ProofFile, RecentPayments, RecordControl};
use std::fmt::Display;

impl RecordControl for ControlServer {
    async fn recent_payments(&self) -> Answer<RecentPayments> {
        let home = self.home().clone();
        from_disk(move || recent::read(&home)).await
    }

    async fn proofs(&self) -> Answer<Vec<ProofFile>> {
        let proof_store = self.proof_store.clone();
        from_disk(move || proof_store.describe()).await
    }

    async fn proof(&self, name: String) -> Answer<Chunks> {
        let proof_store = self.proof_store.clone();
        let bytes = from_disk(move || proof_store.read(&name)).await?;
        let message = "no such proof: `pocketmesh receipts list-fraud` shows those of this peer";
        bytes
            .map(in_pieces)
            .ok_or_else(|| Failure::new(Code::NotFound, message))
    }
}

async fn from_disk<T: Send + 'static, E: Display>(
    read: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Answer<T> {
    tokio::task::spawn_blocking(|| read().map_err(Failure::internal))
        .await
        .map_err(Failure::internal)?
}
