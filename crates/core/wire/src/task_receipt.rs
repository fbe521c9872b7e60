//! A file with which anybody can replay an accepted result. specs/protocol/proofs.md §5.

use crate::{Signable, Signed, cbor, envelope};
use alloc::vec::Vec;
use pocketmesh_types::{
    BlobId, Bytes, Hash, JobId, JobSpec, Outcome, Output, PeerId, TaskIndex, limits,
};
use serde::{Deserialize, Serialize};

/// The largest file of a receipt, or of a proof: a program, and what its task reads.
pub const FILE_BYTES_MAX: usize = limits::PROGRAM_BYTES_MAX as usize + (32 << 20);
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
    pub blobs: Vec<Bytes>,
    /// The holder's word, if this is the answer of a shared model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    claim: Option<Signed<Claim>>,
}

/// A holder's statement that a model gives this output for this input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub holder: PeerId,
    pub model: Hash,
    pub input: BlobId,
    pub output: Output,
    pub price: u64,
    /// `None` for a server's model.
    pub execution: Option<Execution>,
}

/// What a replay needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execution {
    pub job: JobSpec,
    pub outcome: Outcome,
}

impl Signable for Claim {
    const CONTEXT: &str = "pocketmesh/model-claim/1";
}

impl TaskReceipt {
    pub fn new(
        job: JobSpec,
        task: TaskIndex,
        input: BlobId,
        outcome: Outcome,
        blobs: Vec<Bytes>,
    ) -> Self {
        Self {
            v: VERSION,
            job,
            task,
            input,
            outcome,
            blobs,
            claim: None,
        }
    }

    /// `None` if the claim states no execution.
    pub fn of_claim(claim: Signed<Claim>, blobs: Vec<Bytes>) -> Option<Self> {
        let Execution { job, outcome } = claim.body.execution.clone()?;
        let unsigned = Self::new(job, 0, claim.body.input, outcome, blobs);
        Some(Self {
            claim: Some(claim),
            ..unsigned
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
        let receipt: Self = cbor::decode(bytes, FILE_BYTES_MAX).ok()?;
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
}
