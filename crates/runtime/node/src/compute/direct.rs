//! Runs single tasks for a service on the daemon's executor, where large files are loaded already.
//! Nothing of them reaches the journal.

use super::runs;
use crate::blobs::trees;
use futures::{FutureExt, future::BoxFuture};
use pocketmesh_api::{Answer, Builtin, Code, Failure, Refusal, SubmitJob};
use pocketmesh_blobs::Store;
use pocketmesh_host::{
    EventLoop, View,
    answers::{on_disk, stopping},
    runner::{Ran, Runner, Task},
};
use pocketmesh_io::spawn;
use pocketmesh_local::{job_of_one_task, task_of};
use pocketmesh_protocol::{Run, RunId};
use pocketmesh_sandbox::{Executor, OutputData, Priority, Submission, Tap, Ticket};
use pocketmesh_types::{BlobId, JobId, JobSpec, Output, ProfileId, TaskInput, Tree, tree::File};
use pocketmesh_wire::{envelope, task_receipt::Execution};
use std::{num::NonZeroUsize, sync::Arc, time::Duration};
use tokio::{
    sync::{oneshot, watch},
    time::sleep,
};

/// A task starves if it gets less than a tenth of its share of one core for this long. *Guess*.
const STARVING_FOR: Duration = Duration::from_secs(30);

pub struct DirectRunner {
    pub executor: Arc<dyn Executor>,
    pub store: Store,
    pub event_loop: EventLoop,
    /// Counts the ends of jobs.
    pub ends: watch::Receiver<u64>,
    /// Whether the work of others need not wait for the owner's programs.
    pub dedicated: bool,
}

/// What the owner gives to other devices just now.
struct Allowance {
    cores: NonZeroUsize,
    /// Of each core.
    cpu_percent: u8,
    has_own_jobs: bool,
}

struct StopOnDrop(Ticket);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Runner for DirectRunner {
    fn run(&self, task: Task) -> BoxFuture<'_, Answer<Ran>> {
        self.execute(task).boxed()
    }

    fn unload(&self, file: Option<BlobId>) -> BoxFuture<'_, Answer<()>> {
        Box::pin(async move {
            self.executor.unload(file);
            if let Some(file) = file {
                for job in self.jobs_with(file).await? {
                    self.unload_after(job, file);
                }
            }
            Ok(())
        })
    }

    fn store(&self) -> &Store {
        &self.store
    }
}

impl DirectRunner {
    async fn execute(&self, task: Task) -> Answer<Ran> {
        let allowance = self.event_loop.ask(allowance).await?;
        let (job, files) = spec_of(task.job, self.executor.profile().newest())?;
        let id = JobId(envelope::id(&job.clone().into()));
        let run = Run::of_task(RunId(0), &job, &id, 0, TaskInput::None);
        let mut prepared = task_of(run, task.input.into(), Arc::new(files));
        prepared.tap = Some(Tap::new(task.on_output));
        // Own jobs keep the cores of the normal priority to themselves.
        let priority = if allowance.has_own_jobs {
            Priority::Idle
        } else {
            runs::priority(task.is_for_fleet, self.dedicated, allowance.cpu_percent)
        };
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

    fn unload_after(&self, job: JobId, file: BlobId) {
        let executor = Arc::clone(&self.executor);
        let event_loop = self.event_loop.clone();
        let mut ends = self.ends.clone();
        let runs = move |view: View<'_>| view.peer.jobs().get(&job).is_some_and(|it| !it.is_over());
        spawn(async move {
            while event_loop.ask(runs).await == Ok(true) && ends.changed().await.is_ok() {}
            executor.unload(Some(file));
        });
    }

    /// The running jobs that have this file.
    async fn jobs_with(&self, file: BlobId) -> Answer<Vec<JobId>> {
        let running = |view: View<'_>| {
            let jobs = view.peer.jobs().open().filter(|job| job.is_running());
            Vec::from_iter(jobs.map(|job| (job.id(), job.spec().files)))
        };
        let jobs = self.event_loop.ask(running).await?;
        let store = self.store.clone();
        on_disk(move || {
            let having = jobs.into_iter().filter(|&(_, list)| {
                let tree = trees::read(&store, list).unwrap_or_default();
                tree.files().iter().any(|it| it.content.id == file)
            });
            having.map(|(job, _)| job).collect()
        })
        .await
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

fn allowance(view: View<'_>) -> Allowance {
    let slots = view.peer.capacity().slots();
    Allowance {
        cores: NonZeroUsize::new(slots.into()).unwrap_or(NonZeroUsize::MIN),
        cpu_percent: view.config.rules.cpu_usage_limit,
        has_own_jobs: !view.peer.jobs().are_over(),
    }
}

/// The job and its files. Every holder makes the same one.
fn spec_of(job: SubmitJob, profile: ProfileId) -> Answer<(JobSpec, Tree)> {
    let files = job.files.into_iter().map(|file| File {
        path: file.path,
        content: Output {
            id: file.blob,
            len: file.len,
        },
    });
    let files = Tree::new(files.collect()).map_err(Failure::internal)?;
    let program = Output {
        id: job.program,
        len: Builtin::with_id(job.program).map_or(0, Builtin::size),
    };
    let spec = JobSpec {
        name: job.name,
        args: job.args,
        env: job.env,
        profile,
        ..job_of_one_task(program, &files, job.limits.resolve())
    };
    spec.check().map_err(Refusal::Bounds)?;
    Ok((spec, files))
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

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, timeout};

    /// The second in which a task is refused, if it has `used` so much after each time.
    async fn refused_at(percent: u8, used: fn(Duration) -> Option<Duration>) -> Option<u64> {
        let began = Instant::now();
        let refusal = starved(|| used(began.elapsed()), percent);
        timeout(10 * STARVING_FOR, refusal).await.ok()?;
        Some(began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_starves_below_a_tenth_of_its_share() {
        assert_eq!(refused_at(100, |time| Some(time / 11)).await, Some(30));
        assert_eq!(refused_at(100, |time| Some(time / 9)).await, None);
        assert_eq!(refused_at(50, |time| Some(time / 11)).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_good_start_does_not_hide_starving() {
        let refused = refused_at(100, |time| Some(time.min(STARVING_FOR) / 2 + time / 100));
        assert_eq!(refused.await, Some(60));
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_waits_for_its_turn_does_not_starve() {
        assert_eq!(refused_at(100, |_| None).await, None);
        assert_eq!(refused_at(100, |_| Some(Duration::ZERO)).await, None);
    }
}
