//! Runs one task after another in the same folder and process group. specs/native.md §3.

use crate::{
    OPEN_FOLDER,
    folder::{Folder, TEMPORARY},
    group::{self, Group},
    log::Log,
    process::{Exchange, PIECE_BYTES, Process, Stream, Streams},
    python::Environments,
    task::{Blobs, Ended, Fault, Flags, NOT_FOUND, NOT_STARTED, Setup, Task},
};
use pocketmesh_types::{
    Bytes, Exit, Fuel, JobId, Outcome, Output, PeerId, TaskInput, Tree, limits,
};
use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs,
    io::{self, BufReader, Read, Seek},
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::Ordering::Relaxed,
    time::{Duration, Instant},
};

/// Holds the folders of all workplaces.
pub const WORK: &str = "work";
/// How long a resident process waits for a task: a pause between two cells of a notebook.
const RESIDENT_IDLE_MAX: Duration = Duration::from_secs(300);
/// The same for the folder of other commands: a round trip to their requester.
const IDLE_MAX: Duration = Duration::from_secs(2);

/// What all workplaces of a daemon share.
pub struct Site {
    dir: PathBuf,
    me: PeerId,
    blobs: Box<dyn Blobs>,
    log: Log,
    environments: Environments,
}

impl Site {
    /// Removes the folders that an earlier daemon has left in the data folder `dir`.
    pub fn new(dir: &Path, me: PeerId, blobs: Box<dyn Blobs>) -> Self {
        // Usually there are none, and any that stay disturb no task.
        let _ = fs::remove_dir_all(dir.join(OPEN_FOLDER).join(WORK));
        Self {
            dir: dir.into(),
            me,
            blobs,
            log: Log::new(dir),
            environments: Environments::new(dir),
        }
    }

    /// Runs a task at `place`, or at a new one. Leaves a workplace there if it can serve another.
    pub fn run(
        &self,
        place: &mut Option<Workplace>,
        mut task: Task,
        flags: &Flags,
    ) -> io::Result<Ended> {
        if let Some(index) = task.named_input {
            task.command = self
                .blobs
                .name_input(&task.command, task.setup.files, index)?;
        }
        let began = Instant::now();
        let mut streams = Streams::new(&self.dir.join(OPEN_FOLDER), task.limits.output);
        let (exit, files) = match self.attempt(place, &task, flags, &mut streams) {
            Ok(ended) => ended,
            Err(Fault::Device(error)) => return Err(error),
            Err(Fault::Task(exit, why)) => {
                let line = format!("pocketmesh on {}: {why}\n", self.me.short());
                // A requester takes an outcome beyond the limit for a lie.
                if line.len() as u64 <= streams.room() {
                    streams.stderr.add(line.as_bytes())?;
                }
                (exit, Tree::default())
            }
        };
        let list = files.to_text();
        if !list.is_empty() {
            self.blobs.save(&mut list.as_bytes(), list.len() as u64)?;
        }
        let mut inline = Vec::new();
        let outcome = Outcome {
            exit,
            // Nothing counts fuel here, but an outcome without any cannot have output.
            fuel: Fuel(1),
            stdout: self.keep(streams.stdout, &mut inline)?,
            stderr: self.keep(streams.stderr, &mut inline)?,
            files: Output::of(list.as_bytes()),
            files_bytes: files.bytes(),
        };
        Ok(Ended {
            outcome,
            inline,
            took: began.elapsed(),
        })
    }

    fn attempt(
        &self,
        kept: &mut Option<Workplace>,
        task: &Task,
        flags: &Flags,
        streams: &mut Streams,
    ) -> Result<(Exit, Tree), Fault> {
        kept.take_if(|place| {
            place
                .process
                .as_mut()
                .is_some_and(|process| !process.is_alive())
        });
        let mut place = match kept.take() {
            Some(place) => place,
            None => Workplace::new(self, task, flags)?,
        };
        let exit = place.run(self, task, flags, streams)?;
        let files = place.folder.take_outputs(streams.room(), &*self.blobs)?;
        *kept = place.tidy();
        Ok((exit, files))
    }

    fn keep(&self, mut stream: Stream, inline: &mut Vec<Bytes>) -> io::Result<Output> {
        stream.bytes.rewind()?;
        if stream.len > limits::INLINE_BYTES_MAX as u64 {
            return self.blobs.save(&mut stream.bytes, stream.len);
        }
        let mut bytes = Vec::new();
        stream.bytes.read_to_end(&mut bytes)?;
        let output = Output::of(&bytes);
        inline.extend((!bytes.is_empty()).then_some(Bytes(bytes)));
        Ok(output)
    }

    fn open<'a>(&self, input: &'a TaskInput) -> io::Result<Box<dyn Read + 'a>> {
        Ok(match input {
            TaskInput::None => Box::new(io::empty()),
            TaskInput::Inline(bytes) => Box::new(&bytes[..]),
            TaskInput::Blob(id, _) => self.blobs.open(*id)?,
        })
    }
}

/// Where tasks run. Dropping it kills their processes, and then removes their folder.
pub struct Workplace {
    /// Between tasks, only a resident one.
    process: Option<Process>,
    group: Group,
    folder: Folder,
    variables: BTreeMap<String, OsString>,
    setup: Setup,
    /// The command of the first task, and the job of the last one.
    command: Vec<String>,
    job: JobId,
    used: Instant,
}

impl Workplace {
    fn new(site: &Site, task: &Task, flags: &Flags) -> Result<Self, Fault> {
        if crate::is_root() {
            return Err(io::Error::other("native tasks never run as root").into());
        }
        let open = site.dir.join(OPEN_FOLDER);
        let folder = Folder::new(&open.join(WORK), task.setup.files, &*site.blobs)?;
        let home = open.join("home");
        fs::create_dir_all(&home)?;
        let mut variables = BTreeMap::from([
            ("HOME".into(), home.into()),
            ("LANG".into(), "C.UTF-8".into()),
            ("TMPDIR".into(), folder.path().join(TEMPORARY).into()),
        ]);
        let of_job = task.setup.env.iter();
        variables.extend(of_job.map(|(name, value)| (name.clone(), OsString::from(value))));
        let mut path = match variables.get("PATH") {
            Some(path) => env::split_paths(path).collect(),
            None => group::search_path(),
        };
        if let Some(python) = &task.setup.native.python {
            let environment = site.environments.get(python, task, flags, &site.log)?;
            path.insert(0, environment.join("bin"));
        }
        variables.insert(
            "PATH".into(),
            env::join_paths(path).map_err(io::Error::other)?,
        );
        Ok(Self {
            process: None,
            group: Group::new(&site.dir)?,
            folder,
            variables,
            setup: task.setup.clone(),
            command: task.command.clone(),
            job: task.job,
            used: Instant::now(),
        })
    }

    pub fn requester(&self) -> PeerId {
        self.setup.requester
    }

    /// Whether this task may run here. Only resident processes serve several jobs.
    pub fn suits(&self, task: &Task) -> bool {
        let is_same_work = if self.setup.native.resident {
            self.command == task.command
        } else {
            self.job == task.job
        };
        is_same_work && self.setup == task.setup
    }

    /// When it has waited long enough for another task.
    pub fn expires(&self) -> Instant {
        self.used
            + if self.setup.native.resident {
                RESIDENT_IDLE_MAX
            } else {
                IDLE_MAX
            }
    }

    fn run(
        &mut self,
        site: &Site,
        task: &Task,
        flags: &Flags,
        streams: &mut Streams,
    ) -> Result<Exit, Fault> {
        if !task.input_name.is_empty() {
            self.folder
                .write(&task.input_name, site.open(&task.stdin)?)?;
        }
        let is_resident = self.setup.native.resident;
        let len = task.stdin.len().to_le_bytes();
        let head = if is_resident { &len[..] } else { &[] };
        let input = BufReader::with_capacity(PIECE_BYTES, head.chain(site.open(&task.stdin)?));
        // Copying the files may have taken long.
        if flags.is_stopped.load(Relaxed) {
            return Err(Fault::stopped());
        }
        if self.process.is_none() || self.job != task.job {
            site.log.add(task, &task.command)?;
        }
        self.job = task.job;
        let process = match self.process.take() {
            Some(resident) => resident,
            None => self.start(&task.command[0], &task.command[1..])?,
        };
        let terms = Exchange {
            group: &self.group,
            flags,
            time: Duration::from_millis(task.limits.wall_ms),
            tap: task.tap.as_ref(),
            is_resident,
        };
        self.process
            .insert(process)
            .exchange(&terms, input, streams)
    }

    fn start(&self, name: &str, args: &[String]) -> Result<Process, Fault> {
        let here = self.folder.path();
        let program = if name.contains('/') {
            Some(here.join(name)).filter(|path| path.exists())
        } else {
            let folders = env::split_paths(&self.variables["PATH"]);
            group::find(name, folders.map(|folder| here.join(folder)))
        };
        let Some(program) = program else {
            let remedy = if name.contains(' ') {
                "for a line of the shell, put `sh -c` before it"
            } else {
                "install it, or send it as ./NAME"
            };
            let why = format!("there is no command {name:?}: {remedy}");
            return Err(Fault::Task(NOT_FOUND, why));
        };
        let mut command = Command::new(program);
        command
            .args(args)
            .current_dir(here)
            .env_clear()
            .envs(&self.variables);
        Process::start(&self.group, command).map_err(|error| {
            let advice = "it must be built for this device, or name its interpreter after #!";
            Fault::Task(
                NOT_STARTED,
                format!("cannot start {name:?}: {error}; {advice}"),
            )
        })
    }

    /// Prepares for the next task. `None` if that would notice the last one.
    fn tidy(mut self) -> Option<Self> {
        self.used = Instant::now();
        if self.setup.native.resident {
            return Some(self);
        }
        let has_left_processes = self.process.take()?.has_pipes();
        (!has_left_processes && self.folder.reset().ok()?).then_some(self)
    }
}
