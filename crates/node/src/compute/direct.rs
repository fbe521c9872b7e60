//! Runs single tasks for a service on the daemon's executor, where models are loaded already.
//! Nothing of them reaches the journal.

use super::runner::task_of;
use crate::answers::{on_disk, stopping};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_blobs::Store;
use pocketmesh_protocol::{Run, RunId};
use pocketmesh_sandbox::{Executor, OutputData, Priority, Submission, Tap, Ticket};
use pocketmesh_sharing::{Ran, Task, message::Execution};
use pocketmesh_types::{JobId, Output, TaskInput};
use pocketmesh_wire::envelope;
use std::{num::NonZeroUsize, sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::sleep};

/// A task starves if it gets less than a tenth of its share of one core for this long. *Guess*.
const STARVING_FOR: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct DirectRunner {
    executor: Arc<dyn Executor>,
    store: Store,
    /// Whether the work of others need not wait for the owner's programs.
    dedicated: bool,
}

/// What the owner gives to other devices just now.
#[derive(Clone, Copy)]
pub struct Allowance {
    pub cores: NonZeroUsize,
    /// Of each core.
    pub cpu_percent: u8,
    pub has_own_jobs: bool,
}

struct StopOnDrop(Ticket);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl DirectRunner {
    pub fn new(executor: &Arc<dyn Executor>, store: &Store, dedicated: bool) -> Self {
        Self {
            executor: Arc::clone(executor),
            store: store.clone(),
            dedicated,
        }
    }

    /// Runs a compiled program with kernels. Dropping the future stops the task.
    pub async fn run(&self, task: Task, allowance: Allowance) -> Answer<Ran> {
        let (job, files) = task.spec(self.executor.profile().with_kernels())?;
        let id = JobId(envelope::id(&job.clone().into()));
        let run = Run::of_task(RunId(0), &job, &id, 0, TaskInput::None);
        let mut prepared = task_of(run, task.input.into(), Arc::new(files));
        prepared.tap = Some(Tap::new(task.on_output));
        let priority = self.priority(task.is_for_fleet, allowance);
        self.executor.set_cores(priority, allowance.cores);
        let (done, ended) = oneshot::channel();
        let submitted = self.executor.submit(Submission {
            task: prepared,
            priority,
            on_done: Box::new(move |result| drop(done.send(result))),
        });
        let ticket = submitted.map_err(|_| Failure::new(Code::Busy, "too many tasks wait"))?;
        let ticket = StopOnDrop(ticket);
        let starved = starved(|| ticket.0.processor_time(), allowance.cpu_percent);
        let result = tokio::select! {
            result = ended => result.map_err(|_| stopping())?,
            () = starved, if priority == Priority::Idle => {
                return Err(Failure::new(Code::Busy, "other programs take all cores"));
            }
        };
        let executed = result.map_err(|it| Failure::new(Code::NoResult, it.to_string()))?;
        let outcome = executed.outcome;
        Ok(Ran {
            execution: Execution { job, outcome },
            stdout: self.read(executed.written.stdout).await?,
            stderr: self.read(executed.written.stderr).await?,
        })
    }

    /// The sandbox limits the share of a core only at idle priority.
    fn priority(&self, is_for_fleet: bool, allowance: Allowance) -> Priority {
        let competes = is_for_fleet || self.dedicated && allowance.cpu_percent >= 100;
        if competes && !allowance.has_own_jobs {
            Priority::Normal
        } else {
            Priority::Idle
        }
    }

    async fn read(&self, data: OutputData) -> Answer<Vec<u8>> {
        let Output { id, len } = match data {
            OutputData::Inline(bytes) => return Ok(bytes),
            OutputData::Stored(output) => output,
        };
        let store = self.store.clone();
        let read = on_disk(move || store.get(id, len)).await?;
        read.map_err(Failure::internal)
    }
}

/// Ends if the owner's programs leave a running task too little time. A person waits for it.
async fn starved(processor_time: impl Fn() -> Option<Duration>, percent: u8) {
    let least = STARVING_FOR * u32::from(percent) / 100 / 10;
    loop {
        let before = processor_time();
        sleep(STARVING_FOR).await;
        // A task that gains nothing at all still waits for a core, or for its files.
        let gained = processor_time().and_then(|now| now.checked_sub(before?));
        if gained.is_some_and(|it| !it.is_zero() && it < least) {
            return;
        }
    }
}
