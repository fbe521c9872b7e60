//! This device as a custodian: whom it serves, what they have handed over, and what that has cost.
//! specs/protocol/custody.md.

use super::{
    Jobs,
    account::Accounts,
    blobs::GuestBlobs,
    consents::{Allowance, Consents},
    entries,
    record::Running,
};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, JobSummary, Local, job};
use pocketmesh_host::{Context, answers::on_disk};
use pocketmesh_io::{
    OnDamage, StateFile,
    atomic_file::{self, Access},
};
use pocketmesh_types::{Hash, JobId, PeerId};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;

/// The jobs that one device has handed over, by their tickets.
pub type Tickets = BTreeMap<Hash, JobId>;

pub struct Custodian {
    pub context: Context,
    /// The handlers of the daemon's own API.
    pub daemon: Local,
    pub jobs: Arc<dyn Jobs>,
    pub blobs: GuestBlobs,
    pub running: Mutex<BTreeMap<JobId, Running>>,
    /// Held from the look at a ticket or an account until the change is on disk.
    pub turn: tokio::sync::Mutex<()>,
    pub consents: watch::Receiver<Consents>,
}

impl Custodian {
    pub fn new(
        context: Context,
        daemon: Local,
        jobs: Arc<dyn Jobs>,
        consents: watch::Receiver<Consents>,
    ) -> Self {
        Self {
            context,
            daemon,
            jobs,
            blobs: GuestBlobs::default(),
            running: Mutex::default(),
            turn: ().into(),
            consents,
        }
    }

    /// The limits for a device, which a member does not have. Fails if it is not served.
    ///
    /// An expired list of the fleet counts, and so do expired terms: results stay available.
    pub async fn admit(&self, peer: PeerId) -> Answer<Option<Allowance>> {
        let me = self.context.me();
        let event_loop = &self.context.event_loop;
        let is_listed = event_loop.ask(move |view| view.peer.fleet().is_listed(&peer));
        if peer == me || is_listed.await? {
            return Ok(None);
        }
        let allowance = self.consents.borrow().allowance(me, peer);
        let message = "the custodian takes no jobs of this device: ask its owner";
        let allowance = allowance.ok_or_else(|| Failure::new(Code::Forbidden, message))?;
        Ok(Some(allowance))
    }

    pub fn accounts(&self) -> StateFile<Accounts> {
        let path = self.context.path(entries::ACCOUNTS);
        let remedy = entries::ACCOUNTS.checks[0].remedy;
        StateFile::new(path, OnDamage::Refuse { remedy })
    }

    pub fn tickets(&self, peer: PeerId) -> StateFile<Tickets> {
        let path = self.context.path_for(entries::TICKETS, peer);
        // Without its ticket, a job that is handed over again would run and be paid twice.
        let remedy = "remove it at the custodian, where `pocketmesh job list` still shows the jobs";
        StateFile::new(path, OnDamage::Refuse { remedy })
    }

    /// The jobs that a device has handed over.
    pub async fn jobs_of(&self, peer: PeerId) -> Answer<Vec<JobSummary>> {
        // A job that is just being taken is listed too.
        let _turn = self.turn.lock().await;
        let tickets = load(self.tickets(peer)).await?;
        let mut jobs = self.daemon.call(job::LIST_JOBS, ()).await?;
        jobs.retain(|job| tickets.values().any(|own| *own == job.id));
        Ok(jobs)
    }

    /// Notes on disk whether the jobs of a device were paused after its last request.
    pub async fn set_paused(&self, peer: PeerId, is_paused: bool) -> Answer<()> {
        let mark = self.context.path_for(entries::PAUSED, peer);
        let set = move || {
            if is_paused {
                atomic_file::replace(&mark, b"", Access::Owner)
            } else {
                atomic_file::remove(&mark)
            }
        };
        on_disk(set).await?.map_err(Failure::internal)
    }
}

pub async fn load<T>(file: StateFile<T>) -> Answer<T>
where
    T: Serialize + DeserializeOwned + Default + Send + 'static,
{
    let loaded = on_disk(move || file.load()).await?;
    loaded.map_err(Failure::internal)
}
