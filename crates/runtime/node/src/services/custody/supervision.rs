//! Keeps guests within the owner's consents, and pauses the jobs of former members and guests.

use super::{
    account::Account,
    consents::Allowance,
    custodian::{Custodian, load},
    entries, steps,
};
use pocketmesh_api::{Answer, Code, Failure, JobSummary, StopJob, custody::End, job};
use pocketmesh_host::answers::on_disk;
use pocketmesh_types::{JobId, PeerId};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// How often the cost and the size of guests' jobs are looked at. *Guess*.
const REVIEW_EVERY: Duration = Duration::from_secs(5);

/// An account that is up to date.
pub struct Statement {
    pub account: Account,
    /// What its jobs and steps take on disk.
    pub bytes: u64,
    running: Vec<JobId>,
}

impl Custodian {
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
}
