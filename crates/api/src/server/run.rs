//! Declares the request that runs a job in one round trip. It joins the answers of other requests.

use super::{answer::Lines, api::Api, input::Json};
use crate::run::RunLine;
use crate::{ATTACHED_BYTES_MAX, Answer, Attached, Control, ResultScope, RunJob, RunResult, Start};
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_types::JobId;
use std::sync::Arc;

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.post(
        "/v1/run",
        "Quote, submit and follow a job",
        async |daemon, Json(request)| run(daemon, request).await,
    );
}

async fn run<C: Control>(daemon: Arc<C>, request: RunJob) -> Answer<Lines<RunLine>> {
    let with_result = request.with_result;
    let start = daemon.start(request).await?;
    let first = stream::iter([RunLine::Start(start.clone())]);
    let Start::Submitted { job, .. } = start else {
        return Ok(Lines::new(first.boxed()));
    };
    // The job exists, so the caller must learn its id. A later failure only ends the answer early.
    let updates = stream::iter(daemon.job_events(job.id).await)
        .flatten()
        .map(|update| RunLine::Update(Box::new(update)));
    let last = stream::iter(with_result.then_some(daemon))
        .filter_map(move |daemon| result(daemon, job.id))
        .map(|result| RunLine::Result(Box::new(result)));
    Ok(Lines::new(first.chain(updates).chain(last).boxed()))
}

async fn result<C: Control>(daemon: Arc<C>, id: JobId) -> Option<RunResult> {
    let report = daemon.job_report(id, ResultScope::Final).await.ok()?;
    let mut stdout = None;
    if report.stdout.len <= ATTACHED_BYTES_MAX {
        let chunks = daemon.job_stdout(id, ResultScope::Final).await.ok()?;
        stdout = Some(Attached(chunks.map_ok(Vec::from).try_concat().await.ok()?));
    }
    Some(RunResult { report, stdout })
}
