//! Fraud proofs: files with which anybody can replay a refuted claim, without a daemon and without
//! trusting the author. specs/protocol/proofs.md.
//!
//! A proof contains the job, the worker's sealed claim, the requester's sealed void, and the bytes
//! on which the task ran. Hashes and two signatures tie these parts together, so a changed byte is
//! found before anything runs. The proof's own statements decide nothing: the verdict comes from
//! running the task again. A [`task_receipt`] does the same for a result that nobody disputes.

pub(crate) mod claims;
mod evidence;
mod replay;
mod store;
pub mod task_receipt;

pub use claims::Claims;
pub(crate) use evidence::Parts;
pub use evidence::{Evidence, PROOF_BYTES_MAX, READ_BYTES_MAX, Rejected, Verdict, read, verify};
pub use replay::ReplayError;
pub use store::{ProofStore, name_of};
