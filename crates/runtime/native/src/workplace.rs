//! Runs one task after another in the same folder. specs/protocol/native.md §3.

use crate::{
    OPEN_FOLDER,
    checkpoints::{self, Checkpoints},
    confinement::{self, view},
    files,
    folder::TaskFolder,
    log::Log,
    mount::Mount,
    outputs::{self, Wanted, Written},
    process::{Exchange, PIECE_BYTES, Process, Stream, Streams},
    progress::Live,
    python::{Environments, Request},
    sent::{Folders, layout},
    starter::{Start, Starter},
    task::{Blobs, Ended, FAILED, Fault, Flags, Setup, Task},
    variables::{CARDS, Variables},
};
use pocketmesh_io::is_shortage;
use pocketmesh_types::{
    Bytes, Exit, Folder, Fuel, JobId, Outcome, Output, PeerId, TaskInput, limits,
    placeholder::{Row, fill_columns, with_index, with_names},
};
use std::{
    io::{self, BufReader, Read, Seek},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

/// Holds the folders of all workplaces.
pub const WORK: &str = "work";
/// How long a resident process waits for a task: a pause between two cells of a notebook.
const RESIDENT_IDLE_MAX: Duration = Duration::from_secs(300);
/// The same for the folder of other commands: a round trip to their requester.
const IDLE_MAX: Duration = Duration::from_secs(2);

/// The longest row of a table. Its cells become arguments.
const ROW_BYTES_MAX: u64 = 1 << 20;

/// What the runner has for one run.
#[derive(Default)]
pub struct Run {
    pub flags: Flags,
    pub live: Live,
    /// The names of the cards that are its own.
    pub cards: Vec<String>,
}

/// One task on its way through a workplace.
struct Attempt<'a> {
    task: Task,
    run: &'a Run,
    row: Row,
    returns: Vec<String>,
    streams: Streams,
    checkpoint: Option<Folder>,
    files: Folder,
}

/// What all workplaces of a daemon share.
pub struct Site {
    dir: PathBuf,
    me: PeerId,
    blobs: Box<dyn Blobs>,
    log: Log,
    environments: Environments,
    pub folders: Arc<Folders>,
}

impl Site {
    /// Removes the folders that an earlier daemon has left in the data folder `dir`.
    pub fn new(dir: &Path, me: PeerId, blobs: Box<dyn Blobs>, folders: Arc<Folders>) -> Self {
        // Usually there are none, and any that stay disturb no task.
        let _ = files::remove(&dir.join(OPEN_FOLDER).join(WORK));
        let _ = files::remove(&dir.join(confinement::WORK));
        Self {
            dir: dir.into(),
            me,
            blobs,
            log: Log::new(dir),
            environments: Environments::default(),
            folders,
        }
    }

    /// Runs a task at `place`, or at a new one. Leaves a workplace there if it can serve another.
    pub fn run(
        &self,
        place: &mut Option<Workplace>,
        mut task: Task,
        run: &Run,
    ) -> io::Result<Ended> {
        if let Some(index) = task.named_input {
            task.command = self
                .blobs
                .name_input(&task.command, task.setup.files, index)?;
        }
        let began = Instant::now();
        let mut attempt = Attempt {
            streams: Streams::new(&self.dir.join(crate::FOLDER), task.limits.output),
            task,
            run,
            row: Row::new(),
            returns: Vec::new(),
            checkpoint: None,
            files: Folder::default(),
        };
        let exit = match self.attempt(place, &mut attempt) {
            Ok(exit) => exit,
            Err(Fault::Device(error)) => return Err(error),
            Err(Fault::Task(exit, why)) => {
                self.remark(&why, &mut attempt)?;
                exit
            }
        };
        let mut inline = Vec::new();
        let outcome = Outcome {
            exit,
            // Nothing counts fuel here, but an outcome without any cannot have output.
            fuel: Fuel(1),
            stdout: self.keep(attempt.streams.stdout, &mut inline)?,
            stderr: self.keep(attempt.streams.stderr, &mut inline)?,
            files: outputs::save_list(&attempt.files, &*self.blobs)?,
            files_bytes: attempt.files.bytes(),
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
        attempt: &mut Attempt<'_>,
    ) -> Result<Exit, Fault> {
        attempt.run.flags.require_wanted()?;
        self.read_row(attempt)?;
        kept.take_if(|place| !place.is_usable());
        let mut place = match kept.take() {
            Some(place) => place,
            None => Workplace::new(self, &attempt.task, &attempt.run.flags)?,
        };
        let exit = match place.run(self, attempt) {
            Ok(exit) => exit,
            Err(fault @ Fault::Device(_)) => return Err(fault),
            Err(fault) => {
                place.process = None;
                // The first fault is the outcome, whatever becomes of the files.
                match self.take_outputs(&place, attempt, false) {
                    Err(Fault::Task(_, why)) => self.remark(&why, attempt)?,
                    taken => taken?,
                }
                return Err(fault);
            }
        };
        self.take_outputs(&place, attempt, exit == Exit::Code(0))?;
        *kept = place.tidy();
        Ok(exit)
    }

    /// Puts the cells of the task's row in the place of their columns.
    fn read_row(&self, attempt: &mut Attempt<'_>) -> Result<(), Fault> {
        let task = &mut attempt.task;
        if task.setup.native.rows {
            let input = BufReader::new(self.open(&task.stdin)?.take(ROW_BYTES_MAX));
            attempt.row = serde_json::from_reader(input).map_err(|error| {
                Fault::Task(FAILED, format!("its input is no row of a table: {error}"))
            })?;
            for argument in &mut task.command {
                *argument = fill_columns(argument, &attempt.row);
            }
        }
        if let Some(index) = (task.named_input).filter(|_| task.setup.native.has_indexed_paths()) {
            let asked = ["{input.path}".into()];
            let path = self.blobs.name_input(&asked, task.setup.files, index)?;
            attempt.row = with_names(std::mem::take(&mut attempt.row), &path.concat());
        }
        let returns = task
            .setup
            .native
            .returns_of(&with_index(attempt.row.clone(), task.index));
        attempt.returns = returns.map_err(|error| Fault::Task(FAILED, error.to_string()))?;
        Ok(())
    }

    fn take_outputs(
        &self,
        place: &Workplace,
        attempt: &mut Attempt<'_>,
        has_succeeded: bool,
    ) -> Result<(), Fault> {
        let wanted = Wanted {
            native: &place.setup.native,
            returns: &attempt.returns,
            may_add: has_succeeded && place.setup.native.sends_working_folder(),
            checkpoint: attempt.checkpoint.as_ref().filter(|_| !has_succeeded),
            bytes_max: match attempt.task.folder_bytes_max {
                u64::MAX => u64::MAX,
                _ => attempt.streams.room(),
            },
        };
        let mut written = match &place.mount {
            Some(mount) => {
                mount.written(&place.folder, has_succeeded.then_some(&attempt.run.flags))?
            }
            None => Written::in_folder(&place.folder, &place.setup.native)?,
        };
        let cell = place.process.as_ref().and_then(Process::cell);
        if let Some(cell) = cell.filter(|_| has_succeeded && !attempt.returns.is_empty()) {
            written.refuse_moves_to(&view::contents_of(cell.scratch())?);
        }
        let taken = outputs::take(&place.folder, written, &wanted, &*self.blobs)?;
        attempt.files = taken.files;
        match taken.whole {
            // A task that has failed keeps its own exit code.
            Err(Fault::Task(_, why)) if !has_succeeded => self.remark(&why, attempt)?,
            whole => whole?,
        }
        match taken.missing.filter(|_| has_succeeded) {
            Some(path) => Err(Fault::Task(
                FAILED,
                format!("the command has not written {path:?}"),
            )),
            None => Ok(()),
        }
    }

    /// Adds a line to a task's standard error.
    fn remark(&self, text: &str, attempt: &mut Attempt<'_>) -> io::Result<()> {
        // A task that was killed may have been in the middle of a line.
        let start = if attempt.streams.stderr.is_within_line {
            "\n"
        } else {
            ""
        };
        let line = format!("{start}pocketmesh on {}: {text}\n", self.me.short());
        // A requester takes an outcome beyond the limit for a lie.
        let files = match attempt.task.folder_bytes_max {
            u64::MAX => 0,
            _ => attempt.files.bytes(),
        };
        if line.len() as u64 + files <= attempt.streams.room() {
            attempt.run.live.add_stderr(line.as_bytes());
            attempt.streams.stderr.add(line.as_bytes())?;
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

impl Attempt<'_> {
    /// The variables that its row and its cards decide.
    fn variables(&self) -> Variables {
        let mut variables = Variables::new();
        for (name, value) in &self.task.setup.env {
            let filled = fill_columns(value, &self.row);
            if filled != *value {
                variables.insert(name.clone(), filled.into());
            }
        }
        if !self.run.cards.is_empty() {
            variables.insert(CARDS.into(), self.run.cards.join(",").into());
        }
        variables
    }
}

/// Where tasks run. Dropping it kills their processes, and then removes their folder.
pub struct Workplace {
    /// Dropped first: a process that waits for a sent file cannot end before.
    mount: Option<Mount>,
    /// Between tasks, only a resident one.
    process: Option<Process>,
    /// That of the last task, whose cell may serve the next one.
    last: Option<Process>,
    starter: Starter,
    folder: TaskFolder,
    cards: Vec<String>,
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
        let native = &task.setup.native;
        let working = (!native.sent.is_empty()).then(|| layout::working_place(native));
        let working = working
            .transpose()
            .map_err(|why| Fault::Task(FAILED, why))?;
        let mut folder = TaskFolder::new(&parent, working.as_deref())?;
        folder.fill(task.setup.files, &*site.blobs)?;
        let python = task.setup.native.python.as_ref().map(|python| Request {
            dir: &site.dir,
            python,
            task,
            flags,
            log: &site.log,
        });
        Ok(Self {
            process: None,
            last: None,
            starter: Starter::new(
                &site.dir,
                folder.path(),
                &task.setup,
                python,
                &site.environments,
            )?,
            folder,
            mount: None,
            cards: Vec::new(),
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
    pub fn suits(&self, task: &Task, cards: &[String]) -> bool {
        let is_same_work = if self.setup.native.resident {
            // A mount shows neither the next input, nor the owner's files as they are by now.
            let is_stale = self.mount.is_some()
                && (!task.input_name.is_empty()
                    || (self.job != task.job
                        && self
                            .setup
                            .native
                            .sent
                            .iter()
                            .any(|it| it.on_demand.is_some())));
            self.command == task.command && self.cards == cards && !is_stale
        } else {
            self.job == task.job && (self.mount.is_none() || task.input_name.is_empty())
        };
        is_same_work && self.setup == task.setup && self.memory == task.memory
    }

    /// Whether it waits with files of another job, which could keep this task's out of the cache.
    pub fn is_in_the_way_of(&self, task: &Task) -> bool {
        let has_files = self.mount.is_some() && !self.setup.native.resident;
        let is_other = self.job != task.job || self.setup != task.setup;
        has_files && is_other && self.requester() == task.setup.requester
    }

    /// Whether it can run another task. Drops a cell that cannot.
    fn is_usable(&mut self) -> bool {
        if let Some(resident) = &mut self.process {
            return resident.is_alive();
        }
        self.last.take_if(|last| !self.starter.can_follow(last));
        // A mount lasts no longer than its cell, so that tasks see the owner's files as they are.
        self.mount.is_none() || self.last.is_some()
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

    /// Puts the task's input, its checkpoint and the sent files in place.
    fn prepare(&mut self, site: &Site, attempt: &mut Attempt<'_>) -> Result<(), Fault> {
        let task = &attempt.task;
        if !task.input_name.is_empty() {
            self.folder
                .write_input(&task.input_name, site.open(&task.stdin)?)?;
        }
        match checkpoints::restore(task, &*site.blobs, &self.folder) {
            Ok(()) => {}
            Err(error) if task.setup.requester == site.me && !is_shortage(&error) => {
                site.remark(&format!("warning: {error}; the task begins anew"), attempt)?;
            }
            // The requester's copy may be sound, and the checkpoints of a new run would replace it.
            Err(error) => return Err(error.into()),
        }
        if self.process.is_none() && self.mount.is_none() {
            self.cards.clone_from(&attempt.run.cards);
            let task = &attempt.task;
            let row = with_index(attempt.row.clone(), task.index);
            if task.setup.native.sent.is_empty() {
                return self.make_return_folders(&attempt.returns);
            }
            let provided = site.folders.provide(&task.setup, &row, attempt.run)?;
            self.mount = Some(Mount::new(
                provided,
                &task.setup,
                &attempt.returns,
                &self.folder,
            )?);
        }
        Ok(())
    }

    fn make_return_folders(&self, returns: &[String]) -> Result<(), Fault> {
        returns.iter().try_for_each(|path| {
            files::create_parents(self.folder.path(), path.as_ref()).map_err(|error| {
                let why = format!("cannot make the folder for {path:?}: {error}");
                Fault::unless_shortage(error, |_| Fault::Task(FAILED, why))
            })
        })
    }

    /// Runs the task. What it has missed of its owner's files counts more than how it has ended.
    fn run(&mut self, site: &Site, attempt: &mut Attempt<'_>) -> Result<Exit, Fault> {
        self.prepare(site, attempt)?;
        let exit = self.run_command(site, attempt);
        let Some(mount) = &self.mount else {
            return exit;
        };
        if let Some(fault) = mount.take_fault() {
            return Err(fault);
        }
        // A command that could not start may be among the misses.
        if exit.is_ok() || self.process.is_none() {
            mount.check_misses(&attempt.run.flags)?;
        }
        exit
    }

    fn run_command(&mut self, site: &Site, attempt: &mut Attempt<'_>) -> Result<Exit, Fault> {
        let (task, Run { flags, live, .. }) = (&attempt.task, attempt.run);
        let staging = site.dir.join(crate::FOLDER);
        let checkpoints = self
            .setup
            .native
            .checkpoints
            .then(|| Checkpoints::new(task, &*site.blobs, &self.folder, &staging, live))
            .transpose()?;
        let is_resident = self.setup.native.resident;
        let len = task.stdin.len().to_le_bytes();
        let head = if is_resident { &len[..] } else { &[] };
        let input = BufReader::with_capacity(PIECE_BYTES, head.chain(site.open(&task.stdin)?));
        // Copying the files may have taken long.
        flags.require_wanted()?;
        if self.process.is_none() || self.job != task.job {
            site.log.add(task, &task.command)?;
        }
        self.job = task.job;
        let start = Start {
            task,
            variables: &attempt.variables(),
            mount: self.mount.as_ref(),
            live,
        };
        let process = match self.process.take() {
            Some(resident) => resident,
            None => self
                .starter
                .start(&site.dir, &self.folder, &start, self.last.take())?,
        };
        let mut terms = Exchange {
            checkpoints,
            flags,
            live,
            time: Duration::from_millis(task.limits.wall_ms),
            tap: task.tap.as_ref(),
            is_resident,
            mount: self.mount.as_ref(),
        };
        let process = self.process.insert(process);
        let exit = process.exchange(&mut terms, input, &mut attempt.streams);
        let (saved, warning) = terms
            .checkpoints
            .map(Checkpoints::finish)
            .unwrap_or_default();
        attempt.checkpoint = saved;
        if let Some(warning) = warning {
            site.remark(&warning, attempt)?;
        }
        exit
    }

    /// Prepares for the next task. `None` if that would notice the last one.
    fn tidy(mut self) -> Option<Self> {
        self.used = Instant::now();
        if self.setup.native.resident {
            return Some(self);
        }
        let mount = self.mount.as_ref();
        let is_reusable = mount.is_none_or(|mount| mount.is_untouched(&self.folder));
        let process = self.process.take_if(|_| is_reusable)?;
        let has_left_processes = process.has_pipes();
        self.last = Some(process).filter(|it| it.idle_cell().is_some());
        let is_clean = !has_left_processes && (mount.is_some() || self.folder.reset().ok()?);
        is_clean.then_some(self)
    }
}
