//! Returns the receipts of a job, gathered from the journal.

use super::server::ControlServer;
use crate::credit::receipts::{self, GatherError};
use pocketmesh_api::{Answer, Chunks, Code, Failure};
use pocketmesh_host::answers::in_pieces;
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::{JobId, PeerId};
use std::time::Duration;

/// How long a request waits until the last payments of a finished job are on disk. Nobody waits for
/// a worker that is offline: it is paid when it returns.
const SETTLED_WITHIN: Duration = Duration::from_secs(3);
/// How often the request looks whether a worker has gone.
const SETTLED_POLL: Duration = Duration::from_millis(20);

/// Returns the bytes of a file with all receipts for a job.
pub(super) async fn receipts(server: &ControlServer, id: JobId) -> Answer<Chunks> {
    if server.summary(id).await?.state.is_final() {
        // If the time is up, the file holds the receipts that exist by now.
        let _ = tokio::time::timeout(SETTLED_WITHIN, settled(server, id)).await;
    }
    let recent = server.with_driver(move |driver| driver.payments().since(id));
    if let Some(recent) = recent.await? {
        let me = server.network.peer_id();
        let gathered = spawn_blocking(move || receipts::gather_recent(me, id, recent));
        let gathered = gathered.await.map_err(Failure::internal)?;
        return gathered.map(in_pieces).map_err(Failure::internal);
    }
    let home = server.home().clone();
    let gathered = spawn_blocking(move || receipts::gather(&home, id))
        .await
        .map_err(Failure::internal)?;
    let bytes = gathered.map_err(|error| match error {
        GatherError::TooLong(_) => Failure::new(Code::TooLarge, error.to_string()),
        GatherError::Read(_) => Failure::internal(error),
    })?;
    Ok(in_pieces(bytes))
}

async fn settled(server: &ControlServer, id: JobId) -> Answer<()> {
    let next_payment = move |driver: &crate::driver::Driver| {
        let is_here = |worker: &PeerId| driver.peer().peers().any(|peer| peer == worker);
        let comes =
            driver.peer().settlement().pays_soon(&id, is_here) && driver.credit_stopped().is_none();
        comes.then(|| driver.payments().stored())
    };
    while let Some(mut stored) = server.with_driver(next_payment).await? {
        let _ = tokio::time::timeout(SETTLED_POLL, stored.changed()).await;
    }
    Ok(())
}
