//! Runs one task of a job on this device, to estimate what all of them cost.

use super::{
    ControlServer,
    quote::{assess, ceiling, cost, longest},
    submit,
};
use crate::{blobs::trees, compute::parts::InputReader};
use pocketmesh_api::{Answer, FailedTask, SubmitJob, Trial};
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::{input_paths, task_of};
use pocketmesh_protocol::{Run, RunId};
use pocketmesh_sandbox::{OutputData, Priority, Submission};
use pocketmesh_types::{JobId, JobSpec, TaskIndex, TaskInput, Work};
use std::{
    io::{Read, Seek, SeekFrom},
    sync::Arc,
    time::Duration,
};
use tokio::{sync::oneshot, time::timeout};

/// How long a person waits for a trial. *Guess*.
const TRIAL_MS_MAX: u64 = 5_000;
/// The longest input of a trial, which is held in memory.
const TRIAL_INPUT_BYTES_MAX: u64 = 16 << 20;

/// Runs one task of a job, and returns the cost if all others are like it.
pub async fn trial(server: &ControlServer, request: SubmitJob) -> Answer<Option<Trial>> {
    let prepared = submit::assemble(server, request).await?;
    let promise = assess(server, &prepared).await?;
    let job = &prepared.job;
    if job.is_native() || longest(prepared.inputs) > TRIAL_INPUT_BYTES_MAX {
        return Ok(None);
    }
    let workers = server
        .with_driver(|driver| driver.peer().compatible_peers().count())
        .await?;
    let Some(ran) = measure(server, job.clone()).await else {
        return Ok(None);
    };
    Ok(Some(Trial {
        task_ms: u64::try_from(ran.took.as_millis()).unwrap_or(u64::MAX),
        // A task that fails says nothing about those that succeed.
        cost: match ran.failed {
            Some(_) => ceiling(&prepared, promise.executions),
            None => cost(job, promise.executions, ran.work, workers.max(1)),
        },
        failed: ran.failed,
    }))
}

struct Measured {
    work: Work,
    took: Duration,
    failed: Option<FailedTask>,
}

/// Runs the task in the middle, because tasks often grow with their index. `None` if it has no
/// outcome in time.
async fn measure(server: &ControlServer, mut job: JobSpec) -> Option<Measured> {
    // This ends the task even if the client disconnects, and nobody is left to stop it.
    job.limits.wall_ms = job.limits.wall_ms.min(TRIAL_MS_MAX);
    let index = (job.tasks - 1) / 2;
    let store = server.store.clone();
    let spec = job.clone();
    let read = move || {
        let files = trees::read(&store, spec.files).ok()?;
        let run = Run::of_task(RunId(0), &spec, &JobId::default(), index, TaskInput::None);
        let run = input_paths::complete(run, &files, |list| store.get(list.id, list.len).ok())?;
        Some((run, input_of(&store, &spec, index)?, files))
    };
    let (run, input, files) = spawn_blocking(read).await.ok()??;
    let input_len = input.len() as u64;
    let (done, ended) = oneshot::channel();
    let submission = Submission {
        task: task_of(run, input.into(), Arc::new(files)),
        priority: Priority::Normal,
        on_done: Box::new(move |result| drop(done.send(result))),
    };
    let ticket = server.executor.submit(submission).ok()?;
    let Ok(Ok(Ok(ran))) = timeout(Duration::from_millis(TRIAL_MS_MAX), ended).await else {
        ticket.stop();
        return None;
    };
    let work = Work {
        fuel: ran.outcome.fuel,
        bytes: ran.outcome.bytes().saturating_add(input_len),
    };
    let mut failed = None;
    if !job.is_success(ran.outcome.exit) {
        let store = server.store.clone();
        let stderr = ran.written.stderr;
        let end = spawn_blocking(move || end_of(&stderr, &store)).await.ok()?;
        failed = Some(FailedTask {
            index: job.index_of(index),
            exit: ran.outcome.exit.to_string(),
            stderr: String::from_utf8_lossy(&end.unwrap_or_default()).into_owned(),
            input: None,
            device: None,
        });
    }
    Some(Measured {
        work,
        took: ran.took,
        failed,
    })
}

/// As much of a task's standard error as a report has.
fn end_of(stderr: &OutputData, store: &Store) -> Option<Vec<u8>> {
    let max = FailedTask::STDERR_BYTES_MAX;
    match stderr {
        OutputData::Inline(bytes) => Some(bytes[bytes.len().saturating_sub(max as usize)..].into()),
        OutputData::Stored(output) => {
            let (mut file, len) = store.open_file(output.id).ok()?;
            file.seek(SeekFrom::Start(len.saturating_sub(max))).ok()?;
            let mut end = Vec::new();
            file.read_to_end(&mut end).ok()?;
            Some(end)
        }
    }
}

fn input_of(store: &Store, job: &JobSpec, task: TaskIndex) -> Option<Vec<u8>> {
    let mut input = Vec::new();
    if job.has_inputs() {
        let part = InputReader::new(store.clone()).open_input(job.inputs, task);
        part.ok()?.read_to_end(&mut input).ok()?;
    }
    Some(input)
}
