//! Single tasks of a job: what they read and wrote. Also how a job is released or removed.

use super::{ControlServer, damage, handing_out};
use crate::{
    compute::{
        parts::InputReader,
        results::{ResultFilter, chain, stderr_end, stdout_of},
    },
    control::stream::pieces,
    disk::retention::{self, Why},
    driver::Driver,
};
use pocketmesh_api::task::{DESCRIBE_TASK, GET_LOGS, GET_TASK_STREAM, LogHead, LogRange};
use pocketmesh_api::{Answer, Api, Chunks, Code, Failure, JobTask, TaskStream};
use pocketmesh_api::{
    job::{DISCARD_JOB, REMOVE_JOB},
    result::MARK_FETCHED,
};
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_protocol::{FinalTask, Reply, compute::Command};
use pocketmesh_types::{JobId, JobSpec, RangeSet, TaskIndex};
use std::{
    fmt::Display,
    io::{self, BufRead, Cursor, Read},
    ops::Range,
    sync::Arc,
};

/// How much of a task's standard error is returned: enough for every message that a person reads.
const STDERR_BYTES_MAX: u64 = 64 << 10;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(DESCRIBE_TASK, server, describe);
    api.on(GET_TASK_STREAM, server, read);
    api.on(GET_LOGS, server, logs);
    api.on(MARK_FETCHED, server, mark_fetched);
    api.on(REMOVE_JOB, server, remove);
    api.on(DISCARD_JOB, server, discard);
}

async fn describe(server: &ControlServer, (id, index): (JobId, u64)) -> Answer<JobTask> {
    let (spec, task) = task_of(server, id, index).await?;
    let finals = server.with_driver(move |driver| {
        let job = driver.peer().jobs().get(&id)?;
        Some(ResultFilter::finals(job.finals()))
    });
    let finals = finals.await?.ok_or_else(|| Failure::no_job(&id))?;
    let results = server.results.filtered(finals);
    let read = spawn_blocking(move || results.get(&id, task)).await;
    let result = read.map_err(Failure::internal)?;
    let result = result.map_err(Failure::internal)?;
    Ok(JobTask {
        job: id,
        spec,
        task,
        is_unresolved: result
            .as_ref()
            .is_some_and(|result| result.outcome.is_none()),
        trusted: result.as_ref().and_then(|result| result.trusted),
        outcome: result.as_ref().and_then(|result| result.outcome),
        miss: result.and_then(|result| result.miss),
    })
}

async fn read(
    server: &ControlServer,
    ((id, index), stream): ((JobId, u64), TaskStream),
) -> Answer<Chunks> {
    let (spec, task) = task_of(server, id, index).await?;
    if stream != TaskStream::Input {
        let select = move |finals: &RangeSet| within(finals, task..task + 1);
        handing_out::tasks(server, id, select).await?;
    }
    let store = server.store.clone();
    let results = server.results.filtered(ResultFilter::all());
    let open = move || -> io::Result<Box<dyn Read + Send>> {
        if stream == TaskStream::Input {
            return if spec.has_inputs() {
                let input = InputReader::new(store).open_input(spec.inputs, task);
                Ok(Box::new(input.map_err(io::Error::other)?))
            } else {
                Ok(Box::new(io::empty()))
            };
        }
        let Some(result) = results.get(&id, task)? else {
            return Ok(Box::new(io::empty()));
        };
        if stream == TaskStream::Stdout {
            return Ok(stdout_of(&result, &store)?);
        }
        let end = stderr_end(&result, &store, STDERR_BYTES_MAX).map_err(io::Error::other)?;
        Ok(Box::new(Cursor::new(end)))
    };
    // Opened here, so that missing bytes are a failure and not the end of the stream.
    let opened = spawn_blocking(open).await;
    let opened = opened.map_err(Failure::internal)?;
    let opened = opened.map_err(|error| gone(stream, index, error))?;
    Ok(pieces(Box::new(move || Ok(opened))))
}

fn gone(stream: TaskStream, index: u64, error: impl Display) -> Failure {
    let name = stream.name();
    let message = format!("the {name} of task {index} is no longer here: {error}");
    Failure::new(Code::NotFound, message)
}

async fn logs(server: &ControlServer, (id, range): (JobId, LogRange)) -> Answer<Chunks> {
    let from = match range.from {
        Some(from) => from,
        None => server.summary(id).await?.first_index,
    };
    let (spec, first) = task_of(server, id, from).await?;
    let select = move |finals: &RangeSet| {
        let mut end = first.saturating_add(range.count.unwrap_or(TaskIndex::MAX));
        if range.until_gap {
            end = end.min(finals.first_gap(first));
        }
        within(finals, first..end)
    };
    let tasks = handing_out::tasks(server, id, select).await?;
    let tasks = tasks.ok_or_else(|| Failure::no_job(&id))?;
    let results = server.results.filtered(ResultFilter::finals(&tasks));
    let ranges = Vec::from_iter(tasks.ranges());
    let tasks = ranges.into_iter().flat_map(|(start, end)| start..end);
    let store = server.store.clone();
    let each = (tasks.zip(results.of_job(&id)))
        .map(move |(task, result)| log_with_head(spec.index_of(task), result, &store));
    Ok(pieces(Box::new(move || Ok(Box::new(chain(each))))))
}

fn within(tasks: &RangeSet, range: Range<TaskIndex>) -> RangeSet {
    let cut = (tasks.ranges()).map(|(start, end)| (start.max(range.start), end.min(range.end)));
    RangeSet::from_ranges(&Vec::from_iter(cut.filter(|(start, end)| start < end)))
}

/// A failure goes into the head, so that the reader gets its reason and the tasks before it.
fn log_with_head(
    index: u64,
    result: io::Result<FinalTask>,
    store: &Store,
) -> io::Result<Box<dyn BufRead + Send>> {
    let result = result.map_err(Failure::internal);
    let log = result.and_then(|result| open_log(index, &result, store));
    let (head, bytes) = log.unwrap_or_else(|error| {
        let head = LogHead {
            index,
            error: Some(error),
            ..LogHead::default()
        };
        (head, Box::new(io::empty()))
    });
    let mut line = serde_json::to_vec(&head)?;
    line.push(b'\n');
    Ok(Box::new(Cursor::new(line).chain(bytes)))
}

fn open_log(
    index: u64,
    result: &FinalTask,
    store: &Store,
) -> Answer<(LogHead, Box<dyn BufRead + Send>)> {
    let stdout =
        stdout_of(result, store).map_err(|error| gone(TaskStream::Stdout, index, error))?;
    let stderr = stderr_end(result, store, STDERR_BYTES_MAX)
        .map_err(|error| gone(TaskStream::Stderr, index, error))?;
    let head = LogHead {
        index,
        stdout: match &result.stdout {
            Some(bytes) => bytes.len() as u64,
            None => result.outcome.map_or(0, |outcome| outcome.stdout.len),
        },
        stderr: stderr.len() as u64,
        error: None,
    };
    Ok((head, Box::new(stdout.chain(Cursor::new(stderr)))))
}

pub(super) async fn mark_fetched(server: &ControlServer, id: JobId) -> Answer<()> {
    // Nobody has got the whole result. The rest stays pinned, and the loss stays in view.
    if server.results.losses().finding(&id).is_some() {
        return Ok(());
    }
    release(server, id, false).await
}

async fn remove(server: &ControlServer, id: JobId) -> Answer<()> {
    let is_native = server.with_driver(move |driver| {
        let job = driver.peer().jobs().get(&id);
        job.is_some_and(|job| job.spec().is_native())
    });
    let is_native = is_native.await?;
    discard(server, id).await?;
    if is_native {
        server.with_driver(ask_lenders_to_delete).await?;
    }
    Ok(())
}

/// After a restart, a job no longer knows who has had its files. So all lenders are asked.
fn ask_lenders_to_delete(driver: &Driver) {
    let earlier = driver.grants().hours().borrowed.keys();
    // A lender that has left after a few seconds is not among those yet, but it is trusted.
    let trusted = driver.peer().consent().trusted();
    let lenders = earlier.chain(trusted).copied();
    driver.compute().deletions().ask(lenders);
}

async fn discard(server: &ControlServer, id: JobId) -> Answer<()> {
    if damage::is_set_aside(server, id).await? {
        damage::remove_set_aside(server, id).await?;
    } else {
        super::steering::skip_last_audits(server, id).await?;
        release(server, id, true).await?;
    }
    retention::log_removal(&id, Why::Asked);
    Ok(())
}

/// Returns a job, and the position of the task that its program knows by this number.
pub(super) async fn task_of(
    server: &ControlServer,
    id: JobId,
    index: u64,
) -> Answer<(JobSpec, TaskIndex)> {
    let look = move |driver: &Driver| {
        let jobs = driver.peer().jobs();
        let job = jobs.shown(&id)?;
        Some(job.spec().clone())
    };
    let spec = server
        .with_driver(look)
        .await?
        .ok_or_else(|| Failure::no_job(&id))?;
    match spec.task_with(index) {
        Some(task) => Ok((spec, task)),
        None => {
            let message = format!(
                "job {} has no task {index}: its tasks have the numbers {} to {}",
                id.short(),
                spec.first_index,
                spec.index_of(spec.tasks.saturating_sub(1))
            );
            Err(Failure::new(Code::NotFound, message))
        }
    }
}

async fn release(server: &ControlServer, job: JobId, remove: bool) -> Answer<()> {
    match server.command(Command::Release { job, remove }).await? {
        Reply::Released => Ok(()),
        Reply::UnknownJob => Err(Failure::no_job(&job)),
        Reply::Refused(reason) => Err(Failure::new(Code::NotFinished, reason)),
        other => Err(Failure::internal(format!("an unexpected reply: {other:?}"))),
    }
}
