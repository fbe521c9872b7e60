//! One job of a laptop among its workers, all with the daemon's default settings.

use crate::{
    Report, Scenario, World,
    report::RunInfo,
    rng::SimRng,
    scenario::{Behaviour, CheckPolicy, Churn, Fleet, PeerGroup},
    truth::{FUEL_PER_MS, JobFacts},
    uplinks::Uplink,
};
use pocketmesh_protocol::compute::job::view::JobView;
use pocketmesh_types::Regime;

/// The scenario that each scene varies.
const BASE: &str = include_str!("../../speedup.toml");
/// The lab's DSL line.
const DSL: Uplink = Uplink {
    kbit_per_s: 1_000,
    queue_ms: 1_000,
    is_busy: false,
};
/// A task takes up to this many times its nominal time, also on the laptop alone.
const JITTER_MAX: f64 = 1.05;

/// How the workers are related to each other and to the laptop.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Relation {
    /// Each has a public address of its own
    #[default]
    Strangers,
    /// All are behind one router
    Room,
    /// All devices are behind a relay, and one worker lies in every result
    RelayedWithCheat,
    /// All belong to the laptop's owner
    Fleet,
    /// Each has an address of its own, and the laptop's owner trusts them
    Trusted,
    /// All are behind one router, and trusted
    TrustedRoom,
}

/// A job and its mesh.
#[derive(Debug, Clone, Copy)]
pub struct Scene {
    pub relation: Relation,
    pub workers: u32,
    /// How many of the workers are phones.
    pub phones: u32,
    /// Further computers, all at one address.
    pub crowd: u32,
    pub churn: Churn,
    /// Whether the laptop is on a DSL line.
    pub is_on_dsl: bool,
    pub tasks: u32,
    /// The median time of a task, in seconds.
    pub task_s: u64,
    /// One task in a hundred takes this many times as long. `None` if tasks are equal.
    pub spread: Option<u64>,
    pub input_bytes: u64,
    /// The size of the files that all tasks share.
    pub shared_bytes: u64,
    /// Whether the laptop merges the outputs.
    pub is_merged: bool,
    /// The share of saboteurs that the owner assumes, if that is not the default.
    pub saboteurs: Option<f64>,
}

/// How long a job took, in seconds.
#[derive(Debug, Clone, Copy, Default)]
pub struct Timing {
    pub took: f64,
    /// What the laptop would have needed for the same tasks, in the same order.
    pub alone: f64,
    pub longest_task: f64,
    /// Whether the laptop has checked results of others, which disturbs its order.
    pub has_audited: bool,
    /// The forecast after two results for each of the laptop's slots. `None` if the job had ended by then.
    pub forecast: Option<f64>,
    /// The runs on the laptop and on other devices.
    pub runs: [u64; 2],
}

impl Scene {
    /// Equal tasks without inputs, and workers that stay and are as fast as the laptop.
    pub fn plain(relation: Relation, workers: u32, tasks: u32, task_s: u64) -> Self {
        Self {
            relation,
            workers,
            phones: 0,
            crowd: 0,
            churn: Churn::Server,
            is_on_dsl: false,
            tasks,
            task_s,
            spread: None,
            input_bytes: 0,
            shared_bytes: 0,
            is_merged: false,
            saboteurs: None,
        }
    }

    /// A scene with any mix of what makes workers slow or unreliable.
    pub fn random(seed: u64) -> Self {
        let rng = &mut SimRng::new(seed, "scene");
        let workers = one_of(rng, &[1, 2, 5, 10, 20]);
        Self {
            relation: one_of(rng, &[Relation::Strangers, Relation::Room, Relation::Fleet]),
            workers,
            phones: one_of(rng, &[0, workers / 2, workers]),
            crowd: 0,
            churn: one_of(rng, &[Churn::Server, Churn::Patchy, Churn::Phone]),
            is_on_dsl: rng.chance(0.5),
            tasks: one_of(rng, &[6, 20, 50, 100, 300]),
            task_s: one_of(rng, &[1, 5, 30]),
            spread: one_of(rng, &[None, Some(5)]),
            input_bytes: one_of(rng, &[0, 1_000, 2_000_000]),
            shared_bytes: one_of(rng, &[0, 30_000_000]),
            is_merged: false,
            saboteurs: None,
        }
    }

    /// Runs the job. Fails if it does not end, or if a checker finds a violation.
    pub fn run(&self, seed: u64) -> anyhow::Result<Timing> {
        let mut world = World::new(self.scenario()?, seed, None);
        let mut timing = Timing::default();
        world.run_watching(|world| timing.watch(world));
        let report = Report::of(&world, RunInfo::default());
        let took = report.figure("job_s_p50");
        anyhow::ensure!(report.passed() && took > 0.0, "{self:?}{}", report.table());
        Ok(Timing { took, ..timing })
    }

    fn scenario(&self) -> anyhow::Result<Scenario> {
        let mut plan = Scenario::parse(BASE)?;
        plan.peers[0].uplink = self.is_on_dsl.then_some(DSL);
        let counts = [self.workers - self.phones, self.phones];
        for (group, count) in plan.peers[1..].iter_mut().zip(counts) {
            group.count = count;
            group.churn = self.churn;
            if matches!(self.relation, Relation::Room | Relation::TrustedRoom) {
                group.per_prefix = count;
            }
        }
        if self.relation == Relation::RelayedWithCheat {
            plan.peers[1].count -= 1;
            plan.peers.push(PeerGroup {
                name: "cheat".into(),
                count: 1,
                behaviour: Behaviour::Wrong,
                ..plan.peers[1].clone()
            });
            for group in &mut plan.peers {
                group.is_relayed = true;
            }
        }
        if self.crowd > 0 {
            plan.peers.push(PeerGroup {
                name: "crowd".into(),
                count: self.crowd,
                per_prefix: self.crowd,
                ..plan.peers[1].clone()
            });
        }
        if matches!(self.relation, Relation::Trusted | Relation::TrustedRoom) {
            plan.peers[0].trusts = plan.peers[1..].iter().map(|it| it.name.clone()).collect();
        }
        plan.fleet = (self.relation == Relation::Fleet).then(|| Fleet {
            groups: plan.peers.iter().map(|group| group.name.clone()).collect(),
            allow_native: Vec::new(),
            removes: None,
            at_s: 0,
        });

        let job = &mut plan.jobs[0];
        job.tasks = self.tasks;
        job.task_ms = self.task_s * 1_000;
        job.task_ms_p99 = self.spread.map(|spread| spread * job.task_ms);
        job.fan_in = self.is_merged.then_some(0);
        job.input_bytes = self.input_bytes;
        job.program_bytes += self.shared_bytes;
        if let CheckPolicy::Audited { saboteurs, .. } = &mut job.policy {
            *saboteurs = self.saboteurs.unwrap_or(*saboteurs);
        }

        let work_s = u64::from(self.tasks) * self.task_s;
        plan.settle_s += work_s;
        // Churn ends with the phase, which the job's end cuts short.
        plan.phases[0].seconds += work_s;
        Ok(plan)
    }
}

impl Timing {
    /// Notes what the laptop knows of its job. Returns whether that has ended.
    fn watch(&mut self, world: &World) -> bool {
        let Some(facts) = world.truth.jobs.first() else {
            return false;
        };
        let peer = world
            .core
            .host(facts.requester)
            .peer
            .as_ref()
            .expect("the laptop stays up");
        let Some(job) = peer.jobs().get(&facts.id) else {
            return self.alone > 0.0;
        };
        if self.alone == 0.0 {
            self.schedule_alone(facts, job);
        }
        let has_results =
            job.is_running() && job.own_runs().timed() >= 2 * u32::from(job.own_slots());
        if has_results && self.forecast.is_none() {
            let figures = peer.figures_of(&facts.id, job.own_slots());
            self.forecast = figures.map(|it| it.in_mesh());
        }
        let counts = job.counts();
        self.has_audited |= counts.audits > 0 && job.plan().regime() != Regime::Middle;
        self.runs = [counts.own_runs, counts.executions];
        job.is_over()
    }

    fn schedule_alone(&mut self, facts: &JobFacts, job: JobView<'_>) {
        let mut ends = vec![0.0; job.own_slots().into()];
        for task in job.own_order() {
            let seconds = facts.work(task).fuel.0 as f64 / FUEL_PER_MS as f64 / 1e3;
            self.longest_task = self.longest_task.max(seconds);
            ends[0] += seconds;
            self.alone = self.alone.max(ends[0]);
            ends.sort_by(f64::total_cmp);
        }
    }

    /// How many times sooner the job ended than alone.
    pub fn speedup(self) -> f64 {
        self.alone / self.took
    }

    /// Whether the job ended later than alone. Audits change the order of the laptop's tasks, which
    /// may cost as much as the longest of them.
    pub fn is_delayed(self) -> bool {
        let allowed = if self.has_audited {
            self.longest_task
        } else {
            0.0
        };
        self.took > JITTER_MAX * self.alone + allowed
    }

    /// Whether the forecast was off by more than a factor of two.
    pub fn is_misjudged(self) -> bool {
        self.forecast
            .is_some_and(|it| !(0.5..=2.0).contains(&(it / self.took)))
    }
}

fn one_of<T: Copy>(rng: &mut SimRng, choices: &[T]) -> T {
    choices[rng.index(choices.len())]
}
