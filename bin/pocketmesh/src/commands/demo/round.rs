//! What one round of the demo has produced, and what its proofs have shown.

use super::timeline::Timeline;
use pocketmesh_api::JobDetail;
use pocketmesh_types::PeerId;
use std::time::Duration;

/// A proof of fraud, replayed in this process.
pub struct Replay {
    /// The worker that it accuses.
    pub worker: PeerId,
    pub holds: bool,
}

/// One run of the job.
pub struct Round {
    pub detail: JobDetail,
    /// From the submission to the end.
    pub took: Duration,
    pub timeline: Timeline,
    pub pixels: Vec<u16>,
}
