//! Joins the runner of native tasks with the store and the event loop. specs/protocol/native.md.

use super::runner::{Fault, TaskRunner};
use super::sent::FolderStreams;
use crate::{
    blobs::{Exchange, trees},
    compute::namer::Namer,
    shortage::Shortage,
};
use pocketmesh_blobs::{Durability, Store};
use pocketmesh_home::{CARDS, Home, MEMORY, Size};
use pocketmesh_host::admission::Admitted;
use pocketmesh_io::is_shortage;
use pocketmesh_native::{Blobs, Ended, Lane, Runner, Setup, Task, loans::Loan};
use pocketmesh_protocol::{Executed, Peer, RunId, compute::NativeRun};
use pocketmesh_sandbox::{Failure, Tap};
use pocketmesh_types::{BlobId, Folder, Output, PeerId, TaskIndex};
use std::{
    io::{self, Read},
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
};
use tokio::sync::mpsc;

/// Checkpoints that wait for the event loop. Beyond this number, their tasks wait.
const SAVED_MAX: usize = 64;

/// A checkpoint whose files are in the store.
pub struct Saved {
    pub run: RunId,
    pub files: Output,
    pub bytes: u64,
}

/// The native tasks on this device. Their ends arrive among those of the sandbox.
pub struct NativeRuns {
    me: PeerId,
    dir: PathBuf,
    runner: Runner,
    streams: FolderStreams,
    saved: mpsc::Sender<Saved>,
    quota: Arc<AtomicU64>,
}

impl NativeRuns {
    pub fn new(
        dir: &Path,
        me: PeerId,
        store: &Store,
        exchange: &Exchange,
        sandbox: &TaskRunner,
    ) -> (Self, mpsc::Receiver<Saved>) {
        let finished = sandbox.finished();
        let on_done = move |id, ended: io::Result<Ended>| {
            let executed = ended.map(|ended| Executed {
                outcome: ended.outcome,
                inline: ended.inline,
                took: ended.took,
            });
            // This fails only when the daemon stops.
            let _ = finished.blocking_send((RunId(id), executed.map_err(fault_of)));
        };
        let (saved, receiver) = mpsc::channel(SAVED_MAX);
        let streams = FolderStreams::new(exchange.clone());
        let quota = Arc::default();
        let blobs = Stored {
            store: store.clone(),
            namer: Namer::default(),
            quota: Arc::clone(&quota),
        };
        let runner = Runner::new(
            dir,
            me,
            blobs,
            streams.clone(),
            Home::is_data_folder,
            on_done,
        );
        runner.set_cards(CARDS.clone());
        let runs = Self {
            me,
            dir: dir.into(),
            runner,
            streams,
            saved,
            quota,
        };
        (runs, receiver)
    }

    /// The data folder.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn runner(&self) -> &Runner {
        &self.runner
    }

    /// Outputs beyond the owner's quota fail their task. The store's own also falls with the free
    /// space, for which a task waits.
    pub fn set_quota(&self, quota: Size) {
        self.quota.store(quota.0, Relaxed);
    }

    /// Serves a peer that asks for sent files.
    pub fn accept(&self, stream: Admitted, peer: &Peer) {
        self.streams
            .accept(stream, Arc::clone(self.runner.folders()), peer);
    }

    /// Call this after each event: a worker gets nothing once its lease has ended.
    pub fn follow_leases(&self, peer: &Peer) {
        self.streams.follow_leases(peer);
    }

    /// Without a `loan`, a confined task gets only the system's programs.
    pub fn execute(&self, execution: NativeRun, loan: Option<&Loan>, tap: Option<Tap>) {
        let NativeRun {
            run,
            native,
            job,
            index,
            requester,
            is_confined,
            has_lenders_files,
            memory,
            checkpoint,
            folder_bytes_max,
        } = execution;
        let saved = self.saved.clone();
        let on_checkpoint = move |files, bytes| {
            // This fails only when the daemon stops.
            let _ = saved.blocking_send(Saved {
                run: run.run,
                files,
                bytes,
            });
        };
        let task = Task {
            memory_share: match memory.is_some() || has_lenders_files {
                true => memory_share(native.needs.cores()),
                false => MEMORY.unwrap_or(u64::MAX),
            },
            job,
            index,
            setup: Setup {
                requester,
                native,
                env: run.env,
                files: run.files,
                confinement: is_confined.then(|| loan.cloned().unwrap_or_default()),
            },
            command: run.args,
            named_input: run.named_input,
            stdin: run.stdin,
            input_name: run.input_name,
            limits: run.limits,
            tap: tap.map(|tap| Box::new(move |at, piece: &[u8]| tap.write(at, piece)) as _),
            memory,
            checkpoint,
            on_checkpoint: Some(Box::new(on_checkpoint)),
            folder_bytes_max,
        };
        let lane = if requester == self.me {
            Lane::Own
        } else {
            Lane::Members
        };
        self.runner.submit(run.run.0, lane, task);
    }
}

/// The terms for a task of the fleet that is confined only because it needs mounts. The owner
/// allows it anything, so the task keeps what a cell can give. `None` for any other run.
pub fn terms_of_member(run: &NativeRun, peer: &Peer) -> Option<Loan> {
    let is_for_mounts =
        run.is_confined && !run.has_lenders_files && peer.consent().allows(&run.requester);
    is_for_mounts.then(|| Loan {
        network: true,
        gpu: true,
        is_for_owner: true,
        disk: Loan::default()
            .disk
            .max(run.native.sent_bytes().saturating_mul(2)),
        ..Loan::default()
    })
}

/// Whether a run is the native task of a borrower.
pub fn is_lent(peer: &Peer, run: RunId) -> bool {
    let id = peer.lease_of(run);
    peer.taken_leases()
        .any(|(&it, lease)| Some(it) == id && lease.terms().is_loan())
}

/// The memory that goes with so many of this device's cores. A quarter stays with its owner.
fn memory_share(cores: u16) -> u64 {
    static ALL_CORES: LazyLock<u64> =
        LazyLock::new(|| thread::available_parallelism().map_or(1, |cores| cores.get() as u64));
    MEMORY.unwrap_or(1 << 30) / 4 * 3 / *ALL_CORES * ALL_CORES.min(cores.into())
}

fn fault_of(error: io::Error) -> Fault {
    // A command can cause other errors itself, by what it does to its folder.
    let is_of_device = is_shortage(&error) || error.kind() == io::ErrorKind::ReadOnlyFilesystem;
    if let Some(shortage) = Shortage::of(&error).filter(|_| is_of_device) {
        return Fault::Shortage(shortage);
    }
    // A stop of its job is no fault.
    if error.kind() != io::ErrorKind::Interrupted {
        tracing::warn!(%error, "failed to run a native task");
    }
    match error.kind() {
        io::ErrorKind::Unsupported => Fault::Unfit,
        _ => Fault::Failed(Failure::Host(error.to_string())),
    }
}

struct Stored {
    store: Store,
    namer: Namer,
    quota: Arc<AtomicU64>,
}

impl Blobs for Stored {
    fn open(&self, id: BlobId) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(self.store.reader(id)?))
    }

    fn folder(&self, list: Output) -> io::Result<Folder> {
        Ok(trees::read_folder(&self.store, list)?)
    }

    fn name_input(
        &self,
        command: &[String],
        files: Output,
        task: TaskIndex,
    ) -> io::Result<Vec<String>> {
        self.namer.fill(&self.store, command, files, task)
    }

    fn save(&self, mut bytes: &mut dyn Read, len: u64) -> io::Result<Output> {
        let id = self
            .store
            .put_reader(&mut bytes, len, Durability::Refetchable)?;
        Ok(Output { id, len })
    }

    fn quota(&self) -> u64 {
        self.quota.load(Relaxed)
    }
}
