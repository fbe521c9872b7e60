//! `data-dir restore DIR`: puts a backup in the place of the data folder's credit, jobs and results.

use super::backup::{amount, copy_with_progress, describe, note_faults};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Error, Exit, Outcome},
    output,
    system::wait,
};
use pocketmesh_io::files::sync_all_of;
use pocketmesh_node::folder::backup::{self, BackupError, Copied, Omission};
use pocketmesh_node::folder::restore::{self, Mismatch, Prepared, Report, RestoreError, Restored};
use pocketmesh_store::LockError;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Restores the backup `from`, and says what has stayed and what is missing.
pub async fn run(context: &Context, from: &Path) -> Outcome {
    let from: PathBuf = std::path::absolute(from)
        .map_err(Error::usage)?
        .components()
        .collect();
    wait::survive_file_size_limit().map_err(Error::failed)?;
    if let Some(restored) =
        restore::resume(&context.dir).map_err(|error| explain(context, error))?
    {
        context.note("finished a restore that was interrupted");
        if restored.report.backup == from.to_string_lossy() {
            return report(context, &restored);
        }
        warn(context, &restored.report);
    }
    let interrupted = wait::interrupted().map_err(Error::failed)?;
    let dir = context.dir.clone();
    let copying = copy_with_progress(
        context,
        "copying the backup",
        interrupted,
        move |progress| {
            let prepared = Prepared::new(&from, &dir, progress)?;
            sync_all_of(&dir).map_err(|error| RestoreError::Io(dir, error))?;
            prepared.commit()
        },
    );
    report(
        context,
        &copying.await?.map_err(|error| explain(context, error))?,
    )
}

fn explain(context: &Context, error: RestoreError) -> Error {
    match error {
        RestoreError::Refused(Mismatch::NoBackup(_)) => Error::usage(error).advise(format!(
            "`{} storage get PATH --snapshot latest` restores your own files",
            context.program
        )),
        RestoreError::Refused(_) => Error::usage(error),
        RestoreError::Lock(LockError::InUse { .. }) => Error::failed(format!(
            "nothing was restored, because the data folder is in use: run `{} stop` first",
            context.program
        )),
        RestoreError::Copy(BackupError::Stopped) => Error::interrupted("nothing was restored"),
        RestoreError::Copy(BackupError::Journal(error)) => {
            Error::failed(format!("nothing was restored: {error}; use another backup"))
        }
        RestoreError::Unfinished(_) => Error::failed(error),
        error => Error::failed(format!("nothing was restored: {error}")),
    }
}

fn report(context: &Context, Restored { report, replaced }: &Restored) -> Outcome {
    let (kept, missing): (Vec<Omission>, Vec<Omission>) =
        backup::omissions().partition(|omission| omission.is_in(&context.dir));
    if context.json {
        let mut answer = json!(report);
        answer["replaced"] = json!(replaced.as_deref().map(Path::to_string_lossy));
        answer["kept"] = json!(kept);
        answer["missing"] = json!(missing);
        output::json(&answer)?;
    } else {
        let copied = amount(Copied {
            files: report.files,
            bytes: report.bytes,
        });
        output::text(one_line(&format!(
            "restored {copied} from {}",
            report.backup
        )))?;
        for Omission { name, contents, .. } in kept {
            context.note(format!("kept {name}: {contents}"));
        }
        note_missing(context, missing, replaced.as_deref());
        if let Some(folder) = replaced {
            context.note(one_line(&format!(
                "what was replaced is in {}: remove it when all is well",
                folder.display()
            )));
        }
        warn(context, report);
        context.note(format!(
            "start the daemon again, and run `{} doctor`",
            context.program
        ));
    }
    if report.faults.is_empty() {
        return Ok(Exit::Complete);
    }
    note_faults(context, &report.faults);
    context.note(format!(
        "partial: the backup has {}: run `{} blob gc --check` to see what is lost",
        quantity::count(report.faults.len() as u64, "fault"),
        context.program
    ));
    Ok(Exit::Partial)
}

/// A new folder may have lost any of these. One that was in use has probably never had them, unless
/// the restore has set them aside.
fn note_missing(context: &Context, missing: Vec<Omission>, replaced: Option<&Path>) {
    let (lost, unused): (Vec<Omission>, Vec<Omission>) = missing
        .into_iter()
        .partition(|omission| replaced.is_none_or(|folder| omission.is_in(folder)));
    if !unused.is_empty() {
        let names = Vec::from_iter(unused.iter().map(|omission| omission.name));
        context.note(format!(
            "neither here nor in a backup: {}",
            names.join(", ")
        ));
    }
    if !lost.is_empty() {
        context.note(format!(
            "a backup does not bring these back:{}",
            describe(&lost)
        ));
    }
}

/// Says where the device may now give more, or less, than its owner expects.
fn warn(context: &Context, report: &Report) {
    let program = &context.program;
    if !report.differing_settings.is_empty() {
        context.note(format!(
            "kept your settings; the backup's config.toml differs in {}",
            report.differing_settings.join(", ")
        ));
    }
    if report.is_paused {
        context.note(format!(
            "warning: your settings were unreadable, and the backup's may allow more, so this \
             device is paused: check `{program} config list`, and then run `{program} provide auto`"
        ));
    }
    if !report.had_journal {
        context.note(
            "warning: the folder had no sound journal, so your settings, `deny list`, fleet and \
             spent privacy budgets may be as old as the backup: check them",
        );
    }
}
