//! A file with which anybody can replay an accepted result. specs/protocol/proofs.md §5.

use super::{
    PROOF_BYTES_MAX, READ_BYTES_MAX,
    replay::{self, ReplayError},
};
use pocketmesh_api::Builtin;
use pocketmesh_home::Sandbox;
use pocketmesh_local::{LocalRun, RepeatedTask};
use pocketmesh_sharing::{
    Receipt,
    message::{Claim, Execution},
};
use pocketmesh_types::{
    BlobId, Bytes, JobId, JobSpec, Outcome, Output, PeerId, TaskIndex, Tree,
    tree::{File, TreeError},
};
use pocketmesh_wire::{Signed, cbor, envelope};
use serde::{Deserialize, Serialize};

/// The version of the format.
const VERSION: u8 = 1;

/// States that a task has an outcome. It needs no signature, because a replay decides.
#[derive(Debug, Serialize, Deserialize)]
pub struct TaskReceipt {
    v: u8,
    pub job: JobSpec,
    pub task: TaskIndex,
    pub input: BlobId,
    pub outcome: Outcome,
    /// What the task reads, except for large files.
    blobs: Vec<Bytes>,
    /// The holder's word, if this is the answer of a shared model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    claim: Option<Signed<Claim>>,
}

impl TaskReceipt {
    /// The receipt for a task with this outcome.
    pub fn new(task: RepeatedTask, outcome: Outcome) -> Result<Self, TreeError> {
        let files = task.files.iter().map(|file| File {
            path: file.path.clone(),
            content: Output::of(&file.bytes),
        });
        let list = Tree::new(files.collect())?.to_text();
        let input = BlobId::of(&task.stdin);
        let mut blobs = vec![Bytes(task.program), Bytes(list.into_bytes())];
        let mut room = READ_BYTES_MAX;
        let files = task.files.into_iter().map(|file| file.bytes);
        for bytes in [task.stdin].into_iter().chain(files) {
            if let Some(left) = room.checked_sub(bytes.len() as u64) {
                room = left;
                blobs.push(Bytes(bytes));
            }
        }
        Ok(Self {
            v: VERSION,
            job: task.spec,
            task: task.task,
            input,
            outcome,
            blobs,
            claim: None,
        })
    }

    /// The receipt for the answer of a shared model. It lacks the program of another release.
    pub fn of_answer(receipt: Receipt) -> Option<Self> {
        let Execution { job, outcome } = receipt.claim.body.execution.clone()?;
        let program = Builtin::with_id(job.program).map(Builtin::to_vec);
        let texts = [receipt.model.list_of_files()?, receipt.input].map(String::into_bytes);
        Some(Self {
            v: VERSION,
            job,
            task: 0,
            input: receipt.claim.body.input,
            outcome,
            blobs: program.into_iter().chain(texts).map(Bytes).collect(),
            claim: Some(receipt.claim),
        })
    }

    /// The holder that has signed this very outcome for this task.
    pub fn signer(&self) -> Option<PeerId> {
        let claim = self.claim.as_ref()?;
        let Execution { job, outcome } = claim.body.execution.as_ref()?;
        let is_same = *job == self.job
            && self.task == 0
            && claim.body.input == self.input
            && *outcome == self.outcome;
        Some(claim.body.holder).filter(|&holder| is_same && claim.is_by(holder))
    }

    /// The bytes of the receipt's file.
    pub fn encode(&self) -> Vec<u8> {
        cbor::encode(self)
    }

    /// Reads a file. `None` if it is not the receipt of a task.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let receipt: Self = cbor::decode(bytes, PROOF_BYTES_MAX).ok()?;
        let is_valid = receipt.job.check().is_ok()
            && !receipt.job.is_native()
            && receipt.task < receipt.job.tasks
            && receipt.claim.is_some() == receipt.signer().is_some();
        (receipt.v == VERSION && is_valid).then_some(receipt)
    }

    /// The id of the job, which the receipts of its payments name too.
    pub fn job_id(&self) -> JobId {
        JobId(envelope::id(&self.job.clone().into()))
    }

    /// The input or the list of files with this hash, if the receipt contains it and it is text.
    pub fn text(&self, id: BlobId) -> Option<&str> {
        let bytes = self.blobs.iter().find(|bytes| BlobId::of(bytes) == id)?;
        str::from_utf8(bytes).ok()
    }

    /// Runs the task, and waits for it. `with` has the contents of the files that were left out.
    pub fn replay(&self, with: Vec<Vec<u8>>, settings: Sandbox) -> Result<LocalRun, ReplayError> {
        let supplied = self.blobs.iter().map(|bytes| bytes.to_vec()).chain(with);
        replay::run(&self.job, self.task, Some(self.input), supplied, settings)
    }
}
