//! Chores on the data folder that are too slow for the event loop. specs/protocol/housekeeping.md.

use super::{retention, usage::Usage};
use crate::{compute::results::Results, credit::receipts};
use futures::FutureExt;
use parking_lot::Mutex;
use pocketmesh_home::{Home, layout::Entry};
use pocketmesh_io::{Spawned, spawn_blocking};
use pocketmesh_protocol::{
    Peer,
    compute::{
        job::view::JobView,
        jobs::{Jobs, recovery::is_compactable},
    },
};
use pocketmesh_store::journal::BoxError;
use pocketmesh_types::{JobId, RangeSet, UnixTime, limits};
use std::{collections::BTreeSet, sync::Arc};

/// Old segments of the journal get a tenth of the quota. At 830 bytes per payment, a tenth of the
/// default holds more than a million payments.
const ARCHIVE_PARTS: u64 = 10;
/// They get at least this much while the folder has room.
const ARCHIVE_BYTES_MIN: u64 = 256 << 20;
/// If the results of a job take more than a quarter of that space, they may soon push its receipts
/// out. *Guess*.
const LARGE_JOB_PARTS: u64 = 4;
/// The results of a job that has lasted longer are worth files of their own. *Guess*.
const SMALL_JOB_MS_MAX: u64 = 60_000;

/// Runs one round of chores at a time, on another thread.
#[derive(Debug)]
pub struct Housekeeper {
    /// Only the running round locks it.
    usage: Arc<Mutex<Usage>>,
    running: Option<Spawned<Round>>,
    /// Jobs whose results a round was asked to sync. If that failed, only a restart can mend them.
    tried: BTreeSet<JobId>,
    /// The other jobs that have ended, and are not compacted. Each is tried once it is paid.
    untried: BTreeSet<JobId>,
    /// The revision of the jobs from which these follow.
    revision: Option<u64>,
}

/// What one round has done.
#[derive(Debug)]
pub struct Round {
    /// Jobs whose results are safe outside the journal now, and their size in bytes.
    pub synced: Vec<(JobId, u64)>,
    /// The space that counts against the quota, without the blobs.
    pub records_bytes: u64,
    /// The names of the documents of batches.
    pub documents: Vec<String>,
}

impl Housekeeper {
    /// `entries` are all that the data folder may have.
    pub fn new(entries: &'static [Entry]) -> Self {
        Self {
            usage: Arc::new(Mutex::new(Usage::new(entries))),
            running: None,
            tried: BTreeSet::new(),
            untried: BTreeSet::new(),
            revision: None,
        }
    }

    /// Whether a round should not wait for its usual time, because jobs write or have ended.
    pub fn is_needed(&mut self, peer: &Peer) -> bool {
        let jobs = peer.jobs();
        self.follow(jobs);
        let is_paid = |job: &JobId| peer.settlement().is_settled(job);
        jobs.open().any(JobView::is_running) || self.untried.iter().any(is_paid)
    }

    /// Finds the jobs that have ended. An idle daemon reads none.
    fn follow(&mut self, jobs: &Jobs) {
        if self.revision.replace(jobs.revision()) == Some(jobs.revision()) {
            return;
        }
        self.tried.retain(|job| jobs.get(job).is_some());
        let ended = jobs.iter().filter(|it| it.is_over() && !it.is_compacted());
        let ended = ended.map(JobView::id);
        self.untried = ended.filter(|job| !self.tried.contains(job)).collect();
    }

    /// Begins a round, unless the last one has not been taken yet.
    pub fn begin(&mut self, home: &Home, peer: &Peer, results: &Results, is_crowded: bool) {
        if self.running.is_some() {
            return;
        }
        let jobs = peer.jobs();
        self.follow(jobs);
        let ended = self
            .untried
            .extract_if(.., |job| peer.settlement().is_settled(job))
            .filter_map(|job| jobs.get(&job))
            .filter(|job| self.tried.insert(job.id()))
            .filter(|job| !jobs.releases().is_removed(&job.id()))
            .filter(|job| !is_small(jobs, results, &job.id()))
            .map(|job| (job.id(), job.finals().clone()))
            .collect();
        let floor = if is_crowded { 0 } else { ARCHIVE_BYTES_MIN };
        let archive_max = floor.max(home.config().storage.quota.0 / ARCHIVE_PARTS);
        let usage = Arc::clone(&self.usage);
        let home = home.clone();
        let results = results.clone();
        self.running = Some(spawn_blocking(move || {
            let synced = sync_and_trim(&home, &results, ended, archive_max);
            let written = results.take_written();
            Round {
                synced,
                records_bytes: usage.lock().count(home.dir(), written, is_crowded),
                documents: retention::documents(&home),
            }
        }));
    }

    /// Takes the round that has finished, if there is one.
    pub fn take(&mut self) -> Option<Round> {
        let finished = self.running.as_mut()?.now_or_never()?;
        self.running = None;
        finished.ok()
    }
}

/// Whether a job has ended, and stays in the journal alone until it is removed. Files would cost
/// more than the job, and only a damaged journal would need them. specs/protocol/housekeeping.md §2.
pub fn is_small(jobs: &Jobs, results: &Results, id: &JobId) -> bool {
    jobs.get(id).is_some_and(|job| {
        let lasted = |end: UnixTime| end.0.saturating_sub(job.submitted_at().0);
        // Other devices may deliver after the end, and only a compaction stores those figures.
        job.counts().executions == 0
            && job
                .closed_at()
                .is_some_and(|end| lasted(end) <= SMALL_JOB_MS_MAX)
            && jobs.reduction(id).is_none()
            && results.are_in_memory(id)
    })
}

/// The removed jobs whose results are still in the journal, and their size at most. Nothing has to
/// be synced before they are compacted.
pub fn removed(peer: &Peer) -> Vec<(JobId, u64)> {
    let jobs = peer.jobs();
    (jobs.releases().removed())
        .filter_map(|job| jobs.get(&job))
        .filter(|&job| is_compactable(job, peer.settlement()))
        .map(|job| {
            (
                job.id(),
                u64::from(job.finals().len()) * limits::INLINE_BYTES_MAX as u64,
            )
        })
        .collect()
}

/// The removed jobs that nothing needs any more: they are paid, and their results are gone.
pub fn forgettable(peer: &Peer, results: &Results) -> Vec<JobId> {
    let jobs = peer.jobs();
    (jobs.releases().removed())
        .filter(|job| jobs.get(job).is_some_and(JobView::is_compacted))
        .filter(|job| peer.settlement().is_settled(job) && !results.has_files(job))
        .collect()
}

/// Returns the jobs whose results are synced, and their size in bytes.
fn sync_and_trim(
    home: &Home,
    results: &Results,
    ended: Vec<(JobId, RangeSet)>,
    archive_max: u64,
) -> Vec<(JobId, u64)> {
    let mut synced = Vec::new();
    for (job, finals) in ended {
        match results.sync(&job, &finals) {
            Ok(bytes) => synced.push((job, bytes)),
            Err(error) => tracing::info!(job = %job.short(), %error, "results stay in the journal"),
        }
    }
    for &(job, bytes) in &synced {
        if bytes > archive_max / LARGE_JOB_PARTS
            && let Err(error) = save_receipts(home, results, job)
        {
            tracing::warn!(job = %job.short(), %error, "failed to save the receipts of a job");
        }
    }
    if let Err(error) = retention::trim_history(home, archive_max) {
        tracing::warn!(%error, "failed to remove old segments of the journal");
    }
    synced
}

fn save_receipts(home: &Home, results: &Results, job: JobId) -> Result<(), BoxError> {
    Ok(results.save_receipts(&job, &receipts::gather(home, job)?)?)
}
