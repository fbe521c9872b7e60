//! The outputs of a job need not be kept for ever: its owner fetches them, or removes the job.
//! specs/protocol/jobs.md §10.

use super::{reduction::Reduction, reductions::Reductions, table::Table};
use crate::{
    compute::{Event, Record, status::Release},
    context::Context,
    effect::Reply,
    input::CommandId,
    record::RecordId,
};
use alloc::collections::BTreeMap;
use pocketmesh_types::JobId;

/// The jobs whose outputs need not be kept any more.
#[derive(Debug, Default)]
pub struct Releases {
    stored: BTreeMap<JobId, Release>,
    /// Releases on their way to the disk, and the command that waits for each.
    storing: BTreeMap<RecordId, (JobId, Release, Option<CommandId>)>,
}

impl Releases {
    /// Why the outputs of a job need not be kept any more. `None` if they must be kept.
    pub fn get(&self, job: &JobId) -> Option<Release> {
        self.stored.get(job).copied()
    }

    /// The number of jobs that were fetched or removed, and are not forgotten yet.
    pub fn count(&self) -> usize {
        self.stored.len()
    }

    /// The jobs that the owner has removed, and that are not forgotten yet.
    pub fn removed(&self) -> impl Iterator<Item = JobId> {
        let stored = self.stored.iter();
        stored.filter_map(|(&job, release)| release.is_removed.then_some(job))
    }

    /// Whether the owner has removed a job. It is known until it is paid, but is not shown.
    pub fn is_removed(&self, job: &JobId) -> bool {
        self.get(job).is_some_and(|release| release.is_removed)
    }

    /// Stores that the owner has fetched the result of a job, or has removed the job and the levels
    /// of its reduction. `command` gets its reply when that is on disk.
    pub fn store(
        &mut self,
        context: &mut Context,
        reductions: &Reductions,
        command: Option<CommandId>,
        id: JobId,
        remove: bool,
    ) {
        let release = Release {
            at: context.wall(),
            is_removed: remove,
        };
        let levels = reductions.get(&id).map(Reduction::levels);
        let levels = levels.filter(|_| remove).unwrap_or_default();
        // The reply waits for the last record.
        for &job in levels.iter().chain([&id]) {
            let record = context.store(Record::Released {
                job,
                at: release.at,
                removed: remove,
            });
            let command = command.filter(|_| job == id);
            self.storing.insert(record, (job, release, command));
        }
    }

    /// A record is on disk. If it is a release, that counts from now on.
    pub fn on_stored(&mut self, context: &mut Context, table: &Table, record: RecordId) {
        let Some((job, release, command)) = self.storing.remove(&record) else {
            return;
        };
        if !self.is_removed(&job) {
            let removed = release.is_removed;
            context.notify(Event::Released { job, removed });
        }
        self.insert(table, job, release);
        if let Some(command) = command {
            context.reply(command, Reply::Released);
        }
    }

    /// Notes a release that is on disk.
    pub fn insert(&mut self, table: &Table, job: JobId, release: Release) {
        // A checkpoint may have dropped the job in the meantime. And if the owner has removed it
        // while its result was fetched, it stays removed.
        if table.get(&job).is_some() && !self.is_removed(&job) {
            self.stored.insert(job, release);
        }
    }

    /// Forgets the release of a job that is forgotten.
    pub fn remove(&mut self, job: &JobId) {
        self.stored.remove(job);
    }
}
