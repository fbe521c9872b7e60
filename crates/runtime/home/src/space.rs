//! Watches the free space on the disk, and decides when there is too little for work.
//! specs/protocol/journal.md §7.

use crate::{Home, Size};
use pocketmesh_store::{Capacity, Reserve};
use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// How often the daemon checks the disk. Even a fast disk writes less in this time than the space
/// that must stay free.
pub const CHECK_EVERY: Duration = Duration::from_secs(2);
/// A twentieth of the disk must stay free, within these bounds in bytes.
const FREE_PARTS: u64 = 20;
const FREE_BYTES_MIN: u64 = 256 << 20;
const FREE_BYTES_MAX: u64 = 2 << 30;
/// On a small disk, at most a tenth must stay free. Otherwise the disk would be of no use.
const FREE_PARTS_SMALL: u64 = 10;
/// Work resumes only when another quarter of that space is free. So it does not stop and start all
/// the time.
const GO_ON_QUARTERS: u64 = 1;
/// Blobs leave another two quarters free. So evicting some of them is enough for work to resume.
const BLOBS_LEAVE_QUARTERS: u64 = 2;
/// The space that is reserved for the journal, enough for some ten thousand records. On a small
/// disk, it is at most this part.
const RESERVE_BYTES: u64 = 4 << 20;
const RESERVE_PARTS: u64 = 32;

/// What a peer needs without any job: the journal's reserve, the index and the log.
const BASE_BYTES: u64 = 16 << 20;
/// Fetched results are removed while less than a tenth of the quota is left.
const SPARE_PARTS: u64 = 10;

/// The free space on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes that this user can still write.
    pub free: u64,
    /// Bytes that must stay free.
    pub keep_free: u64,
    total: u64,
}

impl DiskSpace {
    /// Measures the disk on which a folder is.
    pub fn of(folder: &Path, keep_free: Option<Size>) -> io::Result<Self> {
        Ok(Self::new(Capacity::of(folder)?, keep_free))
    }

    fn new(Capacity { free, total }: Capacity, keep_free: Option<Size>) -> Self {
        let usual = (total / FREE_PARTS)
            .clamp(FREE_BYTES_MIN, FREE_BYTES_MAX)
            .min(total / FREE_PARTS_SMALL);
        Self {
            free,
            keep_free: keep_free.map_or(usual, |size| size.0),
            total,
        }
    }

    /// Why there is too little space for work, in one sentence, or `None` if there is enough. Once
    /// work has stopped, it needs more free space to resume than it would have needed to continue.
    pub fn shortage(&self, was_full: bool) -> Option<String> {
        let needed = self.and_quarters(if was_full { GO_ON_QUARTERS } else { 0 });
        (self.free < needed).then(|| {
            format!(
                "only {} of the disk are free, and {} must be: no work is accepted or handed out; \
                 free some space, and it continues by itself",
                Size(self.free),
                Size(needed)
            )
        })
    }

    /// The quota of blobs that take `used` bytes now.
    pub fn quota(&self, used: u64) -> u64 {
        used.saturating_add(self.free)
            .saturating_sub(self.and_quarters(BLOBS_LEAVE_QUARTERS))
    }

    /// Why the disk takes no more blobs, in one sentence.
    pub fn refusal(&self) -> String {
        format!(
            "only {} of the disk are free, and the data of jobs must leave {}: free some space, \
             or reserve less with `pocketmesh config set storage.keep_free SIZE`",
            Size(self.free),
            Size(self.and_quarters(BLOBS_LEAVE_QUARTERS))
        )
    }

    /// The space that must stay free, and this many quarters of it in addition.
    fn and_quarters(&self, quarters: u64) -> u64 {
        self.keep_free
            .saturating_add((self.keep_free / 4).saturating_mul(quarters))
    }
}

/// How a data folder uses its quota, in bytes. specs/protocol/housekeeping.md §3.
#[derive(Debug, Clone, Copy, Default)]
pub struct Budget {
    pub quota: u64,
    /// Everything but blobs: the journal, results, claims, proofs, the index and the log.
    pub records: u64,
    /// The blobs that cannot be evicted.
    pub pinned: u64,
}

impl Budget {
    /// The part of the records that counts against the quota.
    fn charged(&self) -> u64 {
        self.records.saturating_sub(BASE_BYTES)
    }

    /// Whether records bring the folder above this limit. The store itself keeps blobs below it.
    fn exceeds(&self, limit: u64) -> bool {
        self.charged() > 0 && self.charged() + self.pinned > limit
    }

    fn shortage(&self, was_full: bool) -> Option<String> {
        let margin = if was_full {
            self.quota / SPARE_PARTS / 2
        } else {
            0
        };
        self.exceeds(self.quota - margin).then(|| {
            format!(
                "the data folder has used up its quota of {}: no work is accepted or handed out; \
                 allow more with `pocketmesh config set storage.quota SIZE`, or remove jobs \
                 (`pocketmesh job rm`) or files in `proofs`",
                Size(self.quota)
            )
        })
    }
}

/// Watches the disk of a data folder. The values are those of the last check.
#[derive(Debug)]
pub struct DiskMonitor {
    folder: PathBuf,
    keep_free: Option<Size>,
    reserve: Reserve,
    room: Option<DiskSpace>,
    budget: Budget,
    is_full: bool,
    needs_restart: bool,
}

impl DiskMonitor {
    /// Checks the disk of a data folder for the first time. If the disk is completely full, this
    /// releases the journal's reserve, so that the daemon can start.
    pub fn open(home: &Home) -> Self {
        let reserve = Reserve::of(home.dir());

        let mut space = Self {
            folder: home.dir().into(),
            keep_free: home.config().storage.keep_free,
            reserve,
            room: None,
            budget: Budget::default(),
            is_full: false,
            needs_restart: false,
        };
        space.refresh();
        if space.room.is_some_and(|room| room.free < reserve_of(&room)) && space.reserve.release() {
            tracing::warn!(
                "the disk is full: the daemon starts with the space that was reserved for the \
                 journal"
            );
        }
        space
    }

    /// Changes the space that must stay free, from the next check on.
    pub fn set_keep_free(&mut self, keep_free: Option<Size>) {
        self.keep_free = keep_free;
    }

    /// The bytes that must stay free. `None` if the disk cannot be measured.
    pub fn keep_free(&self) -> Option<u64> {
        self.room.map(|room| room.keep_free)
    }

    /// Notes how the folder uses its quota, from the next check on.
    pub fn set_budget(&mut self, budget: Budget) {
        self.budget = budget;
    }

    /// Whether the folder is about to exceed its quota.
    pub fn is_crowded(&self) -> bool {
        self.budget
            .exceeds(self.budget.quota - self.budget.quota / SPARE_PARTS)
    }

    /// Checks the disk again.
    pub fn refresh(&mut self) {
        match DiskSpace::of(&self.folder, self.keep_free) {
            Ok(room) => {
                let was_full = self.is_full;
                self.is_full = room
                    .shortage(was_full)
                    .or(self.budget.shortage(was_full))
                    .is_some();
                self.room = Some(room);
                match (was_full, self.is_full) {
                    (false, true) => tracing::warn!("{}", self.shortage().unwrap_or_default()),
                    (true, false) => tracing::warn!("the disk has space again: work continues"),
                    _ => {}
                }
            }
            Err(error) => tracing::debug!(%error, "failed to measure the free space on the disk"),
        }
    }

    /// Whether there is too little space for new work.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Why there is too little space, in one sentence.
    pub fn shortage(&self) -> Option<String> {
        self.room
            .filter(|_| self.is_full)?
            .shortage(true)
            .or(self.budget.shortage(true))
    }

    /// The quota of blobs that take `used` bytes now, if the whole folder may take `wanted`.
    pub fn quota(&self, used: u64, wanted: u64) -> u64 {
        let wanted = wanted.saturating_sub(self.budget.charged());
        self.room
            .map_or(wanted, |room| wanted.min(room.quota(used)))
    }

    /// Whether the free space limits blobs that take `used` bytes, so that a larger quota than
    /// `wanted` would not help.
    pub fn is_the_limit(&self, used: u64, wanted: u64) -> bool {
        let is_short = |room: DiskSpace| room.shortage(self.is_full).is_some();
        self.room.is_some_and(is_short)
            || self.quota(used, wanted) < wanted.saturating_sub(self.budget.charged())
    }

    /// Why such blobs find no room, if the free space [is the limit](Self::is_the_limit).
    pub fn refusal(&self, used: u64, wanted: u64) -> Option<String> {
        let room = self.room.filter(|_| self.is_the_limit(used, wanted))?;
        Some(room.refusal())
    }

    /// Writes the journal's reserve if it is missing. Returns whether it was.
    pub fn fill_reserve(&self) -> io::Result<bool> {
        self.room
            .map_or(Ok(false), |room| self.reserve.fill(reserve_of(&room)))
    }

    /// Notes that a write was lost. The daemon has to restart once there is space, because its
    /// memory is ahead of the disk.
    pub fn require_restart(&mut self) {
        self.needs_restart = true;
    }

    /// Whether a restart is necessary.
    pub fn needs_restart(&self) -> bool {
        self.needs_restart
    }
}

fn reserve_of(room: &DiskSpace) -> u64 {
    RESERVE_BYTES.min(room.total / RESERVE_PARTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_space_that_must_stay_free_fits_the_disk() {
        let keep_free = |total: u64| DiskSpace::new(Capacity { free: 0, total }, None).keep_free;
        assert_eq!(keep_free(12 * MIB), 12 * MIB / 10);
        assert_eq!(keep_free(4096 * MIB), 256 * MIB);
        assert_eq!(keep_free(20 * 1024 * MIB), 1024 * MIB);
        let small = Capacity {
            free: 0,
            total: 12 * MIB,
        };
        assert_eq!(DiskSpace::new(small, Some(Size(MIB))).keep_free, MIB);
    }

    #[test]
    fn a_large_disk_with_60_gib_free_has_room_for_jobs() {
        let capacity = Capacity {
            free: 60 << 30,
            total: 16 << 40,
        };
        let room = DiskSpace::new(capacity, None);
        assert_eq!((room.shortage(true), room.quota(0)), (None, 57 << 30));
    }

    #[test]
    fn a_shortage_has_one_sentence_and_ends_only_with_some_space_to_spare() {
        let room = |free| {
            DiskSpace::new(
                Capacity {
                    free: free * MIB,
                    total: 1000 * MIB,
                },
                Some(Size(100 * MIB)),
            )
        };
        let reason = room(99).shortage(false).expect("a shortage");
        assert!(
            reason.starts_with("only 99 MiB of the disk are free, and 100 MiB must be"),
            "{reason}"
        );
        assert_eq!(room(100).shortage(false), None);
        assert!(room(124).shortage(true).is_some() && room(125).shortage(true).is_none());
        // Of 300 MiB of blobs, 60 MiB are evicted. Then 150 MiB are free, and work resumes.
        assert_eq!(room(90).quota(300 * MIB), 240 * MIB);
        assert_eq!(room(0).quota(10 * MIB), 0);
    }
}
