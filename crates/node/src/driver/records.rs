//! Stores the protocol's records with the blobs that they name, and removes what no record needs
//! any more.

use super::{Driver, LoopError};
use crate::{
    clock::wall,
    compute::{
        pins,
        results::{ResultFilter, Results, pin_outputs},
        retention,
    },
};
use pocketmesh_blobs::Store;
use pocketmesh_protocol::{
    self as protocol, CommandId, Input, RecordId,
    compute::{Command, Record},
};
use pocketmesh_types::JobId;
use pocketmesh_wire::envelope;

impl Driver {
    /// Writes a record to the journal.
    pub(super) fn store_record(&mut self, id: RecordId, record: protocol::Record) {
        if let Some(record) = record.as_compute() {
            self.keep(record);
        }
        self.journal.append_record(id, record);
    }

    /// Pins the blobs that a record names. Results go to the files from which they are read.
    fn keep(&mut self, record: &Record) {
        match record {
            Record::Final { job, tasks } | Record::Delivered { job, tasks, .. } => {
                pin_outputs(&self.store, job, tasks);
                if let Err(error) = self.results.put(job, tasks) {
                    tracing::error!(%error, "failed to write results; a restart restores them");
                    self.space.require_restart();
                }
            }
            Record::Submitted {
                job,
                inputs,
                level_of,
                ..
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                self.job_notes.of_mut(id).inputs = *inputs;
                self.payment_log.tail.on_submitted(id);
                if let Some(parent) = level_of {
                    pins::pin_inputs(&self.store, job, &id);
                    self.store.unpin_all(pins::gathered_for(parent));
                }
            }
            Record::Reduced {
                job,
                outcome: Ok(outcome),
            } => pins::pin_outcome(&self.store, outcome, job),
            Record::Closed { job, .. } => {
                self.job_notes.of_mut(*job).lacked_room = self.lacks_room(job);
            }
            _ => {}
        }
    }

    /// The outputs of a job need not be kept any more. Those of a job that its owner has fetched
    /// stay until their space is needed. Those of a removed job go now.
    pub(super) fn on_released(&mut self, job: JobId, is_removed: bool) {
        if is_removed {
            self.job_notes.forget(&job);
        }
        let store = self.store.clone();
        let results = self.results.clone();
        // A job may have a million outputs, and removing their files takes time.
        tokio::task::spawn_blocking(move || {
            // On disk first: a start that finds outputs missing would otherwise drop their results,
            // and their workers would not be paid.
            if let Err(error) = results.release_blobs(&job) {
                tracing::warn!(%error, "failed to note that a job's outputs can go");
            }
            if is_removed {
                discard(&store, &results, &job);
            } else {
                store.unpin_all(job.0);
            }
        });
    }

    /// Removes the jobs whose results were kept long enough, or whose space is needed.
    pub(super) async fn remove_expired_jobs(&mut self, lacks_room: bool) -> Result<(), LoopError> {
        // A wrong clock must not cost anybody a result. If the journal has failed, no removal would
        // ever be stored, and each look would begin all of them again.
        if self.peer.clock_ahead_ms().is_some() || self.journal.is_broken() {
            return Ok(());
        }
        let storage = &self.home.config().storage;
        let mut expired = retention::expired(self.peer.jobs(), wall(), storage);
        // One at a time, because only the next round of chores shows what that has freed.
        if expired.is_empty() && lacks_room {
            expired.extend(retention::first_fetched(self.peer.jobs()));
        }
        for job in expired {
            tracing::info!(job = %job.short(), lacks_room, "removing an old job");
            self.commands += 1;
            let id = CommandId(self.commands);
            let command = Command::Release { job, remove: true }.into();
            self.tell(Input::Command { id, command }).await?;
        }
        Ok(())
    }
}

/// Removes everything that is stored because of a job, and that nobody else needs.
fn discard(store: &Store, results: &Results, job: &JobId) {
    // The outputs of a job that its owner has fetched are no longer pinned, but may still be here.
    let all = results.filtered(ResultFilter::all());
    for result in all.of_job(job).filter_map(Result::ok) {
        pin_outputs(store, job, &[result]);
    }
    for owner in pins::owners_of(job) {
        if let Err(error) = store.drop_all_of(owner) {
            tracing::warn!(%error, "failed to remove the blobs of a job");
        }
    }
    if let Err(error) = results.clear(job) {
        tracing::warn!(%error, "failed to remove the results of a job");
    }
}
