//! This device as a custodian: whom it serves, what they have handed over, and what that has cost.
//! specs/protocol/custody.md.

use super::{
    Jobs,
    account::Account,
    blobs::GuestBlobs,
    consents::{Allowance, Consents},
    entries,
    steps::{self, Running},
};
use parking_lot::Mutex;
use pocketmesh_api::{Answer, Code, Failure, JobSummary, Local, StopJob, custody::End, job};
use pocketmesh_host::{Context, answers::on_disk};
use pocketmesh_io::{
    OnDamage, StateFile,
    atomic_file::{self, Access},
};
use pocketmesh_types::{Hash, JobId, PeerId};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::watch, time::sleep};

/// How often the cost and the size of guests' jobs are looked at. *Guess*.
const REVIEW_EVERY: Duration = Duration::from_secs(5);

/// The jobs that one device has handed over, by their tickets.
pub type Tickets = BTreeMap<Hash, JobId>;
/// By the device of their consent.
pub type Accounts = BTreeMap<PeerId, Account>;

pub struct Custodian {
    pub context: Context,
    /// The handlers of the daemon's own API.
    pub daemon: Local,
    pub jobs: Arc<dyn Jobs>,
    pub blobs: GuestBlobs,
    pub running: Mutex<BTreeMap<JobId, Running>>,
    /// Held from the look at a ticket or an account until the change is on disk.
    pub turn: tokio::sync::Mutex<()>,
    consents: watch::Receiver<Consents>,
}

/// An account that is up to date.
pub struct Statement {
    pub account: Account,
    /// What its jobs and steps take on disk.
    pub bytes: u64,
    running: Vec<JobId>,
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

    /// Keeps the guests within the owner's consents, and steps running, until the daemon stops.
    pub async fn supervise(self: &Arc<Self>) {
        if let Err(error) = steps::resume(self).await {
            tracing::warn!(%error, "failed to continue the detached steps");
        }
        let mut consents = self.consents.clone();
        loop {
            let allowances = consents.borrow_and_update().all();
            // The protocol reports a former member only once, and a crash may have come between.
            if let Err(error) = self.pause_missed_jobs().await {
                tracing::warn!(%error, "failed to look for the jobs of former members and guests");
            }
            tokio::select! {
                changed = consents.changed() => if changed.is_err() {
                    return self.running.lock().clear();
                },
                () = self.keep_reviewing(&allowances), if !allowances.is_empty() => {}
            }
        }
    }

    async fn keep_reviewing(&self, allowances: &[Allowance]) {
        loop {
            for &allowance in allowances {
                if let Err(error) = self.review(allowance).await {
                    tracing::debug!(%error, "failed to review the jobs of a guest");
                }
            }
            sleep(REVIEW_EVERY).await;
        }
    }

    /// Stops the jobs of an account whose results have outgrown its disk.
    async fn review(&self, allowance: Allowance) -> Answer<()> {
        let turn = self.turn.lock().await;
        let accounts = load(self.accounts()).await?;
        let account = accounts.get(&allowance.account);
        let open_steps = steps::of_account(self, allowance.account);
        let is_settled = account.is_none_or(|account| account.unsettled().next().is_none());
        if is_settled && open_steps.is_empty() {
            return Ok(());
        }
        let Statement { bytes, running, .. } = self.statement(allowance).await?;
        drop(turn);
        if bytes <= allowance.terms.disk {
            return Ok(());
        }
        for id in open_steps {
            let why = "their files have outgrown the disk that the custodian gives you";
            steps::end(self, id, End::Failed(why.into())).await?;
        }
        for job in running {
            tracing::info!(%job, bytes, "stopping the job of a guest that is beyond its disk");
            let how = StopJob::default();
            self.daemon.call(job::STOP_JOB, (job, how)).await?;
        }
        Ok(())
    }

    /// Brings an account up to date. The caller has the turn.
    pub async fn statement(&self, allowance: Allowance) -> Answer<Statement> {
        let mut accounts = load(self.accounts()).await?;
        let before = accounts.remove(&allowance.account).unwrap_or_default();
        let mut account = before.clone();
        let mut jobs = self.daemon.call(job::LIST_JOBS, ()).await?;
        jobs.retain(|job| account.has(&job.id));
        account.follow(|id| jobs.iter().any(|job| job.id == *id));
        let open = jobs.iter().filter(|job| !job.state.is_final());
        let running = Vec::from_iter(open.map(|job| job.id));
        for id in Vec::from_iter(account.unsettled().filter(|id| !running.contains(id))) {
            // Without a description, the job's budget stays reserved.
            if let Ok(detail) = self.daemon.call(job::DESCRIBE_JOB, id).await {
                account.settle(id, &detail.spending);
            }
        }
        account.renew(&allowance.terms);
        if account != before {
            let file = self.accounts();
            accounts.insert(allowance.account, account.clone());
            // Not on another thread, where it would outlast the turn of a caller that has gone.
            file.save(&accounts).map_err(Failure::internal)?;
        }
        let of_jobs: u64 = jobs.iter().filter_map(|job| job.disk).sum();
        Ok(Statement {
            account,
            bytes: of_jobs + steps::bytes_of(self, allowance.account).await?,
            running,
        })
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

    /// A pause loses nothing, and the owner can tell which of the jobs are a thief's.
    pub async fn pause_jobs_of(&self, peer: PeerId) {
        if let Err(error) = self.try_pause_jobs_of(peer).await {
            tracing::warn!(%error, %peer, "failed to pause the jobs of a former member or guest");
        }
    }

    /// Pauses the jobs of each device that is served no more, but only once: the owner may have
    /// resumed some.
    async fn pause_missed_jobs(&self) -> Answer<()> {
        let context = self.context.clone();
        let find = move || [entries::TICKETS, entries::PAUSED].map(|it| context.peers_of(it));
        let [peers, paused] = on_disk(find).await?;
        for peer in peers.into_iter().filter(|peer| !paused.contains(peer)) {
            match self.admit(peer).await {
                Err(refusal) if refusal.code == Code::Forbidden => self.pause_jobs_of(peer).await,
                Err(error) => return Err(error),
                Ok(_) => {}
            }
        }
        Ok(())
    }

    async fn try_pause_jobs_of(&self, peer: PeerId) -> Answer<()> {
        for steps in steps::of_peer(self, peer).await? {
            let why = "the custodian has stopped taking the jobs of this device";
            steps::end(self, steps.id, End::Failed(why.into())).await?;
        }
        let mut jobs = self.jobs_of(peer).await?;
        jobs.retain(|job| !job.state.is_final() && !job.ending);
        let mut has_failed = false;
        for &JobSummary { id, .. } in &jobs {
            match self.daemon.call(job::PAUSE_JOB, id).await {
                Ok(_) => tracing::info!(job = %id, %peer, "paused a job that was handed over"),
                Err(error) => {
                    tracing::warn!(%error, job = %id, %peer, "failed to pause a job");
                    has_failed = true;
                }
            }
        }
        // Without the mark, the next start tries again.
        if has_failed || jobs.is_empty() {
            return Ok(());
        }
        self.set_paused(peer, true).await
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
