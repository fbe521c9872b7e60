//! Declares the requests that submit jobs, follow them, and return their results.

use super::{
    answer::{Lines, Raw},
    api::Api,
    input::{Job, Json, Query},
};
use crate::{Control, ResultScope};
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Scope {
    results: ResultScope,
}

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.post(
        "/v1/programs/check",
        "Check programs without compiling them",
        async |daemon, Json(programs)| daemon.check_programs(programs).await,
    );
    api.post(
        "/v1/programs/compile",
        "Compile programs",
        async |daemon, Json(programs)| daemon.compile_programs(programs).await,
    );
    api.post(
        "/v1/quote",
        "Get the price and the promise of a job without submitting it",
        async |daemon, Json(job)| daemon.quote(job).await,
    );
    api.post(
        "/v1/quote/trial",
        "Estimate the cost of a job by running one task here",
        async |daemon, Json(job)| daemon.trial(job).await,
    );
    api.post("/v1/jobs", "Submit a job", async |daemon, Json(job)| {
        daemon.submit(job).await
    });
    api.get(
        "/v1/jobs",
        "List all jobs, newest first",
        async |daemon, ()| daemon.jobs().await,
    );
    api.get(
        "/v1/jobs/{id}",
        "Describe a job",
        async |daemon, Job(id)| daemon.job(id).await,
    );
    api.get(
        "/v1/jobs/{id}/events",
        "Follow a job until it ends",
        async |daemon, Job(id)| daemon.job_events(id).await.map(Lines::new),
    );
    api.get(
        "/v1/jobs/{id}/stdout",
        "Download a job's standard output",
        async |daemon, (Job(id), Query(Scope { results }))| {
            daemon.job_stdout(id, results).await.map(Raw)
        },
    );
    api.get(
        "/v1/jobs/{id}/files",
        "List the files that a job's tasks wrote",
        async |daemon, (Job(id), Query(Scope { results }))| {
            daemon.job_files(id, results).await.map(Lines)
        },
    );
    api.get(
        "/v1/jobs/{id}/report",
        "Get a job's report",
        async |daemon, (Job(id), Query(Scope { results }))| daemon.job_report(id, results).await,
    );
    api.get(
        "/v1/jobs/{id}/receipts",
        "Download a job's receipts",
        async |daemon, Job(id)| daemon.job_receipts(id).await.map(Raw),
    );
    api.post(
        "/v1/jobs/{id}/stop",
        "Stop a job",
        async |daemon, Job(id)| daemon.job_stop(id).await,
    );
}
