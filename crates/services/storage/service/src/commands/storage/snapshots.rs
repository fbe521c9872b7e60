//! `storage snapshots`: lists, compares, releases, keeps and deletes the runs of backups.

use super::{
    failure::failure,
    locker, sync,
    tally::{self, shown},
};
use crate::args::{Patience, SnapshotAction, Snapshots};
use pocketmesh_backup::{
    listing::covers,
    paths,
    series::{self, Choice},
};
use pocketmesh_cli::{
    context::Context,
    format::{
        local_time,
        quantity::{count, grouped},
        table::Table,
        terminal::one_line,
    },
    outcome::{Error, Exit, Outcome},
    output,
    ui::{question, report::report},
};
use pocketmesh_storage_api::{
    snapshot::{
        ACCEPT_SNAPSHOTS, COMPARE_SNAPSHOTS, CompareSnapshots, FORGET_SNAPSHOTS, KEEP_SNAPSHOTS,
        LIST_READABLE_SNAPSHOTS, LIST_SNAPSHOTS, Snapshot, SnapshotChange, SnapshotDifference,
    },
    storage::ROWS_MAX,
};
use pocketmesh_types::{UnixTime, size::Size};
use serde_json::json;
use std::collections::BTreeSet;

const LISTED_BY: &str = "`pocketmesh storage snapshots` lists them";
/// A shorter start of an id is more likely a slip.
const ID_CHARS_MIN: usize = 4;

pub async fn run(context: &Context, args: Snapshots) -> Outcome {
    locker::refresh_if_read_only(context).await?;
    let mut all = readable(context).await?;
    match args.action {
        None => {
            all.retain(|it| args.pruned || it.pruned.is_none());
            list(context, &all, &args.path.unwrap_or_default())
        }
        Some(SnapshotAction::Keep { ids }) => keep(context, &all, &ids).await,
        Some(SnapshotAction::Diff { from, to }) => diff(context, &all, &from, to.as_deref()).await,
        Some(SnapshotAction::Accept { ids }) => accept(context, &all, &ids).await,
        Some(SnapshotAction::Forget { ids, yes }) => forget(context, &all, &ids, yes).await,
    }
}

pub async fn all(context: &Context) -> Result<Vec<Snapshot>, Error> {
    Ok(context.client().call(LIST_SNAPSHOTS, ()).await?)
}

/// The pruned ones are among them.
pub async fn readable(context: &Context) -> Result<Vec<Snapshot>, Error> {
    Ok(context.client().call(LIST_READABLE_SNAPSHOTS, ()).await?)
}

pub fn title(snapshot: &Snapshot) -> String {
    let Snapshot {
        id,
        source,
        device,
        time,
        ..
    } = snapshot;
    format!(
        "snapshot {id} of {source} on {}, {}",
        device.short(),
        local_time::shown(*time)
    )
}

fn by_id<'a>(all: &'a [Snapshot], start: &str) -> Result<&'a Snapshot, Error> {
    let is_meant = |it: &&Snapshot| start.len() >= ID_CHARS_MIN && it.id.starts_with(start);
    match Vec::from_iter(all.iter().filter(is_meant))[..] {
        [only] => Ok(only),
        [] => Err(Error::usage(format!(
            "no snapshot has the id {start}: {LISTED_BY}, and with --pruned those of the last 7 days too"
        ))),
        _ => Err(Error::usage(format!(
            "several ids begin with {start}: write the whole one"
        ))),
    }
}

fn is_below(snapshot: &Snapshot, path: &str) -> bool {
    snapshot.path.starts_with(&paths::folder(path))
}

/// The time that `--snapshot` names, unless it names an id.
pub fn time_of(name: &str) -> Option<UnixTime> {
    match name {
        "latest" => Some(UnixTime(u64::MAX)),
        _ => local_time::end_of(name),
    }
}

/// The paths of the backups below `path`. There are none if one backup has all of it.
pub fn tops_below<'a>(all: &'a [Snapshot], path: &str) -> BTreeSet<&'a str> {
    if series::newest(all).any(|it| covers(it, path)) {
        return BTreeSet::new();
    }
    let below = series::newest(all).filter(|it| is_below(it, path));
    below.map(|it| &*it.path).collect()
}

/// `name` is an id, `latest`, or a local time. The last two choose among the snapshots of `path`.
pub async fn choose<'a>(
    context: &Context,
    all: &'a [Snapshot],
    name: &str,
    path: &str,
) -> Result<&'a Snapshot, Error> {
    let Some(until) = time_of(name) else {
        let advice = "or write latest, tuesday, 3d or '2030-01-31 18:00'";
        return by_id(all, name).map_err(|error| error.advise(advice));
    };
    let tops = tops_below(all, path);
    if tops.len() > 1 {
        let tops = Vec::from_iter(tops).join(", ");
        return Err(Error::usage(format!(
            "several folders have snapshots ({tops}): name one of them, or an id"
        )));
    }
    let top = tops.first().unwrap_or(&path);
    let meant = Vec::from_iter(all.iter().filter(|it| covers(it, top)));
    let listed = meant.iter().filter(|it| it.pruned.is_none());
    let Some(oldest) = listed.map(|it| it.time).min() else {
        let message = format!("no snapshot has /{path}: {LISTED_BY}");
        return Err(Error::usage(message).with_unknown_name(name));
    };
    let writer = locker::own(context).await?.writer;
    match series::choose(&context.client(), all, top, until, writer)
        .await
        .map_err(failure)?
    {
        Choice::One(chosen) => Ok(chosen),
        Choice::Doubt(choices) => {
            for it in choices {
                let held = if it.hold.is_some() { ", held" } else { "" };
                output::note(one_line(&format!(
                    "{}: {}{held}",
                    title(it),
                    count(it.files, "file")
                )));
            }
            Err(Error::usage(format!(
                "--snapshot {name} may mean any of these for /{top}: fetch that folder by itself, with one of their ids"
            )))
        }
        Choice::None => Err(Error::usage(format!(
            "the oldest snapshot of /{path} is of {}: name a later time",
            local_time::shown(oldest)
        ))),
    }
}

/// The newest snapshot may be of after an accident, or of a device that had old files.
pub fn name_alternatives(context: &Context, all: &[Snapshot], chosen: &Snapshot, path: &str) {
    for series in all.chunk_by(Snapshot::has_series_of) {
        let mut earlier = series
            .iter()
            .filter(|it| it.order < chosen.order && it.pruned.is_none());
        if series[0].has_series_of(chosen) {
            tally::warn(earlier.clone().filter_map(|it| hold(context, it)));
        }
        let is_other = |it: &&Snapshot| !it.has_series_of(chosen) || it.device != chosen.device;
        if let Some(other) = earlier.rfind(is_other).filter(|it| covers(it, path)) {
            context.note(one_line(&format!(
                "another backup has this path too: {}",
                title(other)
            )));
        }
    }
}

fn list(context: &Context, all: &[Snapshot], name: &str) -> Outcome {
    let path = paths::typed(name);
    let is_meant = |it: &&Snapshot| {
        covers(it, path) || is_below(it, path) || it.source == name.trim_end_matches('/')
    };
    let meant = Vec::from_iter(all.iter().filter(is_meant).cloned());
    let program = &context.program;
    if context.json {
        output::json(&meant)?;
        // Scripts rely on the empty list, so here even `ls` stays a path.
        if meant.is_empty() && !all.is_empty() {
            context.note(format!("no snapshot has /{path}: {LISTED_BY}"));
        }
    } else if all.is_empty() {
        context.note(format!(
            "there are no snapshots: `{program} storage backup FOLDER` makes one, and so does each \
             run of a schedule"
        ));
    } else if meant.is_empty() {
        return Err(Error::usage(format!(
            "no snapshot has /{path}: {LISTED_BY}"
        )));
    } else {
        let sections = meant.chunk_by(Snapshot::has_series_of).map(section);
        output::text(Vec::from_iter(sections).join("\n"))?;
        context.note(format!(
            "\n`{program} storage get PATH NEW_FOLDER --snapshot ID` fetches one"
        ));
        tally::warn(meant.iter().filter_map(|it| hold(context, it)));
    }
    Ok(Exit::Complete)
}

fn section(series: &[Snapshot]) -> String {
    let mut table = Table::new(&["id", "local time", ">files", ">size", "changes"]);
    for snapshot in series {
        table.row([
            snapshot.id.clone(),
            local_time::shown(snapshot.time),
            grouped(snapshot.files),
            Size(snapshot.bytes).to_string(),
            remarks(snapshot, &series[series.len() - 1]),
        ]);
    }
    let Snapshot {
        source,
        device,
        path,
        keep,
        ..
    } = &series[series.len() - 1];
    let head = format!("/{path} from {source} on {}; --keep {keep}", device.short());
    format!("{}\n{table}", shown(&head))
}

fn remarks(snapshot: &Snapshot, newest: &Snapshot) -> String {
    let counts = [
        (snapshot.added, "added"),
        (snapshot.replaced, "changed"),
        (snapshot.vanished, "gone"),
        (snapshot.unread, "UNREAD"),
    ];
    let states = [
        (snapshot.hold.is_some(), "HELD"),
        (snapshot.is_kept, "kept"),
        (snapshot.pruned.is_some(), "pruned"),
        (snapshot.is_damaged, "DAMAGED"),
        (snapshot.is_pending, "not sent yet"),
    ];
    let counts = counts.into_iter().filter(|&(count, _)| count > 0);
    let mut remarks =
        Vec::from_iter(counts.map(|(count, fate)| format!("{} {fate}", grouped(count))));
    remarks.extend(states.into_iter().filter(|it| it.0).map(|it| it.1.into()));
    if snapshot.device != newest.device {
        remarks.push(format!("on {}", snapshot.device.short()));
    }
    remarks.join(", ")
}

fn hold(context: &Context, snapshot: &Snapshot) -> Option<String> {
    let (id, program) = (&snapshot.id, &context.program);
    Some(format!(
        "snapshot {id} is held, because after it {}: see `{program} storage snapshots diff {id}`, \
         fetch what you miss with `get --snapshot {id}`, and then run `snapshots accept {id}`",
        snapshot.hold.as_ref()?
    ))
}

/// A sentence for each held snapshot among some.
pub async fn holds(
    context: &Context,
    is_meant: impl Fn(&Snapshot) -> bool,
) -> Result<Vec<String>, Error> {
    let all = all(context).await?;
    let meant = all.iter().filter(|it| is_meant(it));
    Ok(meant.filter_map(|it| hold(context, it)).collect())
}

async fn diff(context: &Context, all: &[Snapshot], from: &str, to: Option<&str>) -> Outcome {
    let from = choose(context, all, from, "").await?;
    let to = match to {
        Some(name) if name != "latest" => choose(context, all, name, &from.path).await?,
        _ => all
            .iter()
            .rfind(|it| it.has_series_of(from) && it.pruned.is_none())
            .unwrap_or(from),
    };
    context.note(one_line(&format!("from {}", title(from))));
    context.note(one_line(&format!("to {}", title(to))));
    let mut rows = Vec::<SnapshotDifference>::new();
    loop {
        let request = CompareSnapshots {
            from: from.id.clone(),
            to: to.id.clone(),
            after: rows.last().map(|it| it.path.clone()).unwrap_or_default(),
        };
        let page = context.client().call(COMPARE_SNAPSHOTS, &request).await?;
        let is_last = page.len() < ROWS_MAX;
        rows.extend(page);
        if is_last {
            break;
        }
    }
    if !context.json {
        output::text(String::from_iter(rows.iter().map(diff_line)))?;
    }
    report(context, json!(rows), count(rows.len() as u64, "difference"))
}

fn diff_line(row: &SnapshotDifference) -> String {
    let change = match row.change {
        SnapshotChange::Added => "added",
        SnapshotChange::Removed => "removed",
        SnapshotChange::Changed => "changed",
        SnapshotChange::Metadata => "metadata",
        SnapshotChange::Unread => "unread",
    };
    format!("{change:10}{}\n", shown(&row.path))
}

fn named<'a>(all: &'a [Snapshot], ids: &[String]) -> Result<Vec<&'a Snapshot>, Error> {
    let found = ids.iter().map(|id| by_id(all, id).map(|it| &it.id));
    let ids: BTreeSet<_> = found.collect::<Result<_, _>>()?;
    Ok(all.iter().filter(|it| ids.contains(&it.id)).collect())
}

async fn accept(context: &Context, all: &[Snapshot], ids: &[String]) -> Outcome {
    let meant = if ids.is_empty() {
        all.iter().collect()
    } else {
        named(all, ids)?
    };
    let held = Vec::from_iter(meant.into_iter().filter(|it| it.hold.is_some()));
    for snapshot in &held {
        context.note(one_line(&title(snapshot)));
    }
    let is_unnamed = ids.is_empty();
    let ids = Vec::from_iter(held.iter().map(|it| it.id.clone()));
    if is_unnamed && ids.len() > 1 {
        return Err(Error::usage(format!(
            "several snapshots are held ({}): name those that you accept",
            ids.join(", ")
        )));
    }
    context.client().call(ACCEPT_SNAPSHOTS, &ids).await?;
    let note = format!("{} no longer held", count(ids.len() as u64, "snapshot"));
    report(context, json!({ "accepted": ids }), note)
}

async fn keep(context: &Context, all: &[Snapshot], ids: &[String]) -> Outcome {
    locker::require_writer(context).await?;
    let ids = Vec::from_iter(named(all, ids)?.into_iter().map(|it| it.id.clone()));
    context.client().call(KEEP_SNAPSHOTS, &ids).await?;
    sync::until_sent(context, Patience::default()).await?;
    let snapshots = count(ids.len() as u64, "snapshot");
    let note = format!(
        "{snapshots} kept until `{} storage snapshots forget ID`",
        context.program
    );
    report(context, json!({ "kept": ids }), note)
}

async fn forget(context: &Context, all: &[Snapshot], ids: &[String], yes: bool) -> Outcome {
    locker::require_writer(context).await?;
    let meant = named(all, ids)?;
    for snapshot in &meant {
        context.note(one_line(&format!(
            "{}: {}",
            title(snapshot),
            count(snapshot.files, "file")
        )));
    }
    let snapshots = count(meant.len() as u64, "snapshot");
    question::confirm(&format!("permanently delete {snapshots}?"), yes)?;
    let ids = Vec::from_iter(meant.iter().map(|it| it.id.clone()));
    context.client().call(FORGET_SNAPSHOTS, &ids).await?;
    sync::until_sent(context, Patience::default()).await?;
    let note = format!("{snapshots} deleted; room that nothing else uses is free in 7 days");
    report(context, json!({ "forgotten": ids }), note)
}
