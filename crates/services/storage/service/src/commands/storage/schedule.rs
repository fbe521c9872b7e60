//! `storage schedule` and `storage unschedule`: backups that the daemon runs.
//! specs/protocol/backups.md §7.

use super::{
    backup, locker,
    put::{self, Request},
    sources::{self, Runs, has_source, schedule_of},
};
use crate::{
    args::{Policy, Put, ScheduleArgs},
    reasons,
    schedules::Schedules,
};
use pocketmesh_api::ClientError;
use pocketmesh_backup::{Schedule, Settings, paths, put::Mode};
use pocketmesh_cli::{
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
use pocketmesh_storage_api::backup::{Backup, LIST_BACKUPS, RELOAD_BACKUPS};
use pocketmesh_types::{UnixTime, size::Size};
use serde_json::{Value, json};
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
    locker::require_writer(context).await?;
    let put = Put {
        source,
        path: args.path,
        selection: args.selection,
        ..Put::default()
    };
    let runs = Runs::new(put, args.sources)?;
    // Nothing is scheduled unless all can be.
    let mut drafts = Vec::new();
    for put in &runs.each {
        drafts.push(draft(context, put, &args.policy, every, args.on_alert.clone()).await?);
    }
    let mut answers = Vec::new();
    let mut lines = Vec::new();
    for draft in drafts {
        let (answer, line) = install(context, draft).await?;
        answers.push(answer);
        lines.push(line);
    }
    let answer = if runs.is_list {
        json!(answers)
    } else {
        answers.remove(0)
    };
    report(context, answer, lines.join("\n"))
}

/// A schedule that is checked, and not saved yet.
struct Draft {
    schedule: Schedule,
    replaced: Option<Schedule>,
    /// The number of files in the source, and their bytes.
    size: (u64, u64),
}

async fn draft(
    context: &Context,
    put: &Put,
    policy: &Policy,
    every: Duration,
    on_alert: Option<String>,
) -> Result<Draft, Error> {
    let mut put = put.clone();
    let mut settings = Settings::default();
    let former = schedule_of(context, &put)?;
    if let Some(former) = &former {
        put.path = Some(format!("storage:/{}", former.path));
        settings = former.run_settings();
    }
    settings.change(sources::settings(&put.selection, Some(policy))?);
    if !put.source.exists() {
        backup::before(context, settings.before.as_deref(), &put.source).await?;
    }
    let request = Request {
        args: &put,
        mode: Mode::Backup,
        settings,
    };
    let run = put::vet(context, &request).await?;
    let mut others = Schedules::read(&context.dir).valid.into_iter();
    let replaced = others.find(|it| it.path == run.top());
    let mut schedule = Schedule {
        path: run.top().into(),
        source: absolute(&put.source)?,
        settings: request.settings,
        every,
        on_alert: on_alert.or_else(|| former?.on_alert),
        created: UnixTime(wait::since(UnixTime(0)).as_millis() as u64),
    };
    schedule.settings.keep.get_or_insert(run.keep());
    for file in &schedule.settings.exclude_from {
        absolute(file)?;
    }
    let Schedule { source, path, .. } = &schedule;
    if let Some(other) = replaced
        .as_ref()
        .filter(|it| !has_source(it, Path::new(source)))
    {
        return Err(Error::usage(format!(
            "{} is already backed up as /{path}: choose another name with --as, or end that schedule \
             with `{} storage unschedule {path}`",
            other.source, context.program
        )));
    }
    Ok(Draft {
        schedule,
        replaced,
        size: run.size(),
    })
}

/// Returns what to say of it.
async fn install(context: &Context, draft: Draft) -> Result<(Value, String), Error> {
    let Draft {
        schedule,
        replaced,
        size: (files, bytes),
    } = draft;
    Schedules::save(&context.dir, &schedule).map_err(unwritable)?;
    context.client().call(RELOAD_BACKUPS, ()).await?;
    if let Some(old) = replaced {
        name_changes(context, &old, &schedule);
    }
    let Schedule {
        source,
        path,
        every,
        settings,
        ..
    } = schedule;
    let note = format!(
        "the daemon stores {source} ({}) as /{path} now, and then every {}; `{} storage schedule` \
         shows how it goes",
        contents(files, bytes),
        span(every),
        context.program
    );
    let keep = settings.keep;
    let answer =
        json!({ "source": source, "path": path, "files": files, "bytes": bytes, "keep": keep });
    Ok((answer, one_line(&note)))
}

/// `name` is a source, or else a stored path.
pub async fn remove(context: &Context, name: &Path) -> Outcome {
    let source = sources::normal(name)?;
    let name = name.to_string_lossy();
    let path = paths::folder(paths::typed(&name));
    let mut meant = Schedules::read(&context.dir).valid;
    if meant.iter().any(|it| has_source(it, &source)) {
        meant.retain(|it| has_source(it, &source));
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
        Schedules::withdraw(&context.dir, schedule).map_err(unwritable)?;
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

/// All that a person has chosen for a schedule, but for its interval.
fn all_options(schedule: &Schedule) -> Vec<String> {
    let alert = schedule
        .on_alert
        .iter()
        .map(|it| format!("--on-alert={it}"));
    schedule.settings.flags().into_iter().chain(alert).collect()
}

fn name_changes(context: &Context, old: &Schedule, new: &Schedule) {
    if old.keep() != new.keep() {
        let keep = old.keep();
        context.note(format!(
            "--keep {keep} applies for another week, so you can go back to it"
        ));
    }
    let options = all_options(new).join(" ");
    context.note(one_line(&format!("the schedule has {options}")));
}

fn absolute(path: &Path) -> Result<String, Error> {
    let whole = sources::normal(path)?;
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
        backup.findings.retain(|it| !it.is(reasons::SNAPSHOT_HELD));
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
