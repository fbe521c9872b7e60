//! `blob`: stores, lists and fetches blobs.

mod bar;
mod get;
mod target;

use crate::cli::Blob;
use bar::Bar;
use pocketmesh_api::{
    Client, CollectBlobs, CollectedBlobs, HeldBlob, HeldBlobs,
    held::{COLLECT_BLOBS, DESCRIBE_BLOB, KEEP_BLOB, LIST_BLOBS, RELEASE_BLOB},
    reason,
    status::GET_STATUS,
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, table::Table, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
};
use pocketmesh_home::Size;
use pocketmesh_jobs::sources::{Source, checks};
use pocketmesh_text::Limit;
use pocketmesh_types::BlobId;
use pocketmesh_types::limits::SHARED_FILE_BYTES_MAX;
use serde::Serialize;
use std::path::{Path, PathBuf};

const BLOB: Limit = Limit {
    bytes: SHARED_FILE_BYTES_MAX,
    of: "a blob",
    remedy: "cut it into several files, for example with `split -b 1G`",
};

/// A file that was stored as a blob.
#[derive(Debug, Serialize)]
struct Added {
    path: PathBuf,
    #[serde(flatten)]
    blob: HeldBlob,
}

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Blob) -> Outcome {
    let client = context.client();
    match command {
        Blob::Add { files, no_keep } => add(context, files, !no_keep).await?,
        Blob::Get { id, output, from } => {
            get::run(context, find(&client, &id).await?, output, from).await?
        }
        Blob::Ls => list(context, &client.call(LIST_BLOBS, ()).await?)?,
        Blob::Stat { id } => show(
            context,
            &client
                .call(DESCRIBE_BLOB, find(&client, &id).await?)
                .await?,
        )?,
        Blob::Pin { id } => show(
            context,
            &client.call(KEEP_BLOB, find(&client, &id).await?).await?,
        )?,
        Blob::Unpin { id } => show(
            context,
            &client.call(RELEASE_BLOB, find(&client, &id).await?).await?,
        )?,
        Blob::Gc { check } => {
            let freed = client.call(COLLECT_BLOBS, &CollectBlobs { check }).await?;
            collected(context, &freed)?;
            if check {
                for finding in client.call(GET_STATUS, ()).await?.damage {
                    context.note(reason::line(&finding));
                }
            }
        }
    }
    Ok(Exit::Complete)
}

/// The blob with this hash, or else the only one here whose hash begins with these digits.
async fn find(client: &Client, digits: &str) -> Result<BlobId, Error> {
    if let Ok(id) = digits.parse() {
        return Ok(id);
    }
    let mut blobs = client.call(LIST_BLOBS, ()).await?.blobs;
    blobs.retain(|blob| blob.id.to_string().starts_with(digits));
    match &blobs[..] {
        [blob] => Ok(blob.id),
        [] => Err(Error::usage(format!(
            "no blob here starts with {digits}: other peers can be asked only for a whole hash"
        ))),
        _ => Err(Error::usage(format!(
            "more than one blob starts with {digits}: give more digits"
        ))),
    }
}

async fn add(context: &Context, files: Vec<PathBuf>, keep: bool) -> Result<(), Error> {
    let client = context.client();
    for path in &files {
        let source = source_of(path)?;
        source.check_len(BLOB)?;
        checks::check_room(&client, [source].into_iter()).await?;
    }
    let mut all = Vec::with_capacity(files.len());
    for path in files {
        let source = source_of(&path)?;
        let bar = Bar::new(context, "stored", source.len().unwrap_or(0));
        let stored = source.put(&client, bar.bytes(), BLOB).await?;
        drop(bar);
        let blob = if keep {
            client.call(KEEP_BLOB, stored.id).await?
        } else {
            client.call(DESCRIBE_BLOB, stored.id).await?
        };
        if !context.json {
            output::text(format!(
                "{}  {}  {}",
                blob.id,
                Size(blob.len),
                one_line(&path.to_string_lossy())
            ))?;
        }
        all.push(Added { path, blob });
    }
    if context.json {
        output::json(&all)
    } else {
        Ok(())
    }
}

fn source_of(path: &Path) -> Result<Source, Error> {
    if path.is_dir() {
        return Err(Error::usage(format!(
            "{} is a folder: name the files in it instead",
            path.display()
        )));
    }
    Ok(if path == Path::new("-") {
        Source::Stdin
    } else {
        Source::File(path.to_owned())
    })
}

fn list(context: &Context, held: &HeldBlobs) -> Result<(), Error> {
    if context.json {
        return output::json(held);
    }
    let mut table = Table::new(&["blob", ">size", ">stored", "use"]);
    // The blobs that matter come last, where they do not scroll away.
    let mut blobs: Vec<_> = held.blobs.iter().collect();
    blobs.sort_by_key(|blob| (blob.kept, blob.pinned, &blob.role));
    for blob in blobs {
        let stored = if blob.held == blob.len {
            "all".into()
        } else {
            stored_share(blob)
        };
        table.row([
            blob.id.to_string(),
            Size(blob.len).to_string(),
            stored,
            status(blob),
        ]);
    }
    let sent: u64 = held.sent.iter().map(|one| one.bytes).sum();
    output::page(format!(
        "{table}{} of {} used, {} of it pinned; {} sent to {} since the daemon started",
        Size(held.used),
        Size(held.quota),
        Size(held.pinned),
        Size(sent),
        quantity::count(held.sent.len() as u64, "peer"),
    ))
}

fn show(context: &Context, blob: &HeldBlob) -> Result<(), Error> {
    if context.json {
        return output::json(blob);
    }
    let stored = if blob.held == blob.len {
        "all of it".into()
    } else {
        stored_share(blob)
    };
    let status = status(blob);
    output::text(format!(
        "blob    {}\nsize    {} ({} bytes)\nstored  {stored}\nstatus  {status}\n",
        blob.id,
        Size(blob.len),
        quantity::grouped(blob.len)
    ))
}

fn collected(context: &Context, collected: &CollectedBlobs) -> Result<(), Error> {
    if context.json {
        return output::json(collected);
    }
    let mut text = format!(
        "removed {} and {}: {} freed\n",
        quantity::count(collected.blobs, "blob"),
        quantity::count(collected.partial, "partial blob"),
        Size(collected.bytes)
    );
    if collected.good > 0 || !collected.damaged.is_empty() {
        text += &format!(
            "{} checked and intact\n",
            quantity::count(collected.good, "blob")
        );
    }
    for id in &collected.damaged {
        text += &format!("damaged and moved aside: {id}\n");
    }
    output::text(text)
}

fn stored_share(blob: &HeldBlob) -> String {
    quantity::percent(blob.held as f64 / blob.len.max(1) as f64)
}

/// What a blob is, and why it is still here.
fn status(blob: &HeldBlob) -> String {
    let why = match blob {
        HeldBlob { kept: true, .. } => "kept",
        HeldBlob { pinned: true, .. } => "needed by a job",
        _ => "cached until space is needed",
    };
    match &blob.role {
        Some(role) => format!("{}; {why}", one_line(role)),
        None => why.into(),
    }
}
