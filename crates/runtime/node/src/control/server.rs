//! The server of the control API, and its access to the event loop.

use crate::{
    blobs::Exchange,
    compute::{
        followed::Prefix,
        proofs::ProofStore,
        results::{FilteredResults, ResultFilter, Results},
    },
    driver::{Driver, Handles, Request},
    views::detail,
};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, JobSummary, ResultScope};
use pocketmesh_blobs::Store;
use pocketmesh_home::Home;
use pocketmesh_host::{EventLoop, answers::stopping};
use pocketmesh_network::Handle;
use pocketmesh_protocol::{Command, Reply};
use pocketmesh_sandbox::Executor;
use pocketmesh_types::JobId;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};

/// The most jobs that are submitted at once. Each takes a thread and some descriptors. *Guess*.
const STARTS_MAX: usize = 32;

/// The most streams of output. Each keeps one of the few connections of the API until its job ends.
/// *Guess*.
const LIVE_STREAMS_MAX: usize = 8;

/// Answers the control API.
///
/// It runs on other tasks than the event loop and owns none of its state. What needs the state goes
/// to the loop as a [`Request`]. Blobs, results and proofs are read here, so that a large download
/// never delays the loop.
pub struct ControlServer {
    /// The data folder, whose configuration can be edited.
    pub home: Arc<Mutex<Home>>,
    /// The channel to the event loop.
    pub requests: mpsc::Sender<Request>,
    /// The same for what services ask too.
    pub event_loop: EventLoop,
    pub network: Handle,
    pub store: Store,
    pub exchange: Exchange,
    /// Results, final and held.
    pub results: Results,
    pub proof_store: ProofStore,
    /// Checks the programs of submitted jobs.
    pub executor: Arc<dyn Executor>,
    /// Counts the ends of jobs, and the ends of their tasks.
    pub ends: watch::Receiver<u64>,
    /// Each stream that follows a job holds a clone, so this counts them.
    pub streams: Arc<()>,
    /// Each job that is being submitted by a caller who then waits for it holds a permit.
    pub starts: Semaphore,
    /// Each stream of a running job's output holds a permit.
    pub live_streams: Arc<Semaphore>,
    /// What such a stream has hashed last. A report checks whether it is of its job.
    pub followed: Arc<Mutex<Prefix>>,
}

impl ControlServer {
    pub fn new(driver: &Driver, handles: Handles) -> Self {
        Self {
            home: handles.home,
            requests: handles.requests,
            event_loop: handles.event_loop,
            network: driver.network().clone(),
            store: handles.store,
            exchange: driver.services().blobs.clone(),
            results: driver.compute().results().for_downloads(),
            proof_store: handles.proof_store,
            executor: handles.executor,
            ends: driver.compute().ends(),
            streams: Arc::default(),
            starts: Semaphore::new(STARTS_MAX),
            live_streams: Arc::new(Semaphore::new(LIVE_STREAMS_MAX)),
            followed: Arc::default(),
        }
    }

    /// Calls a function in the event loop, between two inputs, and returns its answer. The function
    /// can only read the driver.
    pub(super) async fn with_driver<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Driver) -> T + Send + 'static,
    ) -> Answer<T> {
        ask(&self.requests, question).await.ok_or_else(stopping)
    }

    /// Passes a command to the protocol, and returns its reply.
    pub(super) async fn command(&self, command: impl Into<Command>) -> Answer<Reply> {
        self.command_with(command.into(), false).await
    }

    /// The same for a submission. If it `expects_result`, the reply may wait a moment for that.
    pub(super) async fn command_with(
        &self,
        command: Command,
        expects_result: bool,
    ) -> Answer<Reply> {
        let (reply, replied) = oneshot::channel();
        let request = Request::Command {
            command,
            reply,
            expects_result,
        };
        self.requests.send(request).await.map_err(|_| stopping())?;
        replied.await.map_err(|_| stopping())
    }

    /// Fails if the disk is full.
    pub(super) async fn require_room(&self) -> Answer<()> {
        self.event_loop.require_room().await
    }

    pub(super) async fn summary(&self, id: JobId) -> Answer<JobSummary> {
        self.with_driver(move |driver| detail::summary(driver.job_facts(), &id))
            .await?
            .ok_or_else(|| Failure::no_job(&id))
    }

    /// Returns the part of a job's results that `scope` selects, and what `look` finds at the same
    /// moment. Fails if there is no such part.
    pub(super) async fn with_result<T: Send + 'static>(
        &self,
        id: JobId,
        scope: ResultScope,
        look: impl FnOnce(&Driver) -> Option<T> + Send + 'static,
    ) -> Answer<(FilteredResults, T)> {
        let question = move |driver: &Driver| {
            let filter = filter_of(driver, id, scope)?;
            Answer::Ok((filter, look(driver).ok_or_else(|| Failure::no_job(&id))?))
        };
        let (filter, found) = self.with_driver(question).await??;
        Ok((self.results.filtered(filter), found))
    }

    pub(super) fn home(&self) -> parking_lot::MutexGuard<'_, Home> {
        self.home.lock()
    }
}

fn filter_of(driver: &Driver, id: JobId, scope: ResultScope) -> Answer<ResultFilter> {
    let found = driver
        .peer()
        .jobs()
        .get(&id)
        .zip(detail::summary(driver.job_facts(), &id));
    let (job, summary) = found.ok_or_else(|| Failure::no_job(&id))?;
    let here = summary.done + summary.held;
    let not_finished = |why: String| Failure::new(Code::NotFinished, why);
    match (summary.state.is_final(), scope) {
        // A finished job has only final results, so every scope selects all of them.
        (true, _) if summary.has_result() => Ok(ResultFilter::finals(job.finals())),
        (true, _) => {
            let message = format!("job {} has no result: {}", id.short(), summary.message);
            Err(Failure::new(Code::NoResult, message))
        }
        (false, ResultScope::SoFar) => Ok(ResultFilter::finals(job.finals())),
        (false, ResultScope::Provisional) if here == summary.tasks => Ok(ResultFilter::all()),
        (false, ResultScope::Provisional) => Err(not_finished(format!(
            "only {here} of the {} tasks of job {} have a result",
            summary.tasks,
            id.short()
        ))),
        (false, ResultScope::Final) => Err(not_finished(format!(
            "job {} is not finished: {}",
            id.short(),
            summary.message
        ))),
    }
}

/// Calls a function in the event loop, and returns its answer; `None` if the loop has ended.
pub async fn ask<T: Send + 'static>(
    requests: &mpsc::Sender<Request>,
    question: impl FnOnce(&Driver) -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = oneshot::channel();
    let question = Box::new(move |driver: &Driver| {
        // The caller may have disconnected.
        let _ = sender.send(question(driver));
    });
    requests.send(Request::Question(question)).await.ok()?;
    receiver.await.ok()
}
