//! Fetches the blobs that a submitted job names and that this peer does not have.

use super::server::ControlServer;
use pocketmesh_api::{Answer, Refusal, Source};
use pocketmesh_blobs::{Durability, FetchError, Wanted};
use pocketmesh_host::answers::{put_failure, stopping};
use pocketmesh_types::{BlobId, PeerId, limits};
use std::sync::Arc;

/// Fetches all sources that are neither here nor `attached`. They are stored durably, because the
/// job must still find its input after a power cut.
pub async fn fetch_missing(
    server: &ControlServer,
    sources: &[Source],
    attached: Option<BlobId>,
) -> Answer<()> {
    for source in sources {
        if attached != Some(source.blob) && !server.store.contains(source.blob) {
            fetch(server, source.blob).await?;
        }
    }
    Ok(())
}

/// Fetches from the connected peers, and from peers that a search finds.
async fn fetch(server: &ControlServer, id: BlobId) -> Answer<()> {
    server.go_online().await?;
    let connected = server.network.peers().await.map_err(|_| stopping())?;
    let from: Vec<PeerId> = connected.into_iter().map(|peer| peer.peer).collect();
    let wanted = Wanted {
        durability: Durability::Durable,
        ..Wanted::new(id, None, limits::BLOB_BYTES_MAX)
    };
    match server
        .exchange
        .fetch_for_owner(wanted, from.into(), Arc::default())
        .await
    {
        Ok(_) => Ok(()),
        Err(FetchError::Store(error)) => Err(put_failure(&error)),
        Err(error) => {
            tracing::debug!(blob = %id, %error, "failed to fetch the input of a job");
            Err(Refusal::NoBlob(id).into())
        }
    }
}
