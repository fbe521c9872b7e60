//! Tells a person what an answer waits for, and what was uploaded for it.

use pocketmesh_api::{JobSummary, job::DESCRIBE_JOB};
use pocketmesh_cli::{context::Context, format::terminal::one_line, ui::activity::Activity};
use pocketmesh_jobs::run::{progress::transfer_line, upload};
use pocketmesh_types::JobId;
use std::time::Duration;

/// Tokens follow each other sooner, so a flowing answer causes no request.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Waits for the `next` part of an answer, and meanwhile shows what holds its job up.
pub async fn explain<T>(
    context: &Context,
    activity: &Activity,
    job: JobId,
    next: impl Future<Output = T>,
) -> T {
    let next = tokio::select! {
        next = activity.wait_for(next) => next,
        never = follow(context, activity, job) => never,
    };
    show(activity, None);
    next
}

async fn follow(context: &Context, activity: &Activity, job: JobId) -> ! {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        show(activity, summary(context, job).await);
    }
}

fn show(activity: &Activity, job: Option<JobSummary>) {
    match job {
        Some(JobSummary {
            transfer: Some(transfer),
            ..
        }) => activity.show(transfer_line(&transfer)),
        Some(job) if job.waits_for.is_some() => {
            activity.show(one_line(without_options(&job.message)))
        }
        _ => activity.show_unlogged("waiting for an answer"),
    }
}

/// Drops advice that names an option of `run`.
fn without_options(message: &str) -> &str {
    match message.rsplit_once(": ") {
        Some((reason, advice)) if advice.contains("`--") => reason,
        _ => message,
    }
}

/// Says how much of the model this device has sent to workers.
pub async fn show_upload(context: &Context, job: JobId) {
    if let Some(line) = summary(context, job).await.as_ref().and_then(upload) {
        context.note(line);
    }
}

/// A failure here must not cost the answer.
async fn summary(context: &Context, job: JobId) -> Option<JobSummary> {
    let id = job.to_string();
    let detail = context.client().call(DESCRIBE_JOB, id.as_str()).await;
    Some(detail.ok()?.summary)
}
