//! `storage`: the owner's files at other peers.

mod backup;
mod export;
mod failure;
mod get;
pub mod jobs;
pub mod locker;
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
mod words;

use crate::args::{Patience, Storage};
use failure::failure;
use pocketmesh_backup::{
    listing::{self, View},
    put::{Mode, remove},
};
use pocketmesh_cli::{
    context::Context,
    format::quantity,
    outcome::{Error, Outcome},
    ui::report::report,
    which_peer,
};
use pocketmesh_storage_api::storage::{ARRANGE_STORAGE, ArrangeStorage, CANCEL_STORED};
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
        Storage::Recover {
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
    for former in locker::own(context)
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

async fn rm(context: &Context, named: &[String], recursive: bool, patience: Patience) -> Outcome {
    let mut all = BTreeSet::new();
    for path in named {
        // An unset variable of a shell must not empty the storage.
        if path.is_empty() {
            return Err(Error::usage("a path is empty: write / for everything"));
        }
        let found = listing::find(&context.client(), path, true, View::default())
            .await
            .map_err(failure)?;
        if found.folder.is_some() && !recursive {
            return Err(Error::usage(format!(
                "{path} is a folder: remove it with -r"
            )));
        }
        if let Some(folder) = &found.folder {
            let stored = listing::stored_under(&context.client(), folder)
                .await
                .map_err(failure)?;
            all.extend(stored.into_iter().map(|file| file.path));
        }
        all.extend(found.files.into_iter().map(|file| file.path));
    }
    let all = Vec::from_iter(all);
    remove(&context.client(), &all).await.map_err(failure)?;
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
