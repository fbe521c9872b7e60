//! What a custodian needs of batch computing.

use futures::future::BoxFuture;
use pocketmesh_api::{Answer, RunJob, Start, endpoint::Items, run::RunLine};
use pocketmesh_types::{BlobId, JobId};
use std::{fs::File, io, sync::Arc};

/// Starts the job of a request.
pub type StartJob = Box<dyn FnOnce(RunJob) -> BoxFuture<'static, Answer<Start>> + Send>;
/// Notes on disk that a ticket stands for this job. It blocks.
pub type SaveTicket = Box<dyn FnOnce(JobId) -> io::Result<()> + Send>;

/// What a custodian needs of batch computing beyond the requests of the API.
#[async_trait::async_trait]
pub trait Jobs: Send + Sync {
    /// Answers as `RUN_JOB` does, for a job that `start` starts.
    async fn run_with(self: Arc<Self>, request: RunJob, start: StartJob) -> Answer<Items<RunLine>>;

    /// A stored blob, and its length. It blocks.
    fn open_blob(&self, id: BlobId) -> Option<(File, u64)>;

    /// Checks a job, saves its ticket, and submits it. If the same request has brought an `earlier`
    /// job, this answers with that one instead.
    async fn start_once(
        &self,
        request: RunJob,
        earlier: Option<JobId>,
        save: SaveTicket,
    ) -> Answer<Start>;
}
