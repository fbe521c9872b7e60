//! Runs the batches of shared models. They have no job, so a task asks the holders, and saves the
//! answers in the document `ID.run`. It goes on from there after a restart.

use super::write_answers;
use crate::server::job::Item;
use crate::server::shared::{Answers, Asking};
use crate::server::{Daemon, now, stored};
use crate::types::batch::{Batch, BatchErrors, BatchStatus};
use futures::{FutureExt, future::RemoteHandle};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_models_api::sharing::AskShared;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

const SUFFIX: &str = ".run";
/// Saving writes all answers again, so it may take only one part in so many of the time.
const SAVING_SHARE: u32 = 10;
/// Holders may sleep for hours, and a batch has a day.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// The tasks, by the ids of their batches. Dropping this stops them.
#[derive(Default)]
pub struct Runs(Mutex<BTreeMap<String, Running>>);

struct Running {
    batch: watch::Receiver<Batch>,
    task: RemoteHandle<Answer<()>>,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    request: AskShared,
    answers: Answers,
}

struct Run {
    daemon: Daemon,
    id: String,
    batch: watch::Sender<Batch>,
    saved: Saved,
}

/// Stores the work of a batch that is about to be created.
pub async fn prepare(daemon: &Daemon, id: &str, request: AskShared) -> Answer<()> {
    let answers = Answers::default();
    Saved { request, answers }.write(daemon, id).await
}

impl Runs {
    /// Continues the batches that a restart has interrupted. A request for one tells its failure.
    pub async fn resume(&self, daemon: &Daemon) {
        for name in daemon.documents.names().await.unwrap_or_default() {
            if let Some(id) = name.strip_suffix(SUFFIX) {
                let _ = self.follow(daemon, id).await;
            }
        }
    }

    /// The state of a batch, whose task begins if necessary. `None` if it has a job, or has ended.
    pub async fn follow(&self, daemon: &Daemon, id: &str) -> Answer<Option<Batch>> {
        let mut runs = self.0.lock().await;
        if let Some(running) = runs.get_mut(id) {
            let Some(ended) = (&mut running.task).now_or_never() else {
                return Ok(Some(running.batch.borrow().clone()));
            };
            runs.remove(id);
            return ended.map(|()| None);
        }
        let batch: Batch = stored::description(daemon, id).await?;
        if batch.status != BatchStatus::InProgress {
            return Ok(None);
        }
        let saved = match daemon.documents.read(format!("{id}{SUFFIX}")).await {
            Err(failure) if failure.code == Code::NotFound => return Ok(None),
            bytes => serde_json::from_slice(&bytes?).map_err(Failure::internal)?,
        };
        let run = Run {
            // A task that held its own handle would outlive the daemon.
            daemon: Daemon::new(daemon.api.clone(), daemon.documents.clone()),
            id: id.into(),
            batch: watch::Sender::new(batch),
            saved,
        };
        run.show(None);
        let batch = run.batch.subscribe();
        let current = batch.borrow().clone();
        let (work, task) = run.complete().remote_handle();
        tokio::spawn(work);
        runs.insert(id.into(), Running { batch, task });
        Ok(Some(current))
    }

    /// Returns whether the batch had a task here.
    pub async fn cancel(&self, daemon: &Daemon, id: &str) -> Answer<bool> {
        let mut runs = self.0.lock().await;
        if runs.remove(id).is_none() {
            return Ok(false);
        }
        let mut batch: Batch = stored::description(daemon, id).await?;
        if batch.status == BatchStatus::InProgress {
            batch.status = BatchStatus::Cancelled;
            close(daemon, &batch).await?;
        }
        Ok(true)
    }
}

impl Saved {
    async fn write(&self, daemon: &Daemon, id: &str) -> Answer<()> {
        let bytes = serde_json::to_vec(self).map_err(Failure::internal)?;
        daemon.documents.write(format!("{id}{SUFFIX}"), bytes).await
    }
}

impl Run {
    /// Whatever ends it, the answers so far reach the output file.
    async fn complete(mut self) -> Answer<()> {
        let mut batch = self.batch.borrow().clone();
        let left = Duration::from_secs(batch.expires_at).saturating_sub(now());
        let asked = timeout(left, self.ask_patiently()).await;
        batch.status = match asked {
            Ok(_) => BatchStatus::Completed,
            Err(_) => BatchStatus::Expired,
        };
        let asked = asked.unwrap_or(Err(Failure::new(Code::NoResult, "the batch has expired")));
        let Saved { request, answers } = self.saved;
        let mut results = answers.into_results(request.job);
        if let Err(failure) = asked {
            let failed = || Item::failed(failure.clone());
            results.items.resize_with(request.lines.len(), failed);
        }
        write_answers(&self.daemon, &mut batch, results).await?;
        batch.completed_at = Some(now().as_secs());
        close(&self.daemon, &batch).await
    }

    async fn ask_patiently(&mut self) -> Answer<()> {
        while self.saved.answers.lines.len() < self.saved.request.lines.len() {
            let asked = self.ask().await;
            match asked.and(self.saved.write(&self.daemon, &self.id).await) {
                Err(failure) if may_pass(failure.code) => {
                    self.show(Some(failure));
                    sleep(RETRY_AFTER).await;
                }
                other => other?,
            }
        }
        Ok(())
    }

    async fn ask(&mut self) -> Answer<()> {
        let done = self.saved.answers.lines.len();
        let mut request = self.saved.request.clone();
        request.lines.drain(..done);
        request.first = done as u64;
        let mut asking = Asking::start(&self.daemon, request).await?;
        let mut due = Instant::now();
        while asking.advance(&mut self.saved.answers).await? {
            let began = Instant::now();
            if began >= due {
                self.saved.write(&self.daemon, &self.id).await?;
                due = began + began.elapsed() * SAVING_SHARE;
            }
            self.show(None);
        }
        Ok(())
    }

    /// Shows the progress, and why the batch waits.
    fn show(&self, obstacle: Option<Failure>) {
        let Saved { request, answers } = &self.saved;
        self.batch.send_modify(|batch| {
            let counts = &mut batch.request_counts;
            let lines = request.lines.len().max(1) as u32;
            counts.completed = counts.total * answers.lines.len() as u32 / lines;
            batch.errors = obstacle.map(|it| BatchErrors { data: vec![it] });
        });
    }
}

fn may_pass(code: Code) -> bool {
    matches!(code, Code::Unreachable | Code::Busy | Code::Quota)
}

async fn close(daemon: &Daemon, batch: &Batch) -> Answer<()> {
    stored::update(daemon, &batch.id, batch).await?;
    let name = format!("{}{SUFFIX}", batch.id);
    daemon.documents.remove(name).await
}
