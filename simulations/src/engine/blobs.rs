//! Content: fetches items, reads the inputs of tasks, and gathers outputs for reductions.

use super::{Model, State, host::Host};
use pocketmesh_protocol::{
    Check, FanIn, FinalTask, Gathered, Input, Item,
    compute::{self, Record},
};
use pocketmesh_types::{BlobId, JobId, Outcome, Output, PeerId, TaskIndex, TaskInput};
use pocketmesh_wire::message::FileQuery;
use std::collections::BTreeMap;

/// How blob stores behave. By default, jobs have no inputs.
pub trait Blobs: State {
    /// How long it takes to gather the outputs of a job.
    const GATHER: u64;

    /// Whether a peer gets an item, and how long the attempt takes.
    fn fetch(&mut self, at: u32, item: Item, len: u64, from: &[PeerId]) -> (bool, u64);

    /// What a reduce program reads of the final tasks of the job `from`. A task is `None` if its
    /// record is not on disk.
    fn join(&mut self, from: JobId, fan_in: FanIn, tasks: &[Option<FinalTask>]) -> Gathered;

    /// The input of a task; `None` if it is lost.
    fn input_of(&self, _job: JobId, _table: Output, _task: TaskIndex) -> Option<TaskInput> {
        None
    }

    /// The input of a check; `None` if it is lost.
    fn input_of_check(&self, _at: u32, _job: JobId, _check: &Check) -> Option<TaskInput> {
        None
    }

    /// The largest file of a list, unless all are small.
    fn large_file(&self, _files: Output) -> Option<BlobId> {
        None
    }

    /// The large files that a peer has.
    fn large_files_at(&self, _at: u32) -> Vec<BlobId> {
        Vec::new()
    }

    /// How long it takes to read some inputs.
    fn read_time(&mut self) -> u64 {
        0
    }
}

pub(super) fn fetch(model: &mut impl Model, at: u32, item: Item, len: u64, from: &[PeerId]) {
    let (found, took) = model.fetch(at, item, len, from);
    let fetched = Input::Fetched { item, found };
    model.core_mut().answer(at, took, fetched);
}

pub(super) fn find_large_file(model: &mut impl Model, at: u32, job: JobId, files: Output) {
    let file = model.large_file(files);
    model
        .core_mut()
        .answer(at, 0, compute::Input::LargeFileFound { job, file });
}

pub(super) fn search_file(model: &mut impl Model, at: u32, asker: PeerId, query: FileQuery) {
    let job = query.job;
    let mut files = model.large_files_at(at).into_iter();
    let file = files.find(|&file| FileQuery::new(asker, job, file) == query);
    model
        .core_mut()
        .answer(at, 0, compute::Input::FileSearched { asker, job, file });
}

pub(super) fn read_parts(
    model: &mut impl Model,
    at: u32,
    job: JobId,
    table: Output,
    tasks: &[TaskIndex],
) {
    let read = |&task: &TaskIndex| (task, model.input_of(job, table, task));
    let parts = tasks.iter().map(read).collect();
    report_parts(model, at, job, parts);
}

pub(super) fn read_checks(model: &mut impl Model, at: u32, job: JobId, checks: &[Check]) {
    let read = |check: &Check| (check.number, model.input_of_check(at, job, check));
    let parts = checks.iter().map(read).collect();
    report_parts(model, at, job, parts);
}

fn report_parts(
    model: &mut impl Model,
    at: u32,
    job: JobId,
    parts: Vec<(TaskIndex, Option<TaskInput>)>,
) {
    let took = model.read_time();
    let read = compute::Input::PartsRead { job, parts };
    model.core_mut().answer(at, took, read);
}

/// Gathers the final outputs of the job `from` for the reduction of `job`.
pub(super) fn gather<M: Model>(model: &mut M, at: u32, job: JobId, from: JobId, fan_in: FanIn) {
    let tasks = final_tasks(model.core().host(at), from);
    let outcomes = tasks.iter().map(|task| task.as_ref()?.outcome);
    let successes: Vec<Outcome> = outcomes.flatten().filter(Outcome::is_success).collect();
    let is_level = from != job;
    let result = match successes[..] {
        _ if is_level && successes.len() < tasks.len() => Err("a run failed".into()),
        [outcome] if is_level => Ok(Gathered::Single(outcome)),
        _ => Ok(model.join(from, fan_in, &tasks)),
    };
    let gathered = compute::Input::Gathered { job, result };
    model.core_mut().answer(at, M::GATHER, gathered);
}

/// The last record on disk of each task that the peer takes for final, in task order.
fn final_tasks<T>(host: &Host<T>, of: JobId) -> Vec<Option<FinalTask>> {
    let mut last = BTreeMap::new();
    for record in host.compute_records() {
        if let Record::Final { job, tasks } | Record::Delivered { job, tasks, .. } = record
            && *job == of
        {
            last.extend(tasks.iter().map(|task| (task.task, task)));
        }
    }
    let job = host.peer.as_ref().and_then(|peer| peer.jobs().get(&of));
    let finals = job.iter().flat_map(|job| job.finals().iter());
    finals.map(|task| last.remove(&task).cloned()).collect()
}
