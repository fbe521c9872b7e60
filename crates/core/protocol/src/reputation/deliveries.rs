//! How fast each worker delivered its last job with the same program and files.
//! specs/protocol/jobs.md §4.
//!
//! A worker that has delivered holds the files, and its executor is probably warm. No message says
//! so: a worker could lie about it, to attract tasks.

use alloc::collections::VecDeque;
use core::time::Duration;
use pocketmesh_types::{BlobId, Fuel, JobSpec, Output, PeerId};

/// The measurements that are kept. The oldest is forgotten first.
const DELIVERIES_MAX: usize = 1024;

/// What jobs have in common for which a worker stays warm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Workload {
    program: BlobId,
    files: Output,
}

impl Workload {
    /// The program and the files of a job.
    pub fn of(job: &JobSpec) -> Self {
        Self {
            program: job.program,
            files: job.files,
        }
    }

    /// Whether a new worker would have to fetch files.
    pub fn has_files(&self) -> bool {
        !self.files.is_empty()
    }
}

/// The requester's measurements, of jobs with files only.
#[derive(Debug, Default)]
pub struct Deliveries(VecDeque<Delivery>);

#[derive(Debug)]
struct Delivery {
    worker: PeerId,
    workload: Workload,
    /// Picoseconds for each unit of fuel, so that long and short tasks compare.
    picos: u128,
}

impl Delivery {
    fn is_of(&self, worker: PeerId, job: &JobSpec) -> bool {
        self.worker == worker && self.workload == Workload::of(job)
    }
}

impl Deliveries {
    /// A worker has served a job to its end. The average task burned `fuel`, and `took` this long
    /// from assignment to result.
    pub fn record(&mut self, worker: PeerId, job: &JobSpec, took: Duration, fuel: Fuel) {
        if job.files.is_empty() {
            return;
        }
        self.forget(worker, job);
        let picos = took.as_nanos() * 1000 / u128::from(fuel.0.max(1));
        self.0.push_front(Delivery {
            worker,
            workload: Workload::of(job),
            picos,
        });
        self.0.truncate(DELIVERIES_MAX);
    }

    /// Makes a worker count as unknown.
    pub fn forget(&mut self, worker: PeerId, job: &JobSpec) {
        self.0.retain(|delivery| !delivery.is_of(worker, job));
    }

    /// A key that sorts the fastest worker first, and unknown ones last.
    pub fn rank(&self, worker: PeerId, job: &JobSpec) -> u128 {
        let known = self.0.iter().find(|delivery| delivery.is_of(worker, job));
        known.map_or(u128::MAX, |delivery| delivery.picos)
    }
}
