//! Starts the jobs that members and guests hand over to this device. specs/protocol/custody.md.

use super::{ControlServer, prepared::PreparedJob, run, submit};
use crate::services::custody::{Jobs, SaveTicket, StartJob};
use pocketmesh_api::{Answer, Failure, RunJob, Start, endpoint::Items, run::RunLine};
use pocketmesh_host::answers::on_disk;
use pocketmesh_types::{BlobId, JobId};
use std::{fs::File, sync::Arc};

#[async_trait::async_trait]
impl Jobs for ControlServer {
    async fn run_with(self: Arc<Self>, request: RunJob, start: StartJob) -> Answer<Items<RunLine>> {
        run::run_with(self, request, start).await
    }

    fn open_blob(&self, id: BlobId) -> Option<(File, u64)> {
        self.store.open_file(id).ok()
    }

    async fn start_once(
        &self,
        request: RunJob,
        earlier: Option<JobId>,
        save: SaveTicket,
    ) -> Answer<Start> {
        let hand_over = |prepared: PreparedJob| async move {
            if let Some(id) = earlier {
                return submit::submitted(self, id, prepared.job.tasks, prepared.notes).await;
            }
            let id = prepared.id();
            on_disk(move || save(id))
                .await?
                .map_err(Failure::internal)?;
            submit::hand_over(self, prepared).await
        };
        submit::start_with(self, request, hand_over).await
    }
}
