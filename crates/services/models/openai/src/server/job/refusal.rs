//! Ends the job of a request that no peer will take, so that its caller learns why at once.

use super::Daemon;
use pocketmesh_api::job::{DESCRIBE_JOB, STOP_JOB, StopJob};
use pocketmesh_api::{Code, Failure, JobState, why::EXPLAIN_JOB};
use pocketmesh_models_api::refusal;
use pocketmesh_types::JobId;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::{task::JoinHandle, time::sleep};

/// An auction among neighbours takes less than the first pause. Each look at a waiting job sends
/// a probe to all of them, so the pause doubles.
const PAUSE_FIRST: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(16);
/// How long a job waits for its first neighbour, as after the start of the daemon. *Guess*.
const ALONE_MAX: Duration = Duration::from_secs(30);

/// Watches a job until this is dropped.
pub(super) struct Watch {
    task: JoinHandle<()>,
    why: Arc<OnceLock<String>>,
}

impl Watch {
    pub fn new(daemon: Daemon, job: JobId) -> Self {
        let why = Arc::new(OnceLock::new());
        let noted = Arc::clone(&why);
        let task = tokio::spawn(async move {
            if let Some(why) = until_refused(&daemon, job).await {
                noted.get_or_init(|| why);
                // If this fails, the job's deadline ends it.
                let _ = daemon
                    .api
                    .call(STOP_JOB, (job, StopJob { now: true }))
                    .await;
            }
        });
        Self { task, why }
    }

    /// Why it has stopped the job, if it has.
    pub fn failure(&self) -> Option<Failure> {
        let message = format!("no peer takes the request: {}", self.why.get()?);
        Some(Failure::new(Code::NoResult, message))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Waits until all peers refuse a job, and returns why. `None` if the job is gone.
async fn until_refused(daemon: &Daemon, id: JobId) -> Option<String> {
    let mut pause = PAUSE_FIRST;
    let mut waited = Duration::ZERO;
    // A job that has lost its peers may get them back after an outage.
    let mut had_peers = false;
    loop {
        sleep(pause).await;
        waited += pause;
        pause = PAUSE_MAX.min(2 * pause);
        let job = daemon.api.call(DESCRIBE_JOB, id).await.ok()?.summary;
        if job.state != JobState::Waiting || job.paused {
            had_peers = true;
            continue;
        }
        let explanation = daemon.api.call(EXPLAIN_JOB, id).await.ok()?;
        had_peers |= !explanation.neighbours.is_empty();
        if !had_peers && waited >= ALONE_MAX {
            return Some(explanation.message);
        }
        if let Some(why) = refusal::of_all(&explanation) {
            return Some(why);
        }
    }
}
