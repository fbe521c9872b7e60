//! Joins the folders that native jobs send with the network and the store.
//! specs/protocol/sent.md.

use super::parts::InputReader;
use crate::{blobs::Exchange, compute::namer::Namer};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use pocketmesh_api::submit::INDEXED_TASKS_MAX;
use pocketmesh_blobs::{Store, Uplink};
use pocketmesh_host::admission::Admitted;
use pocketmesh_io::spawn;
use pocketmesh_local::outlast;
use pocketmesh_native::sent::{self, Connection, Folders, Leases, PROTOCOL, Peers};
use pocketmesh_protocol::{Peer, compute::job::view::JobView};
use pocketmesh_types::{
    BlobId, JobId, JobSpec, PeerId,
    limits::NATIVE_ROWS_BYTES_MAX,
    placeholder::{Row, differs_by_task, with_index, with_names},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufRead, BufReader},
    sync::{Arc, Weak},
};
use tokio::{runtime, sync::Semaphore};

/// The streams that are served at once to the workers of our jobs, and to all other peers. One
/// transfer takes four.
const SERVED_MAX: usize = 128;
const SERVED_TO_OTHERS_MAX: usize = 64;

/// Opens and serves the streams of sent folders.
#[derive(Clone)]
pub struct FolderStreams {
    exchange: Exchange,
    runtime: runtime::Handle,
    for_workers: Arc<Semaphore>,
    for_others: Arc<Semaphore>,
    /// What each open stream of a worker may be given.
    served: Arc<Mutex<Vec<Served>>>,
}

struct Served {
    worker: PeerId,
    leases: Weak<Leases>,
}

impl FolderStreams {
    /// Call this within the runtime.
    pub fn new(exchange: Exchange) -> Self {
        Self {
            exchange,
            runtime: runtime::Handle::current(),
            for_workers: Arc::new(Semaphore::new(SERVED_MAX)),
            for_others: Arc::new(Semaphore::new(SERVED_TO_OTHERS_MAX)),
            served: Arc::default(),
        }
    }

    /// Serves a stream in the background, or drops it if too many are open. The asker tries again.
    pub fn accept(&self, stream: Admitted, folders: Arc<Folders>, peer: &Peer) {
        let asker = stream.peer();
        let jobs = peer.jobs().engaged().filter(|job| has_lease(*job, asker));
        let sending = jobs.filter_map(|job| {
            let native = job
                .spec()
                .native
                .as_deref()
                .filter(|it| !it.sent.is_empty())?;
            Some((job.id(), native.clone()))
        });
        let leases = BTreeMap::from_iter(sending);
        let permits = if leases.is_empty() {
            &self.for_others
        } else {
            &self.for_workers
        };
        let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
            return;
        };
        let leases = Arc::new(Leases::new(leases));
        self.served.lock().push(Served {
            worker: asker,
            leases: Arc::downgrade(&leases),
        });
        spawn(async move {
            if let Err(error) = folders.serve(Box::new(stream), asker, leases).await {
                tracing::debug!(peer = %asker, %error, "a stream of sent files ended early");
            }
            drop(permit);
        });
    }

    /// Takes the jobs whose leases have ended from the open streams.
    pub fn follow_leases(&self, peer: &Peer) {
        self.served.lock().retain(|Served { worker, leases }| {
            let Some(leases) = leases.upgrade() else {
                return false;
            };
            let is_leased = |id: &JobId| {
                peer.jobs()
                    .get(id)
                    .is_some_and(|job| has_lease(job, *worker))
            };
            leases.lock().retain(|id, _| is_leased(id));
            true
        });
    }
}

impl Peers for FolderStreams {
    fn connect(&self, peer: PeerId) -> BoxFuture<'_, io::Result<Box<dyn Connection>>> {
        Box::pin(async move { Ok(Box::new(self.exchange.open(peer, PROTOCOL).await?) as _) })
    }

    fn uplink(&self) -> Uplink {
        self.exchange.uplink().clone()
    }

    fn runtime(&self) -> &runtime::Handle {
        &self.runtime
    }
}

fn has_lease(job: JobView<'_>, worker: PeerId) -> bool {
    job.live().any(|(_, lease)| lease.worker() == worker)
}

/// The lists of the files that these jobs send.
pub fn lists_of<'a>(jobs: impl Iterator<Item = JobView<'a>>) -> BTreeSet<BlobId> {
    let native = jobs.filter_map(|job| job.spec().native.as_deref());
    native.flat_map(sent::lists_of).collect()
}

/// What fills the paths of each task. None if all have the same paths. Blocks on the disk.
pub fn rows_of(store: &Store, job: &JobSpec) -> Result<Vec<Row>, String> {
    let mut rows = read_rows(store, job)?;
    if job.paths().any(|path| differs_by_task(path)) {
        if job.tasks > INDEXED_TASKS_MAX {
            return Err(format!(
                "at most {INDEXED_TASKS_MAX} tasks can have paths of their own: divide the job"
            ));
        }
        rows.resize(job.tasks as usize, Row::new());
        let indexed = (0..)
            .zip(rows)
            .map(|(task, row)| with_index(row, job.index_of(task)));
        rows = indexed.collect();
        if job.profile.has_input_names() {
            let namer = Namer::default();
            for (task, row) in (0..).zip(&mut rows) {
                let path = namer.path(store, job.files, task).map_err(text)?;
                *row = with_names(std::mem::take(row), &path);
            }
        }
    }
    Ok(rows)
}

fn read_rows(store: &Store, job: &JobSpec) -> Result<Vec<Row>, String> {
    if !(job.has_inputs() && job.has_rows()) {
        return Ok(Vec::new());
    }
    let (_, sources) =
        outlast(|| InputReader::new(store.clone()).open(job.inputs)).map_err(text)?;
    if sources.bytes() > NATIVE_ROWS_BYTES_MAX {
        let max = NATIVE_ROWS_BYTES_MAX >> 20;
        return Err(format!(
            "the rows take more than {max} MiB as JSON: divide the table"
        ));
    }
    let mut rows = Vec::new();
    for source in sources.blobs() {
        for line in BufReader::new(outlast(|| store.reader(source.id)).map_err(text)?).lines() {
            let row = serde_json::from_str(&line.map_err(text)?);
            rows.push(
                row.map_err(|error| format!("row {} is not valid: {error}", rows.len() + 1))?,
            );
        }
    }
    if rows.len() != job.tasks as usize {
        return Err(
            "a job with rows needs one task for each line: split by `raw_lines` of 1".into(),
        );
    }
    Ok(rows)
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
