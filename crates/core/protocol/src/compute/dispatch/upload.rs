//! How long the data of a job has been on its way to the workers. specs/protocol/leases.md §2.

use core::time::Duration;
use pocketmesh_types::{Instant, JobSpec};

/// The slowest upload that extends deadlines to its end: eight copies on a line of 256 kbit/s. A
/// worker cannot extend them further by fetching forever.
const BYTES_PER_SECOND_MIN: u64 = 4 << 10;
/// A longer time between two observations was a pause, and does not count.
const STEP_MAX: Duration = Duration::from_secs(1);

/// The clock of a job's upload. All workers share it, because they wait for one uplink, and pass
/// files on to each other.
#[derive(Debug)]
pub struct Upload {
    moved: Instant,
    files_moved: Instant,
    time: Duration,
    time_max: Duration,
    are_files_spreading: bool,
}

impl Upload {
    /// The upload of a job whose inputs have `input_bytes` in total.
    pub fn new(spec: &JobSpec, input_bytes: u64) -> Self {
        // The memory limit bounds the files.
        let files = if spec.files.len > 0 {
            spec.limits.memory
        } else {
            0
        };
        let bytes = spec
            .programs_len()
            .saturating_add(files)
            .saturating_add(input_bytes);
        Self {
            moved: Instant::default(),
            files_moved: Instant::default(),
            time: Duration::ZERO,
            are_files_spreading: false,
            time_max: Duration::from_secs(bytes / BYTES_PER_SECOND_MIN),
        }
    }

    /// Data is moving between this device and a worker.
    pub fn on_moving(&mut self, now: Instant) {
        if self.time < self.time_max {
            self.time += now.since(self.moved).min(STEP_MAX);
            self.moved = now;
        }
    }

    /// The first copy of the job's files is still on its way.
    pub fn on_files_moving(&mut self, now: Instant) {
        self.files_moved = now;
    }

    /// When it last was.
    pub fn files_moved(&self) -> Instant {
        self.files_moved
    }

    /// Notes whether a worker has the job's files, so that the others may fetch them there.
    pub fn set_files_spreading(&mut self, are_spreading: bool) {
        self.are_files_spreading = are_spreading;
    }

    /// Whether files may be moving where this device cannot see them.
    pub fn are_files_spreading(&self) -> bool {
        self.are_files_spreading
    }

    /// When data last moved.
    pub fn moved(&self) -> Instant {
        self.moved
    }

    /// For how long data has moved, in total.
    pub fn time(&self) -> Duration {
        self.time
    }
}
