//! The simulated world: all peers, the queue of scheduled events, and the loop that processes them.
//!
//! The other files of this crate add methods to [`World`], one file for each thing that is
//! modelled. This file has what they share. Peers are known by their index; `at` is the peer at
//! which something happens.

use crate::{
    attack::{Clique, Wiretap},
    checkers::Checkers,
    journal::Journal,
    meter::Meter,
    node::{Node, Task},
    overlay::{KeySpace, Overlay},
    plant::Plant,
    queue::Queue,
    rng::SimRng,
    scenario::{Faults, Links, Mesh},
    seen::Observation,
    trace::Trace,
    truth::Truth,
};
use pocketmesh_ledger::record::Content;
use pocketmesh_protocol::{
    Effect, Event, Gathered, Input, Item, Peer, Record, RecordId, RunId, compute,
    settlement::StoreId,
};
use pocketmesh_types::{Instant, JobId, PeerId, UnixTime};
use pocketmesh_wire::{Message, Verified};
use std::collections::BTreeMap;

/// One second of virtual time, in microseconds.
pub const SECOND: u64 = 1_000_000;
/// One millisecond, in microseconds.
pub const MS: u64 = 1_000;
/// The wall clock when a run begins, in Unix milliseconds.
const WALL_AT_START_MS: u64 = 1_700_000_000_000;

/// A gossip message on its way. It is one event, which moves on from receiver to receiver.
#[derive(Debug)]
pub struct GossipFlight {
    pub message: Verified<Message>,
    /// Its size on the wire.
    pub bytes: u32,
    /// The depth of its topic.
    pub depth: u8,
    /// When it was published.
    pub published_at: u64,
    /// The receivers, each with the time after publication at which the message arrives.
    pub arrivals: Vec<(u32, u32)>,
    /// The index of the next receiver in `arrivals`.
    pub next: usize,
}

/// A scheduled event.
#[derive(Debug)]
#[expect(
    missing_docs,
    reason = "`at`, `a` and `b` are peers; an event for an earlier `incarnation` or `epoch` is \
              ignored"
)]
pub enum Scheduled {
    /// A direct message arrives over the connection with this epoch. A replayed message accepts any
    /// connection.
    Message {
        to: u32,
        from: u32,
        epoch: u32,
        message: Box<Verified<Message>>,
    },
    /// A gossip message reaches its next receiver.
    Gossip(Box<GossipFlight>),
    /// A protocol record has reached the disk.
    RecordWritten {
        at: u32,
        incarnation: u32,
        id: RecordId,
        record: Box<Record>,
        notify: bool,
    },
    /// A credit record has reached the disk.
    CreditWritten {
        at: u32,
        incarnation: u32,
        id: StoreId,
        content: Box<Content>,
        notify: bool,
    },
    /// A task has finished in its sandbox.
    ExecutionFinished {
        at: u32,
        incarnation: u32,
        task: Box<Task>,
    },
    /// A fetch has ended.
    FetchFinished {
        at: u32,
        incarnation: u32,
        item: Item,
        found: bool,
    },
    /// Outputs were gathered for the reduction of a job.
    Gathered {
        at: u32,
        incarnation: u32,
        job: JobId,
        result: Box<Result<Gathered, String>>,
    },
    /// A peer's next deadline may have been reached.
    Deadline {
        at: u32,
        incarnation: u32,
    },
    /// Two peers try to connect.
    Connect {
        a: u32,
        b: u32,
    },
    /// Closes a connection that was made for a bid, if it has been idle for a while.
    CloseIfIdle {
        a: u32,
        b: u32,
        epoch: u32,
    },
    BreakLink {
        a: u32,
        b: u32,
        epoch: u32,
    },
    /// One end notices that a connection is lost.
    NoticeDisconnect {
        at: u32,
        lost: u32,
        epoch: u32,
    },
    /// A peer's network tells it how large the mesh is.
    EstimateMesh {
        at: u32,
        incarnation: u32,
    },
    Start {
        at: u32,
    },
    Crash {
        at: u32,
        incarnation: u32,
    },
    /// Churn makes a peer leave or return.
    Churn {
        at: u32,
        leaves: bool,
    },
    /// A peer that announced its departure is gone.
    Departed {
        at: u32,
        incarnation: u32,
    },
    /// A peer returns under a new identity.
    NewIdentity {
        at: u32,
        incarnation: u32,
    },
    Submit {
        by: u32,
        job_group: u16,
    },
    /// The owner of a fleet removes a device.
    RemoveMember {
        member: u32,
    },
    /// The mesh splits into two halves, or heals.
    Partition {
        heals: bool,
        phase: u32,
    },
    /// Some peer's wall clock jumps.
    ClockJump {
        phase: u32,
    },
    /// A peer's wall clock is corrected.
    ClockCorrection {
        at: u32,
    },
    /// Some peer crashes.
    RandomCrash {
        phase: u32,
    },
    /// Checkers inspect a few peers, and the meter starts a new second.
    Sample,
}

/// One random stream for each model.
#[derive(Debug)]
pub struct Streams {
    pub links: SimRng,
    pub gossip: SimRng,
    pub sandbox: SimRng,
    pub churn: SimRng,
    pub faults: SimRng,
    pub jobs: SimRng,
}

/// The state of a run: all peers, what surrounds them, and the events to come.
///
/// [`World::new`] builds it from a scenario and a seed. [`World::run`] then processes events in
/// order of virtual time, through all phases of the scenario, until every job has settled. An event
/// usually passes an [`Input`] to one peer, whose [`Effect`]s schedule further events. Everything
/// that happens is shown to the checkers, which never change it.
///
/// ```no_run
/// use pocketmesh_sim::{Report, Scenario, World, report::RunInfo};
///
/// let scenario = std::fs::read_to_string("simulations/smoke.toml").unwrap();
/// let mut world = World::new(Scenario::parse(&scenario).unwrap(), 1, None);
/// world.run();
/// print!("{}", Report::of(&world, RunInfo::default()).table());
/// ```
#[derive(Debug)]
pub struct World {
    /// Virtual time, in microseconds.
    pub now: u64,
    pub seed: u64,
    pub nodes: Vec<Node>,
    /// The ground truth that checkers compare with.
    pub truth: Truth,
    pub checkers: Checkers,
    pub meter: Meter,
    pub trace: Trace,
    /// The bug that was planted, if any.
    pub plant: Option<Plant>,
    pub links: Links,
    /// The shape of the connection graph.
    pub mesh: Mesh,
    /// The assumptions about gossip and look-ups.
    pub overlay: Overlay,
    /// The neighbours that each peer wants to be connected to.
    pub edges: Vec<Vec<u32>>,
    /// Where each peer is in the key space, which decides who hears an offer.
    pub key_space: KeySpace,
    /// The faults of the current phase.
    pub faults: Faults,
    /// The index of the current phase.
    pub phase: u32,
    /// The side of each peer while the mesh is partitioned.
    pub sides: Option<Vec<bool>>,
    /// The audit windows, as the disks of all requesters have them.
    pub journal: Journal,
    /// Until when a peer refuses connections with another.
    pub refused: BTreeMap<(u32, PeerId), u64>,
    /// Everything that copiers have overheard.
    pub wiretap: Wiretap,
    /// What the clique's members share.
    pub clique: Clique,
    /// The scenario that is run.
    pub plan: crate::scenario::Scenario,
    pub rng: Streams,
    pub(crate) queue: Queue<Scheduled>,
    pub(crate) epochs: u32,
    pub(crate) tokens: u64,
    pub(crate) commands: u64,
    pub(crate) sampled: usize,
    pub(crate) jobs_wanted: bool,
}

impl World {
    /// Schedules an event in `span` microseconds.
    pub(crate) fn schedule(&mut self, span: u64, event: Scheduled) {
        self.queue.push(self.now + span, event);
    }

    /// Runs until `end`, or until `done` returns true. `done` is asked at each sample.
    pub fn run_until(&mut self, end: u64, mut done: impl FnMut(&Self) -> bool) {
        while let Some((at, event)) = self.queue.pop_until(end) {
            self.now = self.now.max(at);
            self.meter.on_event(at, &event);
            let is_sample = matches!(event, Scheduled::Sample);
            self.process(event);
            if is_sample && done(self) {
                return;
            }
        }
        self.now = self.now.max(end);
    }

    fn process(&mut self, event: Scheduled) {
        match event {
            Scheduled::Message {
                to,
                from,
                epoch,
                message,
            } => self.deliver_message(to, from, epoch, message),
            Scheduled::Gossip(flight) => self.deliver_gossip(flight),
            Scheduled::RecordWritten {
                at,
                incarnation,
                id,
                record,
                notify,
            } => self.record_written(at, incarnation, id, *record, notify),
            Scheduled::CreditWritten {
                at,
                incarnation,
                id,
                content,
                notify,
            } => self.credit_written(at, incarnation, id, *content, notify),
            Scheduled::ExecutionFinished {
                at,
                incarnation,
                task,
            } if self.is_current(at, incarnation) => self.execution_finished(at, task),
            Scheduled::FetchFinished {
                at,
                incarnation,
                item,
                found,
            } if self.is_current(at, incarnation) => self.fetch_finished(at, item, found),
            Scheduled::Gathered {
                at,
                incarnation,
                job,
                result,
            } if self.is_current(at, incarnation) => {
                let result = *result;
                self.handle_input(at, compute::Input::Gathered { job, result });
            }
            Scheduled::Deadline { at, incarnation } if self.is_current(at, incarnation) => {
                self.deadline(at)
            }
            Scheduled::Connect { a, b } => self.connect(a, b),
            Scheduled::CloseIfIdle { a, b, epoch } => self.close_if_idle(a, b, epoch),
            Scheduled::BreakLink { a, b, epoch } => self.break_link(a, b, epoch),
            Scheduled::NoticeDisconnect { at, lost, epoch } => {
                self.notice_disconnect(at, lost, epoch)
            }
            Scheduled::EstimateMesh { at, incarnation } if self.is_current(at, incarnation) => {
                self.estimate_mesh(at)
            }
            Scheduled::Start { at } => self.start(at),
            Scheduled::Crash { at, incarnation } if self.is_current(at, incarnation) => {
                self.crash(at)
            }
            Scheduled::Churn { at, leaves } => self.churn(at, leaves),
            Scheduled::Departed { at, incarnation } if self.is_current(at, incarnation) => {
                self.kill(at, false)
            }
            Scheduled::NewIdentity { at, incarnation } if self.is_current(at, incarnation) => {
                self.take_new_identity(at)
            }
            Scheduled::Submit { by, job_group } => self.submit(by, job_group),
            Scheduled::RemoveMember { member } => self.remove_member(member),
            Scheduled::Partition { heals, phase } => self.partition(heals, phase),
            Scheduled::ClockJump { phase } => self.clock_jump(phase),
            Scheduled::ClockCorrection { at } => self.set_clock(at, 0),
            Scheduled::RandomCrash { phase } => self.crash_random_peer(phase),
            Scheduled::Sample => self.sample(),
            _ => {}
        }
    }

    /// Whether a peer is up, and still in this incarnation.
    pub(crate) fn is_current(&self, at: u32, incarnation: u32) -> bool {
        let node = &self.nodes[at as usize];
        node.incarnation == incarnation && node.peer.is_some()
    }

    /// What a peer's wall clock shows.
    pub(crate) fn wall(&self, at: u32) -> UnixTime {
        let true_ms = WALL_AT_START_MS + self.now / MS;
        UnixTime(true_ms.saturating_add_signed(self.nodes[at as usize].skew_ms))
    }

    /// What a peer's monotonic clock shows.
    pub(crate) fn clock(&self, at: u32) -> Instant {
        let now = if self.plant == Some(Plant::ClockStands) {
            self.now.min(15 * SECOND)
        } else {
            self.now
        };
        Instant(now.saturating_sub(self.nodes[at as usize].started_at))
    }

    /// Passes an input to a peer and carries out the effects.
    pub(crate) fn handle_input(&mut self, at: u32, input: impl Into<Input>) {
        let clock = self.clock(at);
        let Some(peer) = &mut self.nodes[at as usize].peer else {
            return;
        };
        let effects = peer.handle(clock, input.into());
        self.perform(at, effects);
    }

    /// Carries out a peer's effects in order. Stops if one of them ends the peer.
    pub(crate) fn perform(&mut self, at: u32, effects: Vec<Effect>) {
        let incarnation = self.nodes[at as usize].incarnation;
        for effect in effects {
            if !self.is_current(at, incarnation) {
                return;
            }
            match effect {
                Effect::Send {
                    to,
                    message,
                    attached,
                } => self.send(at, to, message, attached),
                Effect::Publish {
                    message,
                    near,
                    depth,
                } => self.publish(at, message, near, depth),
                Effect::Connect { peer, .. } => self.connect_for_bid(at, &peer),
                Effect::ReportGossip { acceptance, .. } => self.meter.on_acceptance(acceptance),
                Effect::Fetch {
                    item, len, from, ..
                } => self.fetch(at, item, len, &from),
                Effect::ExtendRelay { .. } => {}
                Effect::Store { id, record } => self.store(at, id, record),
                credit @ (Effect::Pay { .. }
                | Effect::StoreCredit { .. }
                | Effect::AckPayment(_)) => self.perform_credit(at, credit),
                Effect::Reply { reply, .. } => self.meter.on_reply(&reply),
                Effect::Disconnect { peer, .. } => self.ban(at, &peer),
                Effect::Notify(Event::Credit(_)) => {}
                Effect::Notify(Event::Compute(event)) => self.notice(at, &event),
                Effect::Compute(effect) => self.perform_compute(at, effect),
            }
        }
        self.arm(at);
    }

    fn perform_compute(&mut self, at: u32, effect: compute::Effect) {
        match effect {
            compute::Effect::Execute(run) => self.execute(at, &run),
            compute::Effect::Cancel(run) => self.cancel(at, run),
            compute::Effect::Suspend(run) => self.suspend(at, run),
            compute::Effect::Resume(run) => self.resume(at, run),
            compute::Effect::Gather { job, from, fan_in } => self.gather(at, job, from, fan_in),
            // Jobs in scenarios have no inputs.
            compute::Effect::ReadParts { .. }
            | compute::Effect::ReadChecks { .. }
            | compute::Effect::ReleaseParts { .. } => {}
            // Stores have no quota here.
            compute::Effect::Discard { .. } => {}
            // The simulator writes no proofs of fraud.
            compute::Effect::KeepClaim { .. } => {}
        }
    }

    fn notice(&mut self, at: u32, event: &compute::Event) {
        self.observe(&Observation::Notified { at, event });
    }

    /// Shows something to the meter, the checkers and the trace.
    pub(crate) fn observe(&mut self, observation: &Observation<'_>) {
        self.meter.observe(&self.truth, self.now, observation);
        self.checkers.observe(&self.truth, self.now, observation);
        self.trace.observe(&self.truth, self.now, observation);
    }

    fn arm(&mut self, at: u32) {
        let node = &mut self.nodes[at as usize];
        let Some(deadline) = node.peer.as_ref().and_then(|peer| peer.next_deadline()) else {
            return;
        };
        let due = (node.started_at + deadline.0).max(self.now);
        let stands = self.plant == Some(Plant::ClockStands) && self.now > 15 * SECOND;
        if due < node.armed_deadline && !stands {
            node.armed_deadline = due;
            let incarnation = node.incarnation;
            self.queue
                .push(due, Scheduled::Deadline { at, incarnation });
        }
    }

    fn deadline(&mut self, at: u32) {
        let node = &mut self.nodes[at as usize];
        if self.now < node.armed_deadline {
            return;
        }
        node.armed_deadline = u64::MAX;
        let due = node.peer.as_ref().and_then(|peer| peer.next_deadline());
        if due.is_some_and(|due| node.started_at + due.0 <= self.now) {
            // If heartbeats are due, they state it.
            self.report_processor_time(at);
            self.handle_input(at, Input::DeadlineReached);
        } else {
            self.arm(at);
        }
    }

    /// Removes an execution. Its slot takes the next task.
    fn cancel(&mut self, at: u32, run: RunId) {
        let sandbox = &mut self.nodes[at as usize].sandbox;
        if self.plant == Some(Plant::RunsPileUp)
            && let Some(task) = sandbox.queued.iter().find(|task| task.run == run).copied()
        {
            sandbox.queued.extend([task, task]);
            return;
        }
        sandbox.running.retain(|running| running.task.run != run);
        sandbox.queued.retain(|task| task.run != run);
        sandbox
            .suspended
            .retain(|suspended| suspended.task.run != run);
        self.start_waiting(at);
    }

    /// Shows some peers to the checkers, taking turns through all of them.
    fn sample(&mut self) {
        const PEERS_AT_ONCE: usize = 256;
        for _ in 0..PEERS_AT_ONCE.min(self.nodes.len()) {
            self.sampled = (self.sampled + 1) % self.nodes.len();
            let node = &self.nodes[self.sampled];
            let Some(peer) = &node.peer else { continue };
            let observation = Observation::Inspected {
                at: self.sampled as u32,
                peer: peer as &Peer,
                slots: self.plan.peers[usize::from(self.truth.peers[self.sampled].group)].slots,
                queued: node.sandbox.queued.len(),
                running: node.sandbox.running.len(),
                suspended: node.sandbox.suspended.len(),
                skew_ms: node.skew_ms,
            };
            self.checkers.observe(&self.truth, self.now, &observation);
        }
        let up = self.up();
        self.meter.tick(up);
        self.schedule(SECOND, Scheduled::Sample);
    }

    /// The number of peers that are up.
    pub fn up(&self) -> usize {
        self.nodes.iter().filter(|node| node.peer.is_some()).count()
    }
}
