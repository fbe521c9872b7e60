//! How a job is placed and checked. Its requester and its workers derive this from the job alike.

use pocketmesh_types::JobSpec;

/// The decisions in which kinds of jobs differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Strategy {
    /// Whether workers may be hired at a price. If not, only the fleet and lenders work.
    pub buys_work: bool,
    /// Whether a device runs the tasks only with its owner's consent.
    pub needs_consent: bool,
    /// Whether tasks wait in one queue for a free core. If not, each lease gets them by its quota.
    pub uses_queue: bool,
    /// Whether a task needs what is installed on a device. A refusal then holds only for a while.
    pub depends_on_device: bool,
    /// Whether a task may run twice, with the same outcome. Only then can it be hedged or refuted.
    pub is_repeatable: bool,
    /// Whether fuel measures the work of a task.
    pub burns_fuel: bool,
    /// Whether a worker may end a long run to give its slot to another requester.
    pub is_preemptible: bool,
    /// Whether a failed task gets further attempts, since its device may be at fault.
    pub retries_failures: bool,
    /// Whether tasks save checkpoints, and go on while their requester is away or restarts.
    pub is_resumable: bool,
    /// Whether a stop asks the running tasks to end, and waits for their results.
    pub stops_gracefully: bool,
}

impl Strategy {
    /// For programs in the sandbox.
    pub const SANDBOXED: Self = Self {
        buys_work: true,
        needs_consent: false,
        uses_queue: false,
        depends_on_device: false,
        is_repeatable: true,
        burns_fuel: true,
        is_preemptible: true,
        retries_failures: false,
        is_resumable: false,
        stops_gracefully: false,
    };

    /// For commands, which may take days and have side effects. specs/protocol/native.md.
    pub const NATIVE: Self = Self {
        buys_work: false,
        needs_consent: true,
        uses_queue: true,
        depends_on_device: true,
        is_repeatable: false,
        burns_fuel: false,
        is_preemptible: false,
        retries_failures: true,
        is_resumable: true,
        stops_gracefully: true,
    };

    /// The strategy of a job.
    pub fn of(job: &JobSpec) -> Self {
        if job.is_native() {
            Self::NATIVE
        } else {
            Self::SANDBOXED
        }
    }
}
