//! `blob get`: fetches a blob if it is not stored here, and writes it out.

use super::bar::Bar;
use super::target::Target;
use pocketmesh_api::blob::GET_BLOB;
use pocketmesh_cli::{
    context::Context, outcome::Error, output, system::wait, ui::activity::Activity,
};
use pocketmesh_home::Size;
use pocketmesh_jobs::sources::remote::{self, Got};
use pocketmesh_types::{BlobId, PeerId};
use std::path::PathBuf;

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
    let got = remote::fetch(&client, &Activity::new(context, &[]), id, from).await?;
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
