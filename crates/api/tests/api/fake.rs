//! A daemon without a mesh, for tests of the client and the server.

use crate::openai::ANSWER;
use futures::{StreamExt, stream};
use pocketmesh_api::*;
use pocketmesh_types::{
    Auditors, BlobId, Credits, Direction, Exit, Fuel, Hash, JobId, JobSpec, NoBidReason, Outcome,
    Output, PeerId, PerGib, Policy, Price, ProfileId, Regime, UnixTime, Via, job::TaskLimits,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinHandle;

/// The quota of the fake.
pub const QUOTA: usize = 1 << 20;

#[derive(Default)]
pub struct Fake {
    pub blobs: Mutex<BTreeMap<BlobId, Vec<u8>>>,
    pub kept: Mutex<BTreeSet<BlobId>>,
    pub submitted: Mutex<Vec<SubmitJob>>,
    pub bootstrap: Mutex<Vec<String>>,
    pub stopped: Mutex<bool>,
    /// Whether reading an output fails in the middle.
    pub broken_disk: bool,
    /// Makes every job a chat with this provisional output.
    pub streamed: Option<String>,
    pub never_ends: bool,
    pub job_started: Notify,
    pub job_stopped: Notify,
}

pub fn peer(n: u8) -> PeerId {
    PeerId([n; 32])
}

/// Jobs 0 and 1 share the first seven digits of their ids; all others differ from the first digit
/// on.
pub fn job_id(n: u8) -> JobId {
    let mut bytes = [n; 32];
    if n < 2 {
        bytes[..4].copy_from_slice(&[0xab, 0xcd, 0xef, 0x10 + n]);
    }
    JobId(Hash(bytes))
}

pub fn summary(n: u8) -> JobSummary {
    JobSummary {
        id: job_id(n),
        name: format!("job {n}"),
        state: JobState::Running,
        tasks: 10,
        done: 4,
        held: 3,
        running: 2,
        voided: 1,
        failed_tasks: 0,
        first_index: 0,
        owed: Credits(0),
        executions: 11,
        own_runs: 2,
        regime: CheckedBy::Audits(Regime::Big),
        created: UnixTime(1_700_000_000_000),
        finished: None,
        message: "running on 3 peers".into(),
        disk: None,
        waits_for: None,
        estimate: Some(Estimate {
            task_us: 250_000,
            runs: 8,
            here_ms: 1_250,
            fleet_ms: None,
            mesh_ms: Some(625),
            strangers_ms: 1_250,
        }),
    }
}

pub fn worker() -> WorkerRow {
    WorkerRow {
        peer: peer(2),
        price: Price(100),
        done: 5,
        accepted: 4,
        voided: 1,
        running: 2,
        late: 0,
        owed: Credits(u128::MAX),
        state: WorkerState::Caught,
        note: Some("task 3: its output differs from ours".into()),
    }
}

pub fn promise() -> Promise {
    Promise {
        regime: CheckedBy::Audits(Regime::Big),
        error: Some(0.001),
        clique_error: None,
        by_check: false,
        saboteurs: 0.2,
        auditors: Some(Auditors::Mesh),
        window: 1_000,
        audits: 101,
        executions: 1.101,
    }
}

pub fn cost() -> Cost {
    let claims = vec![RefutedClaim {
        peer: peer(2),
        task: 3,
        proof: Some("proofs/x.cbor".into()),
    }];
    Cost {
        executions: 21,
        own_runs: 2,
        paid: 20,
        paid_per_result: 2.2,
        all_per_result: 2.3,
        audits: 4,
        checks: 0,
        windows_final: 2,
        windows_voided: 1,
        refuted: 1,
        workers: 3,
        saboteurs_seen: 1.0 / 3.0,
        since_restart: false,
        claims,
    }
}

pub fn reputation() -> Reputation {
    Reputation {
        peer: peer(2),
        claimed: 100,
        accepted: 90,
        refuted: 1,
        convicted: 1,
        served: 4,
        failed: 2,
        late: 3,
        windows_final: 5,
        windows_voided: 1,
        sent_bytes: 4_096,
        contested: 0,
        seconds: Some(0.25),
        delivers: 0.875,
        turned_away: true,
        proofs: vec!["proofs/x.cbor".into()],
    }
}

fn known(id: JobId) -> Result<JobSummary, Failure> {
    (0..3)
        .map(summary)
        .find(|job| job.id == id)
        .ok_or_else(|| Failure::no_job(&id))
}

impl RecordControl for Fake {
    async fn recent_payments(&self) -> Answer<RecentPayments> {
        Ok(RecentPayments::default())
    }

    async fn proofs(&self) -> Answer<Vec<ProofFile>> {
        Ok(Vec::new())
    }

    async fn proof(&self, _: String) -> Answer<Chunks> {
        Err(Failure::new(Code::NotFound, "no such proof"))
    }
}

impl Control for Fake {
    async fn status(&self) -> Answer<Status> {
        Ok(Status {
            peer: peer(1),
            network: "main".into(),
            version: "0.1.0".into(),
            addresses: vec!["/ip4/127.0.0.1/tcp/4001".into()],
            uptime_ms: 5,
            peers: 2,
            reach: Default::default(),
            unreached: None,
            provide: Provide {
                active: true,
                cores: 2,
                memory: 1 << 30,
                price: Price(7),
                floor_per_gib: PerGib(3),
                unpaid: "idle".into(),
                running: 0,
                reason: "idle".into(),
            },
            rules: Rules::default(),
            why: Vec::new(),
            offers: Offers {
                heard: 3,
                bid: 2,
                won: 1,
                not_bid: BTreeMap::from([(NoBidReason::PriceTooLow, 1)]),
            },
            work: Work {
                executed: 9,
                accepted: 8,
                voided: 1,
                waited: 2,
            },
            jobs: JobCounts {
                active: 1,
                finished: 0,
            },
            storage: Storage {
                used: 7,
                needed: 5,
                quota: 9,
                jobs: vec![JobSpace {
                    job: job_id(2),
                    name: "job 2".into(),
                    bytes: 4,
                }],
            },
            payments_stopped: None,
            disk_full: None,
            clock_ahead_ms: None,
            identity_elsewhere: false,
        })
    }

    async fn peers(&self) -> Answer<Vec<Peer>> {
        let via = Via::Kademlia {
            from: Some(peer(3)),
        };
        Ok(vec![Peer {
            peer: peer(2),
            address: "/ip4/10.0.0.2/tcp/4001".into(),
            direction: Direction::Outbound,
            via,
            rtt_ms: Some(0.25),
            agent: None,
            since: UnixTime(1),
        }])
    }

    async fn connect(&self, address: String) -> Answer<Connected> {
        match address.as_str() {
            "/ip4/127.0.0.1/tcp/1" => Err(Failure::new(
                Code::Unreachable,
                "nobody answers at /ip4/127.0.0.1/tcp/1",
            )),
            _ => Ok(Connected { peer: peer(2) }),
        }
    }

    async fn put_blob(&self, mut bytes: Chunks) -> Answer<Blob> {
        let mut all = Vec::new();
        while let Some(chunk) = bytes.next().await {
            all.extend_from_slice(&chunk.map_err(Failure::internal)?);
            if all.len() > QUOTA {
                return Err(Failure::new(Code::Quota, "the storage quota is used up"));
            }
        }
        let blob = Blob {
            id: BlobId::of(&all),
            len: all.len() as u64,
        };
        self.blobs
            .lock()
            .expect("not poisoned")
            .insert(blob.id, all);
        Ok(blob)
    }

    async fn get_blob(&self, id: BlobId) -> Answer<Chunks> {
        let blob = self.blobs.lock().expect("not poisoned").get(&id).cloned();
        let blob = blob.ok_or_else(|| Failure::new(Code::NotFound, "no such blob"))?;
        Ok(stream::iter([Ok(Chunk::from(blob))]).boxed())
    }

    async fn check_programs(&self, programs: JobPrograms) -> Answer<CheckedPrograms> {
        let blobs = self.blobs.lock().expect("not poisoned");
        if blobs.contains_key(&programs.program) {
            Ok(CheckedPrograms { compiled: false })
        } else {
            Err(Refusal::NoBlob(programs.program).into())
        }
    }

    async fn compile_programs(&self, programs: JobPrograms) -> Answer<()> {
        self.check_programs(programs).await.map(drop)
    }

    async fn quote(&self, job: SubmitJob) -> Answer<Quote> {
        Ok(Quote {
            tasks: 10,
            starts_here: !job.mesh,
            promise: promise(),
            max_price: spending().max_price,
            ceiling: spending().owed,
            ask_above: None,
        })
    }

    async fn trial(&self, _: SubmitJob) -> Answer<Option<Trial>> {
        Ok(None)
    }

    async fn submit(&self, job: SubmitJob) -> Answer<Submitted> {
        if let Input::Range { start, end } = job.input
            && start >= end
        {
            return Err(Refusal::EmptyRange { start, end }.into());
        }
        self.submitted.lock().expect("not poisoned").push(job);
        Ok(Submitted {
            id: job_id(0),
            tasks: 10,
            promise: promise(),
            spending: spending(),
        })
    }

    async fn start(&self, request: RunJob) -> Answer<Start> {
        let quote = self.quote(request.job.clone()).await?;
        if self.streamed.is_none() {
            return Ok(Start::NotAgreed(quote));
        }
        let job = Box::new(self.submit(request.job).await?);
        self.job_started.notify_one();
        Ok(Start::Submitted { quote, job })
    }

    async fn jobs(&self) -> Answer<Vec<JobSummary>> {
        Ok((0..3).map(summary).collect())
    }

    async fn job(&self, id: JobId) -> Answer<JobDetail> {
        let offers = vec![OfferRow {
            attempt: 1,
            bids: 4,
            leases: 2,
            waited_ms: 210,
        }];
        let events = vec![JobEvent {
            time: UnixTime(2),
            text: "offered".into(),
        }];
        Ok(JobDetail {
            summary: known(id)?,
            files: Some(3),
            promise: promise(),
            cost: cost(),
            spending: spending(),
            workers: vec![worker()],
            results: None,
            failed: vec![failed()],
            offers,
            events,
        })
    }

    async fn job_events(&self, id: JobId) -> Answer<Updates> {
        let first = known(id)?;
        if self.never_ends {
            return Ok(stream::pending().boxed());
        }
        let last = JobSummary {
            state: JobState::Complete,
            done: 10,
            running: 0,
            ..first.clone()
        };
        let event = JobEvent {
            time: UnixTime(2),
            text: "a line\nwith a break and \"quotes\"".into(),
        };
        Ok(stream::iter([
            Update::Progress(first),
            Update::Event(event),
            Update::Progress(last),
        ])
        .boxed())
    }

    async fn job_stdout(&self, id: JobId, scope: ResultScope) -> Answer<Chunks> {
        known(id)?;
        if self.streamed.is_some() {
            return Ok(stream::iter([Ok(Chunk::from(ANSWER))]).boxed());
        }
        if scope == ResultScope::Provisional {
            return Ok(stream::iter([Ok(Chunk::from("held"))]).boxed());
        }
        if scope == ResultScope::SoFar {
            return Ok(stream::iter([Ok(Chunk::from("so far"))]).boxed());
        }
        let mut chunks: Vec<std::io::Result<Chunk>> = (0..100u8)
            .map(|n| Ok(Chunk::from(vec![n; 100_000])))
            .collect();
        if self.broken_disk {
            chunks.insert(50, Err(std::io::Error::other("bad sector")));
        }
        Ok(stream::iter(chunks).boxed())
    }

    async fn job_files(&self, id: JobId, _which: ResultScope) -> Answer<FileLists> {
        known(id)?;
        let mut lists: Vec<std::io::Result<TaskFiles>> =
            (0..3).map(|task| Ok(task_files(100 + task))).collect();
        if self.broken_disk {
            lists.insert(2, Err(std::io::Error::other("bad sector")));
        }
        Ok(stream::iter(lists).boxed())
    }

    async fn job_report(&self, id: JobId, _which: ResultScope) -> Answer<Report> {
        let job = known(id)?;
        if id == job_id(1) {
            return Err(Failure::new(Code::NotFinished, "the job is still running"));
        }
        let mut report = report(job);
        if self.streamed.is_some() {
            report.results[0].state = TaskState::Final;
            report.results[0].stdout = ANSWER.len() as u64;
        }
        Ok(report)
    }

    async fn job_stop(&self, id: JobId) -> Answer<JobSummary> {
        self.job_stopped.notify_one();
        Ok(JobSummary {
            state: JobState::Stopped,
            ..known(id)?
        })
    }

    async fn job_receipts(&self, id: JobId) -> Answer<Chunks> {
        known(id)?;
        Ok(stream::iter([Ok(Chunk::from("receipts"))]).boxed())
    }

    async fn wallet(&self) -> Answer<Wallet> {
        Ok(wallet())
    }

    async fn reputation(&self) -> Answer<Vec<Reputation>> {
        Ok(vec![reputation()])
    }

    async fn bootstrap_list(&self) -> Answer<Bootstrap> {
        Ok(Bootstrap {
            addresses: self.bootstrap.lock().expect("not poisoned").clone(),
        })
    }

    async fn bootstrap_add(&self, address: String) -> Answer<Bootstrap> {
        self.bootstrap.lock().expect("not poisoned").push(address);
        self.bootstrap_list().await
    }

    async fn bootstrap_rm(&self, address: String) -> Answer<Bootstrap> {
        self.bootstrap
            .lock()
            .expect("not poisoned")
            .retain(|known| *known != address);
        self.bootstrap_list().await
    }

    async fn rules(&self) -> Answer<Rules> {
        Ok(Rules::default())
    }

    async fn set_mode(&self, change: SetMode) -> Answer<Rules> {
        Ok(Rules {
            mode: change.mode,
            ..Rules::default()
        })
    }

    async fn stop(&self) -> Answer<()> {
        *self.stopped.lock().expect("not poisoned") = true;
        Ok(())
    }
}

/// The longest list that a task may have, with paths that JSON must escape.
pub fn task_files(index: u64) -> TaskFiles {
    let path = |n: usize| format!("{n:04}{}", "\"".repeat(160));
    let files = (0..4096).map(|n| OutputFile {
        path: path(n),
        blob: BlobId::of(b"f"),
        len: u64::MAX,
    });
    TaskFiles {
        index,
        files: files.collect(),
    }
}

pub fn spending() -> Spending {
    Spending {
        max_price: Price(10),
        per_gib: PerGib(20),
        budget: Some(Credits(u128::MAX)),
        owed: Credits(1_234_500),
        paid: Credits(1_000_000),
        levels: Credits(3),
        per_result: Some(Credits(123_450)),
        expected: None,
    }
}

pub fn wallet() -> Wallet {
    let none = Credits(0);
    let account = Account {
        peer: peer(2),
        owes_us: Credits(1 << 100),
        owed_by_us: none,
        done_for_us: Credits(5),
        done_by_us: Credits((1 << 100) + 5),
        settled: none,
        reserved_by_us: Credits(7),
        reserved_for_it: none,
    };
    let remarks = vec![JobEvent {
        time: UnixTime(9),
        text: "a payment was not taken".into(),
    }];
    Wallet {
        peer: peer(1),
        accounts: vec![account],
        owed_to_us: account.owes_us,
        owed_by_us: none,
        stopped: Some("the journal could not be synced".into()),
        relayed: Default::default(),
        remarks,
    }
}

pub fn report(job: JobSummary) -> Report {
    Report {
        job: job.id,
        name: job.name,
        state: JobState::Complete,
        message: "all tasks verified".into(),
        requester: peer(1),
        program: BlobId::of(b"p"),
        args: vec!["{index}".into()],
        reduce: None,
        profile: ProfileId(Hash::of(b"det-1")),
        provisional: false,
        promise: promise(),
        cost: cost(),
        spending: spending(),
        tasks: 10,
        done: 10,
        held: 0,
        voided: 1,
        executions: 21,
        fuel: Fuel(12_345),
        owed: Credits(1_234_500),
        created: job.created,
        finished: UnixTime(3),
        stdout: Output::of(b"out"),
        files: 3,
        workers: vec![worker()],
        failed: vec![failed()],
        outputs_apart: true,
        results: vec![TaskResult {
            exit_code: Some(0),
            index: 103,
            state: TaskState::Failed,
            stdout: 7,
            input: failed().input,
        }],
    }
}

fn failed() -> FailedTask {
    FailedTask {
        index: 103,
        exit: "trapped".into(),
        stderr: "wasm trap: integer divide by zero in mean\n".into(),
        input: Some(InputPart {
            file: "a.txt".into(),
            line: Some(1_501),
            start: 30_000,
            end: 31_000,
        }),
    }
}

/// A task of the job `id`, whose index is that of the request.
pub fn task(id: JobId, index: u64) -> JobTask {
    let empty = Output::of(b"");
    JobTask {
        job: id,
        spec: JobSpec {
            program: BlobId::of(b"p"),
            program_len: 1,
            name: "job".into(),
            args: vec!["{index}".into()],
            env: vec![("A".into(), "b".into())],
            files: empty,
            inputs: Output::default(),
            input_name: String::new(),
            tasks: 20,
            first_index: 100,
            check: None,
            stream: false,
            ok_codes: vec![0, 10, 20],
            limits: TaskLimits::default(),
            policy: Policy::default(),
            max_price: Price(10),
            per_gib: PerGib(20),
            budget: Some(Credits(u128::MAX)),
            profile: ProfileId(Hash::of(b"det-1")),
            epoch: UnixTime(1_700_000_000_000),
            nonce: [9; 16],
        },
        task: (index - 100) as u32,
        outcome: Some(Outcome {
            exit: Exit::Code(-7),
            fuel: Fuel(3),
            stdout: Output::of(b"out"),
            stderr: empty,
            files: empty,
            files_bytes: 0,
        }),
    }
}

/// The tests of the daemon cover these requests, because they need a mesh.
impl WhyControl for Fake {
    async fn market(&self) -> Answer<Market> {
        Ok(Market::default())
    }

    async fn job_grid(&self, id: JobId, _: GridRange) -> Answer<Grid> {
        Err(Failure::no_job(&id))
    }

    async fn job_seats(&self, id: JobId, _: u64) -> Answer<TaskSeats> {
        Err(Failure::no_job(&id))
    }

    async fn job_explain(&self, id: JobId) -> Answer<Explanation> {
        Err(Failure::no_job(&id))
    }

    async fn ping(&self, Ping { peer }: Ping) -> Answer<Pong> {
        Ok(Pong { peer, rtt_ms: 1.0 })
    }
}

impl TaskControl for Fake {
    async fn job_task(&self, id: JobId, index: u64) -> Answer<JobTask> {
        known(id)?;
        Ok(task(id, index))
    }

    async fn job_task_stream(&self, id: JobId, index: u64, stream: TaskStream) -> Answer<Chunks> {
        known(id)?;
        let text = format!("{} of {index}", stream.name());
        Ok(stream::iter([Ok(Chunk::from(text))]).boxed())
    }

    async fn job_live_stdout(&self, id: JobId) -> Answer<Chunks> {
        self.job_stdout(id, ResultScope::SoFar).await
    }

    async fn job_provisional(
        &self,
        id: JobId,
    ) -> Answer<stream::BoxStream<'static, Answer<Provisional>>> {
        known(id)?;
        // Byte by byte, so that even characters are cut.
        let bytes = self.streamed.clone().unwrap_or_default().into_bytes();
        Ok(stream::iter(bytes)
            .map(|byte| Ok(Provisional::Output(vec![byte].into())))
            .boxed())
    }

    async fn job_rerun(&self, id: JobId, request: RerunJob) -> Answer<Submitted> {
        known(id)?;
        Ok(Submitted {
            id: job_id(2),
            tasks: if request.failed { 2 } else { 20 },
            promise: promise(),
            spending: spending(),
        })
    }

    async fn job_fetched(&self, id: JobId) -> Answer<()> {
        known(id).map(drop)
    }

    async fn job_remove(&self, id: JobId) -> Answer<()> {
        known(id).map(drop)
    }
}

/// A server on a socket and a port of its own. Dropping the value stops it.
pub struct Running {
    pub control: Arc<Fake>,
    pub socket: PathBuf,
    pub port: u16,
    pub tokens: Tokens,
    pub client: Client,
    stop: Option<oneshot::Sender<()>>,
    server: JoinHandle<()>,
    _folder: tempfile::TempDir,
}

impl Running {
    pub fn start() -> Self {
        Self::with(Fake::default())
    }

    pub fn with(fake: Fake) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let socket = folder.path().join("api.sock");
        let listener = Listener::bind(&socket).expect("bound");
        let tokens = Tokens {
            api: Secret::generate().expect("random numbers"),
            metrics: Secret::generate().expect("random numbers"),
        };
        let loopback = Loopback::bind(0, tokens).expect("bound");
        let (_, port) = loopback.url().rsplit_once(':').expect("a port");
        let port = port.parse().expect("a number");
        let control = Arc::new(fake);
        let (stop, stopped) = oneshot::channel();
        let shutdown = async {
            let _ = stopped.await;
        };
        let server = tokio::spawn(serve(listener, Some(loopback), control.clone(), shutdown));
        let client = Client::new(&socket, folder.path());
        Self {
            control,
            socket,
            port,
            tokens,
            client,
            stop: Some(stop),
            server,
            _folder: folder,
        }
    }

    pub async fn stop(&mut self) {
        drop(self.stop.take());
        (&mut self.server).await.expect("the server ends");
    }
}
