//! `data-dir backup DIR`: a copy of the data folder, with or without a running daemon.

use futures::FutureExt;
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal},
    outcome::{Error, Exit, Outcome},
    output,
    system::{fresh_folder::FreshFolder, wait},
    ui::activity::Activity,
};
use pocketmesh_home::Size;
use pocketmesh_io::{files::sync_all_of, spawn_blocking};
use pocketmesh_node::folder::backup::{self, BackupError, Copied, Omission};
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::fs::{self, Permissions};
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The most damaged files that are named in text. JSON has all.
const NAMED_MAX: usize = 10;

/// Copies the data folder to `dir`, and says how to restore it.
pub async fn run(context: &Context, dir: &Path) -> Outcome {
    let home = context.home()?;
    let dir = &std::path::absolute(dir).map_err(Error::usage)?;
    if backup::is_inside(&home, dir) {
        return Err(Error::usage(format!(
            "{} is inside the data folder: name a folder outside of it, best on another disk",
            dir.display()
        )));
    }
    let cannot = |error: io::Error| {
        let dir = dir.display();
        Error::failed(format!("cannot write the backup to {dir}: {error}"))
    };
    wait::survive_file_size_limit().map_err(cannot)?;
    let interrupted = wait::interrupted().map_err(cannot)?;
    // Other backup tools take the source here, so `dir` may be what the person wants to save.
    let folder = FreshFolder::begin(dir).map_err(|error| {
        error.advise(format!(
            "DIR is the destination for a copy of the data folder, and `{} storage backup` \
             backs up your own files",
            context.program
        ))
    })?;
    make_private(folder.partial());
    let original = home.clone();
    let to = folder.partial().to_owned();
    let copying = copy_with_progress(
        context,
        "copying the data folder",
        interrupted,
        move |progress| backup::copy(&original, &to, progress),
    );
    let (copied, faults) = copying.await?.map_err(|error| match error {
        BackupError::Stopped => Error::interrupted("no backup was made"),
        error => Error::failed(format!("no backup was made: {error}")),
    })?;
    sync_all_of(folder.partial()).map_err(cannot)?;
    folder.finish()?;
    make_private(dir);
    sync_all_of(dir).map_err(cannot)?;
    backup::complete(&home, dir).map_err(Error::failed)?;
    report(context, dir, copied, &faults)?;
    if faults.is_empty() {
        return Ok(Exit::Complete);
    }
    note_faults(context, &faults);
    context.note(format!(
        "partial: the data folder has {}, and so has this backup: keep your earlier backups, and \
         run `{} blob gc --check` and `doctor` to see what is lost",
        quantity::count(faults.len() as u64, "fault"),
        context.program
    ));
    Ok(Exit::Partial)
}

/// Hears how far a copy is, and says whether it goes on.
type Progress = Box<dyn FnMut(Copied) -> ControlFlow<()> + Send>;

/// Runs `copy` on another thread, and shows how far it is.
pub(super) async fn copy_with_progress<T: Send + 'static>(
    context: &Context,
    title: &'static str,
    mut interrupted: impl Future<Output = ()> + Send + Unpin + 'static,
    copy: impl FnOnce(Progress) -> T + Send + 'static,
) -> Result<T, Error> {
    let activity = Activity::new(context, &[]);
    activity.show(title);
    let line = activity.bytes().clone();
    let progress: Progress = Box::new(move |copied| {
        line.set_message(format!("{title}: {}", amount(copied)));
        match (&mut interrupted).now_or_never() {
            Some(()) => ControlFlow::Break(()),
            None => ControlFlow::Continue(()),
        }
    });
    let copying = spawn_blocking(move || copy(progress));
    activity.wait_for(copying).await.map_err(Error::failed)
}

fn report(context: &Context, dir: &Path, copied: Copied, faults: &[String]) -> Result<(), Error> {
    let restore = [
        format!("{} stop", context.program),
        format!(
            "{} data-dir restore {}",
            context.program,
            quoted(&dir.to_string_lossy())
        ),
    ];
    let left_out =
        Vec::from_iter(backup::omissions().filter(|omission| omission.is_in(&context.dir)));
    if context.json {
        return output::json(&json!({
            "dir": dir.to_string_lossy(), "files": copied.files, "bytes": copied.bytes,
            "restore": restore, "faults": faults, "left_out": left_out,
        }));
    }
    let line = format!("backed up {} to {}", amount(copied), dir.display());
    output::text(terminal::one_line(&line))?;
    if !left_out.is_empty() {
        context.note(format!("it leaves out:{}", describe(&left_out)));
    }
    context.note(format!(
        "it contains this peer's key, so keep it private. To restore it:\n  {}\n\
         and start the daemon again",
        restore.map(|step| terminal::one_line(&step)).join("\n  ")
    ));
    Ok(())
}

/// Two indented lines for each, with a newline before them.
pub(super) fn describe(omissions: &[Omission]) -> String {
    let lines = omissions.iter().map(
        |Omission {
             name,
             contents,
             remedy,
         }| { format!("\n  {name}: {contents}\n    if lost: {remedy}") },
    );
    Vec::from_iter(lines).concat()
}

pub(super) fn note_faults(context: &Context, faults: &[String]) {
    for fault in faults.iter().take(NAMED_MAX) {
        context.note(terminal::one_line(fault));
    }
}

pub(super) fn amount(copied: Copied) -> String {
    let files = quantity::count(copied.files, "file");
    format!("{files} ({})", Size(copied.bytes))
}

/// Each file and folder in it is private too. So it does no harm if `folder` is not ours to change,
/// as the top of a mounted disk may be.
fn make_private(folder: &Path) {
    let _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
}
