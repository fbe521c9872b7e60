//! The request that runs a job in one round trip. It joins the answers of other requests.

use super::{ControlServer, live, receipts, results, submit, tasks};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::run::{RUN_JOB, RunLine};
use pocketmesh_api::{
    ATTACHED_BYTES_MAX, Answer, Api, Attached, Chunks, Input, ResultScope, RunJob, RunResult,
    Source, Start, endpoint::Items,
};
use pocketmesh_io::spawn;
use pocketmesh_types::{BlobId, JobId};
use std::sync::Arc;

/// The receipts of a larger job are seldom short enough, and would be gathered twice. *Guess*.
const RECEIPTS_TASKS_MAX: u32 = 100;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    let server = Arc::clone(server);
    api.route(RUN_JOB, move |request| run(Arc::clone(&server), request));
}

async fn run(server: Arc<ControlServer>, request: RunJob) -> Answer<Items<RunLine>> {
    run_with(Arc::clone(&server), request, |request| {
        start_own(server, request)
    })
    .await
}

/// Starts a job of this device's owner, who alone may name other jobs in the request.
async fn start_own(server: Arc<ControlServer>, mut request: RunJob) -> Answer<Start> {
    list_attached_source(&mut request);
    let fetched = std::mem::take(&mut request.fetched);
    let start = submit::start(&server, request).await?;
    if matches!(start, Start::Submitted { .. }) && !fetched.is_empty() {
        // This waits for the disk, so it runs beside the new job.
        spawn(mark_fetched(server, fetched));
    }
    Ok(start)
}

/// A client without BLAKE3 cannot name the blob of its attached source, so it may list none.
fn list_attached_source(request: &mut RunJob) {
    if let Some(Attached(bytes)) = &request.source
        && let Input::Split { sources, .. } = &mut request.job.input
        && sources.is_empty()
    {
        sources.push(Source {
            name: "input".into(),
            blob: BlobId::of(bytes),
            len: bytes.len() as u64,
            files: Vec::new(),
        });
    }
}

async fn mark_fetched(server: Arc<ControlServer>, jobs: Vec<JobId>) {
    for job in jobs {
        // The owner may have removed the job meanwhile.
        let _ = tasks::mark_fetched(&server, job).await;
    }
}

/// The same with another way to start the job.
pub(super) async fn run_with<F: Future<Output = Answer<Start>>>(
    server: Arc<ControlServer>,
    request: RunJob,
    start: impl FnOnce(RunJob) -> F,
) -> Answer<Items<RunLine>> {
    let RunJob {
        with_result,
        with_receipts,
        ..
    } = request;
    let permit = server.starts.acquire().await;
    let start = start(request).await?;
    drop(permit);
    let first = stream::iter([Ok(RunLine::Start(start.clone()))]);
    let Start::Submitted { job, .. } = start else {
        return Ok(first.boxed());
    };
    // The job exists, so the caller must learn its id. A later failure only ends the answer early.
    let updates = stream::iter(live::updates(&server, job.id).await)
        .flatten()
        .map_ok(|update| RunLine::Update(Box::new(update)));
    let has_result = with_result && (!with_receipts || job.tasks <= RECEIPTS_TASKS_MAX);
    let last = stream::iter(has_result.then_some(server))
        .filter_map(move |server| result(server, job.id, with_receipts))
        .map(|result| Ok(RunLine::Result(Box::new(result))));
    Ok(first.chain(updates).chain(last).boxed())
}

async fn result(server: Arc<ControlServer>, id: JobId, with_receipts: bool) -> Option<RunResult> {
    let mut receipts = None;
    if with_receipts {
        // First, so that the report includes the payments for which this waits.
        receipts = attach(receipts::receipts(&server, id).await).await;
    }
    let finals = (id, ResultScope::Final);
    let (report, stdout) = tokio::join!(results::report(&server, finals), async {
        attach(results::stdout(&server, finals).await).await
    });
    Some(RunResult {
        report: report.ok()?,
        stdout,
        receipts,
    })
}

/// Reads a download, unless it fails or is too long to be attached.
async fn attach(download: Answer<Chunks>) -> Option<Attached> {
    let mut chunks = download.ok()?;
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.try_next().await.ok()? {
        if (bytes.len() + chunk.len()) as u64 > ATTACHED_BYTES_MAX {
            return None;
        }
        bytes.extend_from_slice(&chunk);
    }
    Some(Attached(bytes))
}
