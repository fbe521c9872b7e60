//! Runners for private data. Each has an executor of its own, which has no store and ends with it.
//! specs/protocol/studies.md §4.

use pocketmesh_api::{
    Builtin,
    builtin::{MODEL_PATH, Runtime},
};
use pocketmesh_home::{self as home, BlobReader, Config, Home};
use pocketmesh_host::Context;
use pocketmesh_local::{
    LocalError, LocalFile, LocalTask, Module, compile, plan, prepare,
    sandbox::{self, ExecutorOptions},
    warm_up,
};
use pocketmesh_sandbox::{Executor, Priority, Submission, Task};
use pocketmesh_study::{
    program::{Fault, Files, Runner, Sandbox, SandboxError},
    terms::{Embedding, Model, Program, Work},
};
use pocketmesh_types::{BlobId, Fuel, job::TaskLimits, limits, size::Size};
use std::{
    path::PathBuf,
    sync::{Arc, mpsc},
    time::Duration,
};

const LOAD_WITHIN: Duration = Duration::from_secs(120);

pub struct PrivateSandbox {
    settings: home::Sandbox,
    cache: Option<PathBuf>,
    blobs: Option<BlobReader>,
    memory: Option<u64>,
}

struct PrivateRunner {
    executor: Arc<dyn Executor>,
    task: Task,
}

impl PrivateSandbox {
    /// For the programs of others, within the owner's settings.
    pub fn of(home: &Home) -> Self {
        Self::new(home.config(), home.cache().into(), home.blob_reader())
    }

    /// The same, with a daemon's newest settings.
    pub fn in_daemon(context: &Context) -> Self {
        let (cache, blobs) = (context.compiled_programs(), context.blob_reader());
        context.setting(|config| Self::new(config, cache, blobs))
    }

    fn new(config: &Config, cache: PathBuf, blobs: BlobReader) -> Self {
        Self {
            settings: config.sandbox,
            cache: Some(cache),
            blobs: Some(blobs),
            memory: Some(config.provide.memory()),
        }
    }

    /// For a trial of one's own program, which needs no data folder.
    pub fn for_trial(home: Option<&Home>) -> Self {
        Self {
            settings: home.map(|home| home.config().sandbox).unwrap_or_default(),
            cache: Home::shared_cache(),
            blobs: home.map(Home::blob_reader),
            memory: None,
        }
    }

    /// Fails if this device lacks the memory or the model for a study. It runs nothing.
    pub fn check(&self, work: &Work) -> Result<(), SandboxError> {
        match work {
            Work::Program(program) => self.check_memory(program.memory),
            Work::Model(Model {
                embedding: Some(embedding),
                ..
            }) => self.weights(embedding).map(drop),
            Work::Model(_) | Work::Statistics(_) => Ok(()),
        }
    }

    /// Fails if the owner does not share that much.
    fn check_memory(&self, bytes: u64) -> Result<(), SandboxError> {
        match self.memory {
            Some(most) if most < bytes => Err(SandboxError::Memory(Size(bytes))),
            _ => Ok(()),
        }
    }

    /// The file of a model that the owner has added.
    fn weights(&self, Embedding { name, blob, .. }: &Embedding) -> Result<Vec<u8>, SandboxError> {
        self.blobs
            .as_ref()
            .and_then(|blobs| blobs.read(*blob))
            .ok_or_else(|| SandboxError::Model {
                name: name.clone(),
                blob: *blob,
            })
    }

    fn start(
        &self,
        task: LocalTask,
        files: Files,
        memory: u64,
    ) -> Result<Box<dyn Runner>, SandboxError> {
        self.check_memory(memory)?;
        let files = files
            .into_iter()
            .map(|(path, bytes)| LocalFile { path, bytes })
            .collect();
        let limits = TaskLimits {
            fuel: Fuel(limits::TASK_FUEL_MAX),
            memory,
            output: 4 << 20,
            ..TaskLimits::default()
        };
        let start = || {
            let (task, blobs) = prepare(LocalTask {
                name: "study".into(),
                files,
                limits,
                ..task
            })?;
            let options = ExecutorOptions {
                cache_dir: self.cache.clone(),
                provided_memory: self.memory,
                ..plan(self.settings, memory)
            };
            let executor = sandbox::start(options, Arc::new(move |id| blobs.open(id)), None)?;
            compile(&*executor, task.program, &limits, &|_| ())
                .map(|()| PrivateRunner { executor, task })
        };
        let runner = start().map_err(|error: LocalError| SandboxError::Executor(error.into()))?;
        // It only loads the program, and runs out of fuel.
        let _ = runner.execute(warm_up(&runner.task), LOAD_WITHIN);
        Ok(Box::new(runner))
    }
}

impl Sandbox for PrivateSandbox {
    fn program(
        &self,
        program: &Program,
        mut files: Files,
    ) -> Result<Box<dyn Runner>, SandboxError> {
        let own = files
            .extract_if(.., |_, bytes| BlobId::of(bytes) == program.module)
            .next();
        // Nobody repeats a holder's run, so this release's version of the runtime will do.
        let runtime = Runtime::with_any_id(program.module).map(Builtin::Python);
        let module = own
            .map(|(_, bytes)| Module::Bytes(bytes))
            .or(runtime.map(Module::Builtin))
            .ok_or(SandboxError::Runtime)?;
        self.start(
            LocalTask {
                program: module,
                args: program.args.clone(),
                env: program.env.clone(),
                ..LocalTask::default()
            },
            files,
            program.memory,
        )
    }

    fn embedder(&self, embedding: &Embedding) -> Result<Box<dyn Runner>, SandboxError> {
        let weights = self.weights(embedding)?;
        let memory = weights.len() as u64 + (192 << 20);
        self.start(
            LocalTask {
                program: Module::Builtin(Builtin::Embed),
                args: vec!["--json".into()],
                ..LocalTask::default()
            },
            [(MODEL_PATH.into(), weights)].into(),
            memory,
        )
    }
}

impl PrivateRunner {
    fn execute(&self, task: Task, within: Duration) -> Result<Vec<u8>, Fault> {
        let gone = || Fault::Lost(LocalError::Gone.to_string());
        let (sender, receiver) = mpsc::sync_channel(1);
        let on_done = Box::new(move |ended| drop(sender.send(ended)));
        // At a lower priority, other programs would decide which units are late.
        let ticket = self
            .executor
            .submit(Submission {
                task,
                priority: Priority::Normal,
                on_done,
            })
            .map_err(|_| gone())?;
        let Ok(ended) = receiver.recv_timeout(within) else {
            ticket.stop();
            drop(receiver.recv());
            return Err(Fault::Late);
        };
        let executed = ended
            .map_err(|error| Fault::Lost(error.to_string()))?
            .into_inline()
            .ok_or_else(gone)?;
        if executed.outcome.is_success() {
            return Ok(executed.written.stdout);
        }
        let stderr = String::from_utf8_lossy(&executed.written.stderr);
        Err(Fault::Failed(format!(
            "{} {:.200}",
            executed.outcome.exit,
            stderr.lines().next_back().unwrap_or_default()
        )))
    }
}

impl Runner for PrivateRunner {
    fn run(&mut self, input: Vec<u8>, within: Duration) -> Result<Vec<u8>, Fault> {
        self.execute(
            Task {
                stdin: input.into(),
                ..self.task.clone()
            },
            within,
        )
    }
}
