//! Why a single task has no outcome.

use crate::sandbox::StartError;
use pocketmesh_api::Refusal;
use pocketmesh_sandbox::Failure;
use pocketmesh_types::ProfileId;

/// Why there is no outcome.
#[derive(Debug, thiserror::Error)]
pub enum LocalError {
    /// A daemon would refuse this as a job, too.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Sandbox(#[from] StartError),
    /// The task ended without an outcome, so no peer could claim one.
    #[error("no outcome: {0}")]
    NoOutcome(#[from] Failure),
    /// The same after its program has begun.
    #[error("no outcome: {failure}")]
    Unfinished {
        failure: Failure,
        /// The end of what it had written there.
        stderr: Vec<u8>,
    },
    #[error("the task needs another execution profile than this version's, {0}")]
    OtherProfile(ProfileId),
    #[error("the sandbox stopped")]
    Gone,
}
