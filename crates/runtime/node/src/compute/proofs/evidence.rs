//! Builds fraud proofs, checks that their parts fit together, and replays their tasks.

use super::replay;
use crate::blobs::trees;
use pocketmesh_blobs::Store;
use pocketmesh_home::Sandbox;
use pocketmesh_types::{
    BlobId, Bytes, ClaimId, JobId, JobSpec, Outcome, PeerId, TaskIndex, TaskInput, Tree, limits,
};
use pocketmesh_wire::{
    Envelope, Kind, Message, OpenError, Strict, Verified, cbor, envelope,
    message::{Claim, Claimed, Void},
};
use serde::{Deserialize, Serialize};

/// The largest proof, in bytes. It has room for a program of the largest size, the task's input and
/// files, and the statements.
pub const PROOF_BYTES_MAX: usize = pocketmesh_wire::task_receipt::FILE_BYTES_MAX;
/// If a task's input and the job's files have more bytes than this in total, the proof leaves them
/// out.
pub const READ_BYTES_MAX: u64 = 24 << 20;
/// The version of the format.
const VERSION: u8 = 1;

/// A proof as it is in a file, in canonical CBOR. specs/protocol/proofs.md §1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Proof {
    v: u8,
    /// The job's body, whose hash is the job's id.
    job: Bytes,
    /// The envelope of the claim as received, without attachments.
    claim: Bytes,
    /// The envelope of the message that voids the claim.
    void: Bytes,
    program: Option<Bytes>,
    /// The task's input, if it is a blob. The void contains a smaller input.
    input: Option<Bytes>,
    /// The list of the files under `/in`.
    list: Option<Bytes>,
    /// The bytes of these files, in the order of the list.
    files: Vec<Bytes>,
}

/// The parts of a proof that are not in the blob store.
pub(crate) struct Parts {
    pub job: JobSpec,
    /// The envelope of the claim.
    pub claim: Vec<u8>,
    /// The envelope of the void.
    pub void: Vec<u8>,
    pub task: TaskIndex,
    pub input: TaskInput,
}

/// Why a file is rejected as a fraud proof.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejected {
    #[error("this is not a fraud proof, or its bytes were changed: {0}")]
    Form(#[from] cbor::DecodeError),
    #[error("this fraud proof has version {0}, which this release cannot read")]
    Version(u8),
    #[error("its {0} cannot be trusted: {1}")]
    Statement(&'static str, OpenError),
    #[error("its {0} is not a message of that kind")]
    Kind(&'static str),
    #[error("its job is not valid")]
    JobSpec,
    #[error("its {0} belongs to another job")]
    OtherJob(&'static str),
    #[error("its void belongs to another claim")]
    OtherClaim,
    #[error("its claim has no result for task {0}")]
    NoRow(TaskIndex),
    #[error("its claim and its void name different inputs for task {0}")]
    OtherInput(TaskIndex),
    #[error("its claim and its void state the same outcome for task {0}")]
    NoDispute(TaskIndex),
    #[error("{0} in it is not the one that the job or the claim names")]
    Bytes(&'static str),
}

/// The contents of a proof whose parts were checked against each other. The task has not run yet.
#[derive(Debug)]
pub struct Evidence {
    pub job: JobId,
    pub name: String,
    pub task: TaskIndex,
    pub worker: PeerId,
    pub requester: PeerId,
    pub claim: ClaimId,
    pub claimed: Outcome,
    /// The outcome of the requester's own execution, as the requester states it.
    pub outcome: Outcome,
    /// Parts that the proof leaves out because they are large, or were lost.
    pub left_out: Vec<&'static str>,
    terms: JobSpec,
    input: TaskInput,
    proof: Proof,
}

/// The result of replaying a proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The claim is wrong. The requester's own outcome may be wrong as well.
    Fraud {
        /// The outcome of the task on this machine.
        outcome: Outcome,
        /// Whether the requester stated the same outcome.
        requester_agrees: bool,
    },
    /// The claim is right, and the requester is wrong.
    Right,
    /// This machine cannot decide, for this reason.
    Undecided(String),
}

impl Proof {
    /// Collects everything that is needed to replay a claim. Leaves out parts that are too large or
    /// no longer stored.
    pub(crate) fn gather(store: &Store, parts: Parts) -> Self {
        let Parts {
            job,
            claim,
            void,
            task,
            input,
        } = parts;
        let blob = |id: BlobId, max: u64| store.get(id, max).ok().map(Bytes::from);
        let mut left = READ_BYTES_MAX;
        let input = match input {
            TaskInput::Blob(id, len) if len <= left => {
                left -= len;
                blob(id, len)
            }
            _ => None,
        };
        let tree = trees::read(store, job.files).unwrap_or_default();
        let is_small = tree
            .files()
            .iter()
            .map(|file| file.content.len)
            .sum::<u64>()
            <= left;
        let files: Option<Vec<Bytes>> = tree
            .files()
            .iter()
            .filter(|_| is_small)
            .map(|file| blob(file.content.id, file.content.len))
            .collect();
        Self {
            v: VERSION,
            program: blob(job.program_of(task), limits::PROGRAM_BYTES_MAX),
            list: if job.files.len > 0 {
                blob(job.files.id, limits::TREE_BYTES_MAX)
            } else {
                None
            },
            job: Message::from(job).encode_body().into(),
            claim: claim.into(),
            void: void.into(),
            input,
            files: files.unwrap_or_default(),
        }
    }

    /// The bytes of the proof's file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        cbor::encode(self)
    }
}

/// Reads a proof, and checks that its parts belong together.
pub fn read(bytes: &[u8]) -> Result<Evidence, Rejected> {
    let proof: Proof = cbor::decode(bytes, PROOF_BYTES_MAX)?;
    if proof.v != VERSION {
        return Err(Rejected::Version(proof.v));
    }
    let claim = open("claim", &proof.claim)?;
    let void = open("void", &proof.void)?;
    let (Message::Claim(stated), Message::Void(refutation)) = (&claim.content, &void.content)
    else {
        let wrong = if matches!(claim.content, Message::Claim(_)) {
            "void"
        } else {
            "claim"
        };
        return Err(Rejected::Kind(wrong));
    };
    let terms = match Message::decode_body(Kind::JobSpec, &proof.job) {
        Ok(Message::JobSpec(job)) if job.check().is_ok() && !job.is_native() => job,
        _ => return Err(Rejected::JobSpec),
    };
    let id = JobId(envelope::id(&terms.clone().into()));
    let row = row_of(id, stated, ClaimId(claim.id), refutation)?;
    if !terms.has_task(refutation.task) || stated.profile != terms.profile {
        return Err(Rejected::JobSpec);
    }
    check_bytes(&proof, &terms, &row)?;
    Ok(Evidence {
        job: id,
        name: terms.name.clone(),
        task: refutation.task,
        worker: claim.signer,
        requester: void.signer,
        claim: ClaimId(claim.id),
        claimed: row.outcome,
        outcome: refutation.outcome,
        left_out: left_out(&proof, &terms, &refutation.input),
        input: refutation.input.clone(),
        terms,
        proof,
    })
}

fn open(what: &'static str, bytes: &[u8]) -> Result<Verified<Message>, Rejected> {
    let statement = Envelope::decode(bytes).and_then(|envelope| envelope.open_sealed(&Strict));
    let statement = statement.map_err(|error| Rejected::Statement(what, error))?;
    if statement.attached.is_empty() {
        Ok(statement)
    } else {
        Err(Rejected::Kind(what))
    }
}

/// Returns the claim's row for the disputed task, if claim, void and job refer to each other.
fn row_of(id: JobId, claim: &Claim, claim_id: ClaimId, void: &Void) -> Result<Claimed, Rejected> {
    if claim.job != id {
        return Err(Rejected::OtherJob("claim"));
    }
    if void.job != id {
        return Err(Rejected::OtherJob("void"));
    }
    if void.claim != claim_id {
        return Err(Rejected::OtherClaim);
    }
    let row = claim
        .results
        .iter()
        .find(|row| row.task == void.task)
        .ok_or(Rejected::NoRow(void.task))?;
    if row.input != void.input.id() {
        return Err(Rejected::OtherInput(void.task));
    }
    if row.outcome == void.outcome {
        return Err(Rejected::NoDispute(void.task));
    }
    Ok(*row)
}

/// Checks that every blob in the proof has the hash that the job or the claim names.
fn check_bytes(proof: &Proof, job: &JobSpec, row: &Claimed) -> Result<(), Rejected> {
    let fits = |bytes: &Option<Bytes>, named: Option<BlobId>| {
        bytes
            .as_ref()
            .is_none_or(|bytes| named == Some(BlobId::of(bytes)))
    };
    if !fits(&proof.program, Some(job.program_of(row.task))) {
        return Err(Rejected::Bytes("the program"));
    }
    if !fits(&proof.input, row.input) {
        return Err(Rejected::Bytes("the input"));
    }
    if !fits(&proof.list, (job.files.len > 0).then_some(job.files.id)) {
        return Err(Rejected::Bytes("the list of files"));
    }
    let tree = tree_of(proof)?;
    let named = tree.files().iter().map(|file| file.content.id);
    if !proof.files.is_empty() && !named.eq(proof.files.iter().map(|bytes| BlobId::of(bytes))) {
        return Err(Rejected::Bytes("a file"));
    }
    Ok(())
}

fn tree_of(proof: &Proof) -> Result<Tree, Rejected> {
    let Some(list) = &proof.list else {
        return Ok(Tree::default());
    };
    let text = str::from_utf8(list).map_err(|_| Rejected::Bytes("the list of files"))?;
    Tree::from_text(text).map_err(|_| Rejected::Bytes("the list of files"))
}

fn left_out(proof: &Proof, job: &JobSpec, input: &TaskInput) -> Vec<&'static str> {
    let has_files = job.files.len > 0;
    let missing = [
        ("the program", proof.program.is_none()),
        (
            "the task's input",
            matches!(input, TaskInput::Blob(..)) && proof.input.is_none(),
        ),
        (
            "the list of the job's files",
            has_files && proof.list.is_none(),
        ),
        ("the job's files", has_files && proof.files.is_empty()),
    ];
    missing
        .into_iter()
        .filter(|(_, is_missing)| *is_missing)
        .map(|(what, _)| what)
        .collect()
}

/// Runs the task of a proof, and decides who is right. `with` has the contents of files that the
/// proof leaves out. Blocks for as long as the task takes.
pub fn verify(evidence: &Evidence, with: Vec<Vec<u8>>, settings: Sandbox) -> Verdict {
    let Evidence {
        terms,
        proof,
        input,
        ..
    } = evidence;
    let stdin = match input {
        TaskInput::Inline(bytes) => Some(bytes),
        _ => proof.input.as_ref(),
    };
    let included = proof
        .program
        .iter()
        .chain(stdin)
        .chain(&proof.list)
        .chain(&proof.files);
    let supplied = included.map(|bytes| bytes.to_vec()).chain(with);
    match replay::run(terms, evidence.task, input.id(), supplied, settings) {
        Ok(ran) if ran.outcome == evidence.claimed => Verdict::Right,
        Ok(ran) => Verdict::Fraud {
            outcome: ran.outcome,
            requester_agrees: ran.outcome == evidence.outcome,
        },
        Err(error) => Verdict::Undecided(error.to_string()),
    }
}

#[cfg(test)]
#[path = "evidence_tests.rs"]
mod tests;
