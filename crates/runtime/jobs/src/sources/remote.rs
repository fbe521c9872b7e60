//! Has the daemon fetch a blob from other peers, and shows how far that is.

use futures::StreamExt;
use pocketmesh_api::held::{DESCRIBE_BLOB, FETCH_BLOB};
use pocketmesh_api::{
    Client, ClientError, Code, FetchBlob, FetchUpdate, HeldBlob, PeerBytes, Refusal,
    peer::LIST_PEERS,
};
use pocketmesh_cli::{format::progress, outcome::Error, ui::activity::Activity};
use pocketmesh_types::{BlobId, PeerId};
use serde::Serialize;

/// A blob that is now stored here, and the peers that sent it.
#[derive(Debug, Serialize)]
pub struct Got {
    #[serde(flatten)]
    pub blob: HeldBlob,
    pub from: Vec<PeerBytes>,
    pub liars: Vec<PeerId>,
}

/// Fetches an input, which only a connected peer may have. A submission would do that too, but in
/// silence, and within its deadline.
pub async fn fetch_input(client: &Client, activity: &Activity, id: BlobId) -> Result<(), Error> {
    let peers = client.call(LIST_PEERS, ()).await?;
    let from = peers.into_iter().map(|peer| peer.peer).collect();
    let fetched = fetch(client, activity, id, from)
        .await
        .map_err(|error| match error {
            ClientError::Failed(failure) if failure.code == Code::NotFound => {
                ClientError::Failed(Refusal::NoBlob(id).into())
            }
            error => error,
        });
    Ok(fetched.map(drop)?)
}

/// Fetches a blob from these peers and from those that announce it, unless it is stored.
pub async fn fetch(
    client: &Client,
    activity: &Activity,
    id: BlobId,
    from: Vec<PeerId>,
) -> Result<Got, ClientError> {
    if let Some(blob) = stored(client, id).await? {
        return Ok(Got {
            blob,
            from: Vec::new(),
            liars: Vec::new(),
        });
    }
    activity.show_unlogged("looking for the blob");
    activity.wait_for(follow(client, activity, id, from)).await
}

/// The blob, if it is stored completely.
async fn stored(client: &Client, id: BlobId) -> Result<Option<HeldBlob>, ClientError> {
    match client.call(DESCRIBE_BLOB, id).await {
        Ok(blob) => Ok(Some(blob).filter(|blob| blob.held == blob.len)),
        Err(ClientError::Failed(failure)) if failure.code == Code::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

async fn follow(
    client: &Client,
    activity: &Activity,
    id: BlobId,
    from: Vec<PeerId>,
) -> Result<Got, ClientError> {
    let mut updates = client.call(FETCH_BLOB, (id, &FetchBlob { from })).await?;
    while let Some(update) = updates.next().await {
        match update? {
            FetchUpdate::Progress { len: 0, .. } => {}
            FetchUpdate::Progress { transfer, .. } => {
                activity.show(format!("fetching: {}", progress::line(&transfer)));
            }
            FetchUpdate::Done { blob, from, liars } => return Ok(Got { blob, from, liars }),
            FetchUpdate::Failed(failure) => return Err(ClientError::Failed(failure)),
        }
    }
    Err(ClientError::BrokeOff(
        "the fetch is unfinished, and the same command continues it".into(),
    ))
}
