//! `storage put` and `storage backup`: the questions, the progress and the report of a run.

use super::{
    failure::failure,
    locker, sources, sync,
    tally::{self, shown},
};
use crate::{args::Put, entries, unfinished::BackupMark};
use pocketmesh_backup::{
    Report, Settings,
    put::{Mode, Options, REST, Run},
};
use pocketmesh_cli::{
    context::Context,
    format::{local_time, progress, quantity::count, terminal::one_line},
    outcome::{Error, Outcome},
    output,
    ui::{activity::Activity, question},
};
use pocketmesh_storage_api::{
    snapshot::{PRUNE_SNAPSHOTS, PruneSnapshots},
    storage::{SURVEY_STORAGE, StorageTransfers},
};
use pocketmesh_types::size::Size;
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

/// One run, as a person or a schedule asks for it.
pub struct Request<'a> {
    pub args: &'a Put,
    pub mode: Mode,
    pub settings: Settings,
}

pub async fn run(context: &Context, args: &Put, mode: Mode) -> Outcome {
    if let Some(second) = sources::second_folder(args) {
        return Err(Error::usage(format!(
            "{second} is another folder here: put each by itself, or write storage:{second}"
        )));
    }
    let settings = sources::settings(&args.selection, None)?;
    let (report, line) = perform(
        context,
        &Request {
            args,
            mode,
            settings,
        },
    )
    .await?;
    tally::conclude(context, &report, line)
}

/// Returns the report, and the start of its last line.
pub async fn perform(context: &Context, request: &Request<'_>) -> Result<(Report, String), Error> {
    if request.args.dry_run {
        return rehearse(context, &prepare(context, request).await?).await;
    }
    let (top, report) = store(context, request).await?;
    let mut done = format!("safe at the keepers, as {top}");
    if let Some(snapshot) = &report.snapshot {
        done += &format!(
            "; snapshot {} has {}",
            snapshot.id,
            count(snapshot.files, "file")
        );
        tally::warn(super::snapshots::holds(context, |it| it.has_series_of(snapshot)).await?);
    }
    let line = if report.files == 0 && report.unchanged > 0 && report.problems.is_empty() {
        format!("nothing new; all is {done}")
    } else {
        tally::line(&report, &done)
    };
    Ok((report, line))
}

/// Returns when the keepers have confirmed the run, with the stored path for people.
pub async fn store(context: &Context, request: &Request<'_>) -> Result<(String, Report), Error> {
    let args = request.args;
    let cancellations = sync::Cancellations::so_far(&context.client()).await?;
    let run = vet(context, request).await?;
    let top = top_of(&run);
    let forecast = run.forecast();
    // A backup that cannot leave its mark is still better than none.
    let mark = match request.mode {
        Mode::Put => None,
        _ => BackupMark::set(&context.dir, run.top()).ok(),
    };
    let report = cancellations
        .guard(execute(context, run, forecast.bytes))
        .await?;
    if let Some(mark) = mark {
        // If it stays, `status` errs on the safe side.
        let _ = mark.finish();
    }
    tally::warn(
        report
            .warnings
            .iter()
            .filter(|it| !forecast.warnings.contains(it)),
    );
    cancellations
        .guard(sync::until_safe(context, args.patience))
        .await?;
    let snapshot = report.snapshot.map(|mut snapshot| {
        snapshot.is_pending = false;
        snapshot
    });
    Ok((top, Report { snapshot, ..report }))
}

/// Stores nothing. Fails if the run cannot fit, or if the person declines it.
pub async fn vet(context: &Context, request: &Request<'_>) -> Result<Run, Error> {
    let run = prepare(context, request).await?;
    let forecast = run.forecast();
    if !request.settings.ignore_room
        && let Some(lack) = lack_of_room(context, &run, forecast.bytes).await?
    {
        let pruned = prune(context, request, &run).await?;
        return Err(sync::partial(format!(
            "nothing was stored, because {lack}{pruned}: ask their owners for more `keep space` or for \
             `keep allow` (their `keep list` says if a setting excludes you), leave files out with \
             --exclude, or try with --ignore-room if the files compress well"
        )));
    }
    tally::warn(&forecast.warnings);
    // No snapshot keeps what `put` replaces or removes.
    let would_lose = request.mode == Mode::Put && forecast.replaced + forecast.removed > 0;
    if run.has_doubts() && (would_lose || question::terminal().is_some()) {
        let replaced = count(forecast.replaced, "stored file");
        let question = format!("go on, replace {replaced} and remove {}?", forecast.removed);
        question::confirm(&question, request.args.selection.yes)?;
    }
    Ok(run)
}

/// Otherwise full keepers would stay full. Returns a part of a sentence, if any snapshot goes.
async fn prune(context: &Context, request: &Request<'_>, run: &Run) -> Result<String, Error> {
    let Some(series) = run.series().filter(|_| request.mode == Mode::Backup) else {
        return Ok(String::new());
    };
    let choice = PruneSnapshots {
        series: series.into(),
        keep: run.keep().to_string(),
    };
    let ids = context.client().call(PRUNE_SNAPSHOTS, &choice).await?;
    if ids.is_empty() {
        return Ok("; a lower --keep frees the room of old snapshots within 7 days".into());
    }
    let snapshots = count(ids.len() as u64, "snapshot");
    Ok(format!(
        "; {snapshots} pruned, whose room is free in 7 days"
    ))
}

async fn prepare(context: &Context, request: &Request<'_>) -> Result<Run, Error> {
    let args = request.args;
    let client = &context.client();
    args.source
        .canonicalize()
        .map_err(|error| Error::unreadable("the source", &args.source, &error))?;
    let options = Options {
        source: sources::normal(&args.source)?,
        path: args.path.clone(),
        mode: request.mode,
        settings: request.settings.clone(),
        utc_offset: local_time::utc_offset(),
        rest: REST,
    };
    let activity = Activity::new(context, &[]);
    activity.show("asking the keepers what they have");
    activity.wait_for(client.call(SURVEY_STORAGE, ())).await?;
    activity.show("comparing the files with the storage");
    let run = activity
        .wait_for(Run::prepare(
            client,
            &options,
            entries::folders(&context.dir),
        ))
        .await
        .map_err(failure)?;
    drop(activity);
    for note in run.notes() {
        context.note(one_line(note));
    }
    Ok(run)
}

fn top_of(run: &Run) -> String {
    one_line(if run.top().is_empty() { "/" } else { run.top() })
}

async fn lack_of_room(context: &Context, run: &Run, bytes: u64) -> Result<Option<String>, Error> {
    let own = locker::own(context).await?;
    // The waiting bytes may be of cancelled or removed files, which are not sent.
    let room = own.room.map(|room| room.saturating_add(own.waiting_bytes));
    let Some(room) = room.filter(|&room| bytes > room) else {
        return Ok(None);
    };
    let needed = run.new_bytes(&context.client()).await.map_err(failure)?;
    Ok((needed > room).then(|| {
        format!(
            "the keepers have no more room than {}, and {} are new",
            Size(room),
            Size(needed)
        )
    }))
}

/// Prints what a run would do.
async fn rehearse(context: &Context, run: &Run) -> Result<(Report, String), Error> {
    let mut report = run.forecast();
    report
        .warnings
        .extend(lack_of_room(context, run, report.bytes).await?);
    report.planned = run
        .planned()
        .map(|(path, verb)| (path.into(), verb.into()))
        .collect();
    if !context.json {
        let planned = report.planned.iter();
        let lines = planned.map(|(path, verb)| format!("{verb:8}{}\n", shown(path)));
        output::text(String::from_iter(lines))?;
    }
    tally::warn(&report.warnings);
    let line = tally::line(&report, &format!("would be stored, as {}", top_of(run)));
    Ok((report, line))
}

async fn execute(context: &Context, run: Run, total: u64) -> Result<Report, Error> {
    let client = &context.client();
    let activity = Activity::new(context, &[]);
    activity.show("storing");
    let read = Arc::new(AtomicU64::new(0));
    let work = run.execute(client, Arc::clone(&read));
    let describe = |StorageTransfers { upload, .. }| {
        // The daemon knows only the files that it was handed so far.
        let ahead = total.saturating_sub(read.load(Relaxed));
        let transfer = sync::rescaled(upload, upload.bytes_done, upload.bytes_total + ahead);
        format!("sending to the keepers: {}", progress::line(&transfer))
    };
    let report = sync::showing(client, &activity, describe, work).await;
    report.map_err(|error| failure(error).advise("the same command then continues"))
}
