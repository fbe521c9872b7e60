//! Ends processes that take too much memory or disk, or are too many.
//! specs/protocol/confinement.md §4.
//!
//! Without root there may be no cgroups, and a limit on the address space breaks PyTorch and Java.
//! So a thread measures, also while the processes are suspended or idle.

use crate::{
    family::{Family, Member},
    files,
    process::TICK,
    task::{FAILED, Fault},
};
use rustix::process::Signal;
use std::{
    collections::BTreeMap,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// For a confined task: enough for a pool on the largest machines.
const PROCESSES_MAX: usize = 512;
pub const THREADS_MAX: usize = 4096;
/// The free space that confined tasks leave to the daemon, whatever their limits are.
const RESERVE_BYTES: u64 = 256 << 20;
/// A pause is this many times as long as the measurement before it, up to [`PAUSE_MAX`].
const PAUSE_FACTOR: u32 = 30;
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The limits of one command.
pub struct Quota {
    pub memory: u64,
    /// Only a confined command has one, and only then are its processes counted.
    pub disk: Option<Disk>,
}

/// Folders on one file system, and the bytes that they may hold together.
pub struct Disk {
    folders: Vec<PathBuf>,
    limit: u64,
    device: u64,
    free_min: u64,
}

/// The thread that measures.
pub struct Watchdog {
    stop: SyncSender<()>,
    thread: JoinHandle<Result<(), Fault>>,
}

impl Watchdog {
    pub fn start(family: Arc<Family>, quota: Quota) -> io::Result<Self> {
        let (stop, stopped) = sync_channel(1);
        let thread = thread::Builder::new()
            .name("watchdog".into())
            .spawn(move || {
                quota
                    .watch(&family, &stopped)
                    .inspect_err(|_| family.signal(Signal::KILL))
            })?;
        Ok(Self { stop, thread })
    }

    pub fn has_struck(&self) -> bool {
        self.thread.is_finished()
    }

    /// Ends the watch. Fails with the limit that the processes have exceeded.
    pub fn finish(self) -> Result<(), Fault> {
        drop(self.stop);
        self.thread
            .join()
            .map_err(|_| io::Error::other("the watchdog has failed"))?
    }
}

impl Quota {
    fn watch(&self, family: &Family, stopped: &Receiver<()>) -> Result<(), Fault> {
        let mut pause = TICK;
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let began = Instant::now();
            self.check(family)?;
            pause = (began.elapsed() * PAUSE_FACTOR).clamp(TICK, PAUSE_MAX);
        }
        // A short task can write much between two measurements.
        self.disk.iter().try_for_each(|disk| disk.check(0))
    }

    fn check(&self, family: &Family) -> Result<(), Fault> {
        let members = family.members();
        // The cheap measure comes first. Between `vfork` and `exec`, two processes show the same
        // pages, so the exact one must exceed the limit twice.
        self.check_memory(members.iter().map(Member::resident_bytes).sum())
            .or_else(|_| self.check_memory(members.iter().map(Member::proportional_bytes).sum()))
            .or_else(|_| self.check_memory(members.iter().map(Member::proportional_bytes).sum()))?;
        let Some(disk) = &self.disk else {
            return Ok(());
        };
        let threads: usize = members.iter().map(|member| member.threads).sum();
        if members.len() > PROCESSES_MAX || threads > THREADS_MAX {
            let why = format!(
                "the task had more than {PROCESSES_MAX} processes or {THREADS_MAX} threads: start \
                 fewer at once"
            );
            return Err(Fault::Task(FAILED, why));
        }
        // A file without a name is a deleted one on the task's disk, or else lives in memory.
        let (on_disk, in_memory): (BTreeMap<_, _>, _) = members
            .iter()
            .flat_map(Member::nameless_files)
            .map(|file| ((file.dev(), file.ino()), 512 * file.blocks()))
            .partition(|((device, _), _)| *device == disk.device);
        self.check_memory(in_memory.values().sum())?;
        disk.check(on_disk.values().sum())
    }

    fn check_memory(&self, bytes: u64) -> Result<(), Fault> {
        if bytes <= self.memory {
            return Ok(());
        }
        let why = format!(
            "the task took more than {} MiB of memory: ask for more with `--needs memory=SIZE`",
            self.memory >> 20
        );
        Err(Fault::Task(FAILED, why))
    }
}

impl Disk {
    pub fn new(scratch: &Path, folder: &Path, limit: u64) -> io::Result<Self> {
        Ok(Self {
            folders: vec![scratch.into(), folder.into()],
            limit,
            device: scratch.metadata()?.dev(),
            free_min: RESERVE_BYTES.min(free_bytes(scratch)? / 2),
        })
    }

    fn check(&self, nameless: u64) -> Result<(), Fault> {
        let named: io::Result<u64> = self.folders.iter().map(|path| files::size(path)).sum();
        let why = match named {
            // A folder that the daemon cannot read could hold any amount.
            Err(error) => format!(
                "cannot measure the task's use of the disk: {error}; keep its folders few and \
                 readable"
            ),
            Ok(named) if named + nameless > self.limit => format!(
                "the task took more than {} MiB of disk: write less, or ask the lender for more",
                self.limit >> 20
            ),
            Ok(_) if free_bytes(&self.folders[0])? < self.free_min => {
                return Err(Fault::Device(io::ErrorKind::StorageFull.into()));
            }
            Ok(_) => return Ok(()),
        };
        Err(Fault::Task(FAILED, why))
    }
}

fn free_bytes(folder: &Path) -> io::Result<u64> {
    let system = rustix::fs::statvfs(folder)?;
    Ok(system.f_bavail.saturating_mul(system.f_frsize))
}
