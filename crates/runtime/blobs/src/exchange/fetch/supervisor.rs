//! Runs the workers of one fetch: starts them, retries providers that failed, and detects when the
//! fetch is complete or cannot succeed.

use super::{
    Connect, Fault, FetchError, Job, Providers,
    provider::{Provider, Stage},
    worker::{self, End},
};
use crate::{Store, exchange::line::PROGRESS_BYTES, store::PutError, tree};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};
use tracing::Instrument;

/// Providers that are used at the same time, besides those to which the source refers us.
const WORKERS_MAX: usize = 16;
/// Providers that a fetch remembers.
const PROVIDERS_MAX: usize = 64;
/// After success, the time that the other workers get to return their streams.
const RETURN_TIMEOUT: Duration = Duration::from_millis(20);

/// Supervises the workers of one fetch.
pub struct Supervisor<C: Connect> {
    job: Arc<Job>,
    connect: C,
    running: JoinSet<(PeerId, End)>,
    providers: BTreeMap<PeerId, Provider>,
    /// The order of those that wait for a free place.
    waiting: VecDeque<PeerId>,
    more: Option<mpsc::Receiver<PeerId>>,
    faults: BTreeMap<PeerId, Fault>,
    /// How many workers may run. One per part at first; one more whenever no data has arrived for a
    /// while.
    workers_max: usize,
    /// When the providers last made progress, and the bytes that they have sent since.
    progress_at: Instant,
    moved: u64,
    /// When a provider was last found absent.
    absent_at: Instant,
}

impl<C: Connect> Supervisor<C> {
    pub fn new(
        job: Arc<Job>,
        connect: C,
        providers: Providers,
        faults: BTreeMap<PeerId, Fault>,
    ) -> Self {
        let parts = job.subject.len.map_or(1, tree::parts_of) as usize;
        let mut supervisor = Self {
            job,
            connect,
            running: JoinSet::new(),
            providers: BTreeMap::new(),
            waiting: VecDeque::new(),
            more: providers.more,
            faults,
            workers_max: parts.min(WORKERS_MAX),
            progress_at: Instant::now(),
            moved: 0,
            absent_at: Instant::now(),
        };
        for peer in providers.known {
            supervisor.add(peer);
        }
        supervisor
    }

    /// Runs until every part is stored, and returns the faults of the providers. No worker is left
    /// running afterwards, not even after an error.
    pub async fn run(mut self, store: &Store) -> Result<BTreeMap<PeerId, Fault>, FetchError> {
        let outcome = self.work(store).await;
        if outcome.is_ok() {
            let _ = timeout(RETURN_TIMEOUT, async {
                while self.running.join_next().await.is_some() {}
            })
            .await;
        }
        self.running.shutdown().await;
        outcome.map(|()| self.faults)
    }

    async fn work(&mut self, store: &Store) -> Result<(), FetchError> {
        while !self.job.picker().is_done() {
            self.start_waiting();
            self.start_takers();
            if self.has_no_provider_left() {
                return Err(self.not_here());
            }
            let wake_at = self.wake_at();
            let expects_more = self.more.is_some();
            tokio::select! {
                Some(ended) = self.running.join_next(), if !self.running.is_empty() => match ended {
                    Ok((peer, end)) => self.on_end(peer, end, store)?,
                    Err(error) => return Err(PutError::from(std::io::Error::other(error)).into()),
                },
                found = next(&mut self.more), if expects_more => match found {
                    Some(peer) => self.add(peer),
                    None => self.more = None,
                },
                () = self.job.referred.notified() => {}
                () = sleep_until(wake_at) => self.on_tick(),
            }
            if self.has_stalled() && !self.job.picker().is_done() {
                return Err(self.not_here());
            }
        }
        Ok(())
    }

    fn add(&mut self, peer: PeerId) {
        let is_new = !self.providers.contains_key(&peer) && !self.has_lied(peer);
        if is_new && self.providers.len() < PROVIDERS_MAX {
            self.providers.insert(peer, Provider::default());
            self.waiting.push_back(peer);
        }
    }

    fn has_lied(&self, peer: PeerId) -> bool {
        self.faults.get(&peer).is_some_and(Fault::is_lie)
    }

    fn start_waiting(&mut self) {
        while self.running.len() < self.workers_max
            && let Some(peer) = self.waiting.pop_front()
        {
            self.start(peer);
        }
    }

    /// Nobody else may have the parts of a taker, so it does not wait for a place.
    fn start_takers(&mut self) {
        let takers = self.job.picker().share().map(|share| share.takers());
        for peer in takers.unwrap_or_default() {
            self.add(peer);
            let is_honest = !self.has_lied(peer);
            match self.providers.get(&peer).filter(|_| is_honest) {
                Some(provider) if matches!(provider.stage, Stage::Waiting | Stage::Dropped) => {
                    self.waiting.retain(|&other| other != peer);
                    self.start(peer);
                }
                Some(_) => {}
                None => self.stop_relying_on(peer),
            }
        }
    }

    fn stop_relying_on(&self, peer: PeerId) {
        if let Some(share) = self.job.picker().share() {
            share.on_failed(peer);
        }
        self.job.wake.notify_waiters();
    }

    fn start(&mut self, peer: PeerId) {
        tracing::debug!(peer = %peer.short(), "asking a provider");
        let line = self.connect.line(peer);
        let provider = self.providers.entry(peer).or_default();
        provider.start(line.clone(), self.job.target.held_bytes());
        let worker = worker::run(Arc::clone(&self.job), self.connect.clone(), peer, line);
        self.running
            .spawn(async move { (peer, worker.await) }.in_current_span());
    }

    fn on_end(&mut self, peer: PeerId, end: End, store: &Store) -> Result<(), FetchError> {
        match end {
            End::Done => {}
            // Another fetch of the same blob finished first.
            End::Store(PutError::Removed(id)) if store.contains(id) => self.job.picker().clear(),
            End::Store(error) => return Err(error.into()),
            End::Failed(fault) => self.on_failed(peer, fault),
        }
        Ok(())
    }

    fn on_failed(&mut self, peer: PeerId, fault: Fault) {
        let blob = self.job.subject.id;
        if fault.is_lie() {
            tracing::warn!(%peer, %blob, %fault, "a peer sent wrong data for a blob");
        }
        let options = self.job.options;
        self.count_progress();
        let provider = self.providers.entry(peer).or_default();
        provider.on_failed(&fault, self.job.target.held_bytes(), &options);
        let will_retry = provider.is_awaited();
        tracing::debug!(peer = %peer.short(), will_retry, "a provider {fault}");
        // A peer that had nothing may have become a taker since.
        let is_hopeless = !matches!(fault, Fault::NotHere)
            && (provider.stage == Stage::Dropped || provider.failing_for() >= options.reach);
        if provider.is_awaited() && matches!(fault, Fault::Unreachable(_)) {
            self.on_absent(peer);
        }
        if is_hopeless {
            self.stop_relying_on(peer);
        }
        self.faults.insert(peer, fault);
    }

    fn on_absent(&mut self, peer: PeerId) {
        // The wait for its return has a limit of its own.
        self.absent_at = Instant::now();
        if self
            .job
            .picker()
            .share()
            .is_some_and(|share| share.excuses_others(peer))
        {
            let others = self
                .providers
                .iter_mut()
                .filter(|(other, _)| **other != peer);
            others.for_each(|(_, other)| other.excuse());
        }
    }

    fn on_tick(&mut self) {
        let now = Instant::now();
        for (&peer, provider) in &mut self.providers {
            if provider.due().is_some_and(|at| at <= now) {
                provider.stage = Stage::Waiting;
                self.waiting.push_back(peer);
            }
        }
        self.count_progress();
        if self.workers_max < WORKERS_MAX && self.progress_at.elapsed() >= self.job.options.overdue
        {
            self.workers_max += 1;
        }
    }

    fn wake_at(&self) -> Instant {
        let next_check = Instant::now() + self.job.options.overdue.max(Duration::from_millis(1));
        self.providers
            .values()
            .filter_map(Provider::due)
            .fold(next_check, Ord::min)
    }

    /// Whether no provider is left: none is running or waiting, no more will be found, and the
    /// pending retries are only for providers that have nothing.
    fn has_no_provider_left(&self) -> bool {
        self.running.is_empty()
            && self.waiting.is_empty()
            && self.more.is_none()
            && self.providers.iter().all(|(peer, provider)| {
                !provider.is_awaited() || matches!(self.faults.get(peer), Some(Fault::NotHere))
            })
    }

    fn count_progress(&mut self) {
        self.moved += self
            .providers
            .values_mut()
            .map(Provider::take_moved)
            .sum::<u64>();
        if self.moved >= PROGRESS_BYTES {
            self.moved = 0;
            self.progress_at = Instant::now();
        }
    }

    /// Whether no provider has made progress for too long.
    fn has_stalled(&mut self) -> bool {
        self.count_progress();
        self.progress_at.max(self.absent_at).elapsed() >= self.job.options.give_up
    }

    fn not_here(&mut self) -> FetchError {
        FetchError::NotHere {
            id: self.job.subject.id,
            faults: std::mem::take(&mut self.faults),
        }
    }
}

async fn next(more: &mut Option<mpsc::Receiver<PeerId>>) -> Option<PeerId> {
    match more {
        Some(more) => more.recv().await,
        None => None,
    }
}
