//! Makes Python environments with `uv`, once for each version and list of requirements.

use crate::{
    OPEN_FOLDER,
    group::{self, Group},
    log::Log,
    process::{Exchange, Process, Streams, TICK},
    task::{FAILED, Fault, Flags, Task},
};
use parking_lot::Mutex;
use pocketmesh_types::{Exit, Hash, JobId, PythonEnvironment, limits};
use std::{
    env, fs,
    io::{Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

/// The time for one run of `uv`: gigabytes over a slow line. *Guess*.
const UV_TIME_MAX: Duration = Duration::from_secs(2 * 3600);
/// How much of its complaint each task repeats.
const COMPLAINT_BYTES_MAX: u64 = 2 << 10;
/// Marks an environment that is complete.
const READY: &str = "ready";

/// The environments of this device.
pub struct Environments {
    dir: PathBuf,
    /// Locked while one is made. It holds the last failure, so that not every task repeats it.
    failure: Mutex<Option<(JobId, String)>>,
}

impl Environments {
    pub fn new(dir: &Path) -> Self {
        Self {
            dir: dir.into(),
            failure: Mutex::default(),
        }
    }

    /// The folder of an environment, which is made if need be.
    pub fn get(
        &self,
        python: &PythonEnvironment,
        task: &Task,
        flags: &Flags,
        log: &Log,
    ) -> Result<PathBuf, Fault> {
        let requirements = python.requirements.join("\n");
        let id = Hash::of(format!("{}\n{requirements}", python.version).as_bytes());
        let name = format!("python/{}", &id.to_string()[..32]);
        let folder = self.dir.join(OPEN_FOLDER).join(&name);
        // An upgrade of the system may have removed the interpreter.
        let is_ready = || folder.join(READY).exists() && folder.join("bin/python").exists();
        let mut failure = loop {
            let turn = self.failure.try_lock();
            if is_ready() {
                return Ok(folder);
            } else if flags.is_stopped.load(Relaxed) {
                return Err(Fault::stopped());
            } else if let Some(turn) = turn {
                break turn;
            }
            drop(self.failure.try_lock_for(TICK));
        };
        if let Some((_, why)) = failure.as_ref().filter(|(job, _)| *job == task.job) {
            return Err(Fault::Task(FAILED, why.clone()));
        }
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        let steps = [
            (
                format!("uv venv --no-project --python {} {name}", python.version),
                &[][..],
            ),
            (
                format!("uv pip install --python {name} -r -"),
                &python.requirements,
            ),
        ];
        for (command, lines) in steps {
            let command: Vec<String> = command.split(' ').map(Into::into).collect();
            log.add(task, &[&command, lines].concat())?;
            self.uv(&command[1..], &lines.join("\n"), flags)
                .inspect_err(|fault| {
                    if let Fault::Task(_, why) = fault {
                        *failure = Some((task.job, why.clone()));
                    }
                })?;
        }
        fs::write(folder.join(READY), requirements)?;
        Ok(folder)
    }

    fn uv(&self, args: &[String], input: &str, flags: &Flags) -> Result<(), Fault> {
        let beside = env::current_exe()
            .ok()
            .and_then(|path| Some(path.parent()?.to_owned()));
        let Some(uv) = group::find("uv", beside.into_iter().chain(group::search_path())) else {
            let why = "the job needs `uv`: install it on the daemon's PATH, or beside pocketmesh";
            return Err(Fault::Task(FAILED, why.into()));
        };
        let open = self.dir.join(OPEN_FOLDER);
        let mut command = Command::new(uv);
        command
            .args(args)
            .current_dir(&open)
            .env_clear()
            // Its usual folders may be next to the data folder, where it can create nothing.
            .env("UV_CACHE_DIR", open.join("python/cache"))
            .env("UV_PYTHON_INSTALL_DIR", open.join("python/versions"))
            .env("TMPDIR", open.join(crate::workplace::WORK))
            .envs(env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_for_uv)));
        let group = Group::new(&self.dir)?;
        let terms = Exchange {
            group: &group,
            flags,
            time: UV_TIME_MAX,
            tap: None,
            is_resident: false,
        };
        let mut streams = Streams::new(&open, limits::DEFAULT_TASK_OUTPUT_BYTES);
        match Process::start(&group, command)?.exchange(&terms, input.as_bytes(), &mut streams) {
            Ok(Exit::Code(0)) => return Ok(()),
            Err(Fault::Device(error)) => return Err(error.into()),
            Ok(_) | Err(Fault::Task(..)) => {}
        }
        let mut complaint = Vec::new();
        let start = streams.stderr.len.saturating_sub(COMPLAINT_BYTES_MAX);
        streams.stderr.bytes.seek(SeekFrom::Start(start))?;
        streams.stderr.bytes.read_to_end(&mut complaint)?;
        let why = format!(
            "uv cannot make the environment: check the version and the requirements\n{}",
            String::from_utf8_lossy(&complaint).trim_end()
        );
        Err(Fault::Task(FAILED, why))
    }
}

/// Whether `uv` needs this variable of the daemon to find the owner's settings, index or proxy.
fn is_for_uv(name: &str) -> bool {
    ["HOME", "PATH", "XDG_CONFIG_HOME"].contains(&name)
        || name.starts_with("UV_")
        || name.starts_with("SSL_")
        || name.to_uppercase().ends_with("_PROXY")
}
