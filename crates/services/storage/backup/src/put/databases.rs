//! Stores an SQLite database as one file, without its logs. specs/protocol/backups.md §1.
//!
//! One that may be in use is copied on this machine first, so the keepers get no failed attempt.

use super::{
    item::State,
    options::Mode,
    reader::Reader,
    send::Sender,
    sqlite::{self, Attempt, Duplicate},
};
use crate::{Error, FileError, Result, contents::remaining_rest, paths::LOG_SUFFIXES};
use pocketmesh_io::blocking;
use std::{io, mem, path::Path, time::Duration};
use tokio::time::sleep;

/// A database that nobody has written for so long is not worth the room of a copy. *Guess*.
const IDLE: Duration = Duration::from_secs(10 * 60);
/// How long each attempt waits for a lock. The first is short, because a browser has dozens of
/// databases, and never releases them.
const PATIENCE: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(2),
    Duration::from_secs(10),
];

/// Sends all that is unsent, and the databases last.
pub async fn send_all(sender: &mut Sender<'_>) -> Result<()> {
    sender.send_files().await?;
    for database in mem::take(&mut sender.databases) {
        settle(sender, &database).await?;
        // One that has vanished gets another turn if it comes back.
        let item = sender.plan.tree.get(&database);
        if item.is_some_and(|it| !matches!(it.state, State::Gone)) {
            sender.settled.insert(database);
        }
    }
    Ok(())
}

/// Leaves a database stored, unread or gone, and its logs gone.
async fn settle(sender: &mut Sender<'_>, database: &str) -> Result<()> {
    let plan = &mut *sender.plan;
    for log in LOG_SUFFIXES.map(|suffix| format!("{database}{suffix}")) {
        let Ok(at) = plan.tree.search(&log) else {
            continue;
        };
        let item = &mut plan.tree.items[at];
        if plan.mode != Mode::Backup && matches!(item.state, State::Stored(_) | State::Changed(_)) {
            plan.removals.logs.insert(log);
        }
        item.state = State::Gone;
    }
    let Ok(at) = plan.tree.search(database) else {
        return Ok(());
    };
    match store(sender, at).await {
        Err(Error::File(FileError::Io(error))) => sender.on_failed(at, error),
        other => other?,
    }
    Ok(())
}

async fn store(sender: &mut Sender<'_>, at: usize) -> Result<()> {
    let item = &sender.plan.tree.items[at];
    let path = item.path.to_string();
    let place = sender.plan.tree.root.place_of(&path);
    // Only a snapshot asks whether the earlier contents are a loss.
    let checks = sender.plan.mode != Mode::Put && !matches!(item.state, State::New);
    let has_log = sqlite::has_log(&place);
    if !has_log && !item.is_unsent() {
        return Ok(());
    }
    let reader = Reader::open(&place)?;
    if !has_log && remaining_rest(&reader.opened, IDLE).is_zero() {
        sender.plan.tree.items[at].stat = reader.opened;
        match sender.stream(at, reader).await {
            // Its program has woken up.
            Err(Error::File(FileError::Io(_))) => {}
            sent => {
                sent?;
                if checks && blocking(move || sqlite::is_valid(&place)).await {
                    sender.valid.push(path);
                }
                return Ok(());
            }
        }
    } else {
        let opened = reader.opened;
        drop(reader);
        if !has_log {
            sleep(remaining_rest(&opened, sender.rule.rest)).await;
        }
    }
    // A full disk concerns only this file.
    let copy = duplicate(&place, sender.scratch, sender.rule.rest, checks).await;
    let copy = copy.map_err(FileError::Io)?;
    sender.plan.tree.items[at].stat = copy.stat;
    sender.stream(at, copy.reader).await?;
    if copy.is_valid {
        sender.valid.push(path);
    }
    Ok(())
}

async fn duplicate(
    place: &Path,
    scratch: &Path,
    rest: Duration,
    checks: bool,
) -> io::Result<Duplicate> {
    let place = place.to_owned();
    let scratch = scratch.to_owned();
    blocking(move || {
        let attempt = |patience| {
            let attempt = Attempt {
                place: &place,
                scratch: &scratch,
                rest,
                patience,
                checks,
            };
            attempt.run()
        };
        let [first, later @ ..] = PATIENCE;
        let mut copy = attempt(first);
        for patience in later {
            copy = copy.or_else(|_| attempt(patience));
        }
        copy
    })
    .await
}
