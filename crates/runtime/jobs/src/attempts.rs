//! Reads the attempts of a native job, and the logs of any tasks. specs/protocol/native.md.

pub mod live;
pub mod logs;

use pocketmesh_api::Client;
use pocketmesh_api::attempt::{Attempt, LIST_ATTEMPTS, ListAttempts};
use pocketmesh_cli::outcome::Error;

/// All attempts at a job or at one `task`, by their tasks and then by their age.
pub async fn all(client: &Client, id: &str, task: Option<u64>) -> Result<Vec<Attempt>, Error> {
    let mut request = ListAttempts {
        task,
        ..ListAttempts::default()
    };
    let mut attempts = Vec::new();
    loop {
        let page = client.call(LIST_ATTEMPTS, (id, request)).await?;
        request.after = page.after;
        attempts.extend(page.ended.into_iter().chain(page.running));
        if !page.has_more {
            attempts.sort_by_key(|attempt| (attempt.index, attempt.number));
            return Ok(attempts);
        }
    }
}
