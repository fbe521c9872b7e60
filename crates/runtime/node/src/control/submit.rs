//! Accepts a job: checks it, splits its input, and submits it to the protocol, which signs it and
//! writes it to disk.

use super::{
    audience, budget,
    files::InputFiles,
    naming, native, origins,
    prepared::PreparedJob,
    programs::{self, len_of},
    quote,
    server::ControlServer,
    working_folder,
};
use crate::{
    compute::{
        job_blobs, pins,
        results::{inherited::EarlierSteps, pin_outputs},
        split::{self, Described, SplitError, SplitInput},
    },
    views::{answer, detail, needs, trust},
};
use pocketmesh_api::{
    Answer, Attached, Code, Failure, Input, Limits, Quote, Refusal, RunJob, Start, SubmitJob,
    Submitted,
};
use pocketmesh_host::answers::{on_disk, put_failure};
use pocketmesh_io::{now, spawn_blocking};
use pocketmesh_protocol::{
    FanIn, Inputs, JobOptions, ReduceSpec, Reply, Submission,
    compute::{Command, Placement},
};
use pocketmesh_types::{
    BlobId, Credits, JobId, JobSpec, Native, Output, PerGib, Price, UnixTime, job::TaskLimits,
    limits, placeholder::escape,
};

/// The highest price for a job that names none: ten times what a peer asks by default.
pub const DEFAULT_CEILING: Price = Price(1_000);
/// The pay per GiB for a job that names none. *Guess*: a line of 100 Mbit/s needs 86 s for a GiB;
/// the pay is what a core earns in that time by default, at a third of a second per gigafuel.
const DEFAULT_PER_GIB: PerGib = PerGib(25_000);

/// Accepts a job. When this returns, the job survives a restart.
pub async fn submit(server: &ControlServer, request: SubmitJob) -> Answer<Submitted> {
    hand_over(server, assemble(server, request).await?).await
}

/// Checks a job as a submission does, and returns its price and promise.
pub async fn quote(server: &ControlServer, request: SubmitJob) -> Answer<Quote> {
    let prepared = assemble(server, request).await?;
    let quote = quote::of(server, &prepared).await?;
    budget::check_new(server, &prepared).await?;
    Ok(quote)
}

/// Quotes a job, and accepts it if the conditions of the request hold. The input is split once.
pub async fn start(server: &ControlServer, request: RunJob) -> Answer<Start> {
    start_with(server, request, |prepared| hand_over(server, prepared)).await
}

/// The same with another last step than [`hand_over`].
pub async fn start_with<F: Future<Output = Answer<Submitted>>>(
    server: &ControlServer,
    request: RunJob,
    accept: impl FnOnce(PreparedJob) -> F,
) -> Answer<Start> {
    if request.only_if_compiled && request.job.native.is_none() {
        match programs::check(server, request.job.programs()).await {
            Ok(checked) if checked.compiled => {}
            Err(failure) if failure.code != Code::NotFound => return Err(failure),
            _ => return Ok(Start::NotCompiled),
        }
    }
    let mut prepared = assemble_run(
        server,
        request.job,
        request.source,
        request.only_if_compiled,
    )
    .await?;
    let quote = quote::of(server, &prepared).await?;
    if quote.needs_consent() && !request.agreed {
        return Ok(Start::NotAgreed(quote));
    }
    prepared.options.origins = origins::put(server, request.origins).await?;
    prepared.is_awaited = request.with_result;
    let job = Box::new(accept(prepared).await?);
    Ok(Start::Submitted { quote, job })
}

/// Compiles the programs of a job, splits its input, and fills in the defaults.
pub async fn assemble(server: &ControlServer, request: SubmitJob) -> Answer<PreparedJob> {
    assemble_run(server, request, None, false).await
}

/// The same with an attached source, or for programs that were just found to be compiled.
async fn assemble_run(
    server: &ControlServer,
    request: SubmitJob,
    source: Option<Attached>,
    is_compiled: bool,
) -> Answer<PreparedJob> {
    require_disk(server).await?;
    let mut programs = request.programs();
    let is_native = request.native.is_some();
    let placement = placement_of_new(server, &request).await?;
    let options = audience::of_new(server, &request, &placement).await?;
    let limits = limits_of_new(server, &request);
    let files = InputFiles::new(&server.store, request.files).await?;
    check_input_name(&request.input_name, &request.input, &files)?;
    let divided = divide(server, &request.input, source).await?;
    // The files come first: a program that needs more memory than they leave could never start.
    let left = files.memory_left(limits.memory, &request.input_name, divided.longest())?;
    programs.limits.memory = Some(left);
    let program_len = if let Some(native) = &request.native {
        native::prepare(server, &native.needs, options, programs.reduce).await?;
        0
    } else if is_compiled && left == limits.memory {
        len_of(server, request.program)?
    } else {
        programs::prepare(server, &programs).await?
    };
    let reduce = match request.reduce {
        None => None,
        Some(reduce) => Some(ReduceSpec {
            program: reduce.program,
            program_len: len_of(server, reduce.program)?,
            // Each run of this program is a task of its own, whose number means nothing to people.
            args: reduce.args.iter().map(|arg| escape(arg)).collect(),
            fan_in: fan_in_of(reduce.fan_in),
            partial: reduce.partial,
        }),
    };
    let check = request
        .check
        .map(|id| len_of(server, id).map(|len| Output { id, len }));
    let job = JobSpec {
        program: request.program,
        program_len,
        native: request.native,
        folder: request.folder,
        check: check.transpose()?,
        name: request.name,
        args: request.args,
        env: request.env,
        files: files.list,
        inputs: divided.table(),
        input_name: request.input_name,
        tasks: divided.tasks,
        first_index: divided.first_index,
        stream: request.stream,
        ok_codes: request.ok_codes,
        limits,
        policy: if is_native {
            Native::POLICY
        } else {
            request.verification
        },
        max_price: request.max_price.unwrap_or(DEFAULT_CEILING),
        per_gib: request.per_gib.unwrap_or(DEFAULT_PER_GIB),
        budget: request.budget,
        profile: server.executor.profile().newest(),
        epoch: now(),
        nonce: nonce()?,
    };
    let prepared = PreparedJob {
        placement,
        checkpoints: Vec::new(),
        inputs: divided.inputs(),
        job,
        reduce,
        options: JobOptions {
            deadline: request
                .deadline_ms
                .map(|left| UnixTime(now().0.saturating_add(left))),
            ..options
        },
        results: Vec::new(),
        inherited: request.step.map(|step| EarlierSteps::of(step).into()),
        notes: divided.notes,
        is_awaited: false,
    };
    complete(server, &request.input, prepared).await
}

/// Adds what depends on the tasks of a job: the names of their inputs, their paths, and their checks.
async fn complete(
    server: &ControlServer,
    input: &Input,
    prepared: PreparedJob,
) -> Answer<PreparedJob> {
    let mut prepared = naming::name_inputs(server, input, prepared).await?;
    native::list_sent(server, &mut prepared.job).await?;
    working_folder::check(server, &prepared.job, prepared.inputs).await?;
    quote::fit_checks(server, prepared).await
}

async fn placement_of_new(server: &ControlServer, request: &SubmitJob) -> Answer<Placement> {
    let placement = Placement {
        max_failures: request.max_failures,
        ..Placement::default()
    };
    let asked = (request.retries, &request.exclude[..]);
    native::place(server, placement, asked, request.native.is_some()).await
}

fn limits_of_new(server: &ControlServer, request: &SubmitJob) -> TaskLimits {
    let defaults = Limits::default().resolve_for(request.native.is_some());
    let mut limits = limits_of(server, request.limits, defaults, request.budget);
    if request.reduce.is_some() {
        // It runs in the sandboxes of members, which may not provide more.
        limits.memory = request.limits.resolve().memory;
    }
    limits
}

/// The limits of a task: those `given`, and else the `others`.
///
/// More time brings more fuel, unless the owner has limited the cost. Each task reserves the price
/// of all its fuel, so the job might no longer fit.
pub(super) fn limits_of(
    server: &ControlServer,
    given: Limits,
    others: TaskLimits,
    budget: Option<Credits>,
) -> TaskLimits {
    if budget.is_some() || server.home().config().jobs.ask_above.is_some() {
        given.over(others)
    } else {
        given.with_fuel_for_time(others).over(others)
    }
}

/// Passes a job to the protocol. When this returns, the job survives a restart.
pub async fn hand_over(server: &ControlServer, mut prepared: PreparedJob) -> Answer<Submitted> {
    prepared.check()?;
    let warning = budget::check_new(server, &prepared).await?;
    prepared.notes.extend(warning);
    let id = prepared.id();
    let PreparedJob {
        job,
        inputs,
        reduce,
        options,
        placement,
        checkpoints,
        results,
        inherited,
        notes,
        is_awaited,
    } = prepared;
    if let Some(inherited) = inherited {
        let inheritances = server.results.inheritances().clone();
        let saved = on_disk(move || inheritances.save(&id, inherited)).await?;
        saved.map_err(Failure::internal)?;
    }
    let store = server.store.clone();
    let spec = job.clone();
    let reducer = reduce.as_ref().map(|reduce| reduce.program);
    let secured = spawn_blocking(move || job_blobs::secure(&store, &spec, reducer, inputs.names()));
    let blobs = secured
        .await
        .map_err(Failure::internal)?
        .map_err(Failure::internal)?;
    pins::pin_inputs(&server.store, &job, &id);
    pins::pin_names(&server.store, &job, inputs.names(), &id);
    server.store.pin(options.origins.id, id.0);
    pin_outputs(&server.store, &id, &results);
    if let Some(reduce) = &reduce {
        server.store.pin(reduce.program, pins::inputs_of(&id));
    }
    let tasks = job.tasks;
    let expects_result = is_awaited && tasks <= u32::from(options.own_slots);
    let command = Command::Submit(Box::new(Submission {
        job,
        inputs,
        reduce,
        options,
        placement,
        checkpoints,
        results,
        blobs,
    }));
    match server.command_with(command.into(), expects_result).await? {
        Reply::Submitted(id) => submitted(server, id, tasks, notes).await,
        Reply::Refused(reason) => {
            pins::owners_of(&id)
                .into_iter()
                .for_each(|owner| server.store.unpin_all(owner));
            Err(Failure::new(Code::Invalid, reason))
        }
        other => Err(Failure::internal(format!("an unexpected reply: {other:?}"))),
    }
}

/// Fails if the journal is damaged or has failed, or if the disk is full: the job would not survive
/// a restart.
pub async fn require_disk(server: &ControlServer) -> Answer<()> {
    let obstacle = server.with_driver(|driver| {
        let stopped = driver.credit_stopped();
        match stopped.filter(|_| driver.disk().is_journal_broken()) {
            Some(reason) => Some((Code::Internal, reason)),
            None => {
                let usage = driver.compute().store_usage();
                let is_full = usage.pinned_bytes >= usage.quota_bytes;
                let of_disk = || driver.refusal_of_disk().filter(|_| is_full);
                Some((
                    Code::Quota,
                    driver.disk().space().shortage().or_else(of_disk)?,
                ))
            }
        }
    });
    obstacle.await?.map_or(Ok(()), |(code, reason)| {
        Err(Failure::new(
            code,
            format!("no job can be accepted: {reason}"),
        ))
    })
}

/// Describes a job that was just accepted.
pub async fn submitted(
    server: &ControlServer,
    id: JobId,
    tasks: u32,
    mut notes: Vec<String>,
) -> Answer<Submitted> {
    let describe = move |driver: &crate::driver::Driver| {
        let view = driver.peer().jobs().get(&id)?;
        // A spot check may have ended after the last job, when nobody watched.
        let suspensions = trust::suspensions(driver.peer(), driver.grants());
        notes.extend(suspensions.map(|it| pocketmesh_api::reason::line(&it)));
        notes.extend(needs::notes(driver.peer(), view));
        Some(Submitted {
            id,
            tasks,
            promise: answer::promise(driver.peer(), driver.compute().results(), view),
            spending: detail::spending(driver.job_facts(), view),
            notes,
        })
    };
    server
        .with_driver(describe)
        .await?
        .ok_or_else(|| Failure::no_job(&id))
}

/// Converts the number in a request, in which 0 means all.
pub(super) fn fan_in_of(number: Option<u32>) -> FanIn {
    match number {
        None => FanIn::Sizes,
        Some(0) => FanIn::All,
        Some(count) => FanIn::Count(count),
    }
}

/// The number that distinguishes a job from equal ones.
pub fn nonce() -> Answer<[u8; 16]> {
    let mut nonce = [0; 16];
    getrandom::fill(&mut nonce).map_err(Failure::internal)?;
    Ok(nonce)
}

/// Tasks can find their input by a name only if they have one, and if no other file has this name.
fn check_input_name(name: &str, input: &Input, files: &InputFiles) -> Result<(), Refusal> {
    match input {
        _ if name.is_empty() => Ok(()),
        Input::None | Input::Range { .. } => Err(Refusal::NoInput(name.into())),
        Input::Split { .. } => files.check_input_name(name),
    }
}

/// A job's input, divided into tasks.
#[derive(Default)]
struct Divided {
    tasks: u32,
    first_index: u64,
    /// The tasks' inputs. `None` if the tasks have no input.
    cut: Option<SplitInput>,
    /// The names of the files that were split.
    names: Output,
    notes: Vec<String>,
}

impl Divided {
    fn table(&self) -> Output {
        self.cut.as_ref().map(|cut| cut.table).unwrap_or_default()
    }

    fn inputs(&self) -> Inputs {
        self.cut.as_ref().map_or(Inputs::None, |cut| Inputs::Cut {
            bytes: cut.sources.bytes(),
            longest: cut.longest,
            names: self.names,
        })
    }

    /// The longest input of a task, in bytes.
    fn longest(&self) -> u64 {
        self.cut.as_ref().map_or(0, |cut| cut.longest)
    }
}

async fn divide(
    server: &ControlServer,
    input: &Input,
    attached: Option<Attached>,
) -> Answer<Divided> {
    match input {
        Input::None => Ok(Divided {
            tasks: 1,
            ..Divided::default()
        }),
        &Input::Range { start, end } => {
            let tasks = end
                .checked_sub(start)
                .filter(|&tasks| tasks > 0)
                .ok_or(Refusal::EmptyRange { start, end })?;
            let max = u64::from(limits::TASKS_PER_JOB_MAX);
            let tasks = u32::try_from(tasks)
                .ok()
                .filter(|&tasks| u64::from(tasks) <= max);
            let tasks = tasks.ok_or(Refusal::TooManyTasks {
                tasks: end - start,
                max,
            })?;
            Ok(Divided {
                tasks,
                first_index: start,
                ..Divided::default()
            })
        }
        Input::Split {
            sources,
            split: how,
            header,
        } => {
            let here = attached.as_ref().map(|source| BlobId::of(&source.0));
            super::sources::fetch_missing(server, sources, here).await?;
            let store = server.store.clone();
            let sources = sources.clone();
            let how = *how;
            let header = *header;
            let split = spawn_blocking(move || {
                if let Some(source) = attached {
                    store.put_in_memory(&source.0)?;
                }
                split::split(&store, &sources, how, header)
            });
            let Described {
                input,
                names,
                notes,
            } = split
                .await
                .map_err(Failure::internal)?
                .map_err(refusal_of)?;
            Ok(Divided {
                tasks: input.tasks,
                first_index: 0,
                cut: Some(input),
                names,
                notes,
            })
        }
    }
}

fn refusal_of(error: SplitError) -> Failure {
    match error {
        SplitError::Empty => Refusal::EmptyInput.into(),
        SplitError::NoBlob(blob) => Refusal::NoBlob(blob).into(),
        SplitError::TooManySources(_)
        | SplitError::TooLarge
        | SplitError::LargeBlob(_)
        | SplitError::PackLength(_)
        | SplitError::Content(_)
        | SplitError::File(..) => Failure::new(Code::Invalid, error.to_string()),
        SplitError::Store(error) => put_failure(&error),
        SplitError::Read(_) => Failure::internal(error),
    }
}
