//! Declares the request that runs a job in one round trip. It joins the answers of other requests.

use super::{answer::Lines, api::Api, input::Json};
use crate::run::RunLine;
use crate::{
    ATTACHED_BYTES_MAX, Answer, Attached, Chunks, Control, ResultScope, RunJob, RunResult, Start,
};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_types::JobId;
use std::sync::Arc;

/// The receipts of a larger job are seldom short enough, and would be gathered twice. *Guess*.
const RECEIPTS_TASKS_MAX: u32 = 100;

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.post(
        "/v1/run",
        "Quote, submit and follow a job",
        async |daemon, Json(request)| run(daemon, request).await,
    );
}

async fn run<C: Control>(daemon: Arc<C>, request: RunJob) -> Answer<Lines<RunLine>> {
    let RunJob {
        with_result,
        with_receipts,
        ..
    } = request;
    let start = daemon.start(request).await?;
    let first = stream::iter([RunLine::Start(start.clone())]);
    let Start::Submitted { job, .. } = start else {
        return Ok(Lines::new(first.boxed()));
    };
    // The job exists, so the caller must learn its id. A later failure only ends the answer early.
    let updates = stream::iter(daemon.job_events(job.id).await)
        .flatten()
        .map(|update| RunLine::Update(Box::new(update)));
    let has_result = with_result && (!with_receipts || job.tasks <= RECEIPTS_TASKS_MAX);
    let last = stream::iter(has_result.then_some(daemon))
        .filter_map(move |daemon| result(daemon, job.id, with_receipts))
        .map(|result| RunLine::Result(Box::new(result)));
    Ok(Lines::new(first.chain(updates).chain(last).boxed()))
}

async fn result<C: Control>(daemon: Arc<C>, id: JobId, with_receipts: bool) -> Option<RunResult> {
    let mut receipts = None;
    if with_receipts {
        // First, so that the report includes the payments for which this waits.
        receipts = attach(daemon.job_receipts(id).await).await;
    }
    let (report, stdout) = tokio::join!(daemon.job_report(id, ResultScope::Final), async {
        attach(daemon.job_stdout(id, ResultScope::Final).await).await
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
