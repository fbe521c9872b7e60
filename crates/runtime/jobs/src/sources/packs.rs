//! Uploads all sources of a job. Consecutive small files share a blob.

use crate::sources::{Source, small};
use futures::{StreamExt, stream};
use pocketmesh_api::{self as api, Client, Split, blob::PUT_BLOB, pack::Pack};
use pocketmesh_cli::{outcome::Error, ui::activity::Activity};

/// Returns the sources as the request for a job names them. `split` is how the daemon will split
/// them.
pub async fn upload(
    client: &Client,
    activity: &Activity,
    sources: &[Source],
    split: Split,
) -> Result<Vec<api::Source>, Error> {
    let mut uploaded = Vec::new();
    let mut pack = Pack::default();
    for source in sources {
        let content = match (source, source.len()) {
            (Source::File(path), Some(len)) => small::read(path, len).await?,
            _ => None,
        };
        if let Some(bytes) = &content {
            pack.add(source.shown(), bytes);
            activity.bytes().inc(bytes.len() as u64);
        }
        if content.is_none() || pack.is_full() {
            uploaded.extend(send(client, &mut pack).await?);
        }
        if content.is_none() {
            uploaded.extend(source.upload(client, activity, split).await?);
        }
    }
    uploaded.extend(send(client, &mut pack).await?);
    Ok(uploaded)
}

async fn send(client: &Client, pack: &mut Pack) -> Result<Option<api::Source>, Error> {
    let Some((source, bytes)) = pack.take() else {
        return Ok(None);
    };
    let chunks = stream::iter([Ok(bytes.into())]).boxed();
    client.call(PUT_BLOB, chunks).await?;
    Ok(Some(source))
}
