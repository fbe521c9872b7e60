//! The world of a scenario: the [engine]'s model of all that surrounds the peers.
//!
//! The other files of this crate add methods to [`World`], one file for each thing that is
//! modelled. This file has what they share.

use crate::{
    attack::{Clique, Wiretap},
    backups,
    checkers::Checkers,
    engine::{self, Core, Event, Model, SECOND, State, host::Boot, network},
    journal::Journal,
    meter::Meter,
    node::Node,
    overlay::{KeySpace, Overlay},
    plant::Plant,
    relays,
    rng::SimRng,
    sandbox::Task,
    scenario::{Faults, Links, Mesh, PeerGroup},
    seen::Observation,
    services::Services,
    trace::Trace,
    truth::Truth,
};
use pocketmesh_protocol::services::Effect as ServiceEffect;
use pocketmesh_protocol::{self as protocol, Effect, Input, Item, compute, settlement};
use pocketmesh_types::{Credits, PeerId, UnixTime};
use pocketmesh_wire::Message;
use std::collections::BTreeMap;

/// An event of a scenario, beside those of the engine.
#[derive(Debug)]
#[expect(
    missing_docs,
    reason = "`at`, `a` and `b` are peers; an event for an earlier `incarnation` or `epoch` is \
              ignored"
)]
pub enum Scheduled {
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
    /// A requester that changes its key leaves, and returns.
    DropKey {
        at: u32,
    },
    TakeKey {
        at: u32,
    },
    Submit {
        by: u32,
        job_group: u16,
    },
    /// The owner of a job gives one of its orders, by their numbers.
    Order {
        job: u32,
        job_group: u16,
        nth: u16,
    },
    /// A blob is on a slow line, until the time `ends`.
    Uploading {
        from: u32,
        to: u32,
        ends: u64,
    },
    /// The owner of a fleet removes a device.
    RemoveMember {
        member: u32,
    },
    /// The founder of a closed mesh removes a device.
    Expel {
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
    /// Some peer is backed up, or restored.
    BackUpOrRestore {
        phase: u32,
    },
    /// Checkers inspect a few peers, and the meter starts a new second.
    Sample,
    /// Relays carry the traffic of one second.
    Relay,
    /// The clients of one of the scenario's `services` use it.
    UseServices {
        demand: usize,
    },
    /// A peer's driver has carried out an effect of storage, sites or studies.
    ServiceEffect {
        at: u32,
        incarnation: u32,
        effect: Box<Effect>,
    },
    /// The rules of some peer's owner pause it.
    Pause {
        phase: u32,
    },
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
    pub core: Core<Task, Scheduled>,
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
    pub services: Services,
    pub rng: Streams,
    /// Whether a [script](crate::script) drives the run.
    pub(crate) is_scripted: bool,
    /// The checker whose first violation ends the run.
    pub(crate) ends_with: Option<&'static str>,
    pub(crate) sampled: usize,
    pub(crate) jobs_wanted: bool,
}

impl State for World {
    type Task = Task;
    type Event = Scheduled;

    fn core(&self) -> &Core<Task, Scheduled> {
        &self.core
    }

    fn core_mut(&mut self) -> &mut Core<Task, Scheduled> {
        &mut self.core
    }
}

impl Model for World {
    fn boot(&mut self, at: u32) -> Boot {
        self.prepare_start(at)
    }

    fn intercept(&mut self, at: u32, mut effect: Effect) -> Option<Effect> {
        match &mut effect {
            Effect::Service(
                ServiceEffect::Storage(_) | ServiceEffect::Sites(_) | ServiceEffect::Studies(_),
            ) => {
                self.begin_service_effect(at, effect);
                return None;
            }
            Effect::Send {
                message: Message::Bill(bill),
                ..
            } => {
                let factor = self.nodes[at as usize].bill_factor.unwrap_or(1);
                bill.0.units.end = bill.0.units.end.saturating_mul(factor);
            }
            Effect::Reply { reply, .. } => self.meter.on_reply(reply),
            Effect::Notify(protocol::Event::Compute(event)) => {
                self.observe(&Observation::Notified { at, event })
            }
            Effect::Notify(protocol::Event::Credit(settlement::Event::Overbilled(found))) => {
                let client = self.core.host(at).id;
                let agreement = found.agreement;
                self.observe(&Observation::Overbilled { client, agreement });
            }
            Effect::Pay { voucher, .. } if self.plant == Some(Plant::Overpays) => {
                voucher.cumulative = Credits(voucher.cumulative.0 * 2);
            }
            Effect::Send { to, message, .. }
                if self.plant == Some(Plant::VouchersUnshown) && backups::is_shown(to, message) =>
            {
                return None;
            }
            Effect::Compute(compute::Effect::Cancel(run))
                if self.plant == Some(Plant::RunsPileUp) =>
            {
                let queued = &mut self.core.host_mut(at).slots.queued;
                if let Some(&execution) = queued.iter().find(|queued| queued.run == *run) {
                    queued.extend([execution, execution]);
                    return None;
                }
            }
            _ => {}
        }
        Some(effect)
    }

    fn on_answer(&mut self, at: u32, answer: &Input) {
        if let Input::Fetched {
            item: Item::Blob(blob),
            found: true,
        } = *answer
        {
            self.keep_program(at, blob);
        }
    }

    fn process(&mut self, event: Scheduled) {
        match event {
            Scheduled::Connect { a, b } => self.connect(a, b),
            Scheduled::CloseIfIdle { a, b, epoch } => self.close_if_idle(a, b, epoch),
            Scheduled::BreakLink { a, b, epoch } => self.break_link(a, b, epoch),
            Scheduled::NoticeDisconnect { at, lost, epoch } => {
                network::close(self, at, lost, epoch)
            }
            Scheduled::EstimateMesh { at, incarnation }
                if self.core.is_current(at, incarnation) =>
            {
                self.estimate_mesh(at)
            }
            Scheduled::Start { at } => self.start(at),
            Scheduled::Crash { at, incarnation } if self.core.is_current(at, incarnation) => {
                self.crash(at)
            }
            Scheduled::Churn { at, leaves } => self.churn(at, leaves),
            Scheduled::Departed { at, incarnation } if self.core.is_current(at, incarnation) => {
                self.kill(at, false)
            }
            Scheduled::NewIdentity { at, incarnation } if self.core.is_current(at, incarnation) => {
                self.take_new_identity(at)
            }
            Scheduled::DropKey { at } => self.drop_key(at),
            Scheduled::TakeKey { at } => self.take_new_identity(at),
            Scheduled::Submit { by, job_group } => self.submit(by, job_group),
            Scheduled::Order {
                job,
                job_group,
                nth,
            } => self.order(job, job_group, nth),
            Scheduled::Uploading { from, to, ends } => self.report_upload(from, to, ends),
            Scheduled::RemoveMember { member } => self.remove_member(member),
            Scheduled::Expel { member } => self.expel(member),
            Scheduled::Partition { heals, phase } => self.partition(heals, phase),
            Scheduled::ClockJump { phase } => self.clock_jump(phase),
            Scheduled::ClockCorrection { at } => self.set_clock(at, 0),
            Scheduled::RandomCrash { phase } => self.crash_random_peer(phase),
            Scheduled::BackUpOrRestore { phase } => self.back_up_or_restore(phase),
            Scheduled::Sample => self.sample(),
            Scheduled::Relay => relays::carry(self),
            Scheduled::UseServices { demand } => self.use_services(demand),
            Scheduled::ServiceEffect {
                at,
                incarnation,
                effect,
            } if self.core.is_current(at, incarnation) => self.finish_service_effect(at, *effect),
            Scheduled::Pause { phase } => self.pause_random_peer(phase),
            _ => {}
        }
    }

    fn clocks_stop_at(&self) -> u64 {
        match self.plant {
            Some(Plant::ClockStands) => 15 * SECOND,
            _ => u64::MAX,
        }
    }
}

impl World {
    /// Runs until `end`, or until `done` returns true. `done` is asked at each sample.
    pub fn run_until(&mut self, end: u64, mut done: impl FnMut(&Self) -> bool) {
        while let Some(event) = self.core.next_event(end) {
            self.meter.on_event(self.core.now, &event);
            let is_sample = matches!(event, Event::Model(Scheduled::Sample));
            engine::happen(self, event);
            if is_sample
                && (done(self)
                    || self
                        .ends_with
                        .is_some_and(|name| self.checkers.has_found(name)))
            {
                return;
            }
        }
    }

    /// The group of a peer in the scenario.
    pub(crate) fn group(&self, at: u32) -> &PeerGroup {
        &self.plan.peers[usize::from(self.truth.peers[at as usize].group)]
    }

    /// What a peer's wall clock shows.
    pub(crate) fn wall(&self, at: u32) -> UnixTime {
        let skew_ms = self.nodes[at as usize].skew_ms;
        UnixTime(self.core.wall().0.saturating_add_signed(skew_ms))
    }

    /// Shows something to the meter, the checkers and the trace.
    pub(crate) fn observe(&mut self, observation: &Observation<'_>) {
        self.meter.observe(&self.truth, self.core.now, observation);
        self.checkers
            .observe(&self.truth, self.core.now, observation);
        self.trace.observe(&self.truth, self.core.now, observation);
    }

    /// Shows some peers to the checkers, taking turns through all of them.
    fn sample(&mut self) {
        const PEERS_AT_ONCE: usize = 256;
        for _ in 0..PEERS_AT_ONCE.min(self.nodes.len()) {
            self.sampled = (self.sampled + 1) % self.nodes.len();
            let host = &self.core.hosts[self.sampled];
            let Some(peer) = &host.peer else { continue };
            let observation = Observation::Inspected {
                at: self.sampled as u32,
                peer,
                slots: self.group(self.sampled as u32).slots,
                queued: host.slots.queued.len(),
                running: host.slots.running.len(),
                suspended: host.slots.suspended.len(),
                skew_ms: self.nodes[self.sampled].skew_ms,
            };
            self.checkers
                .observe(&self.truth, self.core.now, &observation);
        }
        let up = self.up();
        let seconds = self.plan.sample_s.max(1);
        (0..seconds).for_each(|_| self.meter.tick(up));
        self.core.schedule(seconds * SECOND, Scheduled::Sample);
    }

    /// The number of peers that are up.
    pub fn up(&self) -> usize {
        self.core.hosts.iter().filter(|host| host.is_up()).count()
    }
}
