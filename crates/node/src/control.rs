//! Answers the control API: most requests become a call into the event loop.

mod blobs;
mod config;
mod documents;
mod files;
mod fleet;
pub mod followed;
mod follower;
mod live;
pub mod loopback;
mod models;
mod programs;
mod provisional;
mod quote;
mod receipts;
mod records;
mod rerun;
mod rules;
mod server;
mod sources;
mod submit;
mod tasks;
mod why;

pub use live::LIVE_STREAMS_MAX;
pub use server::{ControlServer, ask};
pub use submit::DEFAULT_CEILING;

use crate::{
    compute::{pins, results::FilteredResults},
    driver::{Driver, Request},
    views::{detail, report::TaskLister, reputation, wallet, why::earning},
};
use futures::{FutureExt, StreamExt, stream};
use pocketmesh_api::{
    Answer, Blob, Bootstrap, CheckedPrograms, Chunk, Chunks, Code, Connected, Control, Failure,
    FileLists, JobCounts, JobDetail, JobPrograms, JobState, JobSummary, Offers, Peer, Provide,
    Quote, Report, Reputation, ResultScope, Rules, RunJob, SetMode, Start, Status, Storage,
    SubmitJob, Submitted, Trial, Updates, Wallet, Work,
};
use pocketmesh_blobs::{Durability, Store, store::GetError};
use pocketmesh_network::{Multiaddr, PeerInfo};
use pocketmesh_protocol::Command;
use pocketmesh_types::{BlobId, JobId, UnixTime, limits, outcome::Output, text::count};
use serde_json::Value;
use server::{PIECE_BYTES, put_failure, stopping};
use std::{
    io::{self, Read},
    time::Duration,
};

/// How long a request to stop a job waits until the job's end is on disk. After that, the answer
/// shows the job as still running.
const STOP_WITHIN: Duration = Duration::from_secs(2);

impl Control for ControlServer {
    async fn status(&self) -> Answer<Status> {
        let network = self.home().config().network.clone();
        let status = self
            .with_driver(move |driver| status_of(driver, network))
            .await?;
        let storage = self.storage().await?;
        Ok(Status { storage, ..status })
    }

    async fn rules(&self) -> Answer<Rules> {
        self.check_rules(None).await
    }

    async fn set_mode(&self, change: SetMode) -> Answer<Rules> {
        self.check_rules(Some(change)).await
    }

    async fn chain_view(&self, name: String) -> Answer<Option<Value>> {
        let Some(chain) = self.chain.clone() else {
            return Ok(None);
        };
        let view = tokio::task::spawn_blocking(move || chain.view(&name));
        view.await.map_err(Failure::internal)?
    }

    async fn chain_action(&self, action: Value) -> Answer<Value> {
        let chain = self.chain.clone().ok_or_else(Failure::no_chain)?;
        let done = tokio::task::spawn_blocking(move || chain.act(action));
        done.await.map_err(Failure::internal)?
    }

    async fn peers(&self) -> Answer<Vec<Peer>> {
        let peers = self.network.peers().await.map_err(|_| stopping())?;
        Ok(peers.into_iter().map(peer_of).collect())
    }

    async fn connect(&self, address: String) -> Answer<Connected> {
        let address = parse(&address)?;
        self.go_online().await?;
        let peer = self.network.dial(address).await;
        peer.map(|peer| Connected { peer })
            .map_err(|error| Failure::new(Code::Unreachable, error.to_string()))
    }

    async fn put_blob(&self, mut bytes: Chunks) -> Answer<Blob> {
        self.require_room().await?;
        let mut writer = self
            .store
            .writer(limits::BLOB_BYTES_MAX)
            .map_err(|error| put_failure(&error))?;
        let mut next = bytes.next().await;
        while let Some(chunk) = next {
            let chunk = chunk.map_err(|error| {
                Failure::new(Code::Invalid, format!("the upload ended early: {error}"))
            })?;
            let writing = tokio::task::spawn_blocking(move || {
                writer.write(&chunk)?;
                writer.sync_ahead()?;
                Ok(writer)
            });
            // The next chunk is read while this one is written.
            (writer, next) = tokio::try_join!(
                async {
                    let written = writing.await.map_err(Failure::internal)?;
                    written.map_err(|error| put_failure(&error))
                },
                bytes.next().map(Ok),
            )?;
        }
        let finished = tokio::task::spawn_blocking(move || {
            let len = writer.len();
            writer
                .finish(Durability::Durable)
                .map(|id| Blob { id, len })
        });
        finished
            .await
            .map_err(Failure::internal)?
            .map_err(|error| put_failure(&error))
    }

    async fn get_blob(&self, id: BlobId) -> Answer<Chunks> {
        blob_chunks(&self.store, id).map_err(|error| match error {
            GetError::Missing(_) => Failure::new(Code::NotFound, format!("no blob {id} here")),
            error => Failure::internal(error),
        })
    }

    async fn check_programs(&self, programs: JobPrograms) -> Answer<CheckedPrograms> {
        programs::check(self, &programs).await
    }

    async fn compile_programs(&self, programs: JobPrograms) -> Answer<()> {
        programs::compile(self, &programs).await
    }

    async fn quote(&self, job: SubmitJob) -> Answer<Quote> {
        quote::quote(self, job).await
    }

    async fn trial(&self, job: SubmitJob) -> Answer<Option<Trial>> {
        quote::trial(self, job).await
    }

    async fn submit(&self, job: SubmitJob) -> Answer<Submitted> {
        submit::submit(self, job).await
    }

    async fn start(&self, request: RunJob) -> Answer<Start> {
        submit::start(self, request).await
    }

    async fn jobs(&self) -> Answer<Vec<JobSummary>> {
        let list = |driver: &Driver| -> Vec<JobSummary> {
            driver
                .peer
                .jobs()
                .iter()
                .filter_map(|job| detail::summary(driver, &job.id()))
                .collect()
        };
        let mut jobs = self.with_driver(list).await?;
        jobs.sort_by_key(|job| std::cmp::Reverse((job.created, job.id)));
        let store = self.store.clone();
        let measure = move || {
            for job in &mut jobs {
                job.disk = Some(store.pinned_bytes(&pins::owners_of(&job.id)));
            }
            jobs
        };
        let measured = tokio::task::spawn_blocking(measure).await;
        measured.map_err(Failure::internal)
    }

    async fn job(&self, id: JobId) -> Answer<JobDetail> {
        let look = move |driver: &Driver| {
            Some((detail::detail(driver, &id)?, TaskLister::of(driver, &id)?))
        };
        let (detail, lister) = self
            .with_driver(look)
            .await?
            .ok_or_else(|| Failure::no_job(&id))?;
        let finals = self.results.filtered(lister.finals());
        let store = self.store.clone();
        let complete = move || lister.complete_detail(detail, &finals, &store);
        let completed = tokio::task::spawn_blocking(complete).await;
        let detail = completed.map_err(Failure::internal)?;
        let detail = detail.map_err(Failure::internal)?;
        if !detail.summary.state.has_result() {
            return Ok(detail);
        }
        let (results, ()) = self
            .with_result(id, ResultScope::Final, |_| Some(()))
            .await?;
        // The lists of files may be gone, if the owner has fetched them before.
        let files = files::count(results, self.store.clone(), id, detail.summary.tasks).await;
        Ok(JobDetail {
            files: files.unwrap_or_default(),
            ..detail
        })
    }

    async fn job_events(&self, id: JobId) -> Answer<Updates> {
        self.summary(id).await?;
        Ok(live::updates(self, id))
    }

    async fn job_stdout(&self, id: JobId, scope: ResultScope) -> Answer<Chunks> {
        let look = move |driver: &Driver| Some(reduced_output(driver, &id));
        let (results, reduced) = self.with_result(id, scope, look).await?;
        match reduced {
            Some(output) => self.get_blob(output.id).await,
            None => Ok(joined(results, self.store.clone(), id)),
        }
    }

    async fn job_files(&self, id: JobId, scope: ResultScope) -> Answer<FileLists> {
        let look = move |driver: &Driver| Some(driver.peer.jobs().get(&id)?.spec().first_index);
        let (results, first_index) = self.with_result(id, scope, look).await?;
        Ok(files::lists(results, self.store.clone(), id, first_index))
    }

    async fn job_report(&self, id: JobId, scope: ResultScope) -> Answer<Report> {
        let look = move |driver: &Driver| {
            let is_released = driver.peer.jobs().releases().get(&id).is_some();
            let lister = TaskLister::of(driver, &id)?;
            Some((detail::report(driver, &id)?, lister, is_released))
        };
        let (results, (report, lister, is_released)) = self.with_result(id, scope, look).await?;
        let store = self.store.clone();
        let followed = self.followed.lock().clone();
        let complete = move || lister.complete(report, &results, &store, followed);
        let completed = tokio::task::spawn_blocking(complete).await;
        completed.map_err(Failure::internal)?.map_err(|error| {
            if is_released {
                let message = "the result was fetched before, and its space was needed since: \
                               `pocketmesh job rerun` computes it again";
                Failure::new(Code::NoResult, message)
            } else {
                Failure::internal(error)
            }
        })
    }

    async fn job_receipts(&self, id: JobId) -> Answer<Chunks> {
        receipts::receipts(self, id).await
    }

    async fn wallet(&self) -> Answer<Wallet> {
        self.with_driver(wallet::wallet).await
    }

    async fn reputation(&self) -> Answer<Vec<Reputation>> {
        let proof_store = self.proof_store.clone();
        let listed = tokio::task::spawn_blocking(move || proof_store.list())
            .await
            .map_err(Failure::internal)?;
        let proofs = listed.map_err(Failure::internal)?;
        self.with_driver(move |driver| reputation::list(driver, &proofs))
            .await
    }

    async fn job_stop(&self, id: JobId) -> Answer<JobSummary> {
        self.summary(id).await?;
        let mut ends = self.ends.clone();
        let before = *ends.borrow();
        self.command(Command::Stop(id)).await?;
        let summary = self.summary(id).await?;
        if summary.state.is_final() {
            return Ok(summary);
        }
        // The job's end is on its way to the disk. If the disk is slow, the answer shows the job as
        // still running.
        let _ = tokio::time::timeout(STOP_WITHIN, ends.wait_for(|&ends| ends != before)).await;
        self.summary(id).await
    }

    async fn bootstrap_list(&self) -> Answer<Bootstrap> {
        Ok(self.addresses())
    }

    async fn bootstrap_add(&self, address: String) -> Answer<Bootstrap> {
        let target = parse(&address)?;
        self.home()
            .bootstrap_add(&address)
            .map_err(|error| Failure::new(Code::Invalid, error.to_string()))?;
        let network = self.network.clone();
        tokio::spawn(async move {
            if let Err(error) = network.dial(target).await {
                tracing::warn!(%error, "failed to dial a new bootstrap address");
            }
        });
        Ok(self.addresses())
    }

    async fn bootstrap_rm(&self, address: String) -> Answer<Bootstrap> {
        self.home()
            .bootstrap_rm(&address)
            .map_err(|error| Failure::new(Code::NotFound, error.to_string()))?;
        Ok(self.addresses())
    }

    async fn stop(&self) -> Answer<()> {
        self.requests
            .send(Request::Stop)
            .await
            .map_err(|_| stopping())
    }
}

fn parse(address: &str) -> Answer<Multiaddr> {
    address.parse().map_err(|_| {
        let shown: String = address.chars().take(100).collect();
        Failure::new(
            Code::Invalid,
            format!(
                "{shown:?} is not an address: give /ip4/ADDRESS/tcp/PORT, with or without /p2p/PEER"
            ),
        )
    })
}

fn status_of(driver: &Driver, network: String) -> Status {
    let provide = &driver.home.config().provide;
    let offers = driver.peer.bidding();
    let work = driver.peer.execution();
    let (_, running) = driver.peer.load();
    let rules = driver.rules();
    let jobs = driver.peer.jobs();
    let states = jobs
        .iter()
        .filter_map(|job| detail::state(driver, &job.id()));
    let (over, active): (Vec<JobState>, Vec<JobState>) = states.partition(|state| state.is_final());
    let stopped = driver.credit_stopped();
    let disk_full = driver.space.shortage();
    let peers = driver.peer.peers().count();
    Status {
        peer: driver.network.peer_id(),
        network,
        version: env!("CARGO_PKG_VERSION").into(),
        addresses: driver
            .network
            .listen_addrs()
            .iter()
            .map(Multiaddr::to_string)
            .collect(),
        uptime_ms: driver.clock.now().0 / 1000,
        peers: u32::try_from(peers).unwrap_or(u32::MAX),
        reach: driver.reach(),
        unreached: (peers == 0 && !rules.offline)
            .then(|| detail::unreached(driver))
            .flatten(),
        provide: Provide {
            active: driver.peer.capacity().obstacle().is_none(),
            cores: provide.cores(),
            memory: provide.memory(),
            price: provide.price,
            floor_per_gib: provide.floor_per_gib,
            unpaid: provide.unpaid.name().into(),
            running: u32::try_from(running).unwrap_or(u32::MAX),
            reason: provide_reason(driver, &rules),
        },
        rules,
        why: earning::causes(driver),
        offers: Offers {
            heard: offers.heard,
            bid: offers.bid,
            won: offers.won,
            not_bid: driver.peer.not_bid().clone(),
        },
        work: Work {
            executed: work.executed,
            accepted: work.accepted,
            voided: work.refuted,
            waited: work.waited,
        },
        jobs: JobCounts {
            active: u32::try_from(active.len()).unwrap_or(u32::MAX),
            finished: u32::try_from(over.len()).unwrap_or(u32::MAX),
        },
        storage: Storage::default(),
        payments_stopped: stopped,
        disk_full,
        clock_ahead_ms: driver.peer.clock_ahead_ms(),
        identity_elsewhere: driver.peer.has_double(),
    }
}

/// Why the device works for others or does not, in one sentence.
fn provide_reason(driver: &Driver, rules: &Rules) -> String {
    let (leases, _) = driver.peer.load();
    if !driver.home.config().provide.enabled {
        "switched off in the configuration: provide.enabled = false".into()
    } else if driver.credit_stopped().is_some() {
        "nobody is served while payments are stopped".into()
    } else if driver.space.is_full() {
        "nobody is served while the disk is full".into()
    } else if let Some(pause) = &rules.paused {
        format!("paused: {}", pause.text)
    } else if leases == 0 {
        "ready: waiting for work".into()
    } else {
        format!("working under {}", count(leases as u64, "lease"))
    }
}

fn peer_of(info: PeerInfo) -> Peer {
    let connected_for = u64::try_from(info.connected_for.as_millis()).unwrap_or(u64::MAX);
    Peer {
        peer: info.peer,
        address: info.address.to_string(),
        direction: info.direction,
        via: info.via,
        rtt_ms: info.round_trip.map(|time| time.as_secs_f64() * 1e3),
        agent: Some(info.agent).filter(|agent| !agent.is_empty()),
        since: UnixTime(crate::clock::wall().0.saturating_sub(connected_for)),
    }
}

fn reduced_output(driver: &Driver, id: &JobId) -> Option<Output> {
    match driver.peer.jobs().reduction(id)?.outcome() {
        Some(Ok(outcome)) => Some(outcome.stdout),
        _ => None,
    }
}

/// Streams a blob.
fn blob_chunks(store: &Store, id: BlobId) -> Result<Chunks, GetError> {
    let (file, _) = store.open_file(id)?;
    Ok(pieces(Box::new(move || Ok(Box::new(file)))))
}

/// Streams the standard output of all tasks in task order.
fn joined(results: FilteredResults, store: Store, id: JobId) -> Chunks {
    pieces(Box::new(move || Ok(Box::new(results.stdout(&id, store)))))
}

/// Opens something that is to be read to its end.
type Open = Box<dyn FnOnce() -> io::Result<Box<dyn Read + Send>> + Send>;

/// Streams what `open` opens. Each piece is read only when the previous one was sent.
fn pieces(open: Open) -> Chunks {
    let pieces = stream::try_unfold(Some(open), |open| async move {
        let Some(open) = open else { return Ok(None) };
        let read = tokio::task::spawn_blocking(move || {
            let mut from = open()?;
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            from.by_ref()
                .take(PIECE_BYTES as u64)
                .read_to_end(&mut piece)?;
            io::Result::Ok((piece, from))
        });
        let (piece, from) = read.await.map_err(io::Error::other)??;
        let rest = (piece.len() == PIECE_BYTES).then(|| Box::new(move || Ok(from)) as Open);
        Ok(if piece.is_empty() {
            None
        } else {
            Some((Chunk::from(piece), rest))
        })
    });
    pieces.boxed()
}
