//! How long a job takes, and on whose devices.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The time that a job takes, estimated from its own first tasks: specs/protocol/jobs.md §12.
///
/// Every core counts as equally fast, and all times are for the whole job, not for what is left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Estimate {
    /// The processor time of one task, in microseconds; at least 1.
    pub task_us: u64,
    /// The number of runs on this device that were measured. With 0, `task_us` follows from the
    /// pace of other devices.
    pub runs: u32,
    /// Milliseconds on this device alone, even if it takes no part.
    pub here_ms: u64,
    /// Milliseconds on this device and those of its fleet that work for the job. Absent if none of
    /// them does, or if trusted devices work too.
    pub fleet_ms: Option<u64>,
    /// Milliseconds on all devices that work for the job. Absent if only the fleet does.
    pub mesh_ms: Option<u64>,
    /// The processor time of paid workers, in milliseconds, with their checks of each other.
    pub strangers_ms: u64,
}
