//! What the daemon keeps on disk: the journal, how it is read back, and the room that it needs.

pub mod housekeeping;
pub mod network;
pub mod peers;
pub mod recover;
pub mod retention;
pub mod set_aside;
pub mod upgrade;
mod usage;

use crate::{
    compute::{results::Results, story::Note},
    journal::{Appender, HighWaterMark, Stored, condense::Forgotten, schedule::Schedule},
};
use housekeeping::Housekeeper;
use pocketmesh_blobs::Store;
use pocketmesh_home::space::{Budget, DiskMonitor};
use pocketmesh_home::{Home, Storage, layout::Entry};
use pocketmesh_io::{now, spawn, spawn_blocking};
use pocketmesh_ledger::record::Content;
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Peer, Record, RecordId, settlement::StoreId};
use pocketmesh_store::{
    Index,
    journal::{Event, Failure},
};
use pocketmesh_types::{Instant, JobId, size::Size};
use retention::{Ages, Item, Stock, Why};
use std::{sync::Arc, time::Duration};

/// How long an upload may wait for its job, which may have others to send or a question to ask.
/// *Guess*.
const UPLOAD_GRACE: Duration = Duration::from_secs(3_600);

/// The journal and the index, as a start has opened them.
pub struct Files {
    pub journal: Appender,
    /// The journal's position, as the next start will compare it.
    pub high_water_mark: HighWaterMark,
    /// Receives the jobs that later checkpoints drop.
    pub forgotten: Forgotten,
    pub ages: Ages,
    pub index: Arc<Index>,
}

/// What an event of the journal means for the rest of the daemon.
pub enum Written {
    /// These entries are on disk.
    Entries(Vec<Stored>),
    /// A checkpoint has dropped these jobs.
    Checkpoint(Vec<JobId>),
    /// The journal has failed: see [`Disk::take_failure`].
    Nothing,
}

/// What decides how soon an entry is synced.
#[derive(Clone, Copy)]
pub struct Moment<'a> {
    now: Instant,
    peer: &'a Peer,
    results: &'a Results,
}

impl<'a> Moment<'a> {
    pub fn new(now: Instant, peer: &'a Peer, results: &'a Results) -> Self {
        Self { now, peer, results }
    }

    fn is_small(self, job: &JobId) -> bool {
        housekeeping::is_small(self.peer.jobs(), self.results, job)
    }
}

/// What a round of chores has found.
pub struct Chores {
    /// Jobs whose results the journal need not keep, and their size in bytes.
    pub synced: Vec<(JobId, u64)>,
    /// What is to be removed now, and by which rule.
    pub due: Vec<(Item, Why)>,
}

/// The data folder of a running daemon: writes its journal, and watches its space.
///
/// Work stops while the disk is full. If a write was lost meanwhile, the memory is ahead of the
/// disk, and the daemon restarts once there is space. specs/protocol/journal.md §7.
pub struct Disk {
    journal: Appender,
    schedule: Schedule,
    high_water_mark: HighWaterMark,
    forgotten: Forgotten,
    ages: Ages,
    index: Arc<Index>,
    store: Store,
    space: DiskMonitor,
    housekeeper: Housekeeper,
}

impl Disk {
    pub fn new(files: Files, store: Store, space: DiskMonitor, entries: &'static [Entry]) -> Self {
        store.set_grace(UPLOAD_GRACE);
        Self {
            journal: files.journal,
            schedule: Schedule::default(),
            high_water_mark: files.high_water_mark,
            forgotten: files.forgotten,
            ages: files.ages,
            index: files.index,
            store,
            space,
            housekeeper: Housekeeper::new(entries),
        }
    }

    /// The record waits for [`push_waiting`](Self::push_waiting).
    pub fn append_record(&mut self, id: RecordId, record: Record, moment: Moment<'_>) {
        self.schedule
            .on_record(moment.now, &record, |job| moment.is_small(job));
        self.journal.append_record(id, record);
    }

    pub fn append_credit(&mut self, id: StoreId, content: Content, moment: Moment<'_>) {
        self.schedule
            .on_credit(moment.now, &content, |job| moment.is_small(job));
        self.journal.append_credit(id, now(), content);
    }

    pub fn append_note(&mut self, job: JobId, note: Note) {
        self.journal.append_note(job, note);
    }

    /// Says whether the next submission may wait for the result of its job.
    pub fn expect_result(&mut self, expects_result: bool) {
        self.schedule.expect_result(expects_result);
    }

    /// When [`push_waiting`](Self::push_waiting) has to be called, if any record waits for that.
    pub fn push_due(&self) -> Option<Instant> {
        self.schedule.due()
    }

    /// Passes what was appended to the journal's writer, so that it shares one sync.
    pub fn push_waiting(&mut self) {
        self.schedule.clear();
        self.journal.push_waiting();
    }

    /// Takes an event of the journal, or `None` if its writer has ended.
    pub fn on_journal(&mut self, event: Option<Event>) -> Written {
        let failure = match event {
            Some(Event::Stored(tokens)) => {
                self.high_water_mark.advance(tokens.len());
                // The journal's queue may have been full. Newer entries keep their time.
                if self.schedule.due().is_none() {
                    self.journal.push_waiting();
                }
                let entries: Vec<Stored> = Appender::stored(&tokens).collect();
                if entries
                    .iter()
                    .any(|entry| matches!(entry, Stored::Credit(_)))
                {
                    self.high_water_mark.save();
                }
                return Written::Entries(entries);
            }
            Some(Event::Checkpoint(next_sequence)) => {
                self.high_water_mark.jump_to(next_sequence);
                return Written::Checkpoint(self.forgotten.take());
            }
            Some(Event::Failed(failure)) => failure,
            None => Failure {
                step: "written",
                reason: "its writer has ended".into(),
                disk_full: false,
            },
        };
        self.journal.fail(failure);
        Written::Nothing
    }

    /// Why the journal has failed. Returned only once.
    pub fn take_failure(&mut self) -> Option<String> {
        let failure = self.journal.take_failure()?;
        if failure.disk_full {
            self.space.require_restart();
        }
        Some(failure.to_string())
    }

    /// Whether the journal is damaged or has failed.
    pub fn is_journal_broken(&self) -> bool {
        self.journal.is_broken()
    }

    pub fn save_mark(&self) {
        self.high_water_mark.save();
    }

    /// Saves the known peers and the journal's position. They can wait while the disk is full.
    pub fn save_hints(&self, network: &Handle) {
        if !self.space.is_full() {
            spawn(peers::save(network.clone(), Arc::clone(&self.index)));
            self.save_mark();
        }
    }

    /// Saves the running time, by which results age.
    pub fn save_ages(&mut self) {
        self.ages.save();
    }

    /// Takes the round of chores that has finished, if there is one.
    pub fn take_chores(&mut self, now: Instant, peer: &Peer, storage: &Storage) -> Option<Chores> {
        let round = self.housekeeper.take()?;
        // Old segments go first, and results that were just synced still exist twice.
        let lacked_room = self.space.is_crowded() && round.synced.is_empty();
        self.space.set_budget(Budget {
            quota: storage.quota.0,
            records: round.records_bytes,
            pinned: self.store.usage().pinned_bytes,
        });
        let stock = Stock {
            jobs: peer.jobs(),
            documents: round.documents,
            lacks_room: lacked_room && self.space.is_crowded(),
        };
        // Without a journal no removal would be stored, and each look would begin it again.
        let due = if self.journal.is_broken() {
            Vec::new()
        } else {
            retention::due(&mut self.ages, now, stock, storage)
        };
        Some(Chores {
            synced: [round.synced, housekeeping::removed(peer)].concat(),
            due,
        })
    }

    /// Whether the next round should not wait for its usual time.
    pub fn needs_chores(&mut self, peer: &Peer) -> bool {
        self.space.is_crowded() || self.housekeeper.is_needed(peer)
    }

    pub fn begin_chores(&mut self, home: &Home, peer: &Peer, results: &Results) {
        self.housekeeper
            .begin(home, peer, results, self.space.is_crowded());
    }

    /// Measures the free space, and lowers the quota of blobs so that they never take the space
    /// that has to stay free.
    pub fn measure(&mut self, quota: Size) {
        self.space.refresh();
        let usage = self.store.usage();
        let quota = self.space.quota(usage.used_bytes, quota.0);
        // A store that was just opened has evicted nothing yet.
        if quota != usage.quota_bytes || usage.used_bytes > quota.max(usage.pinned_bytes) {
            let store = self.store.clone();
            // Evicting blobs may take a while.
            spawn_blocking(move || {
                if let Err(error) = store.set_quota(quota) {
                    tracing::warn!(%error, "failed to evict blobs from a full disk");
                }
            });
        }
    }

    /// Refills the journal's reserve while nothing is short. Returns whether the daemon has to
    /// restart now. `has_changed` says that a shortage has just ended.
    pub async fn recover_space(&mut self, has_changed: bool) -> bool {
        // Filling the journal's reserve also proves that the disk accepts writes again.
        match self.space.fill_reserve() {
            Ok(false) if !has_changed => {}
            Ok(_) => self.check_index().await,
            Err(error) => {
                tracing::debug!(%error, "there is no space yet for the journal's reserve");
                return false;
            }
        }
        self.space.needs_restart()
    }

    /// The disk was full, at least for a moment. After a failed write, sled accepts no further
    /// ones, so the index may need a restart.
    async fn check_index(&mut self) {
        let index = Arc::clone(&self.index);
        let is_sound = spawn_blocking(move || index.flush().is_ok()).await;
        if !is_sound.unwrap_or(false) {
            self.space.require_restart();
        }
    }

    /// Notes that a write was lost.
    pub fn require_restart(&mut self) {
        self.space.require_restart();
    }

    pub fn set_keep_free(&mut self, keep_free: Option<Size>) {
        self.space.set_keep_free(keep_free);
    }

    /// The free space, as it was last measured.
    pub fn space(&self) -> &DiskMonitor {
        &self.space
    }
}
