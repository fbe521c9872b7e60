//! Notes which results the owner fetches while their job runs. If one of them proves wrong, the owner
//! has to be told. specs/protocol/api.md §4.

use super::ControlServer;
use crate::{compute::results::FilteredResults, driver::Driver};
use pocketmesh_api::{Answer, ResultScope};
use pocketmesh_host::answers::on_disk;
use pocketmesh_types::{JobId, RangeSet, TaskIndex};

/// Like [`ControlServer::with_result`], for a request that sends the outputs.
pub(super) async fn outputs<T: Send + 'static>(
    server: &ControlServer,
    id: JobId,
    scope: ResultScope,
    look: impl FnOnce(&Driver) -> Option<T> + Send + 'static,
) -> Answer<(FilteredResults, T)> {
    let look = move |driver: &Driver| {
        let job = driver.peer().jobs().get(&id)?;
        let early = (!job.is_over()).then(|| job.finals().clone());
        Some((look(driver)?, early))
    };
    let (results, (found, early)) = server.with_result(id, scope, look).await?;
    if let Some(tasks) = early {
        note(server, id, tasks).await?;
    }
    Ok((results, found))
}

/// The output of one task is about to be sent.
pub(super) async fn task(server: &ControlServer, id: JobId, task: TaskIndex) -> Answer<()> {
    let is_early = server.with_driver(move |driver| {
        let job = driver.peer().jobs().get(&id);
        // Nobody can refute a native result.
        job.is_some_and(|it| !it.is_over() && !it.spec().is_native() && it.finals().contains(task))
    });
    if is_early.await? {
        note(server, id, RangeSet::from_iter([task])).await?;
    }
    Ok(())
}

async fn note(server: &ControlServer, id: JobId, tasks: RangeSet) -> Answer<()> {
    let retractions = server.results.retractions().clone();
    // A full disk must not keep the owner from fetching results. The note is in memory too.
    if let Err(error) = on_disk(move || retractions.hand_out(&id, &tasks)).await? {
        tracing::warn!(%error, "failed to note which results were fetched early");
    }
    Ok(())
}
