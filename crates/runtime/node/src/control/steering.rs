//! The requests that pause, resume and stop jobs.

use super::{ControlServer, budget};
use pocketmesh_api::job::{PAUSE_JOB, RESUME_JOB, STOP_JOB};
use pocketmesh_api::{Answer, Api, Code, Failure, JobSummary, ResumeJob, StopJob};
use pocketmesh_host::answers::stopping;
use pocketmesh_protocol::{Reply, compute::Command};
use pocketmesh_types::JobId;
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long a request to stop a job waits for the job's audits, and until its end is on disk. After
/// that, the answer shows the job as ending.
const STOP_WITHIN: Duration = Duration::from_secs(2);

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(PAUSE_JOB, server, pause);
    api.on(RESUME_JOB, server, resume);
    api.on(STOP_JOB, server, stop);
}

async fn pause(server: &ControlServer, id: JobId) -> Answer<JobSummary> {
    require_open(server, id).await?;
    steer(server, id, Command::Pause(id)).await?;
    server.summary(id).await
}

async fn resume(
    server: &ControlServer,
    (job, ResumeJob { budget }): (JobId, ResumeJob),
) -> Answer<JobSummary> {
    require_open(server, job).await?;
    budget::check_resumed(server, job, budget).await?;
    steer(server, job, Command::Resume { job, budget }).await?;
    server.summary(job).await
}

async fn require_open(server: &ControlServer, id: JobId) -> Answer<()> {
    let job = server.summary(id).await?;
    if !job.state.is_final() && !job.ending {
        return Ok(());
    }
    let state = if job.ending {
        "ending"
    } else {
        job.state.name()
    };
    let id = id.short();
    let message = format!(
        "job {id} is {state}: `pocketmesh job rerun {id} --failed` runs any tasks that are left"
    );
    Err(Failure::new(Code::Invalid, message))
}

async fn stop(server: &ControlServer, (id, how): (JobId, StopJob)) -> Answer<JobSummary> {
    server.summary(id).await?;
    let command = if how.now {
        Command::Abandon(id)
    } else {
        Command::Stop(id)
    };
    steer(server, id, command).await?;
    match timeout(STOP_WITHIN, ended(server, id)).await {
        Ok(summary) => summary,
        Err(_) => server.summary(id).await,
    }
}

/// Ends a job at once if it is ending anyway, for a caller that discards its results.
pub(super) async fn skip_last_audits(server: &ControlServer, id: JobId) -> Answer<()> {
    if server.summary(id).await?.ending {
        stop(server, (id, StopJob { now: true })).await?;
    }
    Ok(())
}

/// Waits until the job is final.
pub(super) async fn ended(server: &ControlServer, id: JobId) -> Answer<JobSummary> {
    let mut ends = server.ends.clone();
    loop {
        let summary = server.summary(id).await?;
        if summary.state.is_final() {
            return Ok(summary);
        }
        ends.changed().await.map_err(|_| stopping())?;
    }
}

/// Passes a command about a running job to the protocol.
pub(super) async fn steer(server: &ControlServer, id: JobId, command: Command) -> Answer<()> {
    match server.command(command).await? {
        Reply::Steered | Reply::Stopped => Ok(()),
        Reply::UnknownJob => Err(Failure::no_job(&id)),
        Reply::Refused(reason) => Err(Failure::new(Code::Invalid, reason)),
        other => Err(Failure::internal(format!("an unexpected reply: {other:?}"))),
    }
}
