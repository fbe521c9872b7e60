//! Counts the data that each of our own jobs sends to its workers, and gets from them.

use super::{builtins, trees};
use hashlink::LruCache;
use parking_lot::Mutex;
use pocketmesh_blobs::{Store, Uplink};
use pocketmesh_io::{Activity, spawn_blocking};
use pocketmesh_protocol::compute::jobs::Jobs;
use pocketmesh_types::{JobId, JobSpec, LeaseId, Output, TaskInput};
use pocketmesh_wire::{Message, envelope, message::NativeLease};
use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

/// The latest jobs are remembered: more than can run at once.
const JOBS_MAX: usize = 1024;
/// A smaller upload is not worth a word to the owner.
const NOTABLE_BYTES: u64 = 1 << 20;

/// The data of one job since the daemon's start.
#[derive(Debug, Default)]
pub struct JobFlows {
    /// The programs, and the files that all tasks need.
    pub files: Flow,
    pub inputs: Activity,
    pub outputs: Flow,
}

impl JobFlows {
    /// The bytes of the programs and files that were sent, if they are notable.
    pub fn uploaded(&self) -> Option<u64> {
        Some(self.files.activity.bytes()).filter(|&bytes| bytes >= NOTABLE_BYTES)
    }
}

/// What has moved of some blobs, and their length. Clones share both.
#[derive(Debug, Clone, Default)]
pub struct Flow {
    pub activity: Activity,
    total: Arc<AtomicU64>,
}

impl Flow {
    pub fn total(&self) -> u64 {
        self.total.load(Relaxed)
    }

    /// So many more bytes are to move.
    pub fn grow(&self, bytes: u64) {
        self.total.fetch_add(bytes, Relaxed);
    }

    fn watch(&self, uplink: &Uplink, blob: Output) {
        self.grow(blob.len);
        uplink.watch(blob.id, &self.activity);
    }
}

/// The flows of the jobs that have hired a worker.
pub struct Flows {
    store: Store,
    uplink: Uplink,
    jobs: Mutex<LruCache<JobId, Arc<JobFlows>>>,
}

impl Flows {
    pub fn new(store: Store, uplink: Uplink) -> Self {
        Self {
            store,
            uplink,
            jobs: Mutex::new(LruCache::new(JOBS_MAX)),
        }
    }

    pub fn of(&self, job: &JobId) -> Option<Arc<JobFlows>> {
        self.jobs.lock().get(job).cloned()
    }

    /// Watches the blobs that a message names to a worker.
    pub fn on_sent(&self, message: &Message, jobs: &Jobs) {
        match message {
            Message::Lease(lease) | Message::NativeLease(NativeLease(lease)) => {
                if let Some(job) = jobs.of_lease(&LeaseId(envelope::id(message)))
                    && self.of(&job.id()).is_none()
                {
                    self.begin(job.id(), &lease.job);
                }
            }
            Message::Assign(assign) => {
                let Some(flows) = jobs
                    .of_lease(&assign.lease)
                    .and_then(|job| self.of(&job.id()))
                else {
                    return;
                };
                for assigned in &assign.tasks {
                    if let TaskInput::Blob(id, _) = assigned.input {
                        self.uplink.watch(id, &flows.inputs);
                    }
                }
            }
            _ => {}
        }
    }

    fn begin(&self, id: JobId, job: &JobSpec) {
        let flows = Arc::<JobFlows>::default();
        self.jobs.lock().insert(id, Arc::clone(&flows));
        for program in job
            .programs()
            .filter(|&program| builtins::find(program).is_none())
        {
            flows.files.watch(&self.uplink, program);
        }
        let list = job.files;
        if list.len > 0 {
            let store = self.store.clone();
            let uplink = self.uplink.clone();
            spawn_blocking(move || {
                // If the list cannot be read, nobody can be sent its files.
                for file in trees::read(&store, list).unwrap_or_default().files() {
                    flows.files.watch(&uplink, file.content);
                }
            });
        }
    }
}
