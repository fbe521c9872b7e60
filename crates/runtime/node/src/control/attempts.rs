//! Lists the attempts at the tasks of a native job. specs/protocol/native.md §7.

use super::ControlServer;
use crate::{
    compute::{attempts::file::AttemptFile, story::Story},
    driver::Driver,
};
use pocketmesh_api::{
    Answer, Failure,
    attempt::{Attempt, Attempts, ListAttempts},
};
use pocketmesh_host::answers::on_disk;
use pocketmesh_types::JobId;

pub(super) async fn list(
    server: &ControlServer,
    (id, request): (JobId, ListAttempts),
) -> Answer<Attempts> {
    // Both are read in one step of the event loop, so each attempt is either running or ended.
    let look = move |driver: &Driver| {
        driver.peer().jobs().shown(&id)?;
        let file = AttemptFile::of(driver.compute().results(), &id);
        let running = driver.compute().attempts().running(&id, request.since);
        let head = driver.compute().story(&id).map(Story::attempts);
        let head = head.unwrap_or_default().to_owned();
        Some((head.len() as u64 + file.len(), head, file, running))
    };
    let found = server.with_driver(look).await?;
    let (end, head, file, (mut running, since)) = found.ok_or_else(|| Failure::no_job(&id))?;
    let is_wanted = move |attempt: &Attempt| request.task.is_none_or(|task| task == attempt.index);
    let page = on_disk(move || file.page(&head, request.after, end, is_wanted)).await?;
    let (ended, after) = page.map_err(Failure::internal)?;
    let has_more = after < end;
    running.retain(|attempt| !has_more && is_wanted(attempt));
    Ok(Attempts {
        ended,
        has_more,
        running,
        after,
        since: if has_more { request.since } else { since },
    })
}
