//! Prepares a single task, runs it on an executor of its own, and waits for it.

use crate::{
    blobs::Blobs,
    checks::memory_left,
    compile::compile,
    error::LocalError,
    input_paths,
    last_words::LastWords,
    options::{Options, Step, plan},
    sandbox::{self, ExecutorOptions, StartError},
};
use pocketmesh_api::{Builtin, Refusal};
use pocketmesh_home::Sandbox;
use pocketmesh_protocol::{Run, RunId};
use pocketmesh_sandbox::{
    Failure, Priority, Stdin, Submission, Task, profile_id,
    sealed::{Seal, Sealed},
};
use pocketmesh_types::{
    Fuel, Hash, JobId, JobSpec, Lookups, Outcome, Output, PerGib, Policy, Price, ProfileId,
    TaskIndex, TaskInput, UnixTime, WorkingFolder,
    job::TaskLimits,
    limits,
    placeholder::Row,
    tree::{File, Tree},
    working_folder::ROW_BYTES_MAX,
};
use std::{
    io,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

/// The time of the task's job: 2026-01-01, 00:00 UTC.
pub const EPOCH: UnixTime = UnixTime(1_767_225_600_000);

/// A file of the task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalFile {
    /// The path relative to `/in` or `/out`.
    pub path: String,
    pub bytes: Vec<u8>,
}

/// The WebAssembly of a program.
#[derive(Debug, Clone)]
pub enum Module {
    Bytes(Vec<u8>),
    /// It is unpacked only if it has to be compiled.
    Builtin(Builtin),
}

impl Default for Module {
    fn default() -> Self {
        Self::Bytes(Vec::new())
    }
}

impl Module {
    /// Its size in bytes.
    pub fn size(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Builtin(builtin) => builtin.size(),
        }
    }

    /// A copy of its bytes.
    pub fn to_vec(&self) -> Vec<u8> {
        match self {
            Self::Bytes(bytes) => bytes.clone(),
            Self::Builtin(builtin) => builtin.to_vec(),
        }
    }
}

/// The task to run.
#[derive(Debug, Clone, Default)]
pub struct LocalTask {
    pub program: Module,
    /// The program's name, which is its argument 0.
    pub name: String,
    /// The arguments after the program's name, in which `{index}` and `{input}` are not yet
    /// replaced.
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    /// The value of `{index}`. The seed and the clocks depend on it as well.
    pub index: u64,
    pub stdin: Vec<u8>,
    /// The files under `/in`.
    pub files: Vec<LocalFile>,
    /// The name under which the task also finds its standard input in `/in`. If it is empty, there
    /// is no such file.
    pub input_name: String,
    /// If set, the task also finds the files in the folder where it starts.
    pub folder: Option<WorkingFolder>,
    pub limits: TaskLimits,
}

/// A task of a job, with everything that it read.
#[derive(Debug, Clone)]
pub struct RepeatedTask {
    pub job: JobId,
    /// The job as it was signed, except for changes that its owner wants to try.
    pub spec: JobSpec,
    /// The task's position in the job, from 0.
    pub task: TaskIndex,
    pub program: Vec<u8>,
    pub stdin: Vec<u8>,
    /// The files under `/in`.
    pub files: Vec<LocalFile>,
}

/// The result of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalRun {
    /// The outcome that any peer would claim.
    pub outcome: Outcome,
    /// Whether the exit code is 0, or one that counts as success in the task's job.
    pub has_succeeded: bool,
    /// The execution profile under which the outcome holds.
    pub profile: ProfileId,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
    /// The files that the task left under `/out`, sorted by path.
    pub files: Vec<LocalFile>,
    /// What it has looked for in its working folder.
    pub lookups: Lookups,
    /// The time the task took, after its program was compiled and loaded.
    pub ran_in: Duration,
    /// The part of that in which it had a core.
    pub processor_time: Duration,
}

/// Runs a task, and waits for it.
pub fn run<'a>(local: LocalTask, options: impl Into<Options<'a>>) -> Result<LocalRun, LocalError> {
    let (task, blobs) = prepare(local)?;
    execute(task, blobs, options.into(), profile_id().newest())
}

/// Runs a task of a job again, and waits for it. With the same program and limits, it has the
/// outcome that it has on the mesh.
pub fn repeat(repeated: RepeatedTask, options: Options<'_>) -> Result<LocalRun, LocalError> {
    let mut blobs = Blobs::default();
    let tree = tree_of(repeated.files, &mut blobs)?;
    let program = blobs.keep(repeated.program);
    let spec = JobSpec {
        program: program.id,
        program_len: program.len,
        ..repeated.spec
    };
    spec.check().map_err(Refusal::Bounds)?;
    let input = TaskInput::None;
    let run = Run::of_task(RunId(0), &spec, &repeated.job, repeated.task, input);
    let run = input_paths::complete(run, &tree, |list| blobs.find(list.id))
        .ok_or_else(|| Failure::Host("the paths of its inputs cannot be read".into()))?;
    let task = task_of(run, repeated.stdin.into(), Arc::new(tree));
    let ran = execute(task, blobs, options, spec.profile)?;
    Ok(LocalRun {
        has_succeeded: spec.is_success(ran.outcome.exit),
        ..ran
    })
}

/// Runs a task that may come from a job, and waits for it. Fails if this version lacks the
/// `profile`.
pub fn execute(
    task: Task,
    blobs: Blobs,
    options: Options<'_>,
    profile: ProfileId,
) -> Result<LocalRun, LocalError> {
    let memory = task.limits.memory;
    let input_len = task.stdin.len();
    let left = memory_left(&task.files, memory, &task.input_name, input_len)?;
    let left = TaskLimits {
        memory: left,
        ..task.limits
    };
    let on_step = options.on_step;
    let executor = sandbox::start(
        ExecutorOptions {
            cache_dir: options.cache_dir,
            executors: options.cores,
            queue: options.cores.get() + 1,
            ..plan(options.sandbox, memory)
        },
        Arc::new(move |id| blobs.open(id)),
        None,
    )?;
    if !executor.profile().covers(profile) {
        return Err(LocalError::OtherProfile(executor.profile()));
    }
    compile(&*executor, task.program, &left, on_step)?;
    on_step(Step::Run);
    let submit = |task: Task| {
        wait(|on_done| {
            executor
                .submit(Submission {
                    task,
                    priority: Priority::Normal,
                    on_done,
                })
                .map(drop)
                .map_err(|_| LocalError::Gone)
        })
    };
    // The first run ends at once, but loads everything. So the second run is measured as it would
    // be on the mesh. If the first one fails, the second fails too, so its outcome does not matter.
    drop(submit(warm_up(&task))?);
    let last_words = LastWords::default();
    let tap = Some(last_words.listen(None));
    let began = Instant::now();
    let executed = submit(Task { tap, ..task })?.map_err(|failure| LocalError::Unfinished {
        failure,
        stderr: last_words.into_bytes(),
    })?;
    let executed = executed.into_inline().ok_or(LocalError::Gone)?;
    let ran_in = began.elapsed();
    let mut written = executed.written;
    let mut records = written
        .files
        .extract_if(.., |file| file.path == Lookups::FILE);
    let text = records.next().map(|file| file.bytes).unwrap_or_default();
    drop(records);
    let files = written.files.into_iter().map(|file| LocalFile {
        path: file.path,
        bytes: file.bytes,
    });
    Ok(LocalRun {
        has_succeeded: executed.outcome.is_success(),
        outcome: executed.outcome,
        profile,
        stdout: written.stdout,
        stderr: written.stderr,
        files: files.collect(),
        lookups: Lookups::from_text(&String::from_utf8_lossy(&text)),
        ran_in,
        processor_time: executed.took,
    })
}

/// Converts a run of the protocol into a task of the sandbox.
pub fn task_of(mut run: Run, stdin: Stdin, files: Arc<Tree>) -> Task {
    // No daemon submits a job whose rows do not fit. For any other, all peers must still agree.
    let folder = run.folder.map(|plan| {
        let row = match &stdin {
            Stdin::Inline(bytes) if plan.has_row && stdin.len() <= ROW_BYTES_MAX => {
                serde_json::from_slice(bytes).unwrap_or_default()
            }
            _ => Row::new(),
        };
        let filled = plan.fill(&row, &mut run.args, &mut run.env);
        filled.unwrap_or_default()
    });
    Task {
        program: run.program,
        name: run.name,
        args: run.args,
        env: run.env,
        stdin,
        files,
        input_name: run.input_name,
        folder,
        tap: None,
        limits: run.limits,
        epoch: run.epoch,
        clock_offset: run.clock_offset,
        seed: run.seed,
    }
}

/// The same program with hardly any fuel and without input.
pub fn warm_up(task: &Task) -> Task {
    Task {
        program: task.program,
        name: task.name.clone(),
        args: task.args.clone(),
        env: task.env.clone(),
        stdin: Stdin::default(),
        files: Arc::default(),
        input_name: String::new(),
        folder: None,
        tap: None,
        limits: TaskLimits {
            fuel: Fuel(1),
            ..task.limits
        },
        epoch: task.epoch,
        clock_offset: task.clock_offset,
        seed: task.seed,
    }
}

/// Returns the protections that this machine's kernel puts around a sealed process.
pub fn seal(settings: Sandbox) -> Result<Seal, StartError> {
    let loader = Arc::new(|_| Err(io::ErrorKind::NotFound.into()));
    let config = sandbox::sealed(plan(settings, limits::DEFAULT_TASK_MEMORY_BYTES))?;
    Ok(Sealed::start(config, loader, None)?.seal()?)
}

/// Calls `start` with a callback, and waits for the callback's value.
fn wait<T: Send + 'static>(
    start: impl FnOnce(Box<dyn FnOnce(T) + Send>) -> Result<(), LocalError>,
) -> Result<T, LocalError> {
    let (sender, receiver) = mpsc::sync_channel(1);
    // The channel has room for the one value, and the receiver waits for it below.
    start(Box::new(move |value| drop(sender.send(value))))?;
    receiver.recv().map_err(|_| LocalError::Gone)
}

fn tree_of(files: Vec<LocalFile>, blobs: &mut Blobs) -> Result<Tree, Refusal> {
    let file = |file: LocalFile| File {
        path: file.path,
        content: blobs.keep(file.bytes),
    };
    Ok(Tree::new(files.into_iter().map(file).collect())?)
}

/// A job that is never offered, so it has no price, no time and no nonce.
pub fn job_of_one_task(program: Output, files: &Tree, limits: TaskLimits) -> JobSpec {
    JobSpec {
        program: program.id,
        program_len: program.len,
        name: String::new(),
        args: Vec::new(),
        env: Vec::new(),
        files: Output::of(files.to_text().as_bytes()),
        inputs: Output::default(),
        input_name: String::new(),
        folder: None,
        tasks: 1,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits,
        policy: Policy::Replicas(1),
        max_price: Price::default(),
        per_gib: PerGib::default(),
        budget: None,
        profile: ProfileId::default(),
        epoch: UnixTime(0),
        nonce: [0; 16],
    }
}

/// Checks the task as a job of one task would be, and returns it with its blobs.
pub fn prepare(local: LocalTask) -> Result<(Task, Blobs), Refusal> {
    let mut blobs = Blobs::default();
    let tree = tree_of(local.files, &mut blobs)?;
    let program = match local.program {
        Module::Bytes(bytes) => blobs.keep(bytes),
        Module::Builtin(builtin) => Output {
            id: builtin.id(),
            len: builtin.size(),
        },
    };
    let job = JobSpec {
        name: local.name,
        args: local.args,
        env: local.env,
        input_name: local.input_name,
        folder: local.folder.map(Box::new),
        first_index: local.index,
        profile: profile_id().newest(),
        epoch: EPOCH,
        ..job_of_one_task(program, &tree, local.limits)
    };
    job.check()?;
    let len = local.stdin.len() as u64;
    let max = limits::BLOB_BYTES_MAX;
    if len > max {
        return Err(Refusal::PartTooLarge { len, max });
    }
    let Hash(seed) = Hash::of_parts("pocketmesh exec seed 1", &[&local.index.to_le_bytes()]);
    let position = (local.index % u64::from(limits::TASKS_PER_JOB_MAX)) as TaskIndex;
    let task = Task {
        args: job.args_of(0),
        folder: (job.folder.as_ref()).map(|folder| folder.plan(&job, 0).folder),
        clock_offset: Run::clock_offset(&job, position, &seed),
        program: job.program,
        name: job.name,
        env: job.env,
        stdin: local.stdin.into(),
        files: Arc::new(tree),
        input_name: job.input_name,
        tap: None,
        limits: job.limits,
        epoch: job.epoch,
        seed,
    };
    Ok((task, blobs))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_home::{SandboxBackend, SandboxExecutor};
    use pocketmesh_types::Exit;

    fn task(name: &str, args: &[&str]) -> LocalTask {
        let path = format!(
            "{}/../../guests/wasm/{name}.wasm",
            env!("CARGO_MANIFEST_DIR")
        );
        LocalTask {
            program: Module::Bytes(std::fs::read(path).expect("a guest")),
            name: name.into(),
            args: args.iter().map(|arg| (*arg).into()).collect(),
            ..LocalTask::default()
        }
    }

    fn in_process(backend: SandboxBackend) -> Sandbox {
        Sandbox {
            executor: SandboxExecutor::InProcess,
            backend,
        }
    }

    #[test]
    fn a_task_has_the_same_outcome_on_every_backend() {
        let task = LocalTask {
            index: 7,
            ..task("textgen", &["{index}", "2000"])
        };
        let outcome = |backend| {
            run(task.clone(), in_process(backend))
                .expect("an outcome")
                .outcome
        };
        let first = outcome(SandboxBackend::Compiled);
        assert_eq!(first.exit, Exit::Code(0));
        assert_eq!(first.digest(), outcome(SandboxBackend::Compiled).digest());
        assert_eq!(
            first.digest(),
            outcome(SandboxBackend::Interpreted).digest()
        );
        let other = run(
            LocalTask { index: 8, ..task },
            in_process(SandboxBackend::Compiled),
        )
        .expect("an outcome");
        assert_ne!(
            first.stdout, other.outcome.stdout,
            "`{{index}}` was filled in"
        );
    }

    #[test]
    fn a_task_of_a_job_sees_the_number_and_the_seed_that_it_had() {
        let local = task("textgen", &["{index}", "2000"]);
        let spec = JobSpec {
            tasks: 20,
            first_index: 100,
            args: local.args.clone(),
            profile: run(local.clone(), in_process(SandboxBackend::Compiled))
                .expect("an outcome")
                .profile,
            ..job_of_one_task(Output::default(), &Tree::default(), TaskLimits::default())
        };
        let repeated = RepeatedTask {
            job: JobId::default(),
            spec,
            task: 7,
            program: local.program.to_vec(),
            stdin: Vec::new(),
            files: Vec::new(),
        };
        let options = || Options::from(in_process(SandboxBackend::Compiled));
        let first = repeat(repeated.clone(), options()).expect("an outcome");
        let again = repeat(repeated, options()).expect("an outcome");
        assert_eq!(first.outcome, again.outcome);
        let alone = LocalTask {
            index: 107,
            ..local
        };
        let alone = run(alone, options()).expect("an outcome");
        assert_eq!(first.stdout, alone.stdout, "its number is 107");
    }

    #[test]
    fn standard_input_goes_in_and_both_streams_come_out() {
        let task = LocalTask {
            stdin: [[1; 32], [3; 32]].concat(),
            ..task("noop", &[])
        };
        let ran = run(task, in_process(SandboxBackend::Compiled)).expect("an outcome");
        assert_eq!((ran.stdout, ran.stderr), (vec![2; 32], Vec::new()));
        let failed = run(
            super::tests::task("noop", &["x"]),
            in_process(SandboxBackend::Compiled),
        )
        .expect("an outcome");
        assert_eq!(failed.outcome.exit, Exit::Code(2));
        assert!(failed.stderr.starts_with(b"usage: noop"));
    }

    #[test]
    fn tasks_that_no_job_may_have_are_refused() {
        let file = |path: &str, len: usize| LocalFile {
            path: path.into(),
            bytes: vec![0; len],
        };
        let small = TaskLimits {
            memory: 4 << 20,
            ..TaskLimits::default()
        };
        let cases = [
            (
                LocalTask {
                    program: Module::Bytes(b"\0asm\x01\0\0\0".to_vec()),
                    ..LocalTask::default()
                },
                "no `_start`",
            ),
            (
                LocalTask {
                    files: vec![file("../x", 1)],
                    ..task("noop", &[])
                },
                "is not a valid path",
            ),
            (
                LocalTask {
                    files: vec![file("x", 5 << 20)],
                    limits: small,
                    ..task("noop", &[])
                },
                "raise the memory",
            ),
            (
                LocalTask {
                    files: vec![file("x", 4 << 20)],
                    limits: small,
                    ..task("noop", &[])
                },
                "raise the memory",
            ),
            (
                LocalTask {
                    input_name: "a/b".into(),
                    ..task("noop", &[])
                },
                "is not a valid file name",
            ),
            (
                LocalTask {
                    limits: TaskLimits {
                        fuel: Fuel(0),
                        ..small
                    },
                    ..task("noop", &[])
                },
                "the fuel limit is out of range",
            ),
        ];
        for (task, reason) in cases {
            let error = run(task, in_process(SandboxBackend::Compiled)).expect_err(reason);
            assert!(matches!(error, LocalError::Refused(_)), "{error}");
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
