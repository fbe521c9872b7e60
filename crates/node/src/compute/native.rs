//! Joins the runner of native tasks with the store and the event loop. specs/protocol/native.md.

use super::input_paths::Namer;
use super::runner::{Fault, Finished, not_stored};
use crate::{blobs::trees, home::MEMORY};
use pocketmesh_blobs::{Durability, Store};
use pocketmesh_native::{Blobs, Ended, Lane, Runner, Setup, Task, loans::Loan};
use pocketmesh_protocol::{Executed, Peer, RunId, compute::NativeRun};
use pocketmesh_sandbox::{Failure, Tap};
use pocketmesh_types::{BlobId, Output, PeerId, TaskIndex, Tree};
use std::{
    io::{self, Read},
    path::Path,
    sync::LazyLock,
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
    runner: Runner,
    saved: mpsc::Sender<Saved>,
}

impl NativeRuns {
    pub fn new(
        dir: &Path,
        me: PeerId,
        store: Store,
        finished: mpsc::Sender<Finished>,
    ) -> (Self, mpsc::Receiver<Saved>) {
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
        let runs = Self {
            me,
            runner: Runner::new(dir, me, Stored(store, Namer::default()), on_done),
            saved,
        };
        (runs, receiver)
    }

    pub fn runner(&self) -> &Runner {
        &self.runner
    }

    /// Without a `loan`, a confined task gets only the system's programs.
    pub fn execute(&self, execution: NativeRun, loan: Option<&Loan>, tap: Option<Tap>) {
        let NativeRun {
            run,
            native,
            job,
            requester,
            is_confined,
            memory,
            checkpoint,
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
            memory_share: memory_share(native.needs.cores()),
            job,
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
        };
        let lane = if requester == self.me {
            Lane::Own
        } else {
            Lane::Members
        };
        self.runner.submit(run.run.0, lane, task);
    }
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
    if error.kind() == io::ErrorKind::QuotaExceeded {
        return Fault::Failed(Failure::NotStored(error));
    }
    tracing::warn!(%error, "failed to run a native task");
    match error.kind() {
        io::ErrorKind::Unsupported => Fault::Unfit,
        _ => Fault::Failed(Failure::Host(error.to_string())),
    }
}

struct Stored(Store, Namer);

impl Blobs for Stored {
    fn open(&self, id: BlobId) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(self.0.reader(id).map_err(io::Error::other)?))
    }

    fn tree(&self, list: Output) -> io::Result<Tree> {
        trees::read(&self.0, list).map_err(io::Error::other)
    }

    fn name_input(
        &self,
        command: &[String],
        files: Output,
        task: TaskIndex,
    ) -> io::Result<Vec<String>> {
        let named = self.1.fill(&self.0, command, files, task);
        named.ok_or_else(|| io::Error::other("the paths of its inputs cannot be read"))
    }

    fn save(&self, mut bytes: &mut dyn Read, len: u64) -> io::Result<Output> {
        let id = self
            .0
            .put_reader(&mut bytes, len, Durability::Refetchable)
            .map_err(not_stored)?;
        Ok(Output { id, len })
    }
}
