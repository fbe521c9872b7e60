//! Notes which results the owner fetches while their job runs. If one of them proves wrong, the owner
//! has to be told. specs/protocol/api.md §4.

use super::ControlServer;
use crate::{compute::results::FilteredResults, driver::Driver};
use pocketmesh_api::{Answer, ResultScope};
use pocketmesh_host::answers::on_disk;
use pocketmesh_types::{JobId, RangeSet};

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

/// Returns the tasks that `select` picks among the final ones, whose outputs are about to be sent.
/// `None` if the job is unknown.
pub(super) async fn tasks(
    server: &ControlServer,
    id: JobId,
    select: impl FnOnce(&RangeSet) -> RangeSet + Send + 'static,
) -> Answer<Option<RangeSet>> {
    let found = server.with_driver(move |driver| {
        let job = driver.peer().jobs().get(&id)?;
        // Nobody can refute a native result.
        let is_early = !job.is_over() && !job.spec().is_native();
        Some((select(job.finals()), is_early))
    });
    let Some((tasks, is_early)) = found.await? else {
        return Ok(None);
    };
    if is_early {
        note(server, id, tasks.clone()).await?;
    }
    Ok(Some(tasks))
}

async fn note(server: &ControlServer, id: JobId, tasks: RangeSet) -> Answer<()> {
    let retractions = server.results.retractions().clone();
    // A full disk must not keep the owner from fetching results. The note is in memory too.
    if let Err(error) = on_disk(move || retractions.hand_out(&id, &tasks)).await? {
        tracing::warn!(%error, "failed to note which results were fetched early");
    }
    Ok(())
}
