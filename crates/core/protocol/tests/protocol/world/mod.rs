//! A small mesh that a test scripts step by step, on the simulator's engine.
//!
//! The same seed gives the same run. This file has what a test can do and see. [`surroundings`]
//! tells the engine how links, disks and stores behave, and [`model`] how peers do.

pub mod model;
mod surroundings;

pub use pocketmesh_sim::sealing;
pub use surroundings::{check, contact_of};

use model::{Behaviour, Tampering, right};
use pocketmesh_ledger::{driver::Embedded, priority::Unpaid};
use pocketmesh_protocol::{
    Command, End, FanIn, FinalTask, Input, Inputs, Item, JobOptions, Peer, ReduceSpec, Reply, Run,
    RunId, Submission,
    admission::Admission,
    compute::Placement,
    compute::{self, Event, Record},
    consent::Grants,
};
use pocketmesh_sim::{
    engine::{
        self, Core, WALL_AT_START,
        host::{self, Host},
        network,
    },
    journal::Journal,
};
use pocketmesh_types::{
    Acceptance, BlobId, Bytes, ClaimId, Credits, Fuel, Hash, Instant, JobId, JobSpec, Output,
    PeerId, PerGib, Policy, Prefix, Price, ProfileId, Target, TaskIndex, TaskInput, UnixTime,
    job::TaskLimits, parts::Sources,
};
use pocketmesh_wire::{Message, Verified, envelope};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use surroundings::{Dialled, Task, inputs_of, verified};

pub fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub fn fuel() -> Fuel {
    Fuel(1_000_000)
}

pub fn profile() -> ProfileId {
    ProfileId(Hash::of(b"profile"))
}

/// A job whose tasks print their index.
pub fn job(name: &str, tasks: TaskIndex, replicas: u8) -> JobSpec {
    JobSpec {
        program: BlobId::of(name.as_bytes()),
        program_len: 7,
        name: name.into(),
        args: vec!["{index}".into()],
        env: Vec::new(),
        files: Output::of(b""),
        inputs: Output::default(),
        input_name: String::new(),
        folder: None,
        tasks,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits: TaskLimits {
            wall_ms: 20_000,
            ..TaskLimits::default()
        },
        policy: Policy::Replicas(replicas),
        max_price: Price(1_000),
        per_gib: PerGib(0),
        budget: None,
        profile: profile(),
        epoch: WALL_AT_START,
        nonce: [0; 16],
    }
}

/// The same job, with its results audited.
pub fn audited(job: JobSpec, target: Target) -> JobSpec {
    JobSpec {
        policy: Policy::Audited(target),
        ..job
    }
}

/// The same job, with files under `/in`, whose tasks leave files too.
pub fn with_files(job: JobSpec) -> JobSpec {
    JobSpec {
        files: Output::of(b"a list of files"),
        ..job
    }
}

/// The only list with a large file. That file has the list's id.
pub fn large_files() -> Output {
    Output::of(b"a list with a model")
}

/// Merges outputs by joining them. So the result shows which outputs were read, and in which order.
pub fn reduce(fan_in: FanIn) -> ReduceSpec {
    ReduceSpec {
        program: BlobId::of(b"join"),
        program_len: 4,
        args: vec!["{index}".into()],
        fan_in,
        partial: true,
    }
}

/// The name of a job.
pub fn id_of(job: &JobSpec) -> JobId {
    JobId(envelope::id(&job.clone().into()))
}

/// When a peer crashes, relative to its next record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// Before the record is on disk.
    Before(usize),
    /// After the record is on disk, and before the peer learns that.
    After(usize),
}

/// How a peer's device behaves, and what was seen of it. Its disk is in its [`World::host`].
#[derive(Default)]
pub struct Node {
    /// Its index in the engine.
    at: u32,
    pub behaviour: Behaviour,
    /// The processor time that a task takes here.
    pub speed: Duration,
    /// How many times as long it takes by the clock, because the device is busy with other things.
    pub load: u32,
    pub slots: u16,
    pub profile: ProfileId,
    pub ask: Price,
    pub floor_per_gib: PerGib,
    pub memory_max: u64,
    pub prefix: Option<Prefix>,
    pub items: BTreeSet<Item>,
    /// The items that it no longer needs. They stay, as they may in a real store.
    pub discarded: BTreeSet<Item>,
    pub unpaid: Unpaid,
    /// The debts that it accepts on trust, if not the default.
    pub trust: Option<Embedded>,
    /// Its owner's lists, from its next start on.
    pub admission: Admission,
    pub grants: Grants,
    /// The peers besides the requester from which it could fetch the files of its jobs.
    pub sources: BTreeSet<PeerId>,
    pub native_runs: Vec<compute::NativeRun>,
    /// The bytes that its clients have paid it to relay further.
    pub extended: u64,
    /// The seed of the key with which its owner signs the list of a fleet.
    pub fleet_key: Option<[u8; 32]>,
    pub crash: Option<Crash>,
    /// The tasks that its sandbox has run, by job name.
    pub ran: BTreeMap<(String, TaskIndex), u32>,
    pub events: Vec<(Instant, Event)>,
    pub replies: Vec<Reply>,
    pub judgements: Vec<Acceptance>,
    /// The kinds of the messages that it has received.
    pub heard: BTreeMap<&'static str, u64>,
    /// Peers that it has banned.
    pub banned: Vec<(PeerId, &'static str)>,
    /// Peers that it has tried to connect to.
    pub dialled: BTreeSet<PeerId>,
    pub claims: BTreeSet<ClaimId>,
    pub owed: BTreeMap<(PeerId, JobId), Credits>,
    pub accepted: u64,
    /// The number of records that it has handed to its disk.
    stores: usize,
    journal: Journal,
    /// The tasks that are final on its disk.
    finals: BTreeSet<(JobId, TaskIndex)>,
    /// Its native tasks of which an attempt has failed.
    failed: BTreeSet<(JobId, TaskIndex)>,
}

pub struct World {
    core: Core<Task, Dialled>,
    pub nodes: BTreeMap<PeerId, Node>,
    /// If this returns true, a message is lost.
    pub lose: fn(&Message) -> bool,
    /// The first peer of each pair fails to dial the second.
    pub unreachable: BTreeSet<(PeerId, PeerId)>,
    /// What slow lines add to the way of every message.
    pub delay: Duration,
    /// How many times every direct message is delivered.
    pub copies: u32,
    /// The kinds and lengths of all messages, to compare runs.
    pub log: Vec<(Instant, PeerId, &'static str, usize)>,
    pub keep_log: bool,
    /// The bytes of messages sent to each peer, including attachments.
    pub bytes_to: BTreeMap<PeerId, u64>,
    /// How often standard output was attached to claims, by worker and task.
    pub brought: BTreeMap<(PeerId, TaskIndex), u32>,
    rng: ChaCha8Rng,
    pub tampering: Tampering,
    /// The fuel of a task as the offers stated it.
    pub expected: Vec<(JobId, Option<Fuel>)>,
    /// The inputs of the jobs that have some. `None` if they are lost.
    pub inputs: BTreeMap<JobId, Vec<Option<TaskInput>>>,
    /// The inputs that were gathered for levels of reductions, by their table.
    groups: BTreeMap<BlobId, Vec<TaskInput>>,
}

impl World {
    pub fn new(seed: u64) -> Self {
        Self {
            core: Core::new(Vec::new()),
            nodes: BTreeMap::new(),
            lose: |_| false,
            unreachable: BTreeSet::new(),
            delay: Duration::ZERO,
            copies: 1,
            log: Vec::new(),
            keep_log: false,
            bytes_to: BTreeMap::new(),
            brought: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            tampering: Tampering::default(),
            expected: Vec::new(),
            inputs: BTreeMap::new(),
            groups: BTreeMap::new(),
        }
    }

    /// A mesh of one requester without slots and this number of honest workers, all connected.
    pub fn mesh(seed: u64, workers: usize) -> (Self, PeerId, Vec<PeerId>) {
        let mut world = Self::new(seed);
        let requester = world.add(Behaviour::Honest, 0);
        let workers: Vec<PeerId> = (0..workers)
            .map(|_| world.add(Behaviour::Honest, 2))
            .collect();
        workers
            .iter()
            .for_each(|&worker| world.connect(requester, worker));
        (world, requester, workers)
    }

    pub fn add(&mut self, behaviour: Behaviour, slots: u16) -> PeerId {
        let number = self.nodes.len() as u64;
        let id = PeerId(Hash::of_parts("test peer", &[&number.to_le_bytes()]).0);
        let node = Node {
            at: number as u32,
            behaviour,
            speed: millis(50),
            load: 1,
            slots,
            profile: profile(),
            ask: Price(100),
            memory_max: 8 << 30,
            unpaid: Unpaid::Idle,
            ..Node::default()
        };
        self.nodes.insert(id, node);
        self.core.hosts.push(Host::new(id));
        self.start(id);
        id
    }

    pub fn node(&self, id: PeerId) -> &Node {
        &self.nodes[&id]
    }

    pub fn node_mut(&mut self, id: PeerId) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    pub fn host(&self, id: PeerId) -> &Host<Task> {
        self.core.host(self.at(id))
    }

    pub fn host_mut(&mut self, id: PeerId) -> &mut Host<Task> {
        self.core.host_mut(self.at(id))
    }

    pub fn peer(&self, id: PeerId) -> &Peer {
        self.host(id).peer.as_ref().unwrap()
    }

    /// The records about computing on a peer's disk.
    pub fn records(&self, id: PeerId) -> impl Iterator<Item = &Record> {
        self.host(id).compute_records()
    }

    /// Replaces the records on a peer's disk, except for those about credit.
    pub fn set_records(&mut self, id: PeerId, records: Vec<Record>) {
        self.host_mut(id).disk = records.into_iter().map(Into::into).collect();
    }

    /// The number of all records on a peer's disk.
    pub fn stored(&self, id: PeerId) -> usize {
        self.host(id).disk.len() + self.host(id).credit.len()
    }

    fn at(&self, id: PeerId) -> u32 {
        self.node(id).at
    }

    /// Starts a peer from the records on its disk.
    pub fn start(&mut self, id: PeerId) {
        host::start(self, self.at(id));
    }

    /// Crashes a peer. Everything that it had not stored is lost, and its neighbours notice at once.
    pub fn kill(&mut self, id: PeerId) {
        let neighbours = self.neighbours(id);
        self.host_mut(id).stop();
        for other in neighbours {
            self.disconnect(id, other);
        }
    }

    /// Crashes a peer, restarts it, and connects it as before.
    pub fn restart(&mut self, id: PeerId, down_for: Duration) {
        let neighbours = self.neighbours(id);
        if self.host(id).is_up() {
            self.kill(id);
        }
        self.run_for(down_for);
        self.start(id);
        for other in neighbours {
            self.connect(id, other);
        }
    }

    pub fn neighbours(&self, id: PeerId) -> BTreeSet<PeerId> {
        let links = self.host(id).links.iter();
        links.map(|link| self.core.host(link.peer).id).collect()
    }

    pub fn connect(&mut self, a: PeerId, b: PeerId) {
        if self.host(a).link(self.at(b)).is_none() {
            network::open(self, self.at(a), self.at(b));
        }
    }

    /// Disconnects two peers. Messages between them are lost.
    pub fn disconnect(&mut self, a: PeerId, b: PeerId) {
        for (one, other) in [(a, b), (b, a)] {
            if let Some(link) = self.host(one).link(self.at(other)) {
                network::close(self, self.at(one), link.peer, link.epoch);
            }
        }
    }

    pub fn now(&self) -> Instant {
        Instant(self.core.now)
    }

    pub fn wall(&self) -> UnixTime {
        self.core.wall()
    }

    /// Gives a job to a peer, which leaves its tasks to others.
    pub fn submit(&mut self, to: PeerId, job: &JobSpec, inputs: Inputs) -> JobId {
        self.submit_with(to, job, inputs, None, JobOptions::default())
    }

    /// Gives a job to a peer, which runs up to `own_slots` of its tasks at once. The program and
    /// the inputs are in the peer's store.
    pub fn submit_here(
        &mut self,
        to: PeerId,
        job: &JobSpec,
        inputs: Inputs,
        own_slots: u16,
    ) -> JobId {
        let options = JobOptions {
            own_slots,
            fleet_only: false,
            ..JobOptions::default()
        };
        self.submit_with(to, job, inputs, None, options)
    }

    /// Gives a job with a reduction to a peer.
    pub fn submit_reduced(&mut self, to: PeerId, job: &JobSpec, fan_in: FanIn) -> JobId {
        let reduce = reduce(fan_in);
        self.node_mut(to).items.insert(Item::Blob(reduce.program));
        self.submit_with(to, job, Inputs::None, Some(reduce), JobOptions::default())
    }

    pub fn submit_with(
        &mut self,
        to: PeerId,
        job: &JobSpec,
        inputs: Inputs,
        reduce: Option<ReduceSpec>,
        options: JobOptions,
    ) -> JobId {
        self.submit_placed(to, job, inputs, reduce, (options, Placement::default()))
    }

    /// The same, with the retries and the excluded devices of a native job.
    pub fn submit_placed(
        &mut self,
        to: PeerId,
        job: &JobSpec,
        inputs: Inputs,
        reduce: Option<ReduceSpec>,
        (options, placement): (JobOptions, Placement),
    ) -> JobId {
        let node = self.nodes.get_mut(&to).unwrap();
        node.items
            .extend(job.programs().map(|program| Item::Blob(program.id)));
        node.items.insert(Item::Tree(job.files.id));
        self.command(
            to,
            compute::Command::Submit(Box::new(Submission {
                job: job.clone(),
                inputs,
                reduce,
                options,
                results: Vec::new(),
                blobs: Vec::new(),
                placement,
                checkpoints: Vec::new(),
            })),
        );
        id_of(job)
    }

    /// A job whose tasks have these inputs.
    pub fn cut(&mut self, job: JobSpec, parts: Vec<TaskInput>) -> (JobSpec, Inputs) {
        let inputs = inputs_of(&parts);
        let table = Output {
            len: Sources::default().table_len(job.tasks),
            ..Output::of(b"a table")
        };
        let job = JobSpec {
            inputs: table,
            ..job
        };
        self.inputs
            .insert(id_of(&job), parts.into_iter().map(Some).collect());
        (job, inputs)
    }

    pub fn command(&mut self, to: PeerId, command: impl Into<Command>) {
        engine::command(self, self.at(to), command);
    }

    /// Hands an input to a peer now.
    pub fn tell(&mut self, to: PeerId, input: impl Into<Input>) {
        engine::handle_input(self, self.at(to), input);
    }

    /// Delivers any message from `from` at once.
    pub fn inject(&mut self, from: PeerId, to: PeerId, message: Message, attached: Vec<Bytes>) {
        let message = verified(from, message, attached);
        self.tell(to, Input::MessageReceived { from, message });
    }

    /// Lets `to` hear gossip, and returns its judgement.
    pub fn gossip(&mut self, author: PeerId, to: PeerId, message: Message) -> Acceptance {
        let depth = match &message {
            Message::Offer(offer) => offer.depth,
            Message::OfferClosed(closed) => closed.depth,
            _ => 0,
        };
        self.gossip_at(depth, to, verified(author, message, Vec::new()))
    }

    /// The same, on a topic of the given depth.
    pub fn gossip_at(&mut self, depth: u8, to: PeerId, message: Verified<Message>) -> Acceptance {
        network::hear(self, self.at(to), depth, message);
        *self.node(to).judgements.last().unwrap()
    }

    pub fn run_for(&mut self, span: Duration) {
        self.run_until(self.now() + span, |_| false);
    }

    /// Runs until `done`, or until `end`. Returns whether it was done.
    pub fn run_until(&mut self, end: Instant, mut done: impl FnMut(&Self) -> bool) -> bool {
        while !done(self) {
            let Some(event) = self.core.next_event(end.0) else {
                return done(self);
            };
            engine::happen(self, event);
        }
        true
    }

    /// Runs until a job has ended, and returns how. Panics after this time.
    pub fn finish(&mut self, requester: PeerId, job: JobId, within: Duration) -> End {
        let end = self.now() + within;
        let over = self.run_until(end, |world| world.end_of(requester, job).is_some());
        let progress = self
            .host(requester)
            .peer
            .as_ref()
            .and_then(|peer| peer.jobs().get(&job))
            .map(|a| a.progress());
        assert!(over, "not over after {within:?}: {progress:?}");
        self.end_of(requester, job).unwrap()
    }

    pub fn end_of(&self, requester: PeerId, job: JobId) -> Option<End> {
        self.records(requester).find_map(|record| match record {
            Record::Closed {
                job: closed, end, ..
            } if *closed == job => Some(*end),
            _ => None,
        })
    }

    /// The final tasks on disk. Of several records about one task, the last counts.
    pub fn finals(&self, requester: PeerId, job: JobId) -> BTreeMap<TaskIndex, FinalTask> {
        let mut journal = Journal::default();
        let mut finals = BTreeMap::new();
        for record in self.records(requester) {
            if let Some((_, tasks)) = journal.take(record).filter(|(of, _)| *of == job) {
                finals.extend(tasks.into_iter().map(|task| (task.task, task)));
            }
        }
        finals
    }

    /// Asserts that every task of a job has the right outcome on disk, with its output.
    pub fn assert_right(&self, requester: PeerId, job: &JobSpec, _: &Inputs) {
        let finals = self.finals(requester, id_of(job));
        assert_eq!(finals.len(), job.tasks as usize, "every task is final");
        for (task, found) in finals {
            let input = self
                .inputs
                .get(&id_of(job))
                .and_then(|inputs| inputs[task as usize].clone())
                .unwrap_or_default();
            let (executed, items) = right(&Run::of_task(RunId(0), job, &id_of(job), task, input));
            assert_eq!(found.outcome, Some(executed.outcome), "task {task}");
            let small = executed.inline.first().cloned();
            assert_eq!(found.stdout, small, "output of task {task}");
            assert!(
                items
                    .iter()
                    .all(|item| self.node(requester).items.contains(item)),
                "outputs of task {task}"
            );
        }
    }

    /// How often each task of a job was run, by all workers together.
    pub fn executions(&self, name: &str) -> BTreeMap<TaskIndex, u32> {
        let mut sums = BTreeMap::new();
        for node in self.nodes.values() {
            for ((of, task), count) in &node.ran {
                if of == name {
                    *sums.entry(*task).or_default() += count;
                }
            }
        }
        sums
    }

    pub fn events(&self, of: PeerId, which: impl Fn(&Event) -> bool) -> usize {
        self.node(of)
            .events
            .iter()
            .filter(|(_, event)| which(event))
            .count()
    }

    /// What a client has promised a worker, and how much of that the worker has received, in
    /// atto-credits.
    pub fn paid(&self, client: PeerId, worker: PeerId) -> (u128, u128) {
        let standing = |at: PeerId, of: PeerId| self.peer(at).settlement().accounts().standing(&of);
        (
            standing(client, worker).given.0,
            standing(worker, client).received.0,
        )
    }
}
