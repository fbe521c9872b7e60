//! Builds a world from a scenario, and runs its phases.

use crate::{
    attack::{Clique, Wiretap},
    blobs,
    checkers::Checkers,
    engine::{self, Core, SECOND, host::Host},
    journal::Journal,
    life,
    meter::Meter,
    node::Node,
    overlay::{self, KeySpace, Overlay},
    plant::Plant,
    relays,
    rng::SimRng,
    scenario::{Behaviour, Faults, JobGroup, Order, Scenario},
    services::Services,
    trace::Trace,
    truth::{self, FUEL_PER_MS, JobFacts, PeerFacts, Truth, id_of},
    world::{Scheduled, Streams, World},
};
use pocketmesh_protocol::{Inputs, JobOptions, Submission, TrustOptions, compute::Command};
use pocketmesh_types::{
    BlobId, Credits, Fuel, Output, PerGib, Prefix, Price, UnixTime,
    job::{JobSpec, TaskLimits},
    parts::{HEAD_BYTES, ROW_BYTES, SOURCE_BYTES},
};
use std::collections::BTreeMap;

/// All peers start within this time.
const START_WITHIN: u64 = 2 * SECOND;
/// If the requester is down, its owner tries to submit the job again after this time.
const RESUBMIT_AFTER: u64 = 5 * SECOND;

impl World {
    /// Builds the world of a scenario, before any event.
    pub fn new(plan: Scenario, seed: u64, plant: Option<Plant>) -> Self {
        let mut world = Self::unplanned(plan, seed, plant);
        world.assign_groups();
        world.found_fleet();
        world.found_mesh();
        world.plan_support();
        world.plan_debts();
        world.connect_neighbours(seed);
        world.plan_starts();
        world.plan_jobs();
        world.plan_services();
        relays::carry(&mut world);
        world
    }

    /// A world in which nothing is scheduled, and no peer has a group.
    pub(crate) fn unplanned(plan: Scenario, seed: u64, plant: Option<Plant>) -> Self {
        let rng = |purpose: &str| SimRng::new(seed, purpose);
        let ids = (0..plan.peer_count()).map(|index| truth::identity_of(seed, index, 0));
        Self {
            core: Core::new(ids.map(Host::new).collect()),
            seed,
            nodes: vec![Node::default(); plan.peer_count() as usize],
            truth: Truth::default(),
            checkers: Checkers::for_scenario(&plan),
            meter: Meter::default(),
            trace: Trace::default(),
            plant,
            links: plan.links,
            mesh: plan.overlay,
            overlay: Overlay::assumed(),
            edges: Vec::new(),
            key_space: KeySpace::default(),
            faults: Faults::default(),
            phase: 0,
            sides: None,
            journal: Journal::default(),
            refused: BTreeMap::new(),
            wiretap: Wiretap::default(),
            clique: Clique::default(),
            plan,
            rng: Streams {
                links: rng("links"),
                gossip: rng("gossip"),
                sandbox: rng("sandbox"),
                churn: rng("churn"),
                faults: rng("faults"),
                jobs: rng("jobs"),
            },
            services: Services::default(),
            is_scripted: false,
            ends_with: None,
            sampled: 0,
            jobs_wanted: true,
        }
    }

    /// Assigns peers to groups in random order, so that every part of the mesh has members of each
    /// group.
    fn assign_groups(&mut self) {
        let mut order: Vec<u16> = Vec::with_capacity(self.nodes.len());
        for (group, peers) in self.plan.peers.iter().enumerate() {
            order.extend(std::iter::repeat_n(group as u16, peers.count as usize));
        }
        for last in (1..order.len()).rev() {
            order.swap(last, self.rng.churn.index(last + 1));
        }
        let mut members = vec![0u32; self.plan.peers.len()];
        for (at, group) in order.into_iter().enumerate() {
            self.nodes[at].bill_factor = self.plan.peers[usize::from(group)].bill_factor;
            self.join_group(group, members[usize::from(group)]);
            members[usize::from(group)] += 1;
        }
        self.wiretap.on = self
            .truth
            .peers
            .iter()
            .any(|who| who.behaviour == Behaviour::Copier);
        let mut phases = self.plan.phases.iter();
        self.truth.has_restores = phases.any(|phase| phase.faults.restores_per_hour > 0.0);
    }

    /// Notes the facts about the next peer, which is the `nth` of its group.
    pub(crate) fn join_group(&mut self, group: u16, nth: u32) {
        let plan = &self.plan.peers[usize::from(group)];
        let mut names = self.plan.peers.iter().map(|other| Some(&other.name));
        let host = names.position(|name| name == plan.beside.as_ref());
        let prefix = nth.checked_div(plan.per_prefix).map(|block| {
            let [_, a, b, c] = block.to_be_bytes();
            Prefix::V6([4, host.unwrap_or(group.into()) as u8, a, b, c, 0])
        });
        let owner = nth.checked_div(plan.per_owner);
        let owner = owner.map(|number| Prefix::of_owner(&format!("{}-{number}", plan.name)));
        let prefix = owner.or(prefix);
        self.truth.peers.push(PeerFacts {
            group,
            behaviour: plan.behaviour,
            prefix,
            is_relayed: plan.is_relayed,
            has_other_relay: plan.has_other_relay,
            whitewash: plan.whitewash,
        });
    }

    /// From now on, two peers connect whenever one of them starts.
    pub(crate) fn make_neighbours(&mut self, one: u32, other: u32) {
        if !self.edges[one as usize].contains(&other) {
            self.edges[one as usize].push(other);
            self.edges[other as usize].push(one);
        }
    }

    fn connect_neighbours(&mut self, seed: u64) {
        let peers = self.nodes.len() as u32;
        self.edges = overlay::graph(peers, self.mesh.degree, &mut SimRng::new(seed, "graph"));
        if let Some(hub) = self.mesh.hub {
            let hubs: Vec<u32> = (0..peers)
                .filter(|&at| u32::from(self.truth.peers[at as usize].group) == hub)
                .collect();
            for &one in &hubs {
                let others = (0..peers).filter(|&other| other != one && !hubs.contains(&other));
                for other in others {
                    self.make_neighbours(one, other);
                }
            }
        }
        self.key_space = KeySpace::new(seed, peers);
    }

    fn plan_starts(&mut self) {
        for at in 0..self.nodes.len() as u32 {
            let churn = self.group(at).churn;
            let away = churn.profile().is_some_and(|profile| {
                let share = profile.absence_s / (profile.session_s + profile.absence_s);
                self.rng.churn.chance(share)
            });
            self.nodes[at as usize].away = away;
            if away {
                self.nodes[at as usize].absences.push(0);
            } else {
                let wait = self.rng.churn.below(START_WITHIN);
                self.core.schedule(wait, Scheduled::Start { at });
            }
            self.plan_churn(at, away);
        }
        self.core.schedule(SECOND, Scheduled::Sample);
    }

    fn plan_jobs(&mut self) {
        let span: u64 = self.plan.phases.iter().map(|phase| phase.seconds).sum();
        for job_group in 0..self.plan.jobs.len() {
            let plan = self.plan.jobs[job_group].clone();
            let by: Vec<u32> = (0..self.nodes.len() as u32)
                .filter(|&at| self.group(at).name == plan.by)
                .collect();
            let job_group = job_group as u16;
            let submit = |by| Scheduled::Submit { by, job_group };
            let next = |&from: &u64| Some(from + plan.every_s?.get()).filter(|&next| next < span);
            for from in std::iter::successors(Some(plan.at_s), next) {
                for nth in 0..plan.count {
                    let by = by[nth as usize % by.len()];
                    let at = (from + u64::from(nth)) * SECOND;
                    self.core.schedule_at(at, submit(by));
                }
            }
            let per_second = plan.per_hour / 3_600.0;
            for by in by.into_iter().filter(|_| per_second > 0.0) {
                let mut at = 5.0 + self.rng.jobs.exponential(1.0 / per_second);
                while at < span as f64 {
                    self.core
                        .schedule_at((at * SECOND as f64) as u64, submit(by));
                    at += self.rng.jobs.exponential(1.0 / per_second);
                }
            }
        }
    }

    /// Submits a job at a peer, if that is up.
    pub(crate) fn submit(&mut self, by: u32, job_group: u16) {
        if !self.core.host(by).is_up() {
            // The owner tries again until the phases are over.
            if self.jobs_wanted {
                self.core
                    .schedule(RESUBMIT_AFTER, Scheduled::Submit { by, job_group });
            } else {
                self.meter.not_submitted += 1;
            }
            return;
        }
        let plan = &self.plan.jobs[usize::from(job_group)];
        let mut job = job_of(plan, job_group, self.truth.jobs.len(), self.wall(by));
        if plan.native {
            job.native = Some(Box::default());
            job.program = BlobId::default();
            job.program_len = 0;
        }
        let budget = job.budget;
        let reduce = plan.fan_in.map(blobs::reduce_spec);
        if self.plant == Some(Plant::BudgetDoubled) {
            job.budget = budget.map(|budget| Credits(2 * budget.0));
        }
        let id = id_of(&job);
        let facts = JobFacts {
            id,
            requester: by,
            job: JobSpec {
                budget,
                ..job.clone()
            },
            policy: plan.policy,
            fuel: Fuel(plan.task_ms * FUEL_PER_MS),
            fuel_p99: plan.task_ms_p99.map(|millis| Fuel(millis * FUEL_PER_MS)),
            input_bytes: plan.input_bytes,
            output_bytes: plan.output_bytes,
            at: self.core.now,
        };
        self.nodes[by as usize].programs.insert(job.program);
        self.truth.add_job(facts);
        let command = Command::Submit(Box::new(Submission {
            job,
            inputs: inputs_of(plan),
            reduce,
            options: JobOptions {
                own_slots: plan.own_slots,
                trust: TrustOptions {
                    only: plan.native,
                    ..TrustOptions::default()
                },
                ..JobOptions::default()
            },
            results: Vec::new(),
            blobs: Vec::new(),
            placement: Default::default(),
            checkpoints: Vec::new(),
        }));
        engine::command(self, by, command);
        self.plan_order(self.truth.jobs.len() as u32 - 1, job_group, 0);
    }

    fn plan_order(&mut self, job: u32, job_group: u16, nth: u16) {
        let orders = &self.plan.jobs[usize::from(job_group)].orders;
        if let Some(&(_, after_s)) = orders.get(usize::from(nth)) {
            let due = self.truth.jobs[job as usize].at + after_s * SECOND;
            let order = Scheduled::Order {
                job,
                job_group,
                nth,
            };
            self.core
                .schedule_at(due.max(self.core.now + SECOND), order);
        }
    }

    /// Gives an order about a job, as soon as its requester is up.
    pub(crate) fn order(&mut self, job: u32, job_group: u16, nth: u16) {
        let JobFacts { id, requester, .. } = self.truth.jobs[job as usize];
        if !self.core.host(requester).is_up() {
            return self.plan_order(job, job_group, nth);
        }
        let command = match self.plan.jobs[usize::from(job_group)].orders[usize::from(nth)].0 {
            Order::Pause => Command::Pause(id),
            Order::Resume => Command::Resume {
                job: id,
                budget: None,
            },
            Order::Stop if self.plant == Some(Plant::StopAbandons) => Command::Abandon(id),
            Order::Stop => Command::Stop(id),
            Order::Abandon => Command::Abandon(id),
        };
        engine::command(self, requester, command);
        self.plan_order(job, job_group, nth + 1);
    }

    /// Runs all phases, and then until every job has settled.
    pub fn run(&mut self) {
        self.run_watching(|world| {
            world
                .ends_with
                .is_some_and(|it| world.checkers.has_found(it))
        });
    }

    /// The same, and asks after each second whether the phase `is_over`.
    pub fn run_watching(&mut self, mut is_over: impl FnMut(&mut Self) -> bool) {
        let mut end = 0;
        for number in 0..self.plan.phases.len() {
            let seconds = self.plan.phases[number].seconds;
            let faults = self.plan.phases[number].faults;
            self.phase = number as u32;
            self.begin_phase(faults);
            for _ in 0..seconds {
                end += SECOND;
                self.run_until(end, |_| false);
                if is_over(self) {
                    break;
                }
            }
        }
        self.liveness(end);
    }

    /// Runs until a checker finds a violation, and returns whether it has. The other checkers are
    /// left out, except those that say when the run is over.
    pub fn run_until_found(&mut self, checker: &'static str) -> bool {
        self.checkers.retain(&[checker, "reductions", "settles"]);
        self.ends_with = Some(checker);
        self.run();
        self.checkers.has_found(checker)
    }

    fn begin_phase(&mut self, faults: Faults) {
        self.faults = faults;
        let phase = self.phase;
        let peers = self.nodes.len() as f64;
        self.schedule_random(
            faults.partitions_per_hour,
            Scheduled::Partition {
                heals: false,
                phase,
            },
        );
        self.schedule_random(
            faults.clock_jumps_per_hour * peers,
            Scheduled::ClockJump { phase },
        );
        self.schedule_random(
            faults.crashes_per_hour * peers,
            Scheduled::RandomCrash { phase },
        );
        self.schedule_random(
            2.0 * faults.restores_per_hour * peers,
            Scheduled::BackUpOrRestore { phase },
        );
        self.schedule_random(faults.pauses_per_hour * peers, Scheduled::Pause { phase });
    }

    /// The liveness phase: faults end, all peers return, and clocks are corrected. Now every job
    /// must settle.
    fn liveness(&mut self, end: u64) {
        self.phase = u32::MAX;
        self.faults = Faults {
            no_churn: true,
            ..Faults::default()
        };
        self.jobs_wanted = false;
        if self.sides.is_some() {
            self.partition(true, self.phase);
        }
        for at in 0..self.nodes.len() as u32 {
            self.nodes[at as usize].away = false;
            self.set_clock(at, 0);
            let wait = self.rng.churn.below(START_WITHIN);
            self.core.schedule(wait, Scheduled::Start { at });
        }
        let settled = self.plan.settle_s * SECOND;
        self.run_until(end + 30 * SECOND, |_| false);
        self.run_until(end + settled, |world| world.checkers.all_settled());
        self.checkers.end(&self.truth, self.core.now);
    }
}

fn inputs_of(plan: &JobGroup) -> Inputs {
    match plan.input_bytes {
        0 => Inputs::None,
        longest => Inputs::Cut {
            bytes: longest * u64::from(plan.tasks),
            longest,
            names: Output::default(),
        },
    }
}

fn job_of(plan: &JobGroup, job_group: u16, number: usize, epoch: UnixTime) -> JobSpec {
    let mut nonce = [0; 16];
    nonce[..8].copy_from_slice(&(number as u64).to_le_bytes());
    JobSpec {
        program: BlobId::of(format!("program {job_group}").as_bytes()),
        program_len: plan.program_bytes,
        name: number.to_string(),
        args: vec!["{index}".into()],
        env: Vec::new(),
        files: Output::of(b""),
        inputs: match plan.input_bytes {
            0 => Output::default(),
            _ => Output {
                id: BlobId::of(b"table"),
                len: HEAD_BYTES + SOURCE_BYTES + ROW_BYTES * u64::from(plan.tasks),
            },
        },
        input_name: String::new(),
        folder: None,
        tasks: plan.tasks,
        first_index: 0,
        check: None,
        stream: false,
        ok_codes: Vec::new(),
        native: None,
        limits: TaskLimits {
            fuel: plan
                .fuel_limit_ms
                .map_or(TaskLimits::default().fuel, |millis| {
                    Fuel(millis * FUEL_PER_MS)
                }),
            wall_ms: plan.wall_s * 1_000,
            ..TaskLimits::default()
        },
        policy: plan.policy.policy(),
        max_price: Price(plan.ceiling),
        per_gib: PerGib(plan.per_gib),
        budget: plan
            .budget
            .map(|nano| Credits(u128::from(nano) * 1_000_000_000)),
        profile: life::profile(),
        epoch,
        nonce,
    }
}
