//! Runs one task after another in the same folder. specs/protocol/native.md §3.

use crate::{
    OPEN_FOLDER,
    checkpoints::{self, Checkpoints},
    confinement, files,
    folder::Folder,
    log::Log,
    process::{Exchange, PIECE_BYTES, Process, Stream, Streams},
    python::{Environments, Request},
    starter::Starter,
    task::{Blobs, Ended, Fault, Flags, Setup, Task},
};
use pocketmesh_types::{
    Bytes, Exit, Fuel, JobId, Outcome, Output, PeerId, TaskInput, Tree, limits,
};
use std::{
    io::{self, BufReader, Read, Seek},
    path::{Path, PathBuf},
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
        let _ = files::remove(&dir.join(OPEN_FOLDER).join(WORK));
        let _ = files::remove(&dir.join(confinement::WORK));
        Self {
            dir: dir.into(),
            me,
            blobs,
            log: Log::new(dir),
            environments: Environments::default(),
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
        let mut streams = Streams::new(&self.dir.join(crate::FOLDER), task.limits.output);
        let (exit, files) = match self.attempt(place, &task, flags, &mut streams) {
            Ok(ended) => ended,
            Err(Fault::Device(error)) => return Err(error),
            Err(Fault::Task(exit, why)) => {
                self.remark(&why, &mut streams)?;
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

    /// Adds a line to a task's standard error.
    fn remark(&self, text: &str, streams: &mut Streams) -> io::Result<()> {
        let line = format!("pocketmesh on {}: {text}\n", self.me.short());
        // A requester takes an outcome beyond the limit for a lie.
        if line.len() as u64 <= streams.room() {
            streams.stderr.add(line.as_bytes())?;
        }
        Ok(())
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
    starter: Starter,
    folder: Folder,
    memory: Option<u64>,
    setup: Setup,
    /// The command of the first task, and the job of the last one.
    command: Vec<String>,
    job: JobId,
    used: Instant,
}

impl Workplace {
    fn new(site: &Site, task: &Task, flags: &Flags) -> Result<Self, Fault> {
        let parent = if task.setup.confinement.is_some() {
            confinement::bubblewrap().map_err(Fault::unsupported)?;
            site.dir.join(confinement::WORK)
        } else if crate::is_root() {
            return Err(io::Error::other("native tasks never run as root").into());
        } else {
            site.dir.join(OPEN_FOLDER).join(WORK)
        };
        let folder = Folder::new(&parent, task.setup.files, &*site.blobs)?;
        let python = task.setup.native.python.as_ref().map(|python| Request {
            dir: &site.dir,
            python,
            task,
            flags,
            log: &site.log,
        });
        Ok(Self {
            process: None,
            starter: Starter::new(
                &site.dir,
                folder.path(),
                &task.setup,
                python,
                &site.environments,
            )?,
            folder,
            memory: task.memory,
            setup: task.setup.clone(),
            command: task.command.clone(),
            job: task.job,
            used: Instant::now(),
        })
    }

    pub fn requester(&self) -> PeerId {
        self.setup.requester
    }

    pub fn cores(&self) -> usize {
        self.setup.native.needs.cores().into()
    }

    /// Whether this task may run here. Only resident processes serve several jobs.
    pub fn suits(&self, task: &Task) -> bool {
        let is_same_work = if self.setup.native.resident {
            self.command == task.command
        } else {
            self.job == task.job
        };
        is_same_work && self.setup == task.setup && self.memory == task.memory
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
        match checkpoints::restore(task, &*site.blobs, &self.folder) {
            Ok(()) => {}
            Err(error) if task.setup.requester == site.me => {
                site.remark(&format!("warning: {error}; the task begins anew"), streams)?;
            }
            // The requester's copy may be sound, and the checkpoints of a new run would replace it.
            Err(error) => return Err(error.into()),
        }
        let staging = site.dir.join(crate::FOLDER);
        let checkpoints = self
            .setup
            .native
            .checkpoints
            .then(|| Checkpoints::new(task, &*site.blobs, &self.folder, &staging))
            .transpose()?;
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
            None => self.starter.start(&site.dir, self.folder.path(), task)?,
        };
        let mut terms = Exchange {
            checkpoints,
            flags,
            time: Duration::from_millis(task.limits.wall_ms),
            tap: task.tap.as_ref(),
            is_resident,
        };
        let exit = self
            .process
            .insert(process)
            .exchange(&mut terms, input, streams);
        if let Some(warning) = terms.checkpoints.and_then(Checkpoints::warning) {
            site.remark(&warning, streams)?;
        }
        exit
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
