//! Submits a new job with the input of an old one: all of it, or only the tasks that failed.

use super::{
    damage,
    files::InputFiles,
    native, origins,
    server::ControlServer,
    submit::{self, PreparedJob},
};
use crate::{
    blobs::trees,
    clock,
    compute::{
        parts,
        results::{FilteredResults, ResultFilter, has_outputs},
    },
    driver::Driver,
};
use pocketmesh_api::{Answer, Code, Failure, JobPrograms, Limits, RerunJob, Submitted};
use pocketmesh_blobs::Store;
use pocketmesh_protocol::{
    FinalTask, Inputs, JobOptions, ReduceSpec, compute::jobs::reduction::Reduction,
};
use pocketmesh_types::{JobId, JobSpec, TaskIndex, job::TaskLimits, limits};
use std::{collections::BTreeSet, io};

/// The most tasks of a job whose results a new job can take over. They pass through the event loop
/// together, with up to 8 KiB of output each.
const TAKEN_OVER_MAX: TaskIndex = limits::SOURCES_PER_JOB_MAX as TaskIndex;

/// What is known of a job that has ended.
struct Earlier {
    spec: JobSpec,
    inputs: Inputs,
    reduce: Option<ReduceSpec>,
    options: JobOptions,
    finals: ResultFilter,
}

/// Runs a job again. When this returns, the new job survives a restart.
pub async fn rerun(server: &ControlServer, (id, request): (JobId, RerunJob)) -> Answer<Submitted> {
    submit::require_disk(server).await?;
    if request.failed {
        // A damaged output must not be taken over.
        damage::check(server, id).await?;
    }
    let earlier = server
        .with_driver(move |driver| Earlier::of(driver, &id))
        .await?
        .ok_or_else(|| Failure::no_job(&id))??;
    check_blobs(server, &id, &earlier.spec).await?;
    let options = options(server, id, &request, &earlier).await?;
    let files = InputFiles::over(&server.store, earlier.spec.files, request.files).await?;
    files.check_input_name(&earlier.spec.input_name)?;
    let limits = request.limits.over(earlier.spec.limits);
    // A checking program knows the outputs of one program only.
    let check = earlier.spec.check.filter(|_| request.program.is_none());
    let programs = JobPrograms {
        program: request.program.unwrap_or(earlier.spec.program),
        reduce: earlier.reduce.as_ref().map(|reduce| reduce.program),
        check: check.map(|check| check.id),
        limits: limits_for_program(&files, &earlier, limits)?,
    };
    let program_len = if earlier.spec.is_native() {
        native::prepare(server, earlier.options.own_slots > 0, programs.reduce).await?;
        0
    } else {
        submit::prepare(server, &programs).await?
    };
    let results = if request.failed {
        successes(server, &id, &earlier).await?
    } else {
        Vec::new()
    };
    // Nothing was pinned so far, and compiling may have taken minutes.
    check_blobs(server, &id, &earlier.spec).await?;
    let mut env = earlier.spec.env.clone();
    env.retain(|(name, _)| request.env.iter().all(|(new, _)| new != name));
    env.extend(request.env);
    let is_native = earlier.spec.is_native();
    let mut profile =
        super::programs::profile(server, programs, is_native, &files, limits.memory).await?;
    if earlier.spec.profile.has_input_names() {
        profile = profile.with_input_names();
    }
    let job = JobSpec {
        program: programs.program,
        program_len,
        check,
        env,
        limits,
        files: files.list,
        profile,
        epoch: clock::wall(),
        nonce: submit::nonce()?,
        ..earlier.spec
    };
    let prepared = PreparedJob {
        notes: Vec::new(),
        job,
        inputs: earlier.inputs,
        reduce: earlier.reduce,
        options,
        results,
    };
    submit::hand_over(server, prepared).await
}

/// The options of the new job.
async fn options(
    server: &ControlServer,
    id: JobId,
    request: &RerunJob,
    earlier: &Earlier,
) -> Answer<JobOptions> {
    let mut replaced = BTreeSet::from_iter(request.files.iter().map(|file| &*file.path));
    replaced.extend(request.program.map(|_| ""));
    let mut all = origins::list(server, id).await?;
    all.retain(|origin| !replaced.contains(&*origin.place));
    all.extend_from_slice(&request.origins);
    let is_private = earlier.options.fleet_only || submit::is_private(server);
    Ok(JobOptions {
        fleet_only: earlier.spec.is_native() || request.fleet_only.unwrap_or(is_private),
        origins: origins::put(server, all).await?,
        ..earlier.options
    })
}

impl Earlier {
    /// `None` if there is no such job, and a failure if it has not ended.
    fn of(driver: &Driver, id: &JobId) -> Option<Answer<Self>> {
        let jobs = driver.peer().jobs();
        let job = jobs.shown(id)?;
        if !job.is_over() {
            let message = format!(
                "job {} has not ended: wait for it, or stop it with `pocketmesh job stop`",
                id.short()
            );
            return Some(Err(Failure::new(Code::NotFinished, message)));
        }
        let notes = driver.compute().notes(id);
        Some(Ok(Self {
            spec: job.spec().clone(),
            inputs: notes.map(|notes| notes.inputs).unwrap_or_default(),
            reduce: jobs.reduction(id).map(Reduction::spec).cloned(),
            options: JobOptions {
                own_slots: job.own_slots(),
                fleet_only: job.is_fleet_only(),
                require: job.requirements(),
                // The deadline of the old job may have passed.
                deadline: None,
                ..JobOptions::default()
            },
            finals: ResultFilter::finals(job.finals()),
        }))
    }
}

/// Fails if the files or the inputs of an old job are gone. They were needed only until its end, so
/// other data may have taken their space.
async fn check_blobs(server: &ControlServer, id: &JobId, job: &JobSpec) -> Answer<()> {
    let store = server.store.clone();
    let job = job.clone();
    let has_all = move || trees::is_whole(&store, job.files) && parts::is_whole(&store, &job);
    let is_whole = tokio::task::spawn_blocking(has_all).await;
    if is_whole.map_err(Failure::internal)? {
        return Ok(());
    }
    let message = format!(
        "the input of job {} is no longer here: its space was needed after the job had ended; \
         submit the job again with `pocketmesh run`",
        id.short()
    );
    Err(Failure::new(Code::NotFound, message))
}

/// The limits with the memory that the job's files leave to its program.
fn limits_for_program(files: &InputFiles, earlier: &Earlier, limits: TaskLimits) -> Answer<Limits> {
    let input_len = earlier.inputs.longest();
    let input_name = &earlier.spec.input_name;
    let left = files.memory_left(limits.memory, input_name, input_len)?;
    Ok(Limits {
        fuel: Some(limits.fuel.0),
        memory: Some(left),
        output: Some(limits.output),
        wall_ms: Some(limits.wall_ms),
    })
}

/// The results that the new job takes over: those of tasks that succeeded.
async fn successes(
    server: &ControlServer,
    id: &JobId,
    earlier: &Earlier,
) -> Answer<Vec<FinalTask>> {
    let tasks = earlier.spec.tasks;
    if tasks > TAKEN_OVER_MAX {
        let message = format!(
            "job {} has {tasks} tasks, and only of jobs with at most {TAKEN_OVER_MAX} can the \
             failed ones be run alone: leave out --failed to run all of them",
            id.short()
        );
        return Err(Failure::new(Code::Invalid, message));
    }
    let results = server.results.filtered(earlier.finals.clone());
    let store = server.store.clone();
    let job = *id;
    let spec = earlier.spec.clone();
    let read = tokio::task::spawn_blocking(move || read_successes(&results, &store, &job, &spec));
    let successes = read.await.map_err(Failure::internal)?;
    let successes = successes.map_err(Failure::internal)?;
    if successes.len() == tasks as usize {
        let message = format!(
            "every task of job {} has succeeded: leave out --failed to run all of them again",
            id.short()
        );
        return Err(Failure::new(Code::Invalid, message));
    }
    Ok(successes)
}

fn read_successes(
    results: &FilteredResults,
    store: &Store,
    job: &JobId,
    spec: &JobSpec,
) -> io::Result<Vec<FinalTask>> {
    let mut successes = Vec::new();
    for result in results.of_job(job) {
        let result = result?;
        let has_succeeded = result
            .outcome
            .is_some_and(|outcome| spec.is_success(outcome.exit));
        // A task whose output is gone runs again, too.
        if has_succeeded && has_outputs(&result, store) {
            // The old job pays its workers. The new one owes them nothing.
            successes.push(FinalTask {
                workers: Vec::new(),
                ..result
            });
        }
    }
    Ok(successes)
}
