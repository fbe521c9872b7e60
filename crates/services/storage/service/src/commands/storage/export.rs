//! `storage export`: copies the encrypted blocks to a folder. specs/protocol/storage.md §2.

use super::{failure::failure, locker, sync};
use futures::TryStreamExt;
use pocketmesh_backup::{download::Downloads, is_block_file};
use pocketmesh_cli::{
    context::Context,
    format::progress,
    outcome::{Error, Exit, Outcome},
    output,
    ui::{activity::Activity, report::report},
};
use pocketmesh_storage_api::storage::{EXPORT_STORAGE, Exported, StorageTransfers};
use pocketmesh_types::{Hash, size::Size};
use serde_json::json;
use std::{
    cell::Cell,
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

/// It goes with the data, so that an export needs neither a mesh nor this program.
const READER: &str = include_str!("../../../../engine/read_export.py");

pub async fn run(context: &Context, dir: &Path) -> Outcome {
    let unwritable = |error: io::Error| {
        Error::failed(format!(
            "cannot write to {}: {error}; mend that, and the same command continues",
            dir.display()
        ))
    };
    let is_ours = |name: &str| {
        matches!(name, "papers" | "read_export.py" | ".part" | "lost+found")
            || name.parse::<Hash>().is_ok()
    };
    if fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .any(|it| !is_ours(&it.file_name().to_string_lossy()))
    {
        return Err(Error::usage(format!(
            "{} has other files: name a new folder",
            dir.display()
        )));
    }
    let client = context.client();
    let own = locker::own(context).await?;
    let files: Vec<_> = client.call(EXPORT_STORAGE, ()).await?.try_collect().await?;
    let len = |file: &Exported| {
        if let Exported::Block(block) = file {
            block.len
        } else {
            0
        }
    };
    let bytes = files.iter().map(len).sum();
    fs::create_dir_all(dir)
        .and_then(|()| write(dir, "read_export.py", READER.as_bytes()))
        .map_err(unwritable)?;
    let activity = Activity::new(context, &[]);
    activity.show("exporting");
    let downloads = Downloads::new(&client, None).await?;
    let done = Cell::new(0);
    let copy = async {
        for file in &files {
            match file {
                Exported::Papers(papers) => write(dir, "papers", papers).map_err(unwritable)?,
                Exported::Block(block) if has_block(dir, block.hash) => {}
                Exported::Block(block) => {
                    let bytes = downloads.block(&client, block).await.map_err(failure)?;
                    write(dir, &block.hash.to_string(), &bytes).map_err(unwritable)?;
                }
            }
            done.set(done.get() + len(file));
        }
        Ok::<_, Error>(())
    };
    let describe = |now: StorageTransfers| {
        let done = done.get().max(downloads.received(&now));
        let transfer = sync::rescaled(now.download, done, bytes);
        format!("exporting: {}", progress::line(&transfer))
    };
    sync::showing(&client, &activity, describe, copy).await?;
    drop(activity);
    let note = format!(
        "{} exported; {} turns them into files, with the words",
        Size(bytes),
        dir.join("read_export.py").display()
    );
    let exit = report(
        context,
        json!({ "bytes": bytes, "left_out_bytes": own.waiting_bytes }),
        note,
    )?;
    if own.waiting_bytes == 0 {
        return Ok(exit);
    }
    output::note(
        "left out: what the keepers do not have yet; run `storage sync`, and export again",
    );
    Ok(Exit::Partial)
}

/// Compares contents: a damaged file keeps its length.
fn has_block(dir: &Path, name: Hash) -> bool {
    fs::read(dir.join(name.to_string())).is_ok_and(|file| is_block_file(name, &file))
}

fn write(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let part = dir.join(".part");
    let mut file = File::create(&part)?;
    file.write_all(bytes)?;
    file.sync_data()?;
    fs::rename(part, dir.join(name))?;
    File::open(dir)?.sync_all()
}
