//! `storage schedule` and `storage unschedule`: backups that the daemon runs.
//! specs/protocol/backups.md §7.

use super::{backup, put};
use crate::{
    cli::storage::{self as cli, Put, ScheduleArgs, Selection},
    context::Context,
    format::{
        quantity::{count, span},
        terminal::one_line,
    },
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
    ui::report::{findings, report},
};
use pocketmesh_api::{
    ClientError,
    backup::{Backup, LIST_BACKUPS, RELOAD_BACKUPS},
    reason,
};
use pocketmesh_backup::{Keep, paths, put::Mode};
use pocketmesh_node::{Schedule, Schedules};
use pocketmesh_types::{UnixTime, size::Size};
use serde_json::json;
use std::{io, path::Path, time::Duration};

const INTERVAL_MIN: Duration = Duration::from_secs(1);

pub async fn run(context: &Context, args: ScheduleArgs) -> Outcome {
    let Some((source, every)) = args.source.zip(args.every) else {
        return list(context).await;
    };
    if every < INTERVAL_MIN {
        return Err(Error::usage(
            "--every is at least 1s: write 1h, for example",
        ));
    }
    super::require_writer(context).await?;
    let put = Put {
        source,
        path: args.path,
        selection: args.selection,
        ..Put::default()
    };
    if !put.source.exists() {
        backup::before(context, args.policy.before.as_deref(), &put.source).await?;
    }
    let run = put::vet(context, &put, Mode::Backup(args.policy.keep)).await?;
    let others = Schedules::read(&context.dir).valid;
    let replaced = others.iter().find(|it| it.path == run.top());
    let former = replaced.and_then(|it| it.keep().parse::<Keep>().ok());
    let keep = args.policy.keep.or(former).unwrap_or(run.keep());
    let mut options = options(&put.selection)?;
    options.push(format!("--keep={keep}"));
    options.extend(args.policy.before.map(|it| format!("--before={it}")));
    let schedule = Schedule {
        path: run.top().into(),
        source: absolute(&put.source)?,
        options,
        every,
        on_alert: args.on_alert,
        created: UnixTime(wait::since(UnixTime(0)).as_millis() as u64),
    };
    let Schedule { source, path, .. } = &schedule;
    if let Some(other) = replaced.filter(|it| it.source != *source) {
        return Err(Error::usage(format!(
            "{} is already backed up as /{path}: name another path, or `storage unschedule` it",
            other.source
        )));
    }
    schedule.save(&context.dir).map_err(unwritable)?;
    context.client().call(RELOAD_BACKUPS, ()).await?;
    if let Some(old) = replaced {
        name_changes(context, old, &schedule);
    }
    let (files, bytes) = run.size();
    let note = format!(
        "the daemon stores {source} ({}) as /{path} now, and then every {}; `{} storage schedule` \
         shows how it goes",
        contents(files, bytes),
        span(every),
        context.program
    );
    report(
        context,
        json!({ "source": source, "path": path, "files": files, "bytes": bytes, "keep": keep }),
        one_line(&note),
    )
}

/// `name` is a source, or else a stored path.
pub async fn remove(context: &Context, name: &Path) -> Outcome {
    let source = absolute(name)?;
    let name = name.to_string_lossy();
    let path = paths::folder(paths::typed(&name));
    let mut meant = Schedules::read(&context.dir).valid;
    if meant.iter().any(|it| it.source == source) {
        meant.retain(|it| it.source == source);
    } else {
        meant.retain(|it| paths::folder(&it.path) == path);
    }
    if meant.is_empty() {
        let program = &context.program;
        return Err(Error::usage(format!(
            "{name} has no schedule: `{program} storage schedule` lists them"
        )));
    }
    for schedule in &meant {
        schedule.withdraw(&context.dir).map_err(unwritable)?;
    }
    match context.client().call(RELOAD_BACKUPS, ()).await {
        Ok(()) | Err(ClientError::NoDaemon(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let ended = count(meant.len() as u64, "schedule");
    report(
        context,
        json!({ "removed": meant.len() }),
        format!("{ended} ended; the stored files and the snapshots stay"),
    )
}

/// The arguments with which `storage backup` makes the same selection, from any folder.
fn options(selection: &Selection) -> Result<Vec<String>, Error> {
    let Selection {
        delete,
        exclude,
        exclude_from,
        checksum,
        ignore_room,
        yes: _,
    } = selection;
    let mut options = Vec::from_iter(exclude.iter().map(|it| format!("--exclude={it}")));
    for file in exclude_from {
        options.push(format!("--exclude-from={}", absolute(file)?));
    }
    options.extend(delete.then(|| "--delete".to_owned()));
    options.extend(checksum.then(|| "--checksum".to_owned()));
    options.extend(ignore_room.then(|| "--ignore-room".to_owned()));
    Ok(options)
}

/// Adds the options of its schedule to a run by hand. Both make snapshots of one series, and what
/// the schedule excludes may be private.
pub fn inherit(
    context: &Context,
    cli::Backup { put, policy, .. }: &mut cli::Backup,
) -> Result<(), Error> {
    let source = put::absolute(&put.source)?;
    let path = put
        .path
        .as_deref()
        .map(|it| paths::folder(paths::typed(it)));
    let is_meant = |it: &Schedule| {
        source == *it.source
            && path
                .as_ref()
                .is_none_or(|path| *path == paths::folder(&it.path))
    };
    let Some(schedule) = Schedules::read(&context.dir)
        .valid
        .into_iter()
        .find(is_meant)
    else {
        return Ok(());
    };
    let values = |flag: &'static str| {
        schedule
            .options
            .iter()
            .filter_map(move |it| it.strip_prefix(flag))
    };
    let has = |flag| values(flag).next().is_some();
    let selection = &mut put.selection;
    selection
        .exclude
        .splice(..0, values("--exclude=").map(Into::into));
    selection
        .exclude_from
        .splice(..0, values("--exclude-from=").map(Into::into));
    selection.delete |= has("--delete");
    selection.checksum |= has("--checksum");
    selection.ignore_room |= has("--ignore-room");
    policy.keep = policy.keep.or(schedule.keep().parse().ok());
    policy.before = policy
        .before
        .take()
        .or(values("--before=").next().map(Into::into));
    put.path = Some(format!("storage:/{}", schedule.path));
    context.note("this run has the options of the folder's schedule too");
    Ok(())
}

/// All that a person has chosen for a schedule, but for its interval.
fn all_options(schedule: &Schedule) -> Vec<String> {
    let alert = schedule
        .on_alert
        .iter()
        .map(|it| format!("--on-alert={it}"));
    schedule.options.iter().cloned().chain(alert).collect()
}

fn name_changes(context: &Context, old: &Schedule, new: &Schedule) {
    if old.keep() != new.keep() {
        let keep = old.keep();
        context.note(format!(
            "--keep {keep} applies for another week, so you can go back to it"
        ));
    }
    let mut dropped = all_options(old);
    dropped.retain(|it| !it.starts_with("--keep=") && !all_options(new).contains(it));
    super::tally::warn(
        dropped
            .iter()
            .map(|it| format!("the schedule no longer has {it}")),
    );
}

fn absolute(path: &Path) -> Result<String, Error> {
    let whole = put::absolute(path)?;
    let text = whole.to_str().map(String::from);
    text.ok_or_else(|| {
        Error::usage(format!(
            "{} is not UTF-8: name a link to it",
            whole.display()
        ))
    })
}

fn unwritable(error: io::Error) -> Error {
    Error::failed(format!(
        "cannot change the schedules: {error}; check the data folder"
    ))
}

/// A row of the list. The options come from the data folder: a command may contain a secret, so the
/// API does not show them.
#[derive(serde::Serialize)]
struct Listed {
    #[serde(flatten)]
    backup: Backup,
    options: Vec<String>,
}

impl Listed {
    fn new(backup: Backup, schedules: &[Schedule]) -> Self {
        let schedule = schedules.iter().find(|it| it.path == backup.path);
        let options = schedule.map(all_options).unwrap_or_default();
        Self { backup, options }
    }

    fn section(&self) -> String {
        let mut lines = vec![line(&self.backup)];
        lines.extend(self.options.iter().map(|it| format!("  {}", one_line(it))));
        lines.push(findings(&self.backup.findings));
        lines.join("\n")
    }
}

async fn list(context: &Context) -> Outcome {
    let backups = context.client().call(LIST_BACKUPS, ()).await?;
    let schedules = Schedules::read(&context.dir).valid;
    let backups = Vec::from_iter(backups.into_iter().map(|it| Listed::new(it, &schedules)));
    if context.json {
        output::json(&backups)?;
    } else if backups.is_empty() {
        let program = &context.program;
        context.note(format!(
            "nothing is scheduled: begin with `{program} storage schedule FOLDER --every 1h`"
        ));
    } else {
        output::page(String::from_iter(backups.iter().map(Listed::section)))?;
    }
    Ok(Exit::Complete)
}

/// The end of `storage status`. It is empty without schedules.
pub async fn page(context: &Context) -> String {
    let backups = context.client().call(LIST_BACKUPS, ()).await;
    let mut backups = backups.unwrap_or_default();
    for backup in &mut backups {
        // The page has these among the findings of the storage.
        backup
            .findings
            .retain(|it| !it.is(reason::storage::SNAPSHOT_HELD));
    }
    backups
        .iter()
        .map(|it| format!("\nbackup  {}\n{}", line(it), findings(&it.findings)))
        .collect()
}

fn contents(files: u64, bytes: u64) -> String {
    format!("{}, {}", count(files, "file"), Size(bytes))
}

/// What is stored how often, and how that goes.
pub fn line(backup: &Backup) -> String {
    let Backup { source, path, .. } = backup;
    let every = span(Duration::from_millis(backup.every_ms));
    let mut parts = vec![format!("{source} as /{path}, every {every}")];
    parts.extend(
        backup
            .snapshot
            .iter()
            .map(|it| contents(it.files, it.bytes)),
    );
    parts.push(backup.stored.map_or("not stored yet".into(), |at| {
        format!("stored {} ago", span(wait::since(at)))
    }));
    parts.extend(backup.is_overdue.then(|| "OVERDUE".to_owned()));
    parts.extend(backup.is_at_risk.then(|| "AT RISK".to_owned()));
    parts.extend(backup.is_running.then(|| "running".to_owned()));
    parts.extend(
        backup
            .paused_by
            .iter()
            .map(|rule| format!("waits for your rules ({rule})")),
    );
    one_line(&parts.join("; "))
}
