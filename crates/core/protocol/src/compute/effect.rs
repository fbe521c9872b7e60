//! What the service of computing asks its driver to do.

use super::{input::RunId, options::FanIn, record::FinalTask};
use crate::input::Item;
use alloc::{boxed::Box, string::String, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{
    BlobId, Checkpoint, ClaimId, FolderPlan, Hash, JobId, JobSpec, Native, Output, PeerId,
    TaskIndex, TaskInput, UnixTime, job::TaskLimits,
};
use pocketmesh_wire::message::FileQuery;

/// Something for the driver to do that only computing needs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "it travels in the peer's `Effect`, which is larger"
)]
pub enum Effect {
    /// Run a task. Answer with [`ExecutionsFinished`](super::Input::ExecutionsFinished).
    Execute(Run),
    /// The same for a command, outside the sandbox. The owner allows its requester to do that.
    ExecuteNative(Box<NativeRun>),
    /// This peer is no longer allowed. End the processes that its native tasks have left.
    EndNative(PeerId),
    /// This peer is no longer on the list of the fleet. Delete the owner's consent for it.
    ForgetConsent(PeerId),
    /// A result of this worker was wrong. Suspend the owner's trust in it, and say so.
    SuspendTrust { worker: PeerId, job: JobId },
    /// The files of this task's checkpoint are no longer needed.
    ReleaseCheckpoint { job: JobId, task: TaskIndex },
    /// An attempt at a native task of our own has an outcome, and its outputs are here. Keep them
    /// for as long as the job, even if another attempt follows.
    KeepAttempt(Box<Attempt>),
    /// Ask this command to end, and kill it if it does not. Its result is still needed.
    Terminate(RunId),
    /// Abandon this execution. Its result is no longer needed.
    Cancel(RunId),
    /// Suspend this execution, and let the next one run. Its time limit counts only the time during
    /// which it runs.
    Suspend(RunId),
    /// Continue this suspended execution before starting any new one.
    Resume(RunId),
    /// A task that we ran for another peer no longer needs this input or output of `len` bytes. The
    /// driver may remove it, unless anything else has asked for the same bytes.
    Discard { item: Item, len: u64 },
    /// Read the inputs of these tasks of our own job from its table. Put those that are too large
    /// to send along into our store. Answer with [`PartsRead`](super::Input::PartsRead).
    ReadParts {
        job: JobId,
        table: Output,
        tasks: Vec<TaskIndex>,
    },
    /// The same for the inputs of checks. Each consists of a task's input and its delivered output.
    ReadChecks {
        job: JobId,
        table: Output,
        checks: Vec<Check>,
    },
    /// These inputs of our own job are no longer needed.
    ReleaseParts {
        job: JobId,
        /// Another task may still need an equal input, which is then read again.
        blobs: Vec<BlobId>,
    },
    /// Gather final outputs for the reduce program of our own job, and put them into our store. The
    /// driver decides by their number and size whether one run merges them all. Answer with
    /// [`Gathered`](super::Input::Gathered).
    Gather {
        /// The job that is being reduced.
        job: JobId,
        /// The job whose outputs are merged next: the same one, or the last level.
        from: JobId,
        fan_in: FanIn,
    },
    /// Keep the claim that is being handled in its original bytes. If it is refuted later, they are
    /// the evidence.
    KeepClaim { job: JobId, claim: ClaimId },
    /// Name the largest file of our own job, if it is worth a search for its sources. Answer with
    /// [`LargeFileFound`](super::Input::LargeFileFound).
    FindLargeFile { job: JobId, files: Output },
    /// Search the files of which the asker may know for the one that it means. Answer with
    /// [`FileSearched`](super::Input::FileSearched).
    SearchFile { asker: PeerId, query: FileQuery },
}

/// What the run of a native task depends on, besides its job.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start {
    pub task: TaskIndex,
    pub checkpoint: Option<Checkpoint>,
}

/// One run of a native task, from its start to its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub job: JobId,
    pub device: PeerId,
    /// The time since a worker got the task. `None` for a run on this device.
    pub took: Option<Duration>,
    pub result: FinalTask,
}

/// One execution of a native task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NativeRun {
    /// Its arguments are the whole command. It has no program.
    pub run: Run,
    pub native: Native,
    pub job: JobId,
    /// The value of `{index}` in its paths.
    pub index: u64,
    pub requester: PeerId,
    /// Set for the task of a borrower, for one that takes up a lender's checkpoint, and for one
    /// that is sent folders.
    pub is_confined: bool,
    /// Whether a lender has had a hand in its checkpoint.
    pub has_lenders_files: bool,
    /// The most that it may take, in bytes.
    pub memory: Option<u64>,
    /// The list of the files in its folder `checkpoint/`. They are already in our store.
    pub checkpoint: Output,
    /// The most bytes in the folder that it returns.
    pub folder_bytes_max: u64,
}

/// What a check is about. specs/protocol/verification.md §11.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Check {
    /// The check's own [number](JobSpec::check_of).
    pub number: TaskIndex,
    pub task: TaskIndex,
    /// The claimed output. If the task's stored result has another one, the check's input is lost.
    pub stdout: Output,
}

/// One execution, with everything that its outcome depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// Returned with the result.
    pub run: RunId,
    pub program: BlobId,
    /// The program's argument 0: the name of the job.
    pub name: String,
    pub args: Vec<String>,
    /// The task whose input file still has to replace `{input.name}` and `{input.path}` in them.
    /// The driver does that, because the paths are in one of the job's files.
    pub named_input: Option<TaskIndex>,
    pub env: Vec<(String, String)>,
    /// Standard input. If it is a blob, it is already in our store.
    pub stdin: TaskInput,
    /// The list of the files under `/in`. It and the files are already in our store.
    pub files: Output,
    /// The name under which standard input also appears in `/in`. Empty if it does not.
    pub input_name: String,
    /// The task's working folder, if its job has one. The driver fills in its row.
    pub folder: Option<Box<FolderPlan>>,
    /// The most that the task may use.
    pub limits: TaskLimits,
    /// The job's creation time.
    pub epoch: UnixTime,
    /// How long after that the guest's clocks start.
    pub clock_offset: Duration,
    /// The seed of the guest's random numbers.
    pub seed: [u8; 32],
    /// Whether the requester wants the standard output as it is written. It decides nothing.
    pub stream: bool,
    /// Whether this run merges the outputs of our own job. Then a record will rely on its standard
    /// output, so put that into our store and sync it before the answer. Of its other outputs only
    /// the end of standard error is needed, which is the only one inline.
    pub is_reduction: bool,
}

impl Run {
    /// How to run a task or a check. This is the same on every peer.
    pub fn of_task(
        run: RunId,
        job: &JobSpec,
        id: &JobId,
        task: TaskIndex,
        stdin: TaskInput,
    ) -> Self {
        let program = job.program_of(task);
        let stream = job.stream && job.checked_by(task).is_none();
        let folder = (job.folder.as_ref()).map(|folder| Box::new(folder.plan(job, task)));
        // A check draws the same random numbers as its task.
        let task = job.checked_by(task).unwrap_or(task);
        let Hash(seed) = Hash::of_parts(
            "pocketmesh task seed 1",
            &[id.as_bytes(), &task.to_le_bytes()],
        );
        Self {
            run,
            program,
            name: job.name.clone(),
            args: job.args_of(task),
            named_input: job.profile.has_input_names().then_some(task),
            env: job.env.clone(),
            stdin,
            files: job.files,
            input_name: job.input_name.clone(),
            folder,
            limits: job.limits,
            epoch: job.epoch,
            clock_offset: Self::clock_offset(job, task, &seed),
            seed,
            stream,
            is_reduction: false,
        }
    }

    /// How long after the job's epoch the clocks of a task start. specs/protocol/execution.md §3.
    ///
    /// Programs take their seeds from the clock, often in whole seconds. So each task has two
    /// seconds of its own, and its seed picks an instant in the first. Two tasks then never read the
    /// same second at the same point of their program, and the date stays near the true one.
    pub fn clock_offset(job: &JobSpec, task: TaskIndex, seed: &[u8; 32]) -> Duration {
        if !job.profile.has_clock_offsets() {
            return Duration::ZERO;
        }
        let drawn = Hash::of_parts("pocketmesh clock offset 1", &[seed]).to_u64();
        // The sandbox takes an offset of zero for an earlier profile.
        let instant = Duration::from_nanos(1 + drawn % 1_000_000_000);
        Duration::from_secs(2) * task + instant
    }
}
