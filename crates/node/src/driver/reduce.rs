//! Carries out the protocol's effects on reductions, and unpins the blobs that they no longer need.

use super::Driver;
use crate::compute::{pins, reduce, results::ResultFilter};
use pocketmesh_protocol::FanIn;
use pocketmesh_types::JobId;

impl Driver {
    /// Gathers the outputs of the job `from` for the reduction of `job`.
    pub(super) fn gather(&self, job: JobId, from: JobId, fan_in: FanIn) {
        let Some(finals) = self.peer.jobs().get(&from).map(|from| from.finals()) else {
            return;
        };
        let results = self.results.filtered(ResultFilter::finals(finals));
        let store = self.store.clone();
        let done = self.gathered.clone();
        tokio::spawn(async move {
            let result = reduce::gather(store, results, job, from, fan_in).await;
            // The receiver is gone only when the daemon stops. The next run then repeats this step.
            let _ = done.send((job, result)).await;
        });
    }

    /// The reduction of a job has ended.
    pub(super) fn on_reduced(&self, job: &JobId) {
        self.store.unpin_all(pins::gathered_for(job));
        pins::release(&self.store, self.peer.jobs(), job);
        self.ends.send_modify(|ends| *ends += 1);
    }
}
