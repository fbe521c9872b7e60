//! `job pause`, `job resume` and `job stop`.

use pocketmesh_api::job::{PAUSE_JOB, RESUME_JOB, STOP_JOB};
use pocketmesh_api::{JobState, JobSummary, ResumeJob, StopJob, status::GET_STATUS};
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use pocketmesh_jobs::run::{command, follow::snapshot, progress::Progress, state_name};
use pocketmesh_types::Credits;
use std::time::Duration;

/// How often `job stop` looks at a job that has not ended yet.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Returns when the pause is on disk.
pub async fn pause(context: &Context, job: &str) -> Outcome {
    let job = context.client().call(PAUSE_JOB, job).await?;
    show(context, &job)?;
    let resume = command(context, "job resume", &job.id.to_string());
    context.note(format!(
        "tasks that are under way still finish; `{resume}` continues the job"
    ));
    Ok(Exit::Complete)
}

/// `budget` replaces that of the job.
pub async fn resume(context: &Context, job: &str, budget: Option<Credits>) -> Outcome {
    let request = ResumeJob { budget };
    let job = context.client().call(RESUME_JOB, (job, &request)).await?;
    show(context, &job)?;
    Ok(Exit::Complete)
}

/// Returns when the job has ended, so that a script can fetch or remove it next. If a full disk
/// keeps the job from ending, exits with 3.
pub async fn stop(context: &Context, job: &str, now: bool) -> Outcome {
    let mut job = context
        .client()
        .call(STOP_JOB, (job, StopJob { now }))
        .await?;
    let id = job.id.to_string();
    if !job.state.is_final() {
        if job.ending && !now {
            let stop = command(context, "job stop", &id);
            let doing = match job.native {
                true => "waiting for the files of the running tasks",
                false => "auditing the delivered results",
            };
            context.note(format!("{doing}; `{stop} --now` would drop them"));
        }
        let interrupted = wait::interrupted().map_err(Error::failed)?;
        job = tokio::select! {
            ended = await_end(context, &id) => ended?,
            () = interrupted => return Err(Error::interrupted("the job ends after its audits")),
        };
    }
    show(context, &job)?;
    if !job.state.is_final() {
        output::note(
            "the job has not ended, because the disk is full: free some space, and repeat this command",
        );
        return Ok(Exit::Partial);
    }
    if job.state == JobState::Stopped && job.has_result() {
        context.note(format!(
            "it has {}: fetch with `{} -o DIR`, or run the other tasks with `{} --failed`",
            quantity::count(job.done.into(), "result"),
            command(context, "job get", &id),
            command(context, "job rerun", &id),
        ));
    }
    Ok(Exit::Complete)
}

/// Follows a job until it has ended, or the disk is full.
async fn await_end(context: &Context, id: &str) -> Result<JobSummary, Error> {
    let mut progress = Progress::new(context);
    loop {
        let job = snapshot(&context.client(), id).await?;
        // A custodian shows its status to no guest.
        let status = context.client().call(GET_STATUS, ()).await;
        if job.state.is_final() || status.is_ok_and(|status| status.disk_full.is_some()) {
            return Ok(job);
        }
        // Only the delivered results are left to do.
        progress.update(&JobSummary {
            tasks: job.done + job.held,
            held: 0,
            ..job
        });
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn show(context: &Context, job: &JobSummary) -> Result<(), Error> {
    if context.json {
        output::json(job)
    } else {
        output::text(format!("job {} is {}", job.id, state_name(job)))
    }
}
