//! `storage ls`.

use super::{failure::failure, locker, state::State, tally::shown};
use crate::args::Ls;
use pocketmesh_backup::{listing, paths::Kind};
use pocketmesh_cli::{
    context::Context,
    format::{local_time, quantity, table::Table},
    outcome::{Exit, Outcome},
    output,
};
use pocketmesh_storage_api::storage::StoredFile;
use pocketmesh_types::{UnixTime, size::Size};

pub async fn run(context: &Context, args: Ls) -> Outcome {
    let path = args.path.unwrap_or_default();
    let mut gap = None;
    let mut found = if args.versions {
        locker::refresh_if_read_only(context).await?;
        listing::versions(&context.client(), &path)
            .await
            .map_err(failure)?
    } else {
        let state = State::find(context, &path, args.recursive, &args.when).await?;
        gap = state.gap;
        state.found
    };
    found
        .files
        .retain(|it| Some(&it.path) != found.folder.as_ref() || it.problem.is_some());
    if context.json {
        output::json(&found.files)?;
    } else if found.view.snapshot.is_some() {
        output::text(of_snapshot(&found.files))?;
    } else if found.files.is_empty() {
        let program = &context.program;
        context.note(format!(
            "nothing is here: `{program} storage put FILE` stores a file"
        ));
    } else {
        output::text(of_storage(&found.files, args.versions))?;
    }
    if let Some(gap) = gap {
        output::note(format!("left out: {gap}"));
        return Ok(Exit::Partial);
    }
    Ok(Exit::Complete)
}

fn of_storage(files: &[StoredFile], versions: bool) -> String {
    // Two versions may be of the same second.
    let time = |at: UnixTime| {
        if versions {
            format!("{}.{:03}", quantity::utc(at), at.0 % 1000)
        } else {
            quantity::utc(at)
        }
    };
    let mut table = Table::new(&[">size", "stored (UTC)", "path"]);
    for file in files {
        if let Some(at) = file.removed {
            table.row(["removed".into(), time(at), shown(&file.path)]);
        }
        table.row([
            size(file),
            file.stored.map(time).unwrap_or_default(),
            shown(&file.path),
        ]);
    }
    table.to_string()
}

fn of_snapshot(files: &[StoredFile]) -> String {
    let mut table = Table::new(&[">size", "modified (local time)", "path"]);
    for file in files {
        let seconds = file.modified.and_then(|it| u64::try_from(it.0).ok());
        let time = seconds.map(|it| local_time::shown(UnixTime(it.saturating_mul(1000))));
        table.row([size(file), time.unwrap_or_default(), shown(&file.path)]);
    }
    table.to_string()
}

fn size(file: &StoredFile) -> String {
    match Kind::of(file) {
        _ if file.is_lost => "LOST".into(),
        _ if file.problem.is_some() => "UNREAD".into(),
        Kind::File => Size(file.len).to_string(),
        Kind::Link => "link".into(),
        Kind::Folder => "folder".into(),
    }
}
