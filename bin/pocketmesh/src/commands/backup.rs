//! `backup DIR`: a copy of the data folder, with or without a running daemon.

use crate::activity::Activity;
use crate::context::Context;
use crate::exit::{Error, Exit, Outcome};
use crate::fresh_folder::FreshFolder;
use crate::{output, quantity, terminal, wait};
use futures::FutureExt;
use pocketmesh_node::Home;
use pocketmesh_node::home::Size;
use pocketmesh_node::home::backup::{self, BackupError, Copied};
use pocketmesh_types::text::quoted;
use serde_json::json;
use std::fs::{self, File, Permissions};
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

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
    let folder = FreshFolder::begin(dir)?;
    make_private(folder.partial());
    let (copied, faults) = copy(context, &home, folder.partial(), interrupted).await?;
    sync_all_of(folder.partial()).map_err(cannot)?;
    folder.finish()?;
    make_private(dir);
    sync_all_of(dir).map_err(cannot)?;
    backup::complete(&home, dir).map_err(Error::failed)?;
    report(context, dir, copied, &faults)?;
    if faults.is_empty() {
        return Ok(Exit::Complete);
    }
    for fault in faults.iter().take(NAMED_MAX) {
        context.note(terminal::one_line(fault));
    }
    context.note(format!(
        "partial: the data folder has {}, and so has this backup: keep your earlier backups, and \
         run `{} blob gc --check` to see what is lost",
        quantity::count(faults.len() as u64, "fault"),
        context.program
    ));
    Ok(Exit::Partial)
}

/// Copies the files, and shows how far that is.
async fn copy(
    context: &Context,
    home: &Home,
    to: &Path,
    mut interrupted: impl Future<Output = ()> + Send + Unpin + 'static,
) -> Result<(Copied, Vec<String>), Error> {
    let activity = Activity::new(context, &[]);
    activity.show("copying the data folder");
    let line = activity.bytes().clone();
    let progress = move |copied| {
        line.set_message(format!("copying the data folder: {}", amount(copied)));
        match (&mut interrupted).now_or_never() {
            Some(()) => ControlFlow::Break(()),
            None => ControlFlow::Continue(()),
        }
    };
    let home = home.clone();
    let to = to.to_owned();
    let copying = tokio::task::spawn_blocking(move || backup::copy(&home, &to, progress));
    let copied = activity.wait_for(copying).await.map_err(Error::failed)?;
    copied.map_err(|error| match error {
        BackupError::Stopped => Error::interrupted("no backup was made"),
        error => Error::failed(format!("no backup was made: {error}")),
    })
}

fn report(context: &Context, dir: &Path, copied: Copied, faults: &[String]) -> Result<(), Error> {
    let word = |path: &Path| quoted(&path.to_string_lossy());
    let home: PathBuf = context.dir.components().collect();
    let restore = [
        format!("{} stop", context.program),
        // A name of its own each time, or `mv` would put the folder into an earlier one.
        format!("mv {0} {0}.$(date +%s)", word(&home)),
        format!("cp -a {}/. {}", word(dir), word(&home)),
    ];
    if context.json {
        return output::json(&json!({
            "dir": dir.to_string_lossy(), "files": copied.files, "bytes": copied.bytes,
            "restore": restore, "faults": faults,
        }));
    }
    let line = format!("backed up {} to {}", amount(copied), dir.display());
    output::text(terminal::one_line(&line))?;
    context.note(format!(
        "it contains this peer's key, so keep it private. To restore it:\n  {}\n\
         and start the daemon again",
        restore.map(|step| terminal::one_line(&step)).join("\n  ")
    ));
    Ok(())
}

fn amount(copied: Copied) -> String {
    let files = quantity::count(copied.files, "file");
    format!("{files} ({})", Size(copied.bytes))
}

/// Each file and folder in it is private too. So it does no harm if `folder` is not ours to change,
/// as the top of a mounted disk may be.
fn make_private(folder: &Path) {
    let _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
}

/// Syncs the file system of `folder`, which is far quicker than syncing thousands of files.
fn sync_all_of(folder: &Path) -> io::Result<()> {
    let folder = File::open(folder)?;
    #[cfg(any(target_os = "linux", target_os = "android"))]
    rustix::fs::syncfs(&folder)?;
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    rustix::fs::sync();
    folder.sync_all()
}
