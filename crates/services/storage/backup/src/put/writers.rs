//! Finds the files that a program may be in the middle of writing. specs/protocol/backups.md §1.
//!
//! It sees the processes of this user, or as root all, and only on Linux. It goes by the numbers of
//! inodes, because a memory map may name another device than its file does. A mistake makes a run
//! watch a file in vain.

use crate::contents::{Stat, remaining_rest};
use pocketmesh_io::procfs;
use std::{
    collections::HashMap,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;

/// The clock of files lags behind the system's by up to a tick of the kernel.
const CLOCK_LAG: Duration = Duration::from_millis(20);

/// How some program can write a file, other than by appending.
#[derive(Clone, Copy)]
pub struct Writer {
    /// Whether it has a memory map, whose writes seldom change the file's times.
    pub has_map: bool,
    /// Since when each look of this run has found it.
    pub since: Instant,
}

/// What the last look of one run has found. All calls block.
#[derive(Clone, Default)]
pub struct Writers(Arc<Mutex<Option<Look>>>);

struct Look {
    began: std::time::Instant,
    by_inode: HashMap<u64, Writer>,
}

impl Writers {
    /// Looks again only if the file has changed since the last look. A program that has opened it
    /// meanwhile, and has not written yet, has not torn it.
    pub fn of(&self, file: &Stat) -> Option<Writer> {
        let age = self.last().as_ref().map(|look| look.began.elapsed());
        if age.is_none_or(|age| !remaining_rest(file, age + CLOCK_LAG).is_zero()) {
            self.look();
        }
        self.at_last_look(file)
    }

    pub fn at_last_look(&self, file: &Stat) -> Option<Writer> {
        self.last().as_ref()?.by_inode.get(&file.inode).copied()
    }

    fn last(&self) -> MutexGuard<'_, Option<Look>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn look(&self) {
        let mut last = self.last();
        let earlier = last.take().map(|look| look.by_inode).unwrap_or_default();
        let began = std::time::Instant::now();
        let now = Instant::now();
        let mut by_inode = HashMap::new();
        for (_, process) in procfs::numbered(Path::new("/proc")) {
            let opened = procfs::opened_for_writing(&process).map(|inode| (inode, false));
            let mapped = procfs::mapped_for_writing(&process).into_iter();
            for (inode, has_map) in opened.chain(mapped.map(|inode| (inode, true))) {
                let since = earlier.get(&inode).map_or(now, |writer| writer.since);
                let writer = by_inode.entry(inode).or_insert(Writer { has_map, since });
                writer.has_map |= has_map;
            }
        }
        *last = Some(Look { began, by_inode });
    }
}
