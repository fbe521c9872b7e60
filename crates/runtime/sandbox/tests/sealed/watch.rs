//! Executors for tests, and a view of the processes that they start.

use crate::rig::{command, task};
use pocketmesh_sandbox::sealed::{Sealed, SealedConfig};
use pocketmesh_sandbox::{
    Executed, Executor as _, Failure, LoadError, Loader, OutputData, Priority, ProgramError, Stdin,
    Submission, Task, Ticket,
};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, Exit, Fuel, limits};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Deref;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// A timeout that only a failing test reaches.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// More messages than any test leaves in a channel.
pub const ROOM: usize = 4096;
/// Writes a byte and then loops forever.
pub const ENDLESS: &str =
    "(call $put (i32.const 1) (i32.const 0) (i32.const 1)) (loop $more (br $more))";

pub type Ended = Result<Executed, Failure>;

/// A configuration whose children are this binary, started with `args`.
pub fn config(executors: usize, args: &[&str]) -> SealedConfig {
    let command = std::env::current_exe().expect("this binary");
    let executors = NonZeroUsize::new(executors).expect("at least one");
    let config = SealedConfig::new(command, args.iter().map(Into::into).collect(), executors);
    SealedConfig {
        memory: 256 << 20,
        ..config
    }
}

pub fn honest(executors: usize) -> SealedConfig {
    config(executors, &["executor"])
}

/// An honest configuration of one executor, with a change.
pub fn honest_with(change: impl FnOnce(&mut SealedConfig)) -> SealedConfig {
    let mut config = honest(1);
    change(&mut config);
    config
}

/// An executor, and the channel in which its tasks end.
pub struct Watched {
    // Dropped first, because it reports the tasks that it stops.
    sealed: Sealed,
    done: SyncSender<Ended>,
    pub ends: Receiver<Ended>,
}

pub fn start(config: SealedConfig, blobs: &[&[u8]]) -> Watched {
    start_with(config, serves(blobs))
}

pub fn start_with(config: SealedConfig, loader: Loader) -> Watched {
    let sealed = Sealed::start(config, loader, None).expect("threads");
    let (done, ends) = sync_channel(ROOM);
    Watched { sealed, done, ends }
}

impl Deref for Watched {
    type Target = Sealed;

    fn deref(&self) -> &Sealed {
        &self.sealed
    }
}

impl Watched {
    /// Submits a task of another peer.
    pub fn queue(&self, task: Task) -> Ticket {
        self.queue_as(Priority::Idle, task)
    }

    pub fn queue_as(&self, priority: Priority, task: Task) -> Ticket {
        let done = self.done.clone();
        let submission = submission(task, priority, move |ended| {
            done.send(ended).expect("the test listens");
        });
        self.submit(submission).expect("room in the queue")
    }

    pub fn next_end(&self) -> Ended {
        self.ends.recv_timeout(TIMEOUT).expect("an end")
    }

    pub fn next_exit(&self) -> Exit {
        self.next_end().expect("an outcome").outcome.exit
    }

    /// Submits a task of another peer, and waits for the next end.
    pub fn run(&self, task: Task) -> Ended {
        self.queue(task);
        self.next_end()
    }

    /// Stops a task, which must be the next to end.
    #[track_caller]
    pub fn stop(&self, ticket: &Ticket) {
        ticket.stop();
        assert!(matches!(self.next_end(), Err(Failure::Stopped)));
    }

    /// Drops the executor, and returns the ends that nobody has looked at.
    pub fn close(self) -> Receiver<Ended> {
        self.ends
    }

    /// Drops the executor, after all its tasks have ended.
    #[track_caller]
    pub fn finish(self) {
        let more = self.close().recv_timeout(TIMEOUT);
        assert!(more.is_err(), "a task got a second result");
    }
}

/// A loader for these blobs only.
pub fn serves(blobs: &[&[u8]]) -> Loader {
    let blobs: BTreeMap<BlobId, Vec<u8>> = blobs
        .iter()
        .map(|bytes| (BlobId::of(bytes), bytes.to_vec()))
        .collect();
    Arc::new(move |id| {
        let found = blobs.get(&id).cloned();
        found
            .map(Into::into)
            .ok_or_else(|| std::io::Error::other("no such blob"))
    })
}

pub fn task_of(wasm: &[u8]) -> Task {
    let mut task = Task {
        program: BlobId::of(wasm),
        ..task()
    };
    task.limits.fuel = Fuel(limits::TASK_FUEL_MAX);
    task
}

/// A task with this standard input.
pub fn task_reading(wasm: &[u8], stdin: impl Into<Stdin>) -> Task {
    let mut task = task_of(wasm);
    task.stdin = stdin.into();
    task
}

pub fn submission(
    task: Task,
    priority: Priority,
    on_end: impl FnOnce(Ended) + Send + 'static,
) -> Submission {
    let on_done = Box::new(move |ended: Result<Executed<OutputData>, Failure>| {
        on_end(ended.map(|executed| executed.into_inline().expect("all output is in memory")));
    });
    Submission {
        task,
        priority,
        on_done,
    }
}

/// Compiles a program.
pub fn prepare(executor: &Sealed, wasm: &[u8]) -> Result<(), Failure> {
    let (told, prepared) = sync_channel(1);
    let on_prepared = Box::new(move |result| told.send(result).expect("the test listens"));
    executor
        .prepare(BlobId::of(wasm), on_prepared)
        .expect("room in the queue");
    prepared.recv_timeout(TIMEOUT).expect("an answer")
}

/// The reason for rejecting a program, before or while it is compiled.
pub fn refusal(executor: &Sealed, wasm: &[u8], limits: &TaskLimits) -> ProgramError {
    let checked = executor.check(BlobId::of(wasm), limits);
    match checked.map_or_else(|error| Err(error.into()), |_| prepare(executor, wasm)) {
        Err(Failure::Load(LoadError::Program(error))) => error,
        other => panic!("no refusal: {other:?}"),
    }
}

/// A child of this process.
#[derive(Debug)]
pub struct Process {
    pub pid: i32,
    pub is_zombie: bool,
    /// The processor time it has used, in ticks of 10 ms.
    pub ticks: u64,
    /// 19 is the lowest priority.
    pub nice: i32,
}

/// All children of this process, including zombies.
pub fn children() -> Vec<Process> {
    let me = std::process::id().to_string();
    let stats = std::fs::read_dir("/proc")
        .expect("/proc")
        .filter_map(|entry| {
            // A process may end while its entry is read.
            std::fs::read_to_string(entry.ok()?.path().join("stat")).ok()
        });
    stats.filter_map(|stat| child_of(&me, &stat)).collect()
}

fn child_of(parent: &str, stat: &str) -> Option<Process> {
    let (pid, rest) = stat.split_once(" (")?;
    let fields: Vec<&str> = rest.rsplit_once(") ")?.1.split(' ').collect();
    let is_mine = *fields.get(1)? == parent;
    let ticks = fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?;
    is_mine.then_some(Process {
        pid: pid.parse().ok()?,
        is_zombie: fields[0] == "Z",
        ticks,
        nice: fields.get(16)?.parse().ok()?,
    })
}

/// More ticks than it takes to start a child, or to compile a small program. In an emulator, those
/// are many. The first use must not be within a test, whose children it would disturb.
pub static BUSY_TICKS: LazyLock<u64> = LazyLock::new(|| {
    let wasm = command("");
    let sealed = start(honest(1), &[&wasm]);
    sealed.queue_as(Priority::Normal, task_of(&wasm));
    sealed.next_exit();
    drop(sealed);
    // The user and system time of the children that have ended.
    let stat = std::fs::read_to_string("/proc/self/stat").expect("/proc");
    let (_, fields) = stat.rsplit_once(") ").expect("a name");
    let ticks = fields.split(' ').skip(13).take(2);
    5 + 2 * ticks.flat_map(str::parse::<u64>).sum::<u64>()
});

/// Waits until a child has used so much processor time that it is in the middle of a task.
pub fn computing(sealed: &Watched) -> Process {
    let before: BTreeMap<i32, u64> = children()
        .into_iter()
        .map(|child| (child.pid, child.ticks))
        .collect();
    let deadline = std::time::Instant::now() + TIMEOUT;
    while std::time::Instant::now() < deadline {
        let busy =
            |child: &Process| child.ticks >= before.get(&child.pid).unwrap_or(&0) + *BUSY_TICKS;
        if let Some(child) = children().into_iter().find(busy) {
            return child;
        }
        let early = sealed.ends.recv_timeout(Duration::from_millis(5));
        assert!(
            early.is_err(),
            "it ended before it was seen to run: {early:?}"
        );
    }
    panic!("no child ever computed");
}

/// Waits until the executor has noticed that its processes are gone.
pub fn wait_until_childless() {
    wait_until(|| children().is_empty());
}

/// Waits for something that the executor's threads do by themselves.
pub fn wait_until(holds: impl Fn() -> bool) {
    let deadline = std::time::Instant::now() + TIMEOUT;
    while !holds() {
        assert!(std::time::Instant::now() < deadline, "{:?}", children());
        std::thread::yield_now();
    }
}

/// Kills a process, unless it has just ended by itself.
pub fn kill(process: &Process) {
    let pid = rustix::process::Pid::from_raw(process.pid).expect("a process");
    let killed = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    assert!(
        matches!(killed, Ok(()) | Err(rustix::io::Errno::SRCH)),
        "{killed:?}"
    );
}
