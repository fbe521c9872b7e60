//! Peers that name blobs and never serve them: a requester its inputs, and a worker its outputs.
//! Nobody else waits for them. Also, a peer that asks for the results of another one's job.

use super::{cheapest_bid, hash, in_a_minute, lists::Requester, stranger};
use crate::rig::{self, Mesh, guest};
use pocketmesh_api::{JobState, SubmitJob, job::DESCRIBE_JOB, status::GET_STATUS};
use pocketmesh_blobs::{Connect, Fault, FetchError, Options, Progress, Store, Wanted, fetch};
use pocketmesh_network::{Event, Events, Handle, Stream};
use pocketmesh_types::{
    Acceptance, BlobId, Exit, Fuel, JobId, JobSpec, LeaseId, OfferId, Outcome, Output, PeerId,
    Policy, TaskInput,
};
use pocketmesh_wire::{
    Envelope, Key, Message, Strict, envelope,
    message::{Assign, Assigned, Claim, Claimed, ReturnTasks},
};
use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// Too long for a message, so it has to be fetched.
const OUTPUT_BYTES: u64 = 8_000;
/// As many tasks as a worker keeps for one lease.
pub(super) const TASKS: u32 = 4_096;

/// A job whose outputs have to be fetched.
fn texts(program: BlobId, tasks: u64) -> SubmitJob {
    rig::range_job(program, 0..tasks, &["{index}", &OUTPUT_BYTES.to_string()])
}

/// Assigns to each worker as many tasks as a lease may have. Their inputs have to be fetched, and
/// no peer has them.
pub(super) fn assign_what_nobody_has(hostile: &Requester, leases: &BTreeMap<PeerId, LeaseId>) {
    let input = |task: u32| TaskInput::Blob(BlobId(hash(&format!("input {task}"))), 10_000);
    let tasks: Vec<Assigned> = (0..TASKS)
        .map(|task| Assigned {
            task,
            input: input(task),
            checkpoint: None,
        })
        .collect();
    for (&worker, &lease) in leases {
        for chunk in tasks.chunks(1_024) {
            let tasks = chunk.to_vec();
            hostile.send(worker, &Assign { lease, tasks }.into());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_does_not_wait_for_inputs_that_another_requester_never_gives() {
    let mesh = Mesh::start(3).await;
    // After this job the workers have the hostile job's program, and ask only for its inputs.
    let noop = mesh.upload(0, &guest("noop")).await;
    let job = rig::range_job(noop, 0..8, &[]);
    let (summary, _) = mesh.run(0, job).await;
    assert_eq!(
        summary.done, 8,
        "it wants an input, and says so: {}",
        summary.message
    );

    let mut hostile = Requester::start(&mesh, 90).await;
    hostile.mute = Some(Vec::new());
    let job = JobSpec {
        tasks: TASKS,
        ..hostile.job("noop", Output::default())
    };
    let leases = hostile.grant(&job).await;
    assign_what_nobody_has(&hostile, &leases);
    let returned = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&returned);
    let listening = tokio::spawn(async move {
        loop {
            if let (_, Message::ReturnTasks(ReturnTasks { tasks, .. })) = hostile.hear().await {
                count.fetch_add(tasks.len(), Ordering::Relaxed);
            }
        }
    });
    // Both workers have to fetch this program, and the requester their outputs.
    let textgen = mesh.upload(0, &guest("textgen")).await;
    let (summary, stdout) = mesh.run(0, texts(textgen, 20)).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
    assert!(stdout.len() as u64 >= 18 * OUTPUT_BYTES);
    let returned = returned.load(Ordering::Relaxed);
    assert!(
        returned < TASKS as usize,
        "it waited until {returned} inputs were given up"
    );
    listening.abort();
}

/// A worker that bids, immediately claims every task that it gets, and serves no output.
pub(super) struct Claimer {
    handle: Handle,
    events: Events,
    key: Key,
    leases: BTreeMap<LeaseId, JobSpec>,
    claimed: Arc<AtomicUsize>,
    streams: Vec<Stream>,
}

impl Claimer {
    /// Creates the worker on a peer that is connected to the mesh and has this seed.
    pub(super) fn new(handle: Handle, events: Events, seed: [u8; 32]) -> Self {
        let (leases, claimed, streams) = Default::default();
        Self {
            handle,
            events,
            key: Key::from_seed(&seed),
            leases,
            claimed,
            streams,
        }
    }

    pub(super) async fn work(mut self) {
        while let Some(event) = self.events.recv().await {
            match event {
                Event::Stream { stream, .. } => self.streams.push(stream),
                Event::Gossip { token, bytes, .. } => {
                    self.handle
                        .report(token, Acceptance::Accept)
                        .await
                        .expect("reported");
                    let heard =
                        Envelope::decode(&bytes).and_then(|envelope| envelope.open_sealed(&Strict));
                    let heard = heard.expect("a message");
                    if let Message::Offer(_) = heard.content {
                        self.bid(heard.signer, OfferId(heard.id));
                    }
                }
                Event::Message { from, bytes } => {
                    let heard = Envelope::decode(&bytes)
                        .and_then(|envelope| envelope.open_direct(from, &Strict));
                    let heard = heard.expect("a message");
                    match heard.content {
                        Message::Lease(lease) => {
                            drop(self.leases.insert(LeaseId(heard.id), lease.job))
                        }
                        Message::Assign(assign) => self.claim(from, &assign),
                        _ => {}
                    }
                }
                _ => {}
            }
        }
    }

    fn send(&self, to: PeerId, message: &Message) {
        // The other side may be gone at the end of the test.
        let _ = self
            .handle
            .send(to, Envelope::seal(message, vec![], &self.key).encode());
    }

    fn bid(&self, to: PeerId, offer: OfferId) {
        self.send(to, &cheapest_bid(offer, 64, in_a_minute()));
    }

    fn claim(&self, to: PeerId, assign: &Assign) {
        let Some(job) = self.leases.get(&assign.lease) else {
            return;
        };
        let empty = Output::of(b"");
        let claimed = |assigned: &Assigned| {
            let stdout = Output {
                id: BlobId(hash(&format!("output {}", assigned.task))),
                len: OUTPUT_BYTES,
            };
            let exit = Exit::Code(0);
            let fuel = Fuel(100_000);
            let outcome = Outcome {
                exit,
                fuel,
                stdout,
                stderr: empty,
                files: empty,
                files_bytes: 0,
            };
            Claimed {
                task: assigned.task,
                input: assigned.input.id(),
                outcome,
                salt: None,
            }
        };
        let results: Vec<Claimed> = assign.tasks.iter().map(claimed).collect();
        self.claimed.fetch_add(results.len(), Ordering::Relaxed);
        let job_id = JobId(envelope::id(&job.clone().into()));
        self.send(
            to,
            &Claim {
                job: job_id,
                lease: assign.lease,
                profile: job.profile,
                results,
            }
            .into(),
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_does_not_wait_for_outputs_that_one_worker_never_gives() {
    let mesh = Mesh::start(3).await;
    let (handle, events) = stranger(&mesh, [91; 32]).await;
    let me = handle.peer_id();
    let claimer = Claimer::new(handle, events, [91; 32]);
    let claimed = Arc::clone(&claimer.claimed);
    let working = tokio::spawn(claimer.work());
    let textgen = mesh.upload(0, &guest("textgen")).await;
    // The winners of an auction are drawn at random.
    for attempt in 0..20 {
        let mut job = texts(textgen, 1_000);
        job.name = format!("attempt {attempt}");
        // Each task has one seat, so the requester accepts a claim as soon as it has the output.
        job.verification = Policy::Replicas(1);
        let (summary, stdout) = mesh.run(0, job).await;
        assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
        assert_eq!(summary.done, 1_000, "{}", summary.message);
        assert!(
            stdout.len() as u64 >= 900 * OUTPUT_BYTES,
            "{} bytes",
            stdout.len()
        );
        let detail = mesh.ask(0, DESCRIBE_JOB, &summary.id.to_string()).await;
        let accepted = detail
            .workers
            .iter()
            .filter(|row| row.peer == me)
            .map(|row| row.accepted)
            .sum::<u32>();
        assert_eq!(accepted, 0, "the requester got none of its outputs");
        if claimed.load(Ordering::Relaxed) > 0 {
            working.abort();
            return;
        }
    }
    panic!("it was never given a task");
}

#[derive(Clone)]
struct Streams(Handle);

impl Connect for Streams {
    type Stream = Stream;

    async fn open(&self, peer: PeerId, _: bool) -> io::Result<Stream> {
        self.0.open(peer, "blobs").await.map_err(io::Error::other)
    }

    fn keep(&self, _: PeerId, _: Stream) {}
}

/// Downloads a blob from one peer, and keeps nothing of it.
pub(super) async fn get(handle: &Handle, peer: PeerId, blob: Output) -> Result<(), FetchError> {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Store::open(folder.path(), 1 << 30).expect("a store");
    let wanted = Wanted::new(blob.id, Some(blob.len), blob.len);
    let streams = Streams(handle.clone());
    let progress = Arc::new(Progress::default());
    fetch(
        &store,
        &streams,
        wanted,
        vec![peer],
        Options::default(),
        progress,
    )
    .await
    .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_output_of_a_task_is_served_to_its_requester_alone() {
    let mesh = Mesh::start(3).await;
    let program = guest("textgen");
    let textgen = mesh.upload(0, &program).await;
    let (summary, stdout) = mesh.run(0, texts(textgen, 1)).await;
    assert_eq!(summary.state, JobState::Complete, "{}", summary.message);
    let (handle, _events) = stranger(&mesh, [92; 32]).await;
    for worker in [1, 2] {
        let address = mesh.daemons[worker].ready.addresses[0]
            .parse()
            .expect("an address");
        let peer = handle.dial(address).await.expect("connected");
        let Err(FetchError::NotHere { faults, .. }) = get(&handle, peer, Output::of(&stdout)).await
        else {
            panic!("a result was given to a stranger");
        };
        assert!(matches!(faults[&peer], Fault::NotHere), "{faults:?}");
        let has_run = mesh.ask(worker, GET_STATUS, ()).await.work.executed > 0;
        assert!(has_run, "both have it");
        get(&handle, peer, Output::of(&program))
            .await
            .expect("a program is no secret");
    }
}
