//! `blob get`: fetches a blob if it is not stored here, and writes it out.

use super::bar::Bar;
use super::target::Target;
use crate::context::Context;
use crate::exit::Error;
use crate::{activity::Activity, output, progress, wait};
use futures::StreamExt;
use pocketmesh_api::blob::GET_BLOB;
use pocketmesh_api::held::{DESCRIBE_BLOB, FETCH_BLOB};
use pocketmesh_api::{Client, ClientError, Code, FetchBlob, FetchUpdate, HeldBlob, PeerBytes};
use pocketmesh_node::home::Size;
use pocketmesh_types::{BlobId, PeerId};
use serde::Serialize;
use std::path::PathBuf;

/// A blob that is now stored here, and the peers that sent it.
#[derive(Debug, Serialize)]
struct Got {
    #[serde(flatten)]
    blob: HeldBlob,
    from: Vec<PeerBytes>,
    liars: Vec<PeerId>,
}

/// Fetches the blob `id` unless it is already stored, and writes it to `target`. Without a `target`
/// it goes to standard output, unless the answer is JSON.
pub async fn run(
    context: &Context,
    id: BlobId,
    target: Option<PathBuf>,
    from: Vec<PeerId>,
) -> Result<(), Error> {
    // Listens before the target is opened, whose partial file an interruption has to remove.
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let target = target.as_deref().map(Target::open).transpose()?;
    tokio::select! {
        got = get(context, id, target, from) => got,
        () = interrupted => Err(Error::interrupted("run `blob get` again to continue")),
    }
}

async fn get(
    context: &Context,
    id: BlobId,
    target: Option<Target>,
    from: Vec<PeerId>,
) -> Result<(), Error> {
    let client = context.client();
    let got = match stored(&client, id).await? {
        Some(blob) => Got {
            blob,
            from: Vec::new(),
            liars: Vec::new(),
        },
        None => {
            let activity = Activity::new(context, &[]);
            activity.show_unlogged("looking for the blob");
            activity
                .wait_for(fetch(&activity, &client, id, from))
                .await?
        }
    };
    report_senders(context, &got);
    match target {
        Some(target) => {
            let bar = Bar::new(context, "written", got.blob.len);
            target.write(&client, id, bar.bytes()).await?;
        }
        None if !context.json => output::bytes(client.call(GET_BLOB, id).await?).await?,
        None => {}
    }
    if context.json {
        output::json(&got)
    } else {
        Ok(())
    }
}

/// The blob, if it is stored completely.
async fn stored(client: &Client, id: BlobId) -> Result<Option<HeldBlob>, Error> {
    match client.call(DESCRIBE_BLOB, id).await {
        Ok(blob) => Ok(Some(blob).filter(|blob| blob.held == blob.len)),
        Err(ClientError::Failed(failure)) if failure.code == Code::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn fetch(
    activity: &Activity,
    client: &Client,
    id: BlobId,
    from: Vec<PeerId>,
) -> Result<Got, Error> {
    let mut updates = client.call(FETCH_BLOB, (id, &FetchBlob { from })).await?;
    while let Some(update) = updates.next().await {
        match update? {
            FetchUpdate::Progress { len: 0, .. } => {}
            FetchUpdate::Progress { transfer, .. } => {
                activity.show(format!("fetching: {}", progress::line(&transfer)));
            }
            FetchUpdate::Done { blob, from, liars } => return Ok(Got { blob, from, liars }),
            FetchUpdate::Failed(failure) => return Err(ClientError::Failed(failure).into()),
        }
    }
    Err(Error::failed(
        "the daemon closed the connection: run `blob get` again to continue where it stopped",
    ))
}

fn report_senders(context: &Context, got: &Got) {
    for one in &got.from {
        context.note(format!("{} from {}", Size(one.bytes), one.peer));
    }
    for liar in &got.liars {
        context.note(format!(
            "{liar} sent bytes that do not belong to this blob; they were discarded"
        ));
    }
}
