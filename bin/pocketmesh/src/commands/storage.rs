//! `storage`: the owner's files at other peers.

mod backup;
mod export;
mod get;
pub mod jobs;
mod ls;
mod put;
mod retention;
mod s3;
pub mod schedule;
mod snapshots;
mod sources;
mod state;
pub mod status;
mod sync;
mod tally;
pub mod words;

use crate::cli::storage::{Patience, Storage};
use pocketmesh_api::{
    reason,
    storage::{ARRANGE_STORAGE, ArrangeStorage, CANCEL_STORED},
};
use pocketmesh_backup::{
    listing::{self, View},
    put::{Mode, remove},
};
use pocketmesh_cli::{
    context::Context,
    format::{quantity, terminal::one_line},
    outcome::{Error, Outcome},
    ui::report::report,
    which_peer,
};
use serde_json::json;
use std::collections::BTreeSet;

const CONTINUES: &str = "the same command continues";
const PUT_CONTINUES: &str = "the same command continues; `pocketmesh storage cancel` takes back \
    what the daemon still sends";

/// Runs one of the commands.
pub async fn dispatch(context: &Context, command: Storage) -> Outcome {
    if context.verbose > 1 {
        backup::log_phases();
    }
    let outcome = run(context, command).await;
    outcome.map_err(|error| error.aim_advice(&context.program, "storage"))
}

async fn run(context: &Context, command: Storage) -> Outcome {
    match command {
        Storage::Init { with, require } => {
            words::init(context, which_peer::others(context, &with).await?, require).await
        }
        Storage::Put { args, unattended } => {
            let mode = if unattended {
                Mode::Unattended
            } else {
                Mode::Put
            };
            jobs::interruptible(put::run(context, &args, mode), PUT_CONTINUES).await
        }
        Storage::Backup(args) => {
            jobs::interruptible(backup::run(context, args), PUT_CONTINUES).await
        }
        Storage::Snapshots(args) => snapshots::run(context, args).await,
        Storage::Cancel => cancel(context).await,
        Storage::Schedule(args) => schedule::run(context, args).await,
        Storage::Unschedule { name } => schedule::remove(context, &name).await,
        Storage::Ls(args) => ls::run(context, args).await,
        Storage::Get(args) => jobs::interruptible(get::run(context, &args), CONTINUES).await,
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

/// A path as one line for a terminal.
fn shown(path: &str) -> String {
    one_line(&path.replace('\n', "\\n").replace('\t', "\\t"))
}

async fn rm(context: &Context, named: &[String], recursive: bool, patience: Patience) -> Outcome {
    let mut all = BTreeSet::new();
    for path in named {
        // An unset variable of a shell must not empty the storage.
        if path.is_empty() {
            return Err(Error::usage("a path is empty: write / for everything"));
        }
        let found = listing::find(&context.client(), path, true, View::default()).await?;
        if found.folder.is_some() && !recursive {
            return Err(Error::usage(format!(
                "{path} is a folder: remove it with -r"
            )));
        }
        if let Some(folder) = &found.folder {
            let stored = listing::stored_under(&context.client(), folder).await?;
            all.extend(stored.into_iter().map(|file| file.path));
        }
        all.extend(found.files.into_iter().map(|file| file.path));
    }
    let all = Vec::from_iter(all);
    remove(&context.client(), &all).await?;
    let mut tops = snapshots::all(context).await?;
    tops.dedup_by(|one, other| one.path == other.path);
    if tops
        .iter()
        .any(|it| all.iter().any(|path| listing::covers(it, path)))
    {
        context.note("snapshots keep their copies of backed-up files: `storage snapshots forget` deletes those");
    }
    sync::until_sent(context, patience).await?;
    let count = quantity::count(all.len() as u64, "path");
    report(
        context,
        json!({ "removed": all.len() }),
        format!("{count} removed; `storage ls --versions` shows what can be brought back"),
    )
}

pub struct StorageCommands;

#[async_trait::async_trait(?Send)]
impl pocketmesh_cli::context::Commands for StorageCommands {
    fn add_to(&self, root: clap::Command) -> clap::Command {
        root
    }

    async fn run(&self, _: &Context, _: &clap::ArgMatches) -> Outcome {
        unreachable!("the binary dispatches these commands")
    }

    fn warn_of_settings(&self, context: &Context, home: &pocketmesh_home::Home) {
        super::keep::warn_if_restricted(context, home);
    }

    fn stored_files(&self) -> Option<&dyn pocketmesh_cli::context::StoredFiles> {
        Some(&jobs::Stored)
    }
}
