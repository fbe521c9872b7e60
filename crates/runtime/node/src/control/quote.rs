//! Says what a job may cost before it is submitted. Nothing is offered, or written to the journal.

use super::submit::{self, PreparedJob};
use super::{ControlServer, audience, budget};
use crate::{blobs::trees, compute::parts::InputReader, views::promise};
use pocketmesh_api::{Answer, CheckedBy, FailedTask, Promise, Quote, SubmitJob, Trial};
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::{input_paths, task_of};
use pocketmesh_protocol::{Inputs, Run, RunId};
use pocketmesh_sandbox::{OutputData, Priority, Submission};
use pocketmesh_types::{Credits, JobId, JobSpec, TaskIndex, TaskInput, Work, limits};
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

/// Checks a job as a submission does, and returns its price and promise.
pub async fn quote(server: &ControlServer, request: SubmitJob) -> Answer<Quote> {
    let prepared = submit::assemble(server, request).await?;
    let quote = of(server, &prepared).await?;
    budget::check_new(server, &prepared).await?;
    Ok(quote)
}

/// The same for a job that is assembled already.
pub async fn of(server: &ControlServer, prepared: &PreparedJob) -> Answer<Quote> {
    let promise = assess(server, prepared).await?;
    let job = &prepared.job;
    Ok(Quote {
        tasks: job.tasks,
        starts_here: prepared.options.own_slots > 0,
        fleet_only: prepared.options.fleet_only,
        trusted_only: prepared.options.trust.only,
        lacks_mesh: audience::awaits_mesh(server, prepared.options),
        promise,
        max_price: job.max_price,
        ceiling: if prepared.is_free() {
            Credits(0)
        } else {
            ceiling(prepared, promise.executions)
        },
        ask_above: ask_above(server),
    })
}

/// Makes `jobs.ask_above` the budget of a job that only its checks would take above it. This
/// device then runs the checks that the budget does not cover, and no script has to answer.
///
/// An auction's margin needs no allowance: a ceiling assumes the highest price, and no seat pays more.
pub async fn fit_checks(server: &ControlServer, mut prepared: PreparedJob) -> Answer<PreparedJob> {
    let Some(limit) = ask_above(server).filter(|_| !prepared.is_free()) else {
        return Ok(prepared);
    };
    let promise = assess(server, &prepared).await?;
    let for_checks = ceiling(&prepared, 1.0)..ceiling(&prepared, promise.executions);
    if promise.regime != CheckedBy::Replicas && for_checks.contains(&limit) {
        prepared.job.budget = Some(limit);
    }
    Ok(prepared)
}

fn ask_above(server: &ControlServer) -> Option<Credits> {
    let nano = server.home().config().jobs.ask_above?;
    Some(Credits(u128::from(nano) * Credits::NANO.0))
}

/// The cost if each of so many executions of each task reaches its limits.
fn ceiling(prepared: &PreparedJob, executions: f64) -> Credits {
    let job = &prepared.job;
    let most = Work {
        fuel: job.limits.fuel,
        bytes: job.limits.output.saturating_add(longest(prepared.inputs)),
    };
    cost(job, executions, most, limits::LEASES_PER_JOB_MAX)
}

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

async fn assess(server: &ControlServer, prepared: &PreparedJob) -> Answer<Promise> {
    prepared.check()?;
    let job = prepared.job.clone();
    let merged = prepared.reduce.is_some();
    let options = prepared.options;
    let promise = server.with_driver(move |driver| {
        let of_checks = promise::beforehand(driver.peer(), &job, options.answer_risk, merged);
        if promise::will_trust(driver.peer(), options.fleet_only, options.trust) {
            promise::on_trust(of_checks)
        } else {
            of_checks
        }
    });
    promise.await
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

fn longest(inputs: Inputs) -> u64 {
    match inputs {
        Inputs::Cut { longest, .. } => longest,
        Inputs::None => 0,
    }
}

/// The cost at the highest price, if each of so many executions of each task does this work.
fn cost(job: &JobSpec, executions: f64, work: Work, workers: usize) -> Credits {
    let each = job.tariff(job.max_price).cost(work);
    let runs = (f64::from(job.tasks) * executions).ceil() as u128;
    let leases = runs.min(workers as u128);
    let fees = job
        .max_price
        .fee(job.programs_len())
        .0
        .saturating_mul(leases);
    let all = Credits(each.0.saturating_mul(runs).saturating_add(fees));
    job.budget.map_or(all, |budget| budget.min(all))
}
