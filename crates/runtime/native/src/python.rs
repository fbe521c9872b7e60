//! Makes Python environments with `uv`, once for each version and list of requirements.

use crate::{
    OPEN_FOLDER,
    confinement::packages::Environment,
    group::{self, Group},
    interpreters,
    loans::Loan,
    log::Log,
    process::{Exchange, Process, Streams, TICK},
    progress::Live,
    task::{FAILED, Fault, Flags, Task},
};
use parking_lot::Mutex;
use pocketmesh_io::{
    atomic_file::{self, Access},
    files::sync_all_of,
};
use pocketmesh_types::{Exit, Hash, JobId, PeerId, PythonEnvironment, limits, native::TOO_LARGE};
use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

/// The time for one run of `uv`: gigabytes over a slow line. *Guess*.
const UV_TIME_MAX: Duration = Duration::from_secs(2 * 3600);
/// How much of its complaint each task repeats.
const COMPLAINT_BYTES_MAX: u64 = 2 << 10;
/// Marks an environment that is complete.
const READY: &str = "ready";
/// Where `uv` keeps the unpacked packages for all unconfined environments.
const CACHE: &str = "python/cache";
/// Where `uv` keeps the interpreters that it downloads for them.
const INTERPRETERS: &str = "python/versions";
/// Marks the cache while it may have files that are not on disk.
const UNSYNCED: &str = "unsynced";

/// Locked while an environment is made. It holds the last failure, so that no task repeats it.
type Turn = Mutex<Option<(JobId, Fault)>>;

/// The environments of this device.
#[derive(Default)]
pub struct Environments {
    own: Turn,
    /// One borrower's download holds up nobody else.
    borrowers: Mutex<BTreeMap<PeerId, Arc<Turn>>>,
}

impl Environments {
    /// The folder of an environment, which is made if need be.
    pub fn unconfined(&self, request: &Request<'_>) -> Result<PathBuf, Fault> {
        let name = format!("python/{}", request.id());
        let folder = request.dir.join(OPEN_FOLDER).join(&name);
        // An upgrade of the system may have removed the interpreter.
        let open =
            || (folder.join(READY).exists() && folder.join("bin/python").exists()).then_some(());
        request.open_or_make(&self.own, open, || request.make(&name, &folder))?;
        Ok(folder)
    }

    /// An environment of the task's requester alone, which is made if need be.
    pub fn confined(&self, request: &Request<'_>, loan: &Loan) -> Result<Environment, Fault> {
        let borrower = request.task.setup.requester;
        let turn = Arc::clone(self.borrowers.lock().entry(borrower).or_default());
        request.open_or_make(
            &turn,
            || Environment::open(request),
            || Environment::make(request, loan),
        )
    }
}

/// The environment that a task waits for.
pub struct Request<'a> {
    /// The data folder.
    pub dir: &'a Path,
    pub python: &'a PythonEnvironment,
    pub task: &'a Task,
    pub flags: &'a Flags,
    pub log: &'a Log,
}

impl Request<'_> {
    /// The name of the environment's folder.
    pub fn id(&self) -> String {
        let requirements = self.python.requirements.join("\n");
        let hash = Hash::of(format!("{}\n{requirements}", self.python.version).as_bytes());
        hash.to_string()[..32].into()
    }

    /// Runs a step to its end. If it fails, returns the end of its standard error.
    pub fn complaint_of(&self, mut process: Process, input: &str) -> Result<Option<String>, Fault> {
        let mut terms = Exchange {
            mount: None,
            flags: self.flags,
            time: UV_TIME_MAX,
            tap: None,
            is_resident: false,
            checkpoints: None,
            live: &Live::default(),
        };
        let mut streams = Streams::new(
            &self.dir.join(crate::FOLDER),
            limits::DEFAULT_TASK_OUTPUT_BYTES,
        );
        let ended = process.exchange(&mut terms, input.as_bytes(), &mut streams);
        self.flags.require_wanted()?;
        match ended {
            Ok(Exit::Code(0)) => return Ok(None),
            // The watchdog's reason says more than the step's last words.
            Err(fault @ (Fault::Device(_) | Fault::Task(FAILED | TOO_LARGE, _))) => {
                return Err(fault);
            }
            Ok(_) | Err(Fault::Task(..)) => {}
        }
        let mut complaint = Vec::new();
        let start = streams.stderr.len.saturating_sub(COMPLAINT_BYTES_MAX);
        streams.stderr.bytes.seek(SeekFrom::Start(start))?;
        streams.stderr.bytes.read_to_end(&mut complaint)?;
        Ok(Some(String::from_utf8_lossy(&complaint).trim_end().into()))
    }

    fn open_or_make<T>(
        &self,
        turn: &Turn,
        open: impl Fn() -> Option<T>,
        make: impl FnOnce() -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut failure = loop {
            let taken = turn.try_lock();
            if let Some(environment) = open() {
                return Ok(environment);
            }
            self.flags.require_wanted()?;
            if let Some(taken) = taken {
                break taken;
            }
            drop(turn.try_lock_for(TICK));
        };
        let earlier = failure.as_ref().filter(|(job, _)| *job == self.task.job);
        if let Some(fault) = earlier.and_then(|(_, fault)| fault.lasting()) {
            return Err(fault);
        }
        make().inspect_err(|fault| *failure = fault.lasting().map(|fault| (self.task.job, fault)))
    }

    /// `uv` syncs nothing and trusts its cache. After a power cut, it would install empty files.
    fn make(&self, name: &str, folder: &Path) -> Result<(), Fault> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        let cache = self.dir.join(OPEN_FOLDER).join(CACHE);
        let mark = cache.join(UNSYNCED);
        if mark.exists() {
            fs::remove_dir_all(&cache)?;
        }
        fs::create_dir_all(&cache)?;
        atomic_file::replace(&mark, b"", Access::Owner)?;
        let installed = self.install(name);
        sync_all_of(&cache)?;
        atomic_file::remove(&mark)?;
        installed?;
        let requirements = self.python.requirements.join("\n");
        Ok(fs::write(folder.join(READY), requirements)?)
    }

    fn install(&self, name: &str) -> Result<(), Fault> {
        let open = self.dir.join(OPEN_FOLDER);
        let create = format!(
            "uv venv --no-project --python {} {name}",
            self.python.version
        );
        interpreters::add(&open.join(INTERPRETERS), || self.step(&create, &[]))?;
        // The owner's own folder of interpreters may be on another disk. It may also be absent or
        // read-only, and then `uv` has added nothing.
        if let Some(own) = env::var_os("UV_PYTHON_INSTALL_DIR")
            && let Err(error) = sync_all_of(&open.join(own))
        {
            tracing::debug!(%error, "failed to sync the owner's interpreters");
        }
        let fill = format!("uv pip install --python {name} -r -");
        self.step(&fill, &self.python.requirements)
    }

    fn step(&self, command: &str, lines: &[String]) -> Result<(), Fault> {
        let command: Vec<String> = command.split(' ').map(Into::into).collect();
        self.log.add(self.task, &[&command, lines].concat())?;
        self.uv(&command[1..], &lines.join("\n"))
    }

    fn uv(&self, args: &[String], input: &str) -> Result<(), Fault> {
        let uv = find_uv().map_err(|why| Fault::Task(FAILED, why.into()))?;
        let open = self.dir.join(OPEN_FOLDER);
        let mut command = Command::new(uv);
        command
            .args(args)
            .current_dir(&open)
            .env_clear()
            // Its usual folders may be next to the data folder, where it can create nothing.
            .env("UV_CACHE_DIR", open.join(CACHE))
            .env("UV_PYTHON_INSTALL_DIR", open.join(INTERPRETERS))
            .env("TMPDIR", open.join(crate::workplace::WORK))
            .envs(env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_for_uv)));
        let group = Group::new(self.dir)?;
        let Some(complaint) = self.complaint_of(Process::start(&group, command, None)?, input)?
        else {
            return Ok(());
        };
        // The disk may have room again by now, so only its words tell.
        if complaint.contains("No space left on device") {
            return Err(Fault::Device(io::ErrorKind::StorageFull.into()));
        }
        let why = "uv cannot make the environment: check the version and the requirements";
        Err(Fault::Task(FAILED, format!("{why}\n{complaint}")))
    }
}

pub fn find_uv() -> Result<PathBuf, &'static str> {
    let beside = env::current_exe()
        .ok()
        .and_then(|path| Some(path.parent()?.to_owned()));
    group::find("uv", beside.into_iter().chain(group::search_path()))
        .ok_or("the job needs `uv`: install it on the daemon's PATH, or beside pocketmesh")
}

/// Whether `uv` needs this variable of the daemon to find the owner's settings, index or proxy.
fn is_for_uv(name: &str) -> bool {
    ["HOME", "PATH", "XDG_CONFIG_HOME"].contains(&name)
        || name.starts_with("UV_")
        || name.starts_with("SSL_")
        || name.to_uppercase().ends_with("_PROXY")
}
