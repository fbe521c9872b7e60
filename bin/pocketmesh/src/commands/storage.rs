//! `storage`: the owner's files at other peers.

mod contents;
mod download;
mod export;
mod get;
pub mod jobs;
mod paths;
mod put;
mod retention;
mod s3;
pub mod schedule;
pub mod status;
mod sync;
pub mod words;

use crate::{
    cli::storage::{Patience, Storage},
    context::Context,
    exit::{Error, Exit, Outcome},
    output, quantity,
    report::report,
    table::Table,
    terminal::one_line,
    which_peer,
};
use pocketmesh_api::{
    reason,
    storage::{ARRANGE_STORAGE, ArrangeStorage, CANCEL_STORED, REMOVE_STORED},
};
use pocketmesh_io::spawn_blocking;
use pocketmesh_types::{UnixTime, size::Size};
use serde_json::json;
use std::{collections::BTreeMap, io, time::Duration};

const CONTINUES: &str = "the same command continues";
const PUT_CONTINUES: &str = "the same command continues; `pocketmesh storage cancel` takes back \
    what the daemon still sends";
const PROBLEMS_SHOWN: usize = 20;
/// A time that is further ahead was probably meant in another zone.
const AHEAD_MAX: Duration = Duration::from_secs(60);
/// So many of the longest paths fit into a request, even with escapes.
const REMOVALS_AT_ONCE: usize = 150;
/// The files that are sent or fetched at once. The daemon joins their syncs.
const FILES_AT_ONCE: usize = 16;

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Storage) -> Outcome {
    match command {
        Storage::Init { with, require } => {
            words::init(context, which_peer::others(context, &with).await?, require).await
        }
        Storage::Put(args) => jobs::interruptible(put::run(context, &args), PUT_CONTINUES).await,
        Storage::Cancel => cancel(context).await,
        Storage::Schedule(args) => schedule::run(context, args).await,
        Storage::Unschedule { name } => schedule::remove(context, &name).await,
        Storage::Ls {
            path,
            recursive,
            versions,
            when,
        } => {
            before_reading(context, when.at).await?;
            let path = path.unwrap_or_default();
            let found = if versions {
                paths::versions(&context.client(), &path).await
            } else {
                paths::find(&context.client(), &path, recursive, when.at).await
            };
            list(context, &found?, versions)
        }
        Storage::Get(args) => {
            before_reading(context, args.when.at).await?;
            jobs::interruptible(get::run(context, &args), CONTINUES).await
        }
        Storage::Rm {
            paths,
            recursive,
            patience,
        } => rm(context, &paths, recursive, patience).await,
        Storage::Sync(patience) => {
            sync::until_safe(context, patience).await?;
            report(
                context,
                json!({ "is_safe": true }),
                "the keepers have everything, as they confirmed just now",
            )
        }
        Storage::Status => status::show(context).await,
        Storage::Check { all, replace } => status::check(context, all, replace).await,
        Storage::Restore {
            read_only,
            from,
            at,
        } => words::restore(context, from, at, read_only).await,
        Storage::Export { dir } => jobs::interruptible(export::run(context, &dir), CONTINUES).await,
        Storage::S3 { port, off } => s3::run(context, port, off).await,
        Storage::Custodian { member } => appoint(context, member).await,
        Storage::With { peers } => choose(context, &peers).await,
        Storage::Retention { days } => retention::run(context, days).await,
        Storage::Words => words::show(context),
    }
}

async fn choose(context: &Context, names: &[String]) -> Outcome {
    let chosen = which_peer::others(context, names).await?;
    let mut note = format!("{} chosen", quantity::count(chosen.len() as u64, "keeper"));
    for former in status::own(context)
        .await?
        .chosen
        .iter()
        .filter(|it| !chosen.contains(it))
    {
        note += &format!(", no longer {}", former.short());
    }
    let request = ArrangeStorage {
        custodian: None,
        chosen: Some(chosen),
    };
    context.client().call(ARRANGE_STORAGE, &request).await?;
    report(
        context,
        json!({ "chosen": request.chosen }),
        format!(
            "{note}; `{} storage status` shows the move",
            context.program
        ),
    )
}

async fn appoint(context: &Context, member: String) -> Outcome {
    let custodian = which_peer::named(context, std::slice::from_ref(&member))
        .await?
        .pop();
    let request = ArrangeStorage {
        custodian,
        chosen: None,
    };
    context.client().call(ARRANGE_STORAGE, &request).await?;
    let who = if member == "self" {
        "this device"
    } else {
        &member
    };
    report(
        context,
        json!({ "custodian": custodian }),
        format!("{who} challenges, pays and repairs from now on"),
    )
}

async fn cancel(context: &Context) -> Outcome {
    let files = context.client().call(CANCEL_STORED, ()).await?;
    let note = format!(
        "{} taken back; what the keepers have stays",
        quantity::count(files, "unsent change")
    );
    report(context, json!({ "cancelled": files }), note)
}

/// For commands that would otherwise find out much later.
async fn require_writer(context: &Context) -> Result<(), Error> {
    let findings = status::own(context).await?.findings;
    match findings.iter().find(|it| it.is(reason::storage::READ_ONLY)) {
        Some(it) => Err(Error::usage(format!("{}: {}", it.text, it.remedy))),
        None => Ok(()),
    }
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}

/// A device that only reads would otherwise learn of changes once an hour.
async fn before_reading(context: &Context, at: Option<UnixTime>) -> Result<(), Error> {
    if at.is_some_and(|at| {
        u128::from(at.0) > (crate::wait::since(UnixTime(0)) + AHEAD_MAX).as_millis()
    }) {
        context.note("that time is still to come: --at is in UTC");
    }
    if status::own(context)
        .await?
        .findings
        .iter()
        .any(|it| it.is(reason::storage::READ_ONLY))
    {
        status::refresh(context).await?;
    }
    Ok(())
}

fn list(context: &Context, found: &paths::Found, versions: bool) -> Outcome {
    // Two versions may be of the same second.
    let time = |at: UnixTime| {
        if versions {
            format!("{}.{:03}", quantity::utc(at), at.0 % 1000)
        } else {
            quantity::utc(at)
        }
    };
    let files: Vec<_> = found
        .files
        .iter()
        .filter(|it| Some(&it.path) != found.folder.as_ref())
        .collect();
    if context.json {
        output::json(&files)?;
    } else if files.is_empty() {
        context.note(format!(
            "nothing is here: `{} storage put FILE` stores a file",
            context.program
        ));
    } else {
        let mut table = Table::new(&[">size", "stored (UTC)", "path"]);
        for file in files {
            if let Some(at) = file.removed {
                table.row(["removed".into(), time(at), paths::shown(&file.path)]);
            }
            let size = match paths::Kind::of(file) {
                _ if file.is_lost => "LOST".into(),
                paths::Kind::File => Size(file.len).to_string(),
                paths::Kind::Link => "link".into(),
                paths::Kind::Folder => "folder".into(),
            };
            table.row([
                size,
                file.stored.map(time).unwrap_or_default(),
                paths::shown(&file.path),
            ]);
        }
        output::text(table.to_string())?;
    }
    Ok(Exit::Complete)
}

async fn remove(context: &Context, paths: &[String]) -> Result<(), Error> {
    for some in paths.chunks(REMOVALS_AT_ONCE) {
        context.client().call(REMOVE_STORED, &some.to_vec()).await?;
    }
    Ok(())
}

async fn rm(context: &Context, named: &[String], recursive: bool, patience: Patience) -> Outcome {
    let mut all = Vec::new();
    for path in named {
        // An unset variable of a shell must not empty the storage.
        if path.is_empty() {
            return Err(Error::usage("a path is empty: write / for everything"));
        }
        let found = paths::find(&context.client(), path, true, None).await?;
        if found.folder.is_some() && !recursive {
            return Err(Error::usage(format!(
                "{path} is a folder: remove it with -r"
            )));
        }
        all.extend(found.files.into_iter().map(|file| file.path));
    }
    remove(context, &all).await?;
    sync::until_sent(context, patience).await?;
    let count = quantity::count(all.len() as u64, "path");
    report(
        context,
        json!({ "removed": all.len() }),
        format!("{count} removed; `storage ls --versions` shows what can be brought back"),
    )
}

/// What `put` or `get` has done with the files and links.
#[derive(Default, serde::Serialize)]
struct Tally {
    files: u64,
    bytes: u64,
    unchanged: u64,
    /// One sentence for each that was left out.
    problems: Vec<String>,
    /// Stored files that `put` has given a new version.
    replaced: u64,
    removed: u64,
    warnings: Vec<String>,
    /// What a dry run would do with each path.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    planned: BTreeMap<String, &'static str>,
}

impl Tally {
    fn report(&self, context: &Context, done: &str) -> Outcome {
        for problem in self.problems.iter().take(if context.verbose > 0 {
            usize::MAX
        } else {
            PROBLEMS_SHOWN
        }) {
            output::note(format!("left out: {}", one_line(problem)));
        }
        let mut line = format!(
            "{} ({}) {done}",
            quantity::count(self.files, "file"),
            Size(self.bytes)
        );
        let counts = [
            (self.replaced, "replaced"),
            (self.removed, "removed"),
            (self.unchanged, "unchanged"),
        ];
        for (count, fate) in counts.into_iter().filter(|&(count, _)| count > 0) {
            line += &format!("; {} {fate}", quantity::grouped(count));
        }
        if !self.problems.is_empty() {
            line += &format!("; {} left out", self.problems.len());
        }
        if self.problems.len() > PROBLEMS_SHOWN {
            line += ", of which -v names all";
        }
        report(context, json!(self), line)?;
        Ok(if self.problems.is_empty() {
            Exit::Complete
        } else {
            Exit::Partial
        })
    }
}

/// Why one file was not moved.
enum Trouble {
    /// The others may still work.
    File(String),
    All(Error),
}

/// For a command that cannot do without any of its files.
impl From<Trouble> for Error {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::File(why) => Self::failed(why),
            Trouble::All(error) => error,
        }
    }
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull => {
                Self::All(Error::failed("the disk is full: free some space"))
            }
            _ => Self::File(error.to_string()),
        }
    }
}

impl From<pocketmesh_api::ClientError> for Trouble {
    fn from(error: pocketmesh_api::ClientError) -> Self {
        Self::All(error.into())
    }
}
