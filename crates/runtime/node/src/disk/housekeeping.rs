//! Chores on the data folder that are too slow for the event loop. specs/protocol/housekeeping.md.

use super::retention;
use crate::{compute::results::Results, credit::receipts};
use futures::FutureExt;
use pocketmesh_home::{
    Home,
    layout::{Entry, Quota},
};
use pocketmesh_io::{Spawned, spawn_blocking};
use pocketmesh_protocol::Peer;
use pocketmesh_store::journal::BoxError;
use pocketmesh_types::{JobId, RangeSet, limits};
use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Old segments of the journal get a tenth of the quota. At 830 bytes per payment, a tenth of the
/// default holds more than a million payments.
const ARCHIVE_PARTS: u64 = 10;
/// They get at least this much while the folder has room.
const ARCHIVE_BYTES_MIN: u64 = 256 << 20;
/// If the results of a job take more than a quarter of that space, they may soon push its receipts
/// out. *Guess*.
const LARGE_JOB_PARTS: u64 = 4;

/// Runs one round of chores at a time, on another thread.
#[derive(Debug)]
pub struct Housekeeper {
    entries: &'static [Entry],
    running: Option<Spawned<Round>>,
    /// Jobs whose results a round was asked to sync. If that failed, only a restart can mend them.
    tried: BTreeSet<JobId>,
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
            entries,
            running: None,
            tried: BTreeSet::new(),
        }
    }

    /// Whether a round should not wait for its usual time, because jobs write or have ended.
    pub fn is_needed(&self, peer: &Peer) -> bool {
        let jobs = peer.jobs();
        jobs.iter().any(|job| job.is_running())
            || jobs
                .compactable(peer.settlement())
                .any(|job| !self.tried.contains(&job.id()))
    }

    /// Begins a round, unless the last one has not been taken yet.
    pub fn begin(&mut self, home: &Home, peer: &Peer, results: &Results, is_crowded: bool) {
        if self.running.is_some() {
            return;
        }
        let jobs = peer.jobs();
        self.tried.retain(|job| jobs.get(job).is_some());
        let ended = jobs
            .compactable(peer.settlement())
            .filter(|job| self.tried.insert(job.id()))
            .filter(|job| !jobs.releases().is_removed(&job.id()))
            .map(|job| (job.id(), job.finals().clone()))
            .collect();
        let floor = if is_crowded { 0 } else { ARCHIVE_BYTES_MIN };
        let archive_max = floor.max(home.config().storage.quota.0 / ARCHIVE_PARTS);
        let entries = self.entries;
        let home = home.clone();
        let results = results.clone();
        self.running = Some(spawn_blocking(move || {
            round(&home, entries, &results, ended, archive_max)
        }));
    }

    /// Takes the round that has finished, if there is one.
    pub fn take(&mut self) -> Option<Round> {
        let finished = self.running.as_mut()?.now_or_never()?;
        self.running = None;
        finished.ok()
    }
}

/// The removed jobs whose results are still in the journal, and their size at most. Nothing has to
/// be synced before they are compacted.
pub fn removed(peer: &Peer) -> Vec<(JobId, u64)> {
    let jobs = peer.jobs();
    jobs.compactable(peer.settlement())
        .filter(|job| jobs.releases().is_removed(&job.id()))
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
    let compacted = jobs.iter().filter(|job| job.is_compacted());
    (compacted.map(|job| job.id()))
        .filter(|job| jobs.releases().is_removed(job) && peer.settlement().is_settled(job))
        .filter(|job| !results.has_files(job))
        .collect()
}

fn round(
    home: &Home,
    entries: &[Entry],
    results: &Results,
    ended: Vec<(JobId, RangeSet)>,
    archive_max: u64,
) -> Round {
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
    Round {
        synced,
        records_bytes: shared_space(home.dir(), entries),
        documents: retention::documents(home),
    }
}

fn save_receipts(home: &Home, results: &Results, job: JobId) -> Result<(), BoxError> {
    Ok(results.save_receipts(&job, &receipts::gather(home, job)?)?)
}

/// The bytes of all that has no limit of its own. That includes files which no entry declares.
fn shared_space(dir: &Path, entries: &[Entry]) -> u64 {
    let exempt = entries.iter().filter(|entry| entry.quota != Quota::Shared);
    space_of(
        dir,
        &Vec::from_iter(exempt.flat_map(|entry| entry.find(dir))),
    )
}

/// The bytes that a folder takes on the disk, as `du` counts them. Files may vanish meanwhile.
fn space_of(folder: &Path, except: &[PathBuf]) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries
        .filter(|entry| !except.contains(&entry.path()))
        .filter_map(|entry| {
            let metadata = entry.metadata().ok()?;
            let inside = metadata.is_dir().then(|| space_of(&entry.path(), except));
            Some(metadata.blocks() * 512 + inside.unwrap_or(0))
        });
    sizes.sum()
}
