//! Declares the requests of [`TaskControl`](crate::TaskControl).

use super::{
    answer::Raw,
    api::Api,
    input::{Job, Json, Path, Task},
};
use crate::{Answer, Chunk, Control, Provisional, TaskStream};
use futures::StreamExt;
use schemars::JsonSchema;
use serde::Deserialize;
use std::io;

#[derive(Deserialize, JsonSchema)]
struct StreamPath {
    stream: TaskStream,
}

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/jobs/{id}/tasks/{index}",
        "Describe a task",
        async |daemon, Task(id, index)| daemon.job_task(id, index).await,
    );
    api.get(
        "/v1/jobs/{id}/tasks/{index}/{stream}",
        "Download what a task read or wrote",
        async |daemon, (Task(id, index), Path(StreamPath { stream }))| {
            daemon.job_task_stream(id, index, stream).await.map(Raw)
        },
    );
    api.get(
        "/v1/jobs/{id}/stdout/live",
        "Download a job's standard output while it runs",
        async |daemon, Job(id)| daemon.job_live_stdout(id).await.map(Raw),
    );
    api.get(
        "/v1/jobs/{id}/stdout/provisional",
        "Download unchecked output as the task writes it; breaks off if it was wrong",
        async |daemon, Job(id)| {
            let output = daemon.job_provisional(id).await?;
            Ok(Raw(output.map(unless_retracted).boxed()))
        },
    );
    api.post(
        "/v1/jobs/{id}/rerun",
        "Submit a new job with the input of this one",
        async |daemon, (Job(id), Json(request))| daemon.job_rerun(id, request).await,
    );
    api.post(
        "/v1/jobs/{id}/fetched",
        "Say that a job's result need not be kept",
        async |daemon, Job(id)| daemon.job_fetched(id).await,
    );
    api.post(
        "/v1/jobs/{id}/rm",
        "Remove a job and its result",
        async |daemon, Job(id)| daemon.job_remove(id).await,
    );
}

/// Raw bytes cannot be taken back, so a retraction breaks the download off.
fn unless_retracted(item: Answer<Provisional>) -> io::Result<Chunk> {
    match item.map_err(io::Error::other)? {
        Provisional::Output(bytes) => Ok(bytes),
        Provisional::Retracted => Err(io::Error::other("the output so far was wrong")),
    }
}
