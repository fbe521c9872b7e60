//! `storage get`: the target, the progress and the report of a fetch.

use super::{failure::failure, locker, snapshots, state::State, sync, tally};
use crate::args::{Get, Retrieval};
use pocketmesh_api::transfer::Wait;
use pocketmesh_backup::{Report, download::Downloads, get::Fetcher, listing::Found, paths};
use pocketmesh_cli::{
    context::Context,
    format::progress,
    outcome::{Error, Exit, Outcome},
    output,
    ui::activity::Activity,
};
use pocketmesh_storage_api::{
    snapshot::{PIN_SNAPSHOTS, UNPIN_SNAPSHOTS},
    storage::StorageTransfers,
};
use std::{
    collections::{BTreeSet, HashSet},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Until then, a keeper that has sent nothing may only be hard to dial over a slow line.
const DIALLING: Duration = Duration::from_secs(15);

pub async fn run(context: &Context, args: &Get) -> Outcome {
    if args
        .when
        .snapshot
        .as_deref()
        .and_then(snapshots::time_of)
        .is_some()
    {
        locker::refresh_if_read_only(context).await?;
        let all = snapshots::all(context).await?;
        let tops = snapshots::tops_below(&all, paths::typed(&args.path));
        if tops.len() > 1 {
            return get_several(context, args, &tops).await;
        }
    }
    get_one(context, args).await
}

/// Fetches one snapshot of each backup below the path, to its place in the target.
async fn get_several(context: &Context, args: &Get, tops: &BTreeSet<&str>) -> Outcome {
    let target = target(args, true)?;
    let above = paths::folder(paths::typed(&args.path));
    let mut total = Report::default();
    // Nothing is written unless each backup has a snapshot of that time.
    let mut parts = Vec::<(PathBuf, State)>::new();
    for &top in tops {
        if let Some(inside) = paths::local(&top[above.len()..]) {
            let state = State::find(context, top, true, &args.when).await?;
            // No folder is ever a mixture of two snapshots.
            let has_top = |other: &&State| {
                let mut files = other.found.files.iter();
                files.any(|file| paths::folder(&file.path) == paths::folder(top))
            };
            match parts.iter().map(|part| &part.1).find(has_top) {
                Some(outer) => total.problems.extend(lacking(outer, &state)),
                None => parts.push((inside, state)),
            }
        } else {
            total
                .problems
                .push(format!("{top}: no folder can have this name"));
        }
    }
    for (inside, state) in parts {
        let report = fetch(context, &state.found, &target.join(inside), args.how).await?;
        total.warnings.extend(state.substitutes(context).await?);
        total.notes.extend(report.notes);
        total.links += report.links;
        total.files += report.files;
        total.bytes += report.bytes;
        total.unchanged += report.unchanged;
        total.replaced += report.replaced;
        total.problems.extend(report.problems);
        total.warnings.extend(report.warnings);
    }
    conclude(context, &total, &target)
}

/// A problem if the snapshot of an outer folder lacks files of the one that is meant for an inner.
fn lacking(outer: &State, inner: &State) -> Option<String> {
    let files = outer.found.files.iter();
    let versions = HashSet::<_>::from_iter(files.map(|file| (&file.path, &file.etag)));
    let files = inner.found.files.iter();
    let lacking = files.filter(|file| !versions.contains(&(&file.path, &file.etag)));
    let files = paths::some(lacking.map(|file| &*file.path))?;
    Some(format!(
        "{files} that only the backup of an inner folder has in that version; fetch that folder \
         with --snapshot {}",
        inner.snapshot.as_ref()?.id
    ))
}

async fn get_one(context: &Context, args: &Get) -> Outcome {
    let state = State::to_fetch(context, &args.path, &args.when).await?;
    let mut warnings = state.holds(context, &args.path).await?;
    warnings.extend(state.substitutes(context).await?);
    let found = &state.found;
    let log = found
        .missing_log(&context.client())
        .await
        .map_err(failure)?
        .map(|log| {
            let remedy = log
                .problem
                .map_or("fetch their folder", |_| "the backup lacks it");
            format!(
                "{} has the latest changes of this database; {remedy}",
                log.path
            )
        });
    if found.folder.is_none() && args.target.as_ref().is_some_and(|it| *it == *"-") {
        tally::warn(warnings);
        if let Some(log) = log {
            return Err(sync::partial(log));
        }
        if let Some(problem) = state.problems.first() {
            return Err(sync::partial(format!("the storage lacks {problem}")));
        }
        return pinned(context, found, print(context, found, args.how)).await;
    }
    let target = target(args, found.folder.is_some())?;
    let mut report = fetch(context, found, &target, args.how).await?;
    report.snapshot = state.snapshot;
    report.problems.splice(..0, state.gap.or(log));
    report.problems.extend(state.problems);
    report.warnings.extend(warnings);
    conclude(context, &report, &target)
}

fn conclude(context: &Context, report: &Report, target: &Path) -> Outcome {
    tally::warn(&report.warnings);
    let line = tally::line(report, &format!("fetched to {}", target.display()));
    tally::conclude(context, report, line)
}

fn target(args: &Get, is_folder: bool) -> Result<PathBuf, Error> {
    let name = args
        .path
        .rsplit('/')
        .find(|name| !name.is_empty())
        .map(paths::typed);
    let name = name.and_then(paths::local).filter(|name| *name != *"");
    let target = match (args.target.clone(), name, is_folder) {
        (Some(target), Some(name), false)
            if target.is_dir() || target.to_string_lossy().ends_with('/') =>
        {
            target.join(name)
        }
        (Some(target), ..) if target != *"-" => target,
        (None, Some(name), _) => name,
        _ => return Err(Error::usage("name the folder or the file to write to")),
    };
    Ok(target)
}

async fn print(context: &Context, found: &Found, how: Retrieval) -> Outcome {
    let file = &found.files[0];
    if let Some(why) = &file.problem {
        return Err(sync::partial(format!(
            "the backup could not read {} ({why})",
            file.path
        )));
    }
    let client = context.client();
    let downloads = Downloads::new(&client, how.timeout).await?;
    let mut download = downloads.start(&found.view, [(file, 0)]);
    let mut sink = output::Sink::stdout();
    while let Some(chunk) = download.chunk(u64::MAX).await.map_err(failure)? {
        sink.write(&chunk)?;
    }
    sink.finish().map(|()| Exit::Complete)
}

/// Keeps the snapshots with these files from being pruned, until `work` has ended. After an
/// interruption they stay protected, since the command will be repeated.
async fn pinned<T>(
    context: &Context,
    found: &Found,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let mut ids = Vec::from_iter(found.view.snapshot.clone());
    if let Some(file) = found.files.iter().find(|it| it.is_only_backed_up) {
        let path = found.folder.as_ref().unwrap_or(&file.path);
        let all = snapshots::all(context).await?.into_iter();
        ids.extend(
            all.filter(|it| path.starts_with(&it.path) || it.path.starts_with(path))
                .map(|it| it.id),
        );
    }
    if ids.is_empty() {
        return work.await;
    }
    context.client().call(PIN_SNAPSHOTS, &ids).await?;
    let done = work.await?;
    // If the daemon has stopped, it has forgotten them.
    let _ = context.client().call(UNPIN_SNAPSHOTS, &ids).await;
    Ok(done)
}

pub(super) async fn fetch(
    context: &Context,
    found: &Found,
    target: &Path,
    how: Retrieval,
) -> Result<Report, Error> {
    pinned(context, found, write(context, found, target, how)).await
}

async fn write(
    context: &Context,
    found: &Found,
    target: &Path,
    how: Retrieval,
) -> Result<Report, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("fetching");
    let client = &context.client();
    let downloads = Downloads::new(client, how.timeout).await?;
    let fetcher = Fetcher::new(&downloads, found, target, how.force);
    let total = found.files.iter().map(|file| file.len).sum();
    let began = Instant::now();
    let describe = |now: StorageTransfers| {
        let done = fetcher.done().max(downloads.received(&now));
        let mut transfer = sync::rescaled(now.download, done, total);
        let silent = Vec::from_iter(now.silent.iter().map(|it| it.short().to_string()));
        let silence = transfer.wait.take_if(|it| *it == Wait::SilentPeer);
        let whom = if began.elapsed() < DIALLING {
            "keepers"
        } else {
            "silent keepers"
        };
        let wait = silence.map(|_| format!(" (waiting for {whom}: {})", silent.join(", ")));
        format!(
            "fetching: {}{}",
            progress::line(&transfer),
            wait.unwrap_or_default()
        )
    };
    let report = sync::showing(client, &activity, describe, fetcher.run()).await;
    let report = report.map_err(|it| failure(it).advise("the same command then continues"))?;
    let is_only_file = found.folder.is_none() && found.view.snapshot.is_none();
    let has_failed = is_only_file && report.files + report.unchanged == 0;
    match report.problems.first().filter(|_| has_failed) {
        Some(problem) => Err(Error::failed(problem)),
        None => Ok(report),
    }
}
