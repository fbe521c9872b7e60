//! Forgets the jobs that a checkpoint of the journal has dropped.

use super::Driver;
use crate::compute::pins;
use pocketmesh_types::JobId;

impl Driver {
    /// Handles a new checkpoint. The next record will have the number `next_sequence`.
    pub(super) fn on_checkpoint(&mut self, next_sequence: u64) {
        self.high_water_mark.jump_to(next_sequence);
        let is_forgotten = |job: &JobId| self.peer.forget(job);
        let forgotten: Vec<JobId> = self
            .forgotten
            .take()
            .into_iter()
            .filter(is_forgotten)
            .collect();
        if forgotten.is_empty() {
            return;
        }
        tracing::info!(jobs = forgotten.len(), "forgot old jobs and their results");
        for job in &forgotten {
            self.job_notes.forget(job);
            pins::owners_of(job)
                .into_iter()
                .for_each(|owner| self.store.unpin_all(owner));
        }
        let results = self.results.clone();
        tokio::task::spawn_blocking(move || {
            for job in &forgotten {
                if let Err(error) = results.forget(job) {
                    tracing::warn!(
                        %error,
                        "failed to remove the results of an old job"
                    );
                }
            }
        });
    }
}
