//! Submits a new job with the input of an old one: all of it, or only the tasks that failed.

mod successes;

use super::{
    audience, damage, files::InputFiles, native, origins, prepared::PreparedJob, programs,
    server::ControlServer, steering, submit,
};
use crate::{
    blobs::trees,
    compute::{
        parts,
        results::{ResultFilter, inherited::Inherited},
    },
    driver::Driver,
    views::answer,
};
use pocketmesh_api::{Answer, Code, Failure, JobPrograms, Limits, RerunJob, Submitted};
use pocketmesh_host::answers::on_disk;
use pocketmesh_io::{spawn, spawn_blocking};
use pocketmesh_protocol::{
    Inputs, JobOptions, ReduceSpec,
    compute::{Placement, jobs::reduction::Reduction},
};
use pocketmesh_types::{Checkpoint, JobId, JobSpec, TaskIndex, job::TaskLimits, text::count};
use std::{collections::BTreeSet, sync::Arc};
use successes::Successes;

/// What is known of a job that has ended.
struct Earlier {
    spec: JobSpec,
    inputs: Inputs,
    reduce: Option<ReduceSpec>,
    options: JobOptions,
    placement: Placement,
    checkpoints: Vec<(TaskIndex, Checkpoint)>,
    finals: ResultFilter,
    bequest: Inherited,
}

/// Runs a job again. When this returns, the new job survives a restart.
pub async fn rerun(
    server: Arc<ControlServer>,
    (id, request): (JobId, RerunJob),
) -> Answer<Submitted> {
    submit::require_disk(&server).await?;
    if server.summary(id).await?.ending {
        steering::ended(&server, id).await?;
    }
    let (prepared, successes) = prepare(&server, id, request).await?;
    let Some(successes) = successes else {
        return submit::hand_over(&server, prepared).await;
    };
    // As a task, this goes on if the caller disconnects, and leaves no job half prepared.
    let task = spawn(async move { successes.hand_over(&server, prepared).await });
    task.await.map_err(Failure::internal)?
}

/// Returns the new job, and the results that it is to take over.
async fn prepare(
    server: &ControlServer,
    id: JobId,
    request: RerunJob,
) -> Answer<(PreparedJob, Option<Successes>)> {
    if request.failed {
        check_results(server, id).await?;
    }
    let mut earlier = server
        .with_driver(move |driver| Earlier::of(driver, &id))
        .await?
        .ok_or_else(|| Failure::no_job(&id))??;
    check_blobs(server, &id, &earlier.spec).await?;
    change_native(server, &request, &mut earlier).await?;
    change_fan_in(&request, &mut earlier)?;
    note_first_epoch(&request, &mut earlier.spec);
    let options = options(server, id, &request, &earlier).await?;
    let files = InputFiles::over(&server.store, earlier.spec.files, request.files).await?;
    files.check_input_name(&earlier.spec.input_name)?;
    let budget = request.budget.or(earlier.spec.budget);
    let mut limits = submit::limits_of(server, request.limits, earlier.spec.limits, budget);
    if earlier.spec.is_native() && earlier.reduce.is_none() {
        limits.memory = earlier.spec.limits.memory;
    }
    // A checking program knows the outputs of one program only.
    let check = earlier.spec.check.filter(|_| request.program.is_none());
    let programs = JobPrograms {
        program: request.program.unwrap_or(earlier.spec.program),
        reduce: earlier.reduce.as_ref().map(|reduce| reduce.program),
        check: check.map(|check| check.id),
        limits: limits_for_program(&files, &earlier, limits)?,
    };
    let program_len = if let Some(native) = &earlier.spec.native {
        native::prepare(server, &native.needs, options, programs.reduce).await?;
        0
    } else {
        programs::prepare(server, &programs).await?
    };
    let successes = if request.failed {
        Some(Successes::open(server, id, &earlier.spec, earlier.finals, earlier.bequest).await?)
    } else {
        None
    };
    // Nothing was pinned so far, and compiling may have taken minutes.
    check_blobs(server, &id, &earlier.spec).await?;
    let env = with_variables(earlier.spec.env.clone(), request.env);
    let mut profile = server.executor.profile().newest();
    if earlier.spec.profile.has_input_names() {
        profile = profile.with_input_names();
    }
    let mut job = JobSpec {
        program: programs.program,
        program_len,
        check,
        env,
        limits,
        files: files.list,
        profile,
        budget,
        epoch: pocketmesh_io::now(),
        nonce: submit::nonce()?,
        ..earlier.spec
    };
    let may_differ = request.changed || !request.failed;
    let mut notes = list_sent_again(server, &mut job, may_differ).await?;
    let checkpoints = whole_checkpoints(server, earlier.checkpoints, &mut notes).await?;
    let prepared = PreparedJob {
        notes,
        placement: earlier.placement,
        checkpoints,
        job,
        inputs: earlier.inputs,
        reduce: earlier.reduce,
        options,
        results: Vec::new(),
        is_awaited: false,
        inherited: earlier.bequest.steps.map(Inherited::from),
    };
    Ok((prepared, successes))
}

/// Keeps a new job from taking over results that are damaged or may be wrong.
async fn check_results(server: &ControlServer, id: JobId) -> Answer<()> {
    let counts = move |driver: &Driver| Some(driver.peer().jobs().shown(&id)?.counts());
    let counts = server.with_driver(counts).await?;
    if counts.is_some_and(|counts| counts.contradictions > 0) {
        let message = "two runs of a task on this device had different outcomes, so no result of \
                       that job is certain: leave out --failed to run all tasks again";
        return Err(Failure::new(Code::Invalid, message));
    }
    damage::check(server, id).await?;
    Ok(())
}

fn with_variables(
    mut env: Vec<(String, String)>,
    changed: Vec<(String, String)>,
) -> Vec<(String, String)> {
    env.retain(|(name, _)| changed.iter().all(|(new, _)| new != name));
    env.extend(changed);
    env
}

/// Returns notes for the owner.
async fn list_sent_again(
    server: &ControlServer,
    job: &mut JobSpec,
    may_differ: bool,
) -> Answer<Vec<String>> {
    let sent_by = |job: &JobSpec| job.native.as_ref().map(|native| native.sent.clone());
    let before = sent_by(job);
    native::list_sent(server, job).await?;
    if sent_by(job) == before {
        return Ok(Vec::new());
    }
    if !may_differ {
        let message = "sent files have changed since the job began: add --changed to keep the \
                       results of the old files, or leave out --failed to run all tasks again";
        return Err(Failure::new(Code::Invalid, message));
    }
    let note = "sent files have changed; the tasks that run get them as they are now";
    Ok(vec![note.into()])
}

/// Results that the new job takes over must not replace what their owner has changed since they ran.
fn note_first_epoch(request: &RerunJob, job: &mut JobSpec) {
    if let Some(folder) = &mut job.folder {
        let first = folder.first_epoch.unwrap_or(job.epoch);
        folder.first_epoch = request.failed.then_some(first);
    }
}

fn change_fan_in(request: &RerunJob, earlier: &mut Earlier) -> Answer<()> {
    if request.fan_in.is_none() {
        return Ok(());
    }
    let message = "the job has no reduce program: leave out --fan-in";
    let reduce = earlier.reduce.as_mut();
    let reduce = reduce.ok_or_else(|| Failure::new(Code::Invalid, message))?;
    reduce.fan_in = submit::fan_in_of(request.fan_in);
    Ok(())
}

/// Applies the needs and the placement of a request to the old job.
async fn change_native(
    server: &ControlServer,
    request: &RerunJob,
    earlier: &mut Earlier,
) -> Answer<()> {
    let refuse = |message| Err(Failure::new(Code::Invalid, message));
    let asked = (request.retries, &request.exclude[..]);
    let is_native = earlier.spec.is_native();
    earlier.placement = native::place(server, earlier.placement.clone(), asked, is_native).await?;
    let Some(native) = &mut earlier.spec.native else {
        if request.needs.is_empty() {
            return Ok(());
        }
        return refuse("only a native job has needs: limit a task's memory with --memory");
    };
    let needs = &mut native.needs;
    let before = needs.clone();
    let new = request.needs.clone();
    needs.cores = new.cores.or(needs.cores);
    needs.gpus = new.gpus.or(needs.gpus);
    // People raise the memory of a command with the flag that they know from the sandbox.
    let as_limit = request.limits.memory.filter(|_| earlier.reduce.is_none());
    needs.memory = new.memory.or(as_limit).or(needs.memory);
    for (list, new) in [
        (&mut needs.labels, new.labels),
        (&mut needs.commands, new.commands),
    ] {
        if !new.is_empty() {
            *list = new;
        }
    }
    let config = server.home().config().clone();
    let takes_part = earlier.options.own_slots > 0 || config.own_slots_for(&before) == 0;
    if earlier
        .placement
        .excluded
        .contains(&server.network.peer_id())
    {
        earlier.options.own_slots = 0;
    } else if takes_part && *needs != before {
        earlier.options.own_slots = config.own_slots_for(needs);
    }
    Ok(())
}

/// The checkpoints whose files are still here. Adds what becomes of them to `notes`.
async fn whole_checkpoints(
    server: &ControlServer,
    mut saved: Vec<(TaskIndex, Checkpoint)>,
    notes: &mut Vec<String>,
) -> Answer<Vec<(TaskIndex, Checkpoint)>> {
    saved.retain(|(_, checkpoint)| !checkpoint.files.is_empty());
    let all = saved.len();
    let store = server.store.clone();
    let whole = on_disk(move || {
        saved.retain(|(_, checkpoint)| trees::is_whole(&store, checkpoint.files));
        saved
    });
    let whole = whole.await?;
    if !whole.is_empty() {
        let checkpoints = count(whole.len() as u64, "checkpoint");
        notes.push(format!(
            "the job continues from {checkpoints}; `pocketmesh run` would begin anew"
        ));
    }
    if whole.len() < all {
        let tasks = count((all - whole.len()) as u64, "task");
        notes.push(format!(
            "the space of the checkpoints of {tasks} was needed, so they begin anew"
        ));
    }
    Ok(whole)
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
    replaced.extend(request.origins.iter().map(|origin| &*origin.place));
    let mut all = origins::list(server, id).await?;
    all.retain(|origin| !replaced.contains(&*origin.place));
    all.extend_from_slice(&request.origins);
    let is_native = earlier.spec.is_native();
    let options = audience::of_rerun(server, request, earlier.options, is_native).await?;
    Ok(JobOptions {
        origins: origins::put(server, all).await?,
        ..options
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
            spec: JobSpec {
                budget: job.budget_limit(),
                ..job.spec().clone()
            },
            inputs: notes.map(|notes| notes.inputs).unwrap_or_default(),
            reduce: jobs.reduction(id).map(Reduction::spec).cloned(),
            options: JobOptions {
                own_slots: job.own_slots(),
                fleet_only: job.is_fleet_only(),
                trust: job.trust(),
                require: job.requirements(),
                answer_risk: job.plan().answer_risk(),
                // The deadline of the old job may have passed.
                deadline: None,
                ..JobOptions::default()
            },
            placement: job.attempts().placement().clone(),
            checkpoints: job.checkpoints().saved().clone().into_iter().collect(),
            finals: ResultFilter::finals(job.finals()),
            bequest: answer::bequest(driver.peer(), driver.compute().results(), job),
        }))
    }
}

/// Fails if the files or the inputs of an old job are gone. They were needed only until its end, so
/// other data may have taken their space.
async fn check_blobs(server: &ControlServer, id: &JobId, job: &JobSpec) -> Answer<()> {
    let store = server.store.clone();
    let job = job.clone();
    let has_all = move || trees::is_whole(&store, job.files) && parts::is_whole(&store, &job);
    let is_whole = spawn_blocking(has_all).await;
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
