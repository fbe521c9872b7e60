//! The engine's model for tests: short delays, and no faults but those that a test asks for.
//!
//! Every message is encoded, decoded and checked on its way, as it would be between daemons. This
//! file also asserts for all tests what the protocol promises at all times: nothing leaves a peer
//! before the records that it relies on are on disk.

use super::{
    Crash, Node, World, id_of, large_files, model, model::Behaviour, sealing::open, seconds,
};
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{
    self as protocol, Check, Config, Effect, Event, FanIn, FinalTask, Gathered, Groups, Input,
    Inputs, Item, Run,
    compute::{self, Record},
    fleet,
    services::relay,
    settlement::SettlementConfig,
};
use pocketmesh_sim::engine::{
    Core, MS, Model, State,
    blobs::Blobs,
    disk::{Disk, Entry, Write},
    host::Boot,
    network::{Flight, Network},
    sandbox::{Conduct, Sandbox},
};
use pocketmesh_types::{
    BlobId, Bytes, Exit, Hash, JobId, OfferId, Output, PeerId, Prefix, TaskIndex, TaskInput,
    parts::Sources,
};
use pocketmesh_wire::{Key, Message, Verified, envelope};
use rand_chacha::rand_core::Rng;
use std::collections::BTreeSet;

/// The delay of a message, gossip or blob, at least and at most.
const LATENCY: (u64, u64) = (MS, 20 * MS);
/// The delay of a write to disk.
const DISK: u64 = 3 * MS;

/// A run, and what becomes of it. That is decided when it begins.
pub struct Task(Run, Conduct);

/// A peer's attempt to connect to another has succeeded.
pub struct Dialled(PeerId, PeerId);

impl State for World {
    type Task = Task;
    type Event = Dialled;

    fn core(&self) -> &Core<Task, Dialled> {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core<Task, Dialled> {
        &mut self.core
    }
}

impl Model for World {
    fn boot(&mut self, at: u32) -> Boot {
        let host = self.core.host(at);
        let node = self.node(host.id);
        let settlement = SettlementConfig::new(open);
        Boot {
            config: Config {
                me: host.id,
                profile: node.profile,
                ask: node.ask,
                floor_per_gib: node.floor_per_gib,
                slots: node.slots,
                memory_max: node.memory_max,
                task_time_max: seconds(600),
                leases_per_job_max: pocketmesh_types::limits::LEASES_PER_JOB_MAX,
                suspends: true,
                seed: Hash::of_parts("test dice", &[&host.id.0, &[host.incarnation as u8; 32]]).0,
                salt_key: Hash::of_parts("test salt", &[&host.id.0]).0,
                settlement: SettlementConfig {
                    unpaid: node.unpaid,
                    driver: node.trust.unwrap_or(settlement.driver),
                    ..settlement
                },
            },
            records: host.disk.clone(),
            credit: host.credit.clone(),
            // A checkpoint of a checkpoint: so every test shows that checkpoints lose nothing.
            checkpoints: 2,
            papers: None,
            fleet_key: node.fleet_key.as_ref().map(Key::from_seed),
            inputs: vec![
                Input::WallClock(self.wall()),
                Input::AdmissionChanged(node.admission.clone()),
                Input::GrantsChanged(node.grants.clone()),
            ],
        }
    }

    fn intercept(&mut self, at: u32, effect: Effect) -> Option<Effect> {
        self.assert_sound(self.id(at), &effect);
        let now = self.now();
        let node = self.node_at_mut(at);
        match effect {
            Effect::ReportGossip { acceptance, .. } => node.judgements.push(acceptance),
            Effect::Compute(compute::Effect::SuspendTrust { worker, .. }) => {
                node.grants.trusted.remove(&worker);
            }
            Effect::Compute(compute::Effect::ExecuteNative(ref run)) => {
                node.native_runs.push((**run).clone());
                return Some(effect);
            }
            Effect::Compute(compute::Effect::KeepAttempt(attempt)) => {
                if attempt
                    .result
                    .outcome
                    .is_some_and(|it| it.exit != Exit::Code(0))
                {
                    node.failed.insert((attempt.job, attempt.result.task));
                }
            }
            Effect::Compute(compute::Effect::Discard { item, .. }) => {
                node.discarded.insert(item);
            }
            Effect::Compute(compute::Effect::KeepClaim { claim, .. }) => {
                node.claims.insert(claim);
            }
            Effect::Compute(compute::Effect::ReleaseParts { blobs, .. }) => node
                .items
                .retain(|item| !matches!(item, Item::Blob(blob) if blobs.contains(blob))),
            Effect::Fetch {
                ref co_fetchers, ..
            } => {
                node.sources.extend(co_fetchers);
                return Some(effect);
            }
            Effect::Service(ServiceEffect::Relay(relay::Effect::Extend { bytes, .. })) => {
                node.extended += bytes
            }
            Effect::Reply { reply, .. } => node.replies.push(reply),
            Effect::Notify(Event::Compute(event)) => node.events.push((now, event)),
            effect => return Some(effect),
        }
        None
    }

    fn on_answer(&mut self, at: u32, answer: &Input) {
        let items = &mut self.node_at_mut(at).items;
        match answer {
            Input::Fetched { item, found: true } => drop(items.insert(*item)),
            Input::Compute(compute::Input::PartsRead { parts, .. }) => {
                let inputs = parts.iter().filter_map(|(_, input)| input.as_ref());
                items.extend(inputs.filter_map(model::blob_of).map(Item::Blob));
            }
            _ => {}
        }
    }

    fn process(&mut self, Dialled(a, b): Dialled) {
        if !self.unreachable.contains(&(a, b)) {
            self.connect(a, b);
        }
    }
}

impl Network for World {
    fn send(&mut self, from: u32, to: PeerId, message: Message, attached: Vec<Bytes>) {
        let from = self.id(from);
        if let Some((message, attached)) = self.tamper(from, to, message, attached) {
            self.transmit(from, to, message, attached);
        }
    }

    /// Gossip reaches the peers whose name shares its first `depth` bits with the offer's id,
    /// connected or not.
    fn publish(&mut self, from: u32, message: Message, near: OfferId, depth: u8) {
        check(&message, &[]);
        if let Message::Offer(offer) = &message {
            self.expected.push((offer.job, offer.expected_fuel));
        }
        let differs = |peer: &PeerId, bit: usize| {
            (near.as_bytes()[bit / 8] ^ peer.0[bit / 8]) & (0x80 >> (bit % 8)) != 0
        };
        let mut arrivals = Vec::new();
        for peer in self.nodes.keys().copied().collect::<Vec<_>>() {
            if self.at(peer) != from && !(0..depth.into()).any(|bit| differs(&peer, bit)) {
                arrivals.push((self.latency() as u32, self.at(peer)));
            }
        }
        arrivals.sort_by_key(|&(after, _)| after);
        self.core.spread(Box::new(Flight {
            bytes: message.encode_body().len() as u32,
            message: verified(self.id(from), message, Vec::new()),
            depth,
            published_at: self.core.now,
            arrivals: arrivals.into_iter(),
        }));
    }

    /// A peer connects to another if it knows its contact.
    fn dial(&mut self, at: u32, peer: PeerId, contacts: &[Bytes]) {
        self.node_at_mut(at).dialled.insert(peer);
        let span = self.latency();
        if contacts == [contact_of(peer)] {
            self.core.schedule(span, Dialled(self.id(at), peer));
        }
    }

    fn ban(&mut self, at: u32, peer: PeerId, reason: &'static str) {
        self.node_at_mut(at).banned.push((peer, reason));
    }

    fn prefix(&self, at: u32, _seen_by: u32) -> Option<Prefix> {
        self.node_at(at).prefix
    }

    fn on_message(&mut self, to: u32, _from: u32, message: &Verified<Message>) {
        let node = self.node_at_mut(to);
        *node.heard.entry(message.content.kind().name()).or_default() += 1;
        if let Message::Verdicts(verdicts) = &message.content {
            node.accepted += verdicts.accepted.len() as u64;
            let owed = node.owed.entry((message.signer, verdicts.job)).or_default();
            *owed = (*owed).max(verdicts.owed);
        }
    }
}

impl Disk for World {
    fn write(&mut self, at: u32, entry: Entry) {
        self.node_at_mut(at).stores += 1;
        if !self.crashes(at, Crash::Before(self.node_at(at).stores)) {
            let write = Write {
                entry,
                is_kept: true,
                is_reported: true,
            };
            self.core.write_at(at, self.core.now + DISK, write);
        }
    }

    fn on_written(&mut self, at: u32, entry: &mut Entry) {
        let node = self.node_at_mut(at);
        if let Some(record) = entry.as_compute()
            && let Some((job, tasks)) = node.journal.take(record)
        {
            node.finals
                .extend(tasks.iter().map(|task| (job, task.task)));
        }
        self.crashes(at, Crash::After(self.stored(self.id(at)) + 1));
    }

    fn on_journal_refused(&mut self, reason: &str) {
        panic!("a peer refuses its own journal: {reason}");
    }
}

impl Sandbox for World {
    fn slot_count(&self, at: u32) -> u16 {
        self.node_at(at).slots
    }

    fn load(&self, at: u32) -> f64 {
        self.node_at(at).load.into()
    }

    fn task_of(&mut self, _at: u32, run: Run) -> Task {
        Task(run, Conduct::Never)
    }

    fn begin(&mut self, at: u32, Task(run, conduct): &mut Task) -> Option<u64> {
        let (result, span) = self.sandbox(self.id(at), run)?;
        *conduct = result.map_or_else(Conduct::Fail, Conduct::Claim);
        let node = self.node_at_mut(at);
        let task = (run.name.clone(), model::index_of(run));
        *node.ran.entry(task).or_default() += 1;
        Some((span * node.load).as_micros() as u64)
    }

    fn finish(&mut self, _at: u32, Task(_, conduct): &mut Task) -> Conduct {
        std::mem::replace(conduct, Conduct::Never)
    }

    fn reported_time(&self, at: u32, _span: u64, received: u64) -> Option<u64> {
        let stalls = self.node_at(at).behaviour == Behaviour::Stalls;
        Some(if stalls { MS } else { received })
    }
}

impl Blobs for World {
    const GATHER: u64 = DISK;

    fn fetch(&mut self, at: u32, item: Item, _len: u64, from: &[PeerId]) -> (bool, u64) {
        let gives = |node: &Node| {
            self.core.host(at).link(node.at).is_some()
                && node.items.contains(&item)
                && node.behaviour != Behaviour::KeepsOutputs
        };
        let found = self.node_at(at).items.contains(&item)
            || from.iter().any(|&peer| gives(self.node(peer)));
        (found, self.latency() + self.latency())
    }

    fn large_file(&self, files: Output) -> Option<BlobId> {
        (files == large_files()).then_some(files.id)
    }

    fn large_files_at(&self, at: u32) -> Vec<BlobId> {
        let id = large_files().id;
        Vec::from_iter(
            self.node_at(at)
                .items
                .contains(&Item::Tree(id))
                .then_some(id),
        )
    }

    /// Joins the outputs: in groups if their number is given, and all together if not.
    fn join(&mut self, from: JobId, fan_in: FanIn, tasks: &[Option<FinalTask>]) -> Gathered {
        let join = |tasks: &[Option<FinalTask>]| {
            let outputs = tasks.iter().flatten().flat_map(|task| &task.stdout);
            TaskInput::Inline(Bytes(outputs.flat_map(|bytes| bytes.to_vec()).collect()))
        };
        let FanIn::Count(count) = fan_in else {
            return Gathered::Joined(join(tasks));
        };
        let groups: Vec<TaskInput> = tasks.chunks(count as usize).map(join).collect();
        let tasks = groups.len() as u32;
        let table = Output {
            id: BlobId::of(from.as_bytes()),
            len: Sources::default().table_len(tasks),
        };
        let inputs = inputs_of(&groups);
        self.groups.insert(table.id, groups);
        Gathered::Groups(Groups {
            table,
            tasks,
            inputs,
        })
    }

    fn input_of(&self, job: JobId, table: Output, task: TaskIndex) -> Option<TaskInput> {
        match self.groups.get(&table.id) {
            Some(groups) => Some(groups[task as usize].clone()),
            None => self.inputs[&job][task as usize].clone(),
        }
    }

    /// Here, the input of a check is the hash of the claimed output. Jobs named `lost…` have none.
    fn input_of_check(&self, at: u32, job: JobId, check: &Check) -> Option<TaskInput> {
        let job = self.peer(self.id(at)).jobs().get(&job).unwrap();
        (!job.spec().name.starts_with("lost")).then(|| model::claimed(check.stdout))
    }

    fn read_time(&mut self) -> u64 {
        self.latency()
    }
}

impl World {
    fn id(&self, at: u32) -> PeerId {
        self.core.host(at).id
    }

    fn node_at(&self, at: u32) -> &Node {
        self.node(self.id(at))
    }

    fn node_at_mut(&mut self, at: u32) -> &mut Node {
        self.node_mut(self.id(at))
    }

    fn latency(&mut self) -> u64 {
        self.delay.as_micros() as u64 + LATENCY.0 + self.rng.next_u64() % (LATENCY.1 - LATENCY.0)
    }

    /// Crashes a peer, if the test has asked for that at this moment.
    fn crashes(&mut self, at: u32, moment: Crash) -> bool {
        let planned = &mut self.node_at_mut(at).crash;
        let is_due = planned.take_if(|crash| *crash == moment).is_some();
        if is_due {
            self.kill(self.id(at));
        }
        is_due
    }

    /// Sends a message in a peer's name.
    pub fn transmit(&mut self, from: PeerId, to: PeerId, message: Message, attached: Vec<Bytes>) {
        check(&message, &attached);
        self.note_bytes(from, to, &message, &attached);
        let link = self
            .nodes
            .get(&to)
            .and_then(|to| self.host(from).link(to.at));
        let Some(link) = link.filter(|_| !(self.lose)(&message)) else {
            return;
        };
        let message = verified(from, message, attached);
        for _ in 0..self.copies {
            let due = self.core.now + self.latency();
            let due = self.host_mut(from).keep_order(link.peer, due);
            self.core
                .deliver_at(due, self.at(from), link, message.clone());
        }
    }

    fn note_bytes(&mut self, from: PeerId, to: PeerId, message: &Message, attached: &[Bytes]) {
        let body = message.encode_body().len();
        if self.keep_log {
            self.log
                .push((self.now(), from, message.kind().name(), body));
        }
        let bytes = body + attached.iter().map(|blob| blob.len()).sum::<usize>();
        *self.bytes_to.entry(to).or_default() += bytes as u64;
        if let Message::Claim(claim) = message {
            let names: BTreeSet<BlobId> = attached.iter().map(|bytes| BlobId::of(bytes)).collect();
            for row in &claim.results {
                if names.contains(&row.outcome.stdout.id) {
                    *self.brought.entry((from, row.task)).or_default() += 1;
                }
            }
        }
    }

    /// Asserts that the disk and the sandbox hold what an effect relies on.
    fn assert_sound(&self, from: PeerId, effect: &Effect) {
        match effect {
            Effect::Send { message, .. } | Effect::Publish { message, .. } => {
                self.assert_durable(from, message);
            }
            Effect::Notify(Event::Compute(compute::Event::JobClosed { job, .. })) => assert!(
                self.end_of(from, *job).is_some(),
                "a job has ended only when the record of that is on disk"
            ),
            Effect::Compute(compute::Effect::Resume(run)) => {
                let mut suspended = self.host(from).slots.suspended.iter();
                assert!(
                    suspended.any(|it| it.execution.run == *run),
                    "resumed before it was suspended"
                );
            }
            _ => {}
        }
    }

    fn assert_durable(&self, from: PeerId, message: &Message) {
        match message {
            Message::Offer(offer) => assert!(
                self.records(from).any(|record| {
                    matches!(record, Record::Submitted { job, .. } if id_of(job) == offer.job)
                }),
                "offered before it was stored"
            ),
            Message::Verdicts(verdicts) => {
                let job = self.peer(from).jobs().get(&verdicts.job);
                // A check has no result that could be stored, nor has a failure that is repeated.
                let stored = |&task: &TaskIndex| {
                    self.node(from).finals.contains(&(verdicts.job, task))
                        || job.is_some_and(|job| job.spec().checked_by(task).is_some())
                        || self.node(from).failed.contains(&(verdicts.job, task))
                };
                assert!(
                    verdicts.accepted.iter().all(stored),
                    "accepted before it was stored"
                );
            }
            Message::FleetList(shown) if shown.list.is_some() => {
                let list = shown.list.clone();
                assert!(
                    self.host(from)
                        .disk
                        .contains(&protocol::Record::Fleet(fleet::Record { list })),
                    "shown before it was stored"
                );
            }
            _ => {}
        }
    }
}

/// The contact of a peer, as its offers state it.
pub fn contact_of(peer: PeerId) -> Bytes {
    Bytes(peer.0[..8].to_vec())
}

/// A message as it arrives from its signer.
pub fn verified(signer: PeerId, content: Message, attached: Vec<Bytes>) -> Verified<Message> {
    Verified {
        signer,
        id: envelope::id(&content),
        content,
        attached,
    }
}

/// What a submission says about these inputs.
pub fn inputs_of(parts: &[TaskInput]) -> Inputs {
    Inputs::Cut {
        bytes: parts.iter().map(TaskInput::len).sum(),
        longest: parts.iter().map(TaskInput::len).max().unwrap_or(0),
        names: Output::default(),
    }
}

/// Asserts that a message keeps the bounds of its kind, and that decoding gives the same content.
pub fn check(message: &Message, attached: &[Bytes]) {
    let body = message.encode_body();
    let bytes: usize = attached.iter().map(|blob| blob.len() + 8).sum();
    assert!(
        body.len() <= message.kind().bytes_max(),
        "{} of {} bytes",
        message.kind().name(),
        body.len()
    );
    assert!(
        body.len() + bytes + 512 <= pocketmesh_types::limits::MESSAGE_BYTES_MAX,
        "{}",
        message.kind().name()
    );
    let back = Message::decode_body(message.kind(), &body).unwrap();
    assert!(back.check().is_ok(), "{message:?}");
    assert_eq!(&back, message);
}
