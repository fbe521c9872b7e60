//! Stores an SQLite database and its logs as of one moment. specs/protocol/backups.md §1.
//!
//! They fit together if the database is untouched from before it is read until after its logs are.

use super::{
    Mode,
    send::Sender,
    tree::{Item, State, Tree},
};
use crate::{
    Result,
    contents::Stat,
    paths::{self, Kind, LOG_SUFFIXES},
};
use std::{fs::File, io::Read};

pub const MAGIC: &[u8; 16] = b"SQLite format 3\0";
const ATTEMPTS: usize = 3;
const BUSY: &str = "the database changed whenever it was read; close it, or store a dump that \
    `storage backup --before` makes";
const LOG_LEFT_OUT: &str = "it has a part of its database, but is excluded or outside the source";

fn is_database(tree: &Tree, path: &str) -> bool {
    let mut start = [0; MAGIC.len()];
    let mut read = || File::open(tree.root.place_of(path))?.read_exact(&mut start);
    let is_file = |item: &Item| item.stat.kind() == Some(Kind::File);
    tree.get(path).is_some_and(is_file) && read().is_ok() && start == *MAGIC
}

/// Whether a stored path that the tree lacks was the log of one of its databases.
pub fn is_stale_log(tree: &Tree, path: &str) -> bool {
    paths::database_of(path).is_some_and(|it| is_database(tree, it))
}

/// The databases that may have a log, even if they are unchanged themselves.
pub fn with_logs(tree: &Tree) -> impl Iterator<Item = String> {
    let named = tree.paths().filter_map(paths::database_of);
    let named = named.chain([&*tree.root.top]);
    named.filter(|it| is_database(tree, it)).map(String::from)
}

/// Sends again what has changed, or marks the database and its logs as unread.
pub async fn settle(sender: &mut Sender<'_>, database: &str) -> Result<()> {
    let logs = LOG_SUFFIXES.map(|suffix| format!("{database}{suffix}"));
    let mut why = BUSY.to_owned();
    for _ in 0..ATTEMPTS {
        match attempt(sender, database, &logs).await? {
            Some(problem) => why = problem,
            None => return Ok(()),
        }
    }
    let tree = &mut sender.plan.tree;
    for path in logs.iter().map(String::as_str).chain([database]) {
        if let Ok(at) = tree.search(path) {
            tree.items[at].fail(&why);
        }
    }
    Ok(())
}

/// Returns the problem, if there is one.
async fn attempt(
    sender: &mut Sender<'_>,
    database: &str,
    logs: &[String],
) -> Result<Option<String>> {
    let tree = &sender.plan.tree;
    let place = tree.root.place_of(database);
    let before = Stat::at(&place).ok();
    let mut problem = refresh(sender, database, before).await?;
    for log in logs {
        let tree = &mut sender.plan.tree;
        let beside = tree.root.place_of(log);
        let stat = Stat::at(&beside).ok();
        if !(tree.root.is_file() || tree.excludes(&beside, false)) {
            problem = problem.or(refresh(sender, log, stat).await?);
        } else if let Some(stat) = stat.filter(|it| it.len > 0 && log.ends_with("-wal")) {
            let at = tree.insert(log, stat);
            tree.items[at].fail(LOG_LEFT_OUT);
        }
    }
    let is_untouched = Stat::at(&place).ok() == before;
    Ok(if is_untouched {
        problem
    } else {
        Some(BUSY.into())
    })
}

/// Makes an item agree with what its path holds now. Returns its problem, if it has one.
async fn refresh(
    sender: &mut Sender<'_>,
    path: &str,
    stat: Option<Stat>,
) -> Result<Option<String>> {
    let plan = &mut *sender.plan;
    let found = plan.tree.search(path);
    let Some(stat) = stat.filter(|it| it.kind() != Some(Kind::Folder)) else {
        if let Ok(at) = found
            && paths::database_of(path).is_some()
        {
            plan.tree.items[at].state = State::Gone;
            if plan.mode != Mode::Backup {
                plan.removals.logs.insert(path.into());
            }
            return Ok(None);
        }
        if let Ok(at) = found
            && plan.mode == Mode::Backup
        {
            plan.tree.items[at].state = State::Gone;
            plan.tree.has_lost_track = true;
            return Ok(None);
        }
        return Ok(found.ok().map(|_| "it vanished during the run".into()));
    };
    plan.removals.logs.remove(path);
    let at = plan.tree.insert(path, stat);
    let item = &mut plan.tree.items[at];
    if item.stat != stat || !matches!(item.state, State::Stored(_)) {
        item.stat = stat;
        sender.send(vec![at]).await?;
    }
    Ok(sender.plan.tree.items[at].problem().map(String::from))
}
