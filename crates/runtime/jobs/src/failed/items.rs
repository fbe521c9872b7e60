//! Counts the items that a model's job has not answered whole. A task succeeds even if one of its
//! items fails, so only its output tells.

use crate::result_folder::task_files::ended_early;
use futures::{AsyncBufReadExt, TryStreamExt};
use pocketmesh_api::{Builtin, Client, JobSummary, ResultScope};
use pocketmesh_api::{result::GET_STDOUT, task::DESCRIBE_TASK};
use pocketmesh_cli::{
    format::quantity::count,
    outcome::{Exit, Outcome},
    output,
};
use serde::{Deserialize, de::IgnoredAny};

/// What a line of the output says about its item.
#[derive(Deserialize)]
struct Answer {
    error: Option<IgnoredAny>,
    #[serde(default)]
    truncated: bool,
}

/// The exit code of a command that has fetched a job's result, and would `otherwise` end so.
pub async fn verdict(client: &Client, job: &JobSummary, otherwise: Exit) -> Outcome {
    if otherwise != Exit::Complete || job.native {
        return Ok(otherwise);
    }
    let id = job.id.to_string();
    let spec = client
        .call(DESCRIBE_TASK, (&id, job.first_index))
        .await?
        .spec;
    let writes_json = match Builtin::with_id(spec.program) {
        Some(Builtin::Generate | Builtin::Classify) => true,
        Some(Builtin::Embed) => !spec.args.is_empty(),
        _ => false,
    };
    if !writes_json {
        return Ok(Exit::Complete);
    }
    let stdout = client.call(GET_STDOUT, (&id, ResultScope::Final)).await?;
    let mut lines = stdout.into_async_read().lines();
    let mut failed = 0;
    while let Some(line) = lines.try_next().await.map_err(ended_early)? {
        let answer = serde_json::from_str::<Answer>(&line);
        failed += u64::from(answer.is_ok_and(|answer| answer.error.is_some() || answer.truncated));
    }
    if failed == 0 {
        return Ok(Exit::Complete);
    }
    output::note(format!(
        "partial: {} without a whole answer: look for \"error\" and \"truncated\":true",
        count(failed, "item")
    ));
    Ok(Exit::Partial)
}
