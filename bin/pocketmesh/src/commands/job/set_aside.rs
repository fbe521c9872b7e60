//! Jobs that the daemon's journal does not know, and whose results it has set aside.

use pocketmesh_api::{
    Client, ClientError, Code, JobDetail, ResultScope, job::DESCRIBE_JOB, reason,
    result::GET_STDOUT, status::GET_STATUS,
};
use pocketmesh_cli::{
    context::Context,
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_jobs::result_folder::ResultFolder;
use pocketmesh_types::JobId;

/// The job that a person has named.
pub enum Found {
    Known(Box<JobDetail>),
    SetAside(JobId),
}

/// Finds a job. If there is none and the journal is to blame, the error says so.
pub async fn find(client: &Client, job: &str) -> Result<Found, Error> {
    let failure = match client.call(DESCRIBE_JOB, job).await {
        Err(ClientError::Failed(failure)) if failure.code == Code::NotFound => failure,
        described => return Ok(Found::Known(Box::new(described?))),
    };
    let status = client.call(GET_STATUS, ()).await?;
    let digits = job.to_lowercase();
    let mut ids = status.set_aside;
    ids.retain(|id| id.to_string().starts_with(&digits));
    match ids[..] {
        [id] => Ok(Found::SetAside(id)),
        [] => {
            let error = Error::from(ClientError::Failed(failure));
            let mut damage = status.damage.iter();
            Err(
                match damage.find(|it| {
                    it.is_any(&[
                        reason::damage::JOURNAL_LOST,
                        reason::damage::JOURNAL_DAMAGED,
                    ])
                }) {
                    Some(finding) => error.advise(reason::line(finding)),
                    None => error,
                },
            )
        }
        _ => Err(Error::usage(format!(
            "more than one job starts with {digits}: give more digits"
        ))),
    }
}

/// Says why nothing is known about such a job.
pub fn explain(context: &Context, id: JobId) -> String {
    format!(
        "job {} is set aside, because the journal that knew it is lost or damaged: see `{} status`",
        id.short(),
        context.program
    )
}

/// Prints the result of such a job, or writes it to a folder.
pub async fn get(context: &Context, id: JobId, folder: Option<ResultFolder>) -> Outcome {
    let client = context.client();
    let job = id.to_string();
    match folder {
        Some(folder) => folder.write_unreported(&client, &job).await?,
        None if context.json => {
            return Err(Error::failed(explain(context, id)).advise("fetch it without --json"));
        }
        None => output::bytes(client.call(GET_STDOUT, (&job, ResultScope::Final)).await?).await?,
    }
    for finding in client.call(GET_STATUS, ()).await?.damage {
        if finding.is(reason::damage::RESULTS_LOST) && finding.text.contains(&id.short()) {
            context.note(reason::line(&finding));
        }
    }
    context.note(format!(
        "partial: this result may be incomplete or unchecked; {}",
        explain(context, id)
    ));
    Ok(Exit::Partial)
}
