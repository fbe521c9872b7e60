//! Lets the daemon count the tokens of long prompts, so that their job gets the context it needs.

use crate::args::Sizing;
use futures::{StreamExt, TryStreamExt, stream};
use pocketmesh_api::result::{GET_STDOUT, MARK_FETCHED};
use pocketmesh_api::{Client, ResultScope, Split, blob::PUT_BLOB, job::FOLLOW_JOB};
use pocketmesh_api::{quote::QUOTE_JOB, submit::SUBMIT_JOB};
use pocketmesh_cli::outcome::Error;
use pocketmesh_models_api::{Plan, Prompts};

/// Adds lines to `prompts`.
pub async fn measure(client: &Client, prompts: &mut Prompts, lines: &str) {
    let counts = count(client, prompts, lines).await;
    prompts.add(lines, &counts.unwrap_or_default());
}

/// The output of the counting job, if this device can run it. Other peers may answer even if not.
async fn count(client: &Client, prompts: &Prompts, lines: &str) -> Option<Vec<u8>> {
    let (job, input) = prompts.counting_job(lines)?;
    let chunks = stream::iter([Ok(input.into())]).boxed();
    client.call(PUT_BLOB, chunks).await.ok()?;
    if !client.call(QUOTE_JOB, &job).await.ok()?.starts_here {
        return None;
    }
    let id = &*client.call(SUBMIT_JOB, &job).await.ok()?.id.to_string();
    client.call(FOLLOW_JOB, id).await.ok()?.count().await;
    let stdout = client.call(GET_STDOUT, (id, ResultScope::Final)).await;
    let counts = stdout.ok()?.map_ok(Vec::from).try_concat().await;
    client.call(MARK_FETCHED, id).await.ok()?;
    counts.ok()
}

/// The plan for these prompts, changed by the person's flags.
pub fn plan(prompts: &Prompts, sizing: Sizing) -> Result<Plan, Error> {
    let mut plan = prompts.plan(sizing.context);
    if sizing.context > Some(plan.context) {
        let error = format!("the model's context has at most {} tokens", plan.context);
        return Err(Error::usage(error).advise(plan.model.renewal().unwrap_or("lower --context")));
    }
    if let Some(lines) = sizing.parallel {
        plan.split = Split::Lines(lines);
        plan.reads_ahead &= lines == 1;
    }
    Ok(plan)
}
