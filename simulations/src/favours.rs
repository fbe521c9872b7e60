//! What work for others buys on a busy mesh. specs/protocol/settlement.md §5.

use crate::{
    Plant, Report, Scenario, World,
    engine::SECOND,
    report::RunInfo,
    scenario::{CheckPolicy, JobGroup, Order},
};
use pocketmesh_ledger::{
    Record,
    accounts::{Favours, Opening},
    record::Content,
};
use pocketmesh_types::{Auditors, Fuel};
use std::collections::BTreeMap;

/// The scenario that the measurement varies.
const BASE: &str = include_str!("../favours.toml");
/// How often the peers of a group submit, beside a member. The others do so equally often.
const APPETITES: [(&str, f64); 4] = [
    ("fresh", 1.625),
    ("wide", 1.625),
    ("ring", 1.625),
    ("provider", 0.15),
];
const TASKS: u32 = 1_000;
/// Short tasks save virtual time, which costs the simulator as much as the tasks do.
const TASK_MS: u64 = 400;
/// The runs for each task of such a job, with its checks.
const RUNS_PER_TASK: f64 = 1.73;
/// Few jobs wait so long. Their times would be guesses, because the last tasks are the slowest.
const GIVEN_UP_AFTER_S: u64 = 900;
/// Before the measurement, members work this many jobs' worth on average. To be simulated faster,
/// those jobs have their work in fewer tasks, and leave the mesh half idle.
const JOBS_WORKED: f64 = 5.0;
const COARSER: u32 = 10;
const WARM_UP_LOAD: f64 = 0.5;
/// The time that the queues then get to fill.
const SETTLING_S: u64 = 250;
/// A peer that changes its key does so about three times before the measurement.
const KEY_LIFE_S: u64 = 700;
/// More than any work repays.
const HUGE: Fuel = Fuel(u64::MAX / 2);

/// The size of a measurement.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct Market {
    /// The work that is submitted, divided by what the mesh can do
    #[arg(long, default_value_t = 1.0)]
    pub load: f64,
    /// Take the jobs of this many runs together
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// Measure the jobs of this many seconds, after members have worked for five jobs
    #[arg(long, default_value_t = 300)]
    pub seconds: u64,
    /// Let jobs hire any number of workers, as a daemon does, instead of 20
    #[arg(long)]
    pub unlimited: bool,
}

/// The jobs of one group.
#[derive(Debug, Clone, Copy, Default)]
struct Waited {
    jobs: u32,
    seconds: f64,
    /// A job that did not end counts with the share of its runs that it got.
    done: f64,
}

/// A job that is measured, as it was last seen.
struct Watched {
    number: usize,
    /// That of its requester.
    incarnation: u32,
    done: f64,
}

impl Watched {
    /// Looks at the job again. Returns whether it still runs.
    fn update(&mut self, world: &World) -> bool {
        let facts = &world.truth.jobs[self.number];
        let host = world.core.host(facts.requester);
        let peer = host.peer.as_ref();
        let peer = peer.filter(|_| host.incarnation == self.incarnation);
        let Some(job) = peer.and_then(|peer| peer.jobs().get(&facts.id)) else {
            return peer.is_some();
        };
        self.done = if job.finals().len() == TASKS {
            1.0
        } else {
            (job.counts().executions as f64 / RUNS_PER_TASK / f64::from(TASKS)).min(1.0)
        };
        !job.is_over()
    }
}

impl World {
    /// Puts huge debts into the books of those that a group `owes`. Signing them costs nothing.
    pub(crate) fn plan_debts(&mut self) {
        let peers = 0..self.nodes.len() as u32;
        let is_planted = self.plant == Some(Plant::PrecedenceGiven);
        let favours = Favours {
            owes_us: HUGE,
            owed_by_us: if is_planted { HUGE } else { Fuel(0) },
        };
        let owes_any = |&at: &u32| is_planted || !self.group(at).owes.is_empty();
        for debtor in Vec::from_iter(peers.clone().filter(owes_any)) {
            for at in peers.clone().filter(|&at| at != debtor) {
                if is_planted || self.group(debtor).owes.contains(&self.group(at).name) {
                    let opening = Opening {
                        favours: Some(favours),
                        ..Opening::empty(self.core.host(debtor).id)
                    };
                    let record = Record::new(Content::Opening(Box::new(opening)));
                    self.core.host_mut(at).credit.push(record);
                }
            }
        }
    }
}

impl World {
    /// The mean, while all jobs are coarse.
    fn jobs_worked_by_members(&self) -> f64 {
        let members = self.indices_of("member");
        let runs = members
            .iter()
            .map(|&at| self.nodes[at as usize].delivered as f64);
        runs.sum::<f64>() / members.len() as f64 / (f64::from(TASKS / COARSER) * RUNS_PER_TASK)
    }

    /// Submits one second's jobs, at peers that are online. Their work is `load` times what the
    /// online workers can do.
    fn submit_for_a_second(&mut self, load: f64, job_group: u16) {
        let peers = 0..self.nodes.len() as u32;
        let online = Vec::from_iter(peers.filter(|&at| self.core.host(at).is_up()));
        let groups = || online.iter().map(|&at| self.group(at));
        let cores: f64 = groups().map(|it| f64::from(it.slots) * it.speed).sum();
        let appetites = Vec::from_iter(groups().map(|group| {
            let appetite = APPETITES.iter().find(|(name, _)| *name == group.name);
            appetite.map_or(1.0, |it| it.1)
        }));
        let work_s = f64::from(TASKS) * RUNS_PER_TASK * TASK_MS as f64 / 1e3;
        let rate = load * cores / work_s / appetites.iter().sum::<f64>();
        for (at, appetite) in online.into_iter().zip(appetites) {
            if self.rng.jobs.chance(rate * appetite) {
                self.submit(at, job_group);
            }
        }
    }
}

impl Market {
    fn scenario(self) -> anyhow::Result<Scenario> {
        let mut plan = Scenario::parse(BASE)?;
        let job = |coarser: u32| JobGroup {
            per_hour: 0.0,
            tasks: TASKS / coarser,
            task_ms: TASK_MS * u64::from(coarser),
            // A core of its own would hide what a requester gets from the mesh.
            own_slots: 0,
            orders: vec![(Order::Abandon, GIVEN_UP_AFTER_S)],
            policy: CheckPolicy::Audited {
                error: 1e-3 * f64::from(coarser),
                saboteurs: 0.2,
                by: Auditors::default(),
            },
            ..plan.jobs[0].clone()
        };
        plan.jobs = vec![job(1), job(COARSER)];
        for group in &mut plan.peers {
            if let Some(life) = &mut group.new_key_every_s {
                *life = KEY_LIFE_S;
            }
            if self.unlimited {
                group.hires_max = usize::MAX;
            }
        }
        // The run ends by itself, when the last job that counts has.
        plan.phases[0].seconds = u32::MAX.into();
        plan.settle_s = 0;
        Ok(plan)
    }

    /// Adds the jobs of one run to those of each group. Fails if a checker finds a violation.
    fn run(self, seed: u64, groups: &mut BTreeMap<String, Waited>) -> anyhow::Result<Report> {
        let mut world = World::new(self.scenario()?, seed, None);
        world.checkers.retain(&["favours", "accepted"]);
        let mut measured = None;
        let mut open: Vec<Watched> = Vec::new();
        world.run_watching(|world| {
            open.retain_mut(|watched| {
                let is_running = watched.update(world);
                if !is_running {
                    let facts = &world.truth.jobs[watched.number];
                    let name = world.group(facts.requester).name.clone();
                    let waited = groups.entry(name).or_default();
                    waited.jobs += 1;
                    waited.seconds += (world.core.now - facts.at) as f64 / SECOND as f64;
                    waited.done += watched.done;
                }
                is_running
            });
            if measured.is_none() && world.jobs_worked_by_members() < JOBS_WORKED {
                world.submit_for_a_second(WARM_UP_LOAD, 1);
                return false;
            }
            let from = world.core.now + SETTLING_S * SECOND;
            let measured = measured.get_or_insert(from..from + self.seconds * SECOND);
            let known = world.truth.jobs.len();
            world.submit_for_a_second(self.load, 0);
            let new = world.truth.jobs.iter().enumerate().skip(known);
            for (number, facts) in new.filter(|(_, it)| measured.contains(&it.at)) {
                open.push(Watched {
                    number,
                    incarnation: world.core.host(facts.requester).incarnation,
                    done: 0.0,
                });
            }
            world.core.now > measured.end && open.is_empty()
        });
        let report = Report::of(&world, RunInfo::default());
        anyhow::ensure!(report.passed(), "seed {seed}{}", report.table());
        Ok(report)
    }

    /// Prints how long the jobs of each group take, as a table in Markdown.
    pub fn table(self, mut print: impl FnMut(&str)) -> anyhow::Result<()> {
        let mut groups = BTreeMap::new();
        for seed in 1..=self.seeds {
            let report = self.run(seed, &mut groups)?;
            print(&format!(
                "seed {seed}: {} invitations; precedence for {:.2} times the work at most",
                report.figure("invitations"),
                report.figure("precedence_of_work_most")
            ));
        }
        let each = |waited: &Waited| waited.seconds / waited.done;
        let fresh = groups.get("fresh").map_or(f64::NAN, each);
        print("| requester | jobs | seconds for each | ÷ a fresh key's |");
        print("| --- | --- | --- | --- |");
        for (name, waited) in &groups {
            let (jobs, seconds) = (waited.jobs, each(waited));
            print(&format!(
                "| {name} | {jobs} | {seconds:.0} | {:.2} |",
                seconds / fresh
            ));
        }
        Ok(())
    }
}
