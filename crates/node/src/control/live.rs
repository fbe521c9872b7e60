//! Streams the standard output of a job while it runs. specs/api.md.

use super::{
    UPDATE_EVERY, joined,
    server::{ControlServer, ask},
};
use crate::{
    driver::{Driver, Request},
    results::ResultFilter,
};
use futures::{StreamExt, stream};
use pocketmesh_api::{Answer, Chunks, Code, Failure};
use pocketmesh_types::{JobId, RangeSet, TaskIndex};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// Each stream keeps one of the few connections of the API until its job ends. *Guess*.
const STREAMS_MAX: usize = 8;

/// Streams the output of each task once it and all tasks before it are final.
pub(super) fn stdout(server: &ControlServer, job: JobId) -> Answer<Chunks> {
    let counted = Arc::clone(&server.live_streams);
    if Arc::strong_count(&counted) - 1 > STREAMS_MAX {
        return Err(Failure::new(
            Code::Busy,
            "too many outputs are followed; fetch this one when its job has ended",
        ));
    }
    let mut follower = Follower {
        job,
        requests: server.requests.clone(),
        ends: server.ends.clone(),
        next: 0,
        is_over: false,
        _counted: counted,
    };
    // The job may have ended already.
    follower.ends.mark_changed();
    let results = server.results.clone();
    let store = server.store.clone();
    Ok(stream::unfold(follower, Follower::next)
        .flat_map(move |tasks| joined(results.filtered(tasks), store.clone(), job))
        .boxed())
}

struct Follower {
    job: JobId,
    requests: mpsc::Sender<Request>,
    ends: watch::Receiver<u64>,
    /// The first task that was not returned yet.
    next: TaskIndex,
    is_over: bool,
    _counted: Arc<()>,
}

impl Follower {
    /// Waits until the next tasks are final, and selects them. `None` if no more will be.
    async fn next(mut self) -> Option<(ResultFilter, Self)> {
        let Self {
            job, next: first, ..
        } = self;
        while self.next == first {
            if self.is_over {
                return None;
            }
            // Waiting first keeps the reads few and long. The end of a job cuts the wait short.
            let _ = tokio::time::timeout(UPDATE_EVERY, self.ends.changed()).await;
            let (end, is_over) = ask(&self.requests, move |driver| look(driver, &job)).await??;
            self.next = end;
            self.is_over = is_over;
        }
        let tasks = RangeSet::from_ranges(&[(first, self.next)]);
        Some((ResultFilter::finals(&tasks), self))
    }
}

/// The first task that is not final, and whether the job has ended. `None` if there is no such
/// job, or if a reduce program writes its output.
fn look(driver: &Driver, id: &JobId) -> Option<(TaskIndex, bool)> {
    let jobs = driver.peer.jobs();
    let job = jobs.get(id).filter(|_| jobs.reduction(id).is_none())?;
    Some((job.finals().first_gap(0), job.is_over()))
}
