//! The client's requests for single tasks, and for what becomes of a job after its end.

use super::{COMPILE, Client, QUICK, Reply, job_path};
use crate::{Chunks, JobTask, RerunJob, Submitted, TaskStream};
use axum::body::Body;
use std::{fs::File, io};

impl Client {
    /// Returns one task of a job. `index` is the value of `{index}` in the task.
    pub async fn job_task(&self, id: &str, index: u64) -> Reply<JobTask> {
        self.get(&job_path(id, &format!("/tasks/{index}"))?).await
    }

    /// Streams what a task read or wrote.
    pub async fn job_task_stream(&self, id: &str, index: u64, stream: TaskStream) -> Reply<Chunks> {
        let rest = format!("/tasks/{index}/{}", stream.name());
        self.download(&job_path(id, &rest)?).await
    }

    /// Streams the standard output of a job while it runs: see
    /// [`TaskControl::job_live_stdout`](crate::TaskControl::job_live_stdout).
    pub async fn job_live_stdout(&self, id: &str) -> Reply<Chunks> {
        self.download(&job_path(id, "/stdout/live")?).await
    }

    /// Has the daemon write the same to a regular file, at its offset. The inner error says why the
    /// contents cannot be used.
    pub async fn job_live_stdout_to(&self, id: &str, file: &File) -> Reply<io::Result<()>> {
        self.download_to(&job_path(id, "/stdout/live")?, file).await
    }

    /// Streams the output of a job with [`stream`](crate::SubmitJob::stream) as its task writes it.
    /// The bytes are the final output only if the stream ends without an error.
    pub async fn job_provisional(&self, id: &str) -> Reply<Chunks> {
        self.download(&job_path(id, "/stdout/provisional")?).await
    }

    /// Submits a new job with the input of an old one. Its program may have to be compiled.
    pub async fn job_rerun(&self, id: &str, request: &RerunJob) -> Reply<Submitted> {
        self.post_json(&job_path(id, "/rerun")?, request, COMPILE)
            .await
    }

    /// Tells the daemon that the whole result of a job was fetched.
    pub async fn job_fetched(&self, id: &str) -> Reply<()> {
        self.post(&job_path(id, "/fetched")?, Body::empty(), QUICK)
            .await
    }

    /// Removes a job that has ended.
    pub async fn job_remove(&self, id: &str) -> Reply<()> {
        self.post(&job_path(id, "/rm")?, Body::empty(), QUICK).await
    }
}
