//! Passes a task's input to a process and takes its output, within the task's limits.

use crate::{
    checkpoints::Checkpoints,
    confinement::{Cell, Order, Plan},
    family::Family,
    group::Group,
    mount::Mount,
    progress::Live,
    task::{FAILED, Fault, Flags, TERMINATED, Tap},
    watchdog::{Quota, Watchdog},
};
use pocketmesh_types::Exit;
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::{Errno, ioctl_fionbio},
    process::{Pid, Signal, kill_process_group},
};
use std::{
    io::{self, BufRead, ErrorKind, Read, Write},
    os::{fd::AsFd, unix::process::ExitStatusExt},
    path::Path,
    process::{Child, Command, ExitStatus},
    sync::{Arc, atomic::Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};
use tempfile::SpooledTempFile;

/// The longest time until a task notices its flags and its time limit.
pub const TICK: Duration = Duration::from_millis(50);
/// The first wait for a process that has closed its pipes. Usually it is about to end.
const EXIT_WAIT: Duration = Duration::from_micros(20);
/// How long a command has between `SIGTERM` and `SIGKILL`, as in Docker.
const GRACE: Duration = Duration::from_secs(10);
/// What a pipe holds.
pub const PIECE_BYTES: usize = 64 << 10;
/// A longer stream moves from memory to a file.
const HELD_BYTES_MAX: usize = 1 << 20;
/// The length before each output of a resident process.
const HEAD_BYTES: usize = size_of::<u64>();

/// What a task has written to one stream.
pub struct Stream {
    pub bytes: SpooledTempFile,
    pub len: u64,
    pub is_within_line: bool,
}

impl Stream {
    pub fn add(&mut self, piece: &[u8]) -> io::Result<()> {
        self.len += piece.len() as u64;
        self.is_within_line = !piece.ends_with(b"\n");
        self.bytes.write_all(piece)
    }
}

/// Both streams of a task.
pub struct Streams {
    pub stdout: Stream,
    pub stderr: Stream,
    limit: u64,
}

impl Streams {
    /// Long streams go to files without names in `folder`.
    pub fn new(folder: &Path, limit: u64) -> Self {
        let stream = || Stream {
            bytes: SpooledTempFile::new_in(HELD_BYTES_MAX, folder),
            len: 0,
            is_within_line: false,
        };
        Self {
            stdout: stream(),
            stderr: stream(),
            limit,
        }
    }

    /// How many more bytes the task may write.
    pub fn room(&self) -> u64 {
        self.limit - self.stdout.len - self.stderr.len
    }

    fn require_room(&self, len: usize) -> Result<(), Fault> {
        if len as u64 > self.room() {
            Err(Fault::output_limit(self.limit))
        } else {
            Ok(())
        }
    }
}

/// The terms of one exchange with a process.
pub struct Exchange<'a> {
    pub flags: &'a Flags,
    pub time: Duration,
    pub tap: Option<&'a Tap>,
    /// Whether it ends with one output that follows its length, instead of with the process.
    pub is_resident: bool,
    pub checkpoints: Option<Checkpoints<'a>>,
    pub live: &'a Live,
    pub mount: Option<&'a Mount>,
}

/// A process, which is killed when this is dropped.
pub struct Process {
    child: Child,
    family: Arc<Family>,
    watchdog: Option<Watchdog>,
    /// How a command has ended whose cell has not.
    exit: Option<ExitStatus>,
    buffer: Vec<u8>,
}

impl Process {
    /// The group must outlive the process.
    pub fn start(group: &Group, command: Command, memory: Option<u64>) -> io::Result<Self> {
        let child = group.spawn(command)?;
        let family = Family::Group {
            guard: group.guard(),
            command: Pid::from_child(&child),
        };
        let quota = Quota {
            memory,
            ..Quota::default()
        };
        Self::new(child, family, quota)
    }

    pub fn confined(plan: Plan, quota: Quota) -> Result<Self, Fault> {
        let (child, cell) = Cell::start(plan)?;
        Ok(Self::new(child, Family::Confined(cell), quota)?)
    }

    fn new(child: Child, family: Family, quota: Quota) -> io::Result<Self> {
        let mut process = Self {
            child,
            family: Arc::new(family),
            watchdog: None,
            exit: None,
            buffer: vec![0; PIECE_BYTES],
        };
        process.watch(quota)?;
        Ok(process)
    }

    fn watch(&mut self, quota: Quota) -> io::Result<()> {
        self.watchdog = Some(Watchdog::start(Arc::clone(&self.family), quota)?);
        for pipe in self.pipes(true) {
            ioctl_fionbio(pipe, true)?;
        }
        Ok(())
    }

    pub fn cell(&self) -> Option<&Cell> {
        match &*self.family {
            Family::Confined(cell) => Some(cell),
            Family::Group { .. } => None,
        }
    }

    /// Its cell, if that waits for another command.
    pub fn idle_cell(&self) -> Option<&Cell> {
        self.exit.and(self.cell())
    }

    /// Starts another command in that cell.
    pub fn follow(mut self, order: &Order, quota: Quota) -> Result<Self, Fault> {
        self.exit = None;
        if let Family::Confined(cell) = &*self.family {
            cell.follow(order, &mut self.child)?;
        }
        self.watch(quota)?;
        Ok(self)
    }

    pub fn is_alive(&mut self) -> bool {
        matches!(self.status(), Ok(None))
    }

    /// How the command has ended, if it has.
    fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        if let (None, Family::Confined(cell)) = (self.exit, &*self.family) {
            let code = cell.take_exit().map(i32::from);
            self.exit = code.map(|code| ExitStatus::from_raw(code << 8));
        }
        self.exit
            .map_or_else(|| self.child.try_wait(), |exit| Ok(Some(exit)))
    }

    /// Whether the process, or one that it has started, can still write to us.
    pub fn has_pipes(&self) -> bool {
        self.child.stdout.is_some() || self.child.stderr.is_some()
    }

    /// Runs one task, and returns how it has ended. After a fault, none of its processes is left.
    pub fn exchange(
        &mut self,
        terms: &mut Exchange<'_>,
        input: impl BufRead,
        streams: &mut Streams,
    ) -> Result<Exit, Fault> {
        terms.live.begin();
        let ended = self.converse(terms, input, streams);
        terms.live.end();
        let is_void = terms.mount.is_some_and(Mount::has_failed);
        match (&ended, &mut terms.checkpoints) {
            (Err(_), _) => {
                self.family.signal(Signal::KILL);
                terms.mount.iter().for_each(|mount| mount.close());
            }
            // A shell reports a signal with a higher code, and that may have torn a save.
            (Ok(Exit::Code(1..128)), Some(checkpoints)) if !is_void => checkpoints.save_last(),
            (Ok(_), _) => {}
        }
        ended
    }

    fn converse(
        &mut self,
        terms: &mut Exchange<'_>,
        mut input: impl BufRead,
        streams: &mut Streams,
    ) -> Result<Exit, Fault> {
        let mut deadline = Instant::now() + terms.time;
        let mut head = terms.is_resident.then(Vec::new);
        let mut exit_wait = EXIT_WAIT;
        self.signal_if_confined(Signal::CONT);
        loop {
            deadline += self.obey(terms.flags)?;
            // After a failed read, its checkpoints are worth as little as its result.
            if terms.mount.is_some_and(Mount::has_failed) {
                return Err(Fault::stopped());
            }
            if let Some(checkpoints) = &mut terms.checkpoints {
                checkpoints.poll(&self.family)?;
            }
            let has_input = self.feed(&mut input)?;
            if !has_input && !terms.is_resident {
                self.child.stdin = None;
            }
            if self.has_pipes() || has_input {
                self.wait(has_input, TICK)?;
            } else if self.is_alive() {
                self.wait(false, exit_wait)?;
                exit_wait = TICK.min(2 * exit_wait);
            }
            // This comes first: all that an ended process has written is in the pipes.
            let status = self.status()?;
            self.drain(head.as_mut(), terms, streams)?;
            self.heed_watchdog(terms.live, status.is_some())?;
            if !has_input && is_answered(head.as_deref(), streams)? {
                // A borrower gets no time between its tasks.
                self.signal_if_confined(Signal::STOP);
                return Ok(Exit::Code(0));
            }
            if let Some(status) = status {
                return exit_of(status, terms.is_resident);
            }
            let fault = if terms.flags.is_terminated.load(Relaxed) {
                Fault::Task(TERMINATED, "the job was stopped".into())
            } else if Instant::now() > deadline {
                Fault::timed_out(terms.time)
            } else {
                continue;
            };
            if !terms.is_resident {
                self.terminate(terms, streams)?;
            }
            return Err(fault);
        }
    }

    /// Asks the processes to end, and gives them time to save their work.
    fn terminate(&mut self, terms: &mut Exchange<'_>, streams: &mut Streams) -> Result<(), Fault> {
        let checkpoints = terms.checkpoints.as_mut();
        let was_whole = checkpoints.is_some_and(|it| it.prepare_end(&self.family));
        self.family.signal(Signal::TERM);
        self.family.signal(Signal::CONT);
        let began = Instant::now();
        while self.is_alive() || self.has_pipes() {
            if terms.flags.is_stopped.load(Relaxed) {
                return Err(Fault::stopped());
            } else if began.elapsed() > GRACE {
                return Ok(());
            }
            self.wait(false, TICK)?;
            self.drain(None, terms, streams)?;
            self.heed_watchdog(terms.live, false)?;
        }
        let is_whole = was_whole || self.status()?.is_some_and(|it| it.success());
        if let Some(checkpoints) = terms.checkpoints.as_mut().filter(|_| is_whole) {
            checkpoints.save_last();
        }
        Ok(())
    }

    /// Fails with the limit that the processes have exceeded.
    fn heed_watchdog(&mut self, live: &Live, has_ended: bool) -> Result<(), Fault> {
        let is_over = has_ended || self.watchdog.as_ref().is_some_and(Watchdog::has_struck);
        live.on_memory(self.watchdog.as_ref().map_or(0, Watchdog::take_peak));
        self.watchdog
            .take_if(|_| is_over)
            .map_or(Ok(()), Watchdog::finish)
    }

    fn signal_if_confined(&self, signal: Signal) {
        if let Family::Confined(cell) = &*self.family {
            cell.signal(signal);
        }
    }

    /// Does what the flags say. Returns how long the task was suspended.
    fn obey(&self, flags: &Flags) -> Result<Duration, Fault> {
        let Flags {
            is_stopped,
            is_suspended,
            ..
        } = flags;
        let since = Instant::now();
        if is_suspended.load(Relaxed) {
            self.family.signal(Signal::STOP);
            while is_suspended.load(Relaxed) && flags.require_wanted().is_ok() {
                thread::park_timeout(TICK);
            }
            self.family.signal(Signal::CONT);
        }
        if is_stopped.load(Relaxed) {
            Err(Fault::stopped())
        } else {
            Ok(since.elapsed())
        }
    }

    /// Writes as much as the pipe takes. Returns whether more is left.
    fn feed(&mut self, input: &mut impl BufRead) -> io::Result<bool> {
        while let Some(stdin) = &mut self.child.stdin
            && let piece @ [_, ..] = input.fill_buf()?
        {
            match stdin.write(piece) {
                Ok(len) => input.consume(len),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
                // A command need not read its input.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => self.child.stdin = None,
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Reads what the pipes hold. The first bytes of standard output fill `head`.
    fn drain(
        &mut self,
        mut head: Option<&mut Vec<u8>>,
        terms: &Exchange<'_>,
        streams: &mut Streams,
    ) -> Result<(), Fault> {
        while let Some(mut piece) = read(&mut self.child.stdout, &mut self.buffer)? {
            if let Some(head) = &mut head {
                let missing = HEAD_BYTES - head.len();
                piece.by_ref().take(missing as u64).read_to_end(head)?;
            }
            streams.require_room(piece.len())?;
            if let Some(tap) = terms.tap {
                tap(streams.stdout.len as usize, piece);
            }
            // What a resident process writes there is a value, and no log.
            if !terms.is_resident {
                terms.live.add_stdout(piece);
            }
            streams.stdout.add(piece)?;
        }
        while let Some(piece) = read(&mut self.child.stderr, &mut self.buffer)? {
            streams.require_room(piece.len())?;
            terms.live.add_stderr(piece);
            streams.stderr.add(piece)?;
        }
        Ok(())
    }

    fn wait(&self, has_input: bool, longest: Duration) -> io::Result<()> {
        let longest = Timespec::try_from(longest).map_err(io::Error::other)?;
        match poll(&mut self.pipes(has_input), Some(&longest)) {
            Ok(_) | Err(Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn pipes(&self, with_stdin: bool) -> Vec<PollFd<'_>> {
        let stdin = self.child.stdin.as_ref().filter(|_| with_stdin);
        let pipes = [
            (stdin.map(AsFd::as_fd), PollFlags::OUT),
            (self.child.stdout.as_ref().map(AsFd::as_fd), PollFlags::IN),
            (self.child.stderr.as_ref().map(AsFd::as_fd), PollFlags::IN),
        ];
        pipes
            .into_iter()
            .filter_map(|(pipe, event)| Some(PollFd::from_borrowed_fd(pipe?, event)))
            .collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Family::Confined(cell) = &*self.family {
            // Bubblewrap itself is spared, so that its end shows that all the others have ended.
            cell.signal(Signal::KILL);
        } else if self.is_alive() {
            // Some commands, such as `timeout`, begin a group of their own.
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.kill();
        }
        let _ = self.child.wait();
        let _ = self.watchdog.take().map(Watchdog::finish);
    }
}

/// The next piece that a pipe holds. Closes the pipe at its end.
fn read<'a>(pipe: &mut Option<impl Read>, buffer: &'a mut [u8]) -> io::Result<Option<&'a [u8]>> {
    match pipe.as_mut().map(|pipe| pipe.read(buffer)) {
        None | Some(Ok(0)) => *pipe = None,
        Some(Ok(len)) => return Ok(Some(&buffer[..len])),
        Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => {}
        Some(Err(error)) => return Err(error),
    }
    Ok(None)
}

/// Whether a resident process has written all that its `head` announces.
fn is_answered(head: Option<&[u8]>, streams: &Streams) -> Result<bool, Fault> {
    let Some(&head) = head.and_then(<[u8]>::first_chunk) else {
        return Ok(false);
    };
    let len = u64::from_le_bytes(head);
    // Eight bytes of text make a number that no output can have.
    if len < streams.stdout.len || len >> 48 > 0 {
        let why = "the resident process wrote something else than a length and an output: print \
                   to standard error";
        return Err(Fault::Task(FAILED, why.into()));
    }
    if len > streams.limit {
        return Err(Fault::output_limit(streams.limit));
    }
    Ok(len == streams.stdout.len)
}

fn exit_of(status: ExitStatus, is_resident: bool) -> Result<Exit, Fault> {
    match status.code() {
        Some(code) if is_resident => {
            let exit = if code == 0 { FAILED } else { Exit::Code(code) };
            Err(Fault::Task(
                exit,
                "the resident process ended before it answered".into(),
            ))
        }
        Some(code) => Ok(Exit::Code(code)),
        None => {
            let exit = Exit::Code(128 + status.signal().unwrap_or_default());
            Err(Fault::Task(
                exit,
                format!("the command was ended by {status}"),
            ))
        }
    }
}
