//! The engine: validates, compiles and runs programs under the profile.

use crate::cache::{Artifact, CacheKey, DiskCache, Fingerprint, MemoryCache, Needs};
use crate::code_file;
use crate::contents::Contents;
use crate::deadline::{StopFlag, Watchdog};
use crate::profile::{self, Backend};
use crate::program::{self, Program, ProgramError};
use crate::run::Run;
use crate::run::Snapshots;
use crate::shape;
use crate::task::{Ended, Executed, Failure, Task};
use crate::wasi::Means;
use crate::wasi::{self, Host};
use pocketmesh_kernels::{Crew, Form};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, ProfileId};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use wasmtime::{Linker, Module};

/// Settings that may differ between peers without changing any outcome.
#[derive(Debug, Clone)]
pub struct Config {
    /// Where compiled programs are kept between runs. The directory is created if it is missing.
    /// Several processes of one user may share it. Nobody else may be able to write to it. If it
    /// cannot be used, nothing is kept.
    pub cache_dir: Option<PathBuf>,
    pub backend: Backend,
    /// Whether to keep instance slots ready. Small tasks run several times faster, but the slots
    /// reserve much address space.
    pub pooling: bool,
    /// How many tasks can run at once. Counts only with pooling.
    pub slots: u32,
    pub deadline: Deadline,
    /// Whether to reserve little address space, which slows programs by a third. Cannot be combined
    /// with pooling.
    pub scarce_address_space: bool,
    /// Whether to load machine code from unnamed files. By default, only where fuel depends on it.
    pub code_in_files: bool,
    /// How many compiled programs are held in memory.
    pub programs: usize,
    /// How many bytes of compiled programs are held in memory. The newest program is held even if
    /// it alone exceeds this.
    pub program_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cache_dir: None,
            backend: Backend::Cranelift,
            pooling: cfg!(target_pointer_width = "64"),
            slots: 16,
            deadline: Deadline::Inside,
            scarce_address_space: false,
            code_in_files: code_file::is_needed(),
            programs: 64,
            program_bytes: 256 << 20,
        }
    }
}

/// Who stops a task that reaches its time limit or is asked to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Deadline {
    /// The engine. Programs then check the clock at intervals, which slows tight loops.
    Inside,
    /// The parent process, by killing this one.
    Outside,
}

/// Why an engine could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The engine rejected its configuration, or the system refused the address space.
    #[error(
        "failed to set up the WebAssembly engine (with less address space, switch pooling off): {0}"
    )]
    Setup(String),
    #[error("failed to start a thread: {0}")]
    Thread(io::Error),
}

/// Why a program could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("failed to read the program: {0}")]
    Read(#[from] io::Error),
    #[error("the program's bytes are not those of {0}")]
    WrongBytes(BlobId),
    #[error(transparent)]
    Program(#[from] ProgramError),
}

/// Validates, compiles and runs programs under the profile.
///
/// An engine caches what it compiles: in memory, and in [`Config::cache_dir`] if there is one. It
/// never trusts compiled code from anybody else. Clones share everything.
///
/// [`run`](Self::run) takes one task to its end on the calling thread. To run many tasks, use an
/// [`Executor`](crate::Executor).
#[derive(Clone)]
pub struct Engine(Arc<Inner>, Means);

struct Inner {
    wasm: wasmtime::Engine,
    linker: Linker<Host>,
    profile: ProfileId,
    code_in_files: bool,
    programs: MemoryCache<Program>,
    snapshots: Snapshots,
    fingerprint: Fingerprint,
    disk: Option<DiskCache>,
    watchdog: Option<Watchdog>,
}

impl Engine {
    pub fn new(config: &Config) -> Result<Self, EngineError> {
        let setup = |error: wasmtime::Error| EngineError::Setup(format!("{error:#}"));
        let wasm =
            wasmtime::Engine::new(&profile::configure(config).map_err(setup)?).map_err(setup)?;
        let linker = wasi::linker(&wasm).map_err(setup)?;
        let disk = config.cache_dir.as_deref().and_then(DiskCache::open);
        let watchdog = match config.deadline {
            Deadline::Inside => {
                let engine = wasm.clone();
                Some(
                    Watchdog::start(move || engine.increment_epoch())
                        .map_err(EngineError::Thread)?,
                )
            }
            Deadline::Outside => None,
        };
        let profile = profile::id();
        let fingerprint = Fingerprint::of(&wasm, profile);
        let programs = MemoryCache::new(config.programs, config.program_bytes);
        Ok(Self(
            Arc::new(Inner {
                wasm,
                linker,
                profile,
                code_in_files: config.code_in_files,
                programs,
                snapshots: Snapshots::default(),
                fingerprint,
                disk,
                watchdog,
            }),
            Means::default(),
        ))
    }

    /// A clone whose kernels run in this form.
    #[must_use]
    pub fn with_form(&self, form: Form) -> Self {
        Self(
            Arc::clone(&self.0),
            Means {
                form,
                ..self.1.clone()
            },
        )
    }

    /// A clone whose kernels have a [`Crew`], if the system lets it start.
    #[must_use]
    pub fn with_threads(
        &self,
        threads: usize,
        allowed: impl Fn() -> usize + Send + Sync + 'static,
    ) -> Self {
        let crew = Crew::start(threads, allowed).ok().map(Arc::new);
        Self(Arc::clone(&self.0), Means { crew, ..self.1 })
    }

    /// The profile under which this engine's outcomes can be compared.
    pub fn profile(&self) -> ProfileId {
        self.0.profile
    }

    /// Checks that these bytes are a program that tasks with these limits can run. This compiles
    /// the program and caches it.
    pub fn check(&self, wasm: &[u8], limits: &TaskLimits) -> Result<(), ProgramError> {
        program::check_bytes(wasm)?;
        let id = BlobId::of(wasm);
        self.0
            .programs
            .get_or(id, || self.compile(id, wasm))?
            .check_limits(limits)
    }

    /// Loads the program `id` from the cache. If it is not there, `read` provides the bytes, which
    /// are checked against the id and compiled.
    pub fn load(
        &self,
        id: BlobId,
        read: &dyn Fn(BlobId) -> io::Result<Vec<u8>>,
    ) -> Result<Program, LoadError> {
        self.0.programs.get_or(id, || {
            if let Some(program) = self.load_compiled(id) {
                return Ok(program);
            }
            Ok(self.compile(id, &read_checked(id, read)?)?)
        })
    }

    /// Checks that tasks with these limits can run the program `id`. If not compiled yet, only
    /// its bytes are checked. Returns whether it is compiled.
    pub(crate) fn check_early(
        &self,
        id: BlobId,
        read: &dyn Fn(BlobId) -> io::Result<Vec<u8>>,
        limits: &TaskLimits,
    ) -> Result<bool, LoadError> {
        let load = || self.load_compiled(id).ok_or(());
        let compiled = self.0.programs.get_or(id, load).ok();
        let needs = match &compiled {
            Some(program) => program.needs(),
            None => self.inspect(&read_checked(id, read)?)?,
        };
        needs.check(limits)?;
        Ok(compiled.is_some())
    }

    /// Runs a task to its end on this thread, which needs 4 MiB of stack. `files` holds the
    /// contents of the task's tree.
    pub fn run(&self, program: &Program, task: Task, files: Contents) -> Result<Executed, Failure> {
        self.run_until(program, task, files, &StopFlag::default())
    }

    /// Like [`run`](Self::run), but stops early if the flag is raised. After raising it, call
    /// [`interrupt`](Self::interrupt).
    pub fn run_until(
        &self,
        program: &Program,
        task: Task,
        files: Contents,
        stop: &StopFlag,
    ) -> Result<Executed, Failure> {
        self.run_unhashed(program, task, files, stop)
            .map(Ended::hash)
    }

    pub(crate) fn run_unhashed(
        &self,
        program: &Program,
        task: Task,
        files: Contents,
        stop: &StopFlag,
    ) -> Result<Ended, Failure> {
        program
            .check_limits(&task.limits)
            .map_err(LoadError::Program)?;
        Run::begin(program, &files, self.0.watchdog.as_ref(), stop, &self.1)
            .task(task, &self.0.snapshots)
    }

    /// Makes all running tasks check their flags and deadlines now.
    pub fn interrupt(&self) {
        self.0.wasm.increment_epoch();
    }

    /// Identifies the engines whose compiled programs this one can load.
    #[cfg(unix)]
    pub(crate) fn fingerprint(&self) -> Fingerprint {
        self.0.fingerprint
    }

    /// Rejects every program that can be rejected without compiling its functions. Returns what it
    /// needs.
    pub(crate) fn inspect(&self, wasm: &[u8]) -> Result<Needs, ProgramError> {
        program::check_bytes(wasm)?;
        if let Some(beginning) = shape::until_imports(wasm)? {
            // The engine itself judges the imports. They come early in a module, and a module may
            // end after them. It then has no functions to compile.
            let module = Module::new(&self.0.wasm, beginning).map_err(invalid)?;
            program::check_imports(&module, &self.0.linker)?;
        }
        shape::check(wasm).map_err(|error| match error {
            // The function may be missing because the module is broken, which is then the reason.
            ProgramError::NoStart => {
                Module::validate(&self.0.wasm, wasm).map_or_else(invalid, |()| error)
            }
            _ => error,
        })
    }

    /// Compiles a program without caching it.
    #[cfg(unix)]
    pub(crate) fn artifact(&self, wasm: &[u8]) -> Result<Artifact, ProgramError> {
        let (module, program) = self.build(BlobId::of(wasm), wasm)?;
        serialize(&module, &program)
    }

    /// Loads a program that another engine has compiled with the same settings.
    ///
    /// # Safety
    ///
    /// Machine code can do anything. It must come from our compiler, unchanged.
    #[expect(
        unsafe_code,
        reason = "the only way to load machine code that was compiled elsewhere"
    )]
    pub(crate) unsafe fn adopt(&self, id: BlobId, artifact: &Artifact) -> Result<Program, String> {
        // SAFETY: the caller promises that our own compiler made the code. The engine checks once
        // more that versions and settings match.
        let module = unsafe {
            match self.0.code_in_files {
                #[cfg(unix)]
                true => code_file::load(&self.0.wasm, &artifact.code),
                _ => Module::deserialize(&self.0.wasm, &artifact.code),
            }
        };
        let module = module.map_err(|error| format!("{error:#}"))?;
        Program::new(id, &module, &self.0.linker).map_err(|error| error.to_string())
    }

    fn build(&self, id: BlobId, wasm: &[u8]) -> Result<(Module, Program), ProgramError> {
        // Compiling takes seconds, so a program that cannot run is refused before.
        self.inspect(wasm)?;
        let module = profile::compile(&self.0.wasm, wasm).map_err(invalid)?;
        let program = Program::new(id, &module, &self.0.linker)?;
        Ok((module, program))
    }

    fn compile(&self, id: BlobId, wasm: &[u8]) -> Result<Program, ProgramError> {
        let (module, program) = self.build(id, wasm)?;
        if let (Some(disk), Ok(artifact)) = (&self.0.disk, serialize(&module, &program)) {
            disk.put(self.key(id), &artifact);
        }
        if !self.0.code_in_files {
            return Ok(program);
        }
        // SAFETY: this engine has just compiled it.
        #[expect(unsafe_code, reason = "the code has to pass through a file")]
        let adopted = unsafe { self.adopt(id, &serialize(&module, &program)?) };
        adopted.map_err(ProgramError::NoCompiler)
    }

    fn key(&self, id: BlobId) -> CacheKey {
        CacheKey {
            engine: self.0.fingerprint,
            id,
        }
    }

    fn load_compiled(&self, id: BlobId) -> Option<Program> {
        let artifact = self.0.disk.as_ref()?.read(self.key(id))?;
        // SAFETY: an engine of this fingerprint wrote the file. The checksum covers the fingerprint
        // and the program's id, and only this user can write to the directory.
        #[expect(
            unsafe_code,
            reason = "the only way to load machine code that was compiled earlier"
        )]
        let program = unsafe { self.adopt(id, &artifact) };
        program
            .inspect_err(
                |error| tracing::warn!(program = %id.short(), error, "compiled program refused"),
            )
            .ok()
    }
}

fn invalid(error: wasmtime::Error) -> ProgramError {
    ProgramError::Invalid(format!("{error:#}"))
}

/// Reads a program, and checks that the bytes are its own.
fn read_checked(
    id: BlobId,
    read: &dyn Fn(BlobId) -> io::Result<Vec<u8>>,
) -> Result<Vec<u8>, LoadError> {
    let wasm = read(id)?;
    if BlobId::of(&wasm) == id {
        Ok(wasm)
    } else {
        Err(LoadError::WrongBytes(id))
    }
}

fn serialize(module: &Module, program: &Program) -> Result<Artifact, ProgramError> {
    let code = module
        .serialize()
        .map_err(|error| ProgramError::NoCompiler(format!("{error:#}")))?;
    Ok(Artifact {
        needs: program.needs(),
        code,
    })
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Engine({:?})", self.0.profile)
    }
}
