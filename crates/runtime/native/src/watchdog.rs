//! Measures the memory of processes, and ends those that take too much of it or of the disk, or
//! are too many.
//! specs/protocol/confinement.md §4.
//!
//! Without root there may be no cgroups, and a limit on the address space breaks PyTorch and Java.
//! So a thread measures, also while the processes are suspended or idle.

use crate::{
    confinement::sockets,
    family::{Family, Member},
    files::{self, free_bytes},
    process::TICK,
    task::{FAILED, Fault},
};
use pocketmesh_types::native::TOO_LARGE;
use rustix::process::Signal;
use std::{
    collections::BTreeMap,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// For a confined task: enough for a pool on the largest machines.
const PROCESSES_MAX: usize = 512;
pub const THREADS_MAX: usize = 4096;
/// The free space that confined tasks leave to the daemon, whatever their limits are.
pub const RESERVE_BYTES: u64 = 256 << 20;
/// A pause is this many times as long as the measurement before it, up to [`PAUSE_MAX`].
const PAUSE_FACTOR: u32 = 30;
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Without a limit, the pauses are so many times as long, because only a figure is at stake.
const RELAXED: u32 = 10;

/// The limits of one command.
#[derive(Default)]
pub struct Quota {
    pub memory: Option<u64>,
    /// Whether `memory` is this device's share for the command, and not what its job has asked for.
    pub is_memory_a_share: bool,
    /// Only a confined command has one, and only then are its processes counted.
    pub disk: Option<Disk>,
    /// The folders in which no socket of the device may appear.
    pub without_sockets: Vec<PathBuf>,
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
    peak: Arc<AtomicU64>,
    thread: JoinHandle<Result<(), Fault>>,
}

impl Watchdog {
    pub fn start(family: Arc<Family>, quota: Quota) -> io::Result<Self> {
        let (stop, stopped) = sync_channel(1);
        let peak = Arc::<AtomicU64>::default();
        let measured = Arc::clone(&peak);
        let thread = thread::Builder::new()
            .name("watchdog".into())
            .spawn(move || {
                quota
                    .watch(&family, &stopped, &measured)
                    .inspect_err(|_| family.signal(Signal::KILL))
            })?;
        Ok(Self { stop, peak, thread })
    }

    /// The most memory that was measured since the last call, in bytes.
    pub fn take_peak(&self) -> u64 {
        self.peak.swap(0, Relaxed)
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
    fn watch(
        &self,
        family: &Family,
        stopped: &Receiver<()>,
        peak: &AtomicU64,
    ) -> Result<(), Fault> {
        let mut pause = TICK;
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let began = Instant::now();
            self.check(family, peak)?;
            let factor = self.memory.map_or(RELAXED, |_| 1);
            pause = (began.elapsed() * PAUSE_FACTOR * factor).clamp(TICK, PAUSE_MAX * factor);
        }
        // A short task can write much between two measurements.
        self.disk.iter().try_for_each(|disk| disk.check(0))
    }

    fn check(&self, family: &Family, peak: &AtomicU64) -> Result<(), Fault> {
        let members = family.members();
        // The cheap measure comes first. Between `vfork` and `exec`, two processes show the same
        // pages, so the exact one must exceed the limit twice.
        let mut bytes = members.iter().map(Member::resident_bytes).sum();
        for _ in 0..2 {
            if self.check_memory(bytes).is_err() {
                bytes = members.iter().map(Member::proportional_bytes).sum();
            }
        }
        peak.fetch_max(bytes, Relaxed);
        self.check_memory(bytes)?;
        let watched = Some(&self.without_sockets).filter(|folders| !folders.is_empty());
        if watched.is_some_and(|folders| sockets::bound_in(folders).is_some()) {
            return Err(io::Error::other("a socket has appeared in a lent folder").into());
        }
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
            .map(|(file, is_in_overlay)| {
                let device = if is_in_overlay {
                    disk.device
                } else {
                    file.dev()
                };
                ((device, file.ino()), 512 * file.blocks())
            })
            .partition(|((device, _), _)| *device == disk.device);
        self.check_memory(in_memory.values().sum())?;
        disk.check(on_disk.values().sum())
    }

    fn check_memory(&self, bytes: u64) -> Result<(), Fault> {
        let Some(limit) = self.memory.filter(|&limit| bytes > limit) else {
            return Ok(());
        };
        let why = format!(
            "the task took more than {} MiB of memory: ask for more with `--needs memory=SIZE`",
            limit >> 20
        );
        let exit = if self.is_memory_a_share {
            TOO_LARGE
        } else {
            FAILED
        };
        Err(Fault::Task(exit, why))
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
        match named {
            Err(error) if pocketmesh_io::is_shortage(&error) => Err(error.into()),
            // A folder that the daemon cannot read could hold any amount.
            Err(error) => {
                let why = format!(
                    "cannot measure the task's use of the disk: {error}; keep its folders few and \
                     readable"
                );
                Err(Fault::Task(FAILED, why))
            }
            Ok(named) if named + nameless > self.limit => {
                let why = format!(
                    "the task took more than {} MiB of disk: write less, or ask the lender for more \
                     with `pocketmesh lend --disk`",
                    self.limit >> 20
                );
                Err(Fault::Task(TOO_LARGE, why))
            }
            Ok(_) if free_bytes(&self.folders[0])? < self.free_min => {
                Err(Fault::Device(io::ErrorKind::StorageFull.into()))
            }
            Ok(_) => Ok(()),
        }
    }
}
