//! Whole peers against a clique that games the auction. specs/protocol/cross-checks.md §5.
//!
//! A fifth of the addresses collude. They lie in every result, confirm each other's lies, compute
//! twenty times as fast as others, and return under new keys when they are refuted. Each job has a
//! mesh of its own, so the requester has never seen a cheat before.

use crate::{
    Report, Scenario, World,
    report::RunInfo,
    scenario::{Behaviour, Churn, PeerGroup},
};
use pocketmesh_types::Target;

/// The scenario that each attack varies.
const BASE: &str = include_str!("../cliques.toml");
/// The addresses of the clique, of honest computers, and of other honest devices.
const ADDRESSES: [u32; 3] = [10, 18, 22];

/// How the clique tries to get more than its share of the checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Attack {
    /// It asks 99 instead of 100, and the other honest devices are too dear.
    Underbid,
    /// Its bids arrive first, and those of the other honest devices only after the auction.
    BidFirst,
    /// It states a thousand times its speed, and the other honest devices are phones.
    OverstateSpeed,
    /// A member leaves if it is drawn beside an honest checker. Honest devices come and go too.
    LeaveWhenDrawn,
    /// At as many further addresses, it never bids, but owes the laptop so much that it is invited.
    OweWork,
}

impl Attack {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::Underbid,
        Self::BidFirst,
        Self::OverstateSpeed,
        Self::LeaveWhenDrawn,
        Self::OweWork,
    ];

    fn apply(self, [clique, computers, others]: &mut [PeerGroup; 3]) {
        match self {
            Self::Underbid => (clique.ask, others.ask) = (99, 500),
            Self::BidFirst => (computers.bid_delay_ms, others.bid_delay_ms) = (400, 1_200),
            Self::OverstateSpeed => (clique.claims_speed, others.speed) = (Some(20_000.0), 0.25),
            Self::LeaveWhenDrawn => (clique.leaves_when_drawn, others.churn) = (true, Churn::Phone),
            Self::OweWork => {}
        }
    }

    /// One job of so many tasks. The clique lies in this share of its results.
    pub fn scenario(self, tasks: u32, lies: f64) -> anyhow::Result<Scenario> {
        let mut plan = Scenario::parse(BASE)?;
        let workers: &mut [PeerGroup; 3] = (&mut plan.peers[1..]).try_into()?;
        for (group, count) in workers.iter_mut().zip(ADDRESSES) {
            (group.count, group.ask, group.bid_delay_ms) = (count, 100, 0);
        }
        workers[0].behaviour = Behaviour::Clique(lies);
        workers[0].whitewash = true;
        self.apply(workers);
        if self == Self::OweWork {
            add_debtors(&mut plan);
        }
        plan.jobs[0].tasks = tasks;
        plan.jobs[0].every_s = None;
        plan.expect.clear();
        // Churn ends with the phase, which the job's end cuts short.
        plan.phases[0].seconds = u64::from(tasks) * plan.jobs[0].task_ms / 1_000;
        Ok(plan)
    }

    /// The sums of two figures over jobs with these seeds. Fails if a checker finds a violation.
    pub fn sums<const N: usize>(
        self,
        (tasks, lies): (u32, f64),
        seeds: impl Iterator<Item = u64>,
        figures: [&str; N],
    ) -> anyhow::Result<[f64; N]> {
        let mut sums = [0.0; N];
        for seed in seeds {
            let mut world = World::new(self.scenario(tasks, lies)?, seed, None);
            world.run_watching(|world| has_job_ended(world));
            let report = Report::of(&world, RunInfo::default());
            anyhow::ensure!(report.passed(), "{self:?}, seed {seed}{}", report.table());
            for (sum, figure) in sums.iter_mut().zip(figures) {
                *sum += report.figure(figure);
            }
        }
        Ok(sums)
    }
}

fn add_debtors(plan: &mut Scenario) {
    let debtors = PeerGroup {
        name: "debtors".into(),
        owes: vec![plan.peers[0].name.clone()],
        never_bids: true,
        ..plan.peers[1].clone()
    };
    // A job invites nobody in a small mesh.
    let idle = PeerGroup {
        name: "idle".into(),
        count: 150,
        slots: 0,
        ..plan.peers[2].clone()
    };
    plan.peers.extend([debtors, idle]);
    // With all bidders hired, no task would be left for the debtors.
    plan.peers[0].hires_max = 20;
}

pub(crate) fn has_job_ended(world: &World) -> bool {
    world.truth.jobs.first().is_some_and(|facts| {
        let peer = world.core.host(facts.requester).peer.as_ref();
        let job = peer.and_then(|peer| peer.jobs().get(&facts.id));
        job.is_some_and(|job| job.is_over())
    })
}

/// Prints the wrong results in 1,000 as a table in Markdown, from so many `jobs` for each attack.
/// Returns whether none is more than two standard errors above the default target.
pub fn table(
    attacks: &[Attack],
    jobs: u64,
    tasks: u32,
    mut print: impl FnMut(&str),
) -> anyhow::Result<bool> {
    print("| the clique | results | wrong | in 1,000 |");
    print("| --- | --- | --- | --- |");
    let results = (jobs * u64::from(tasks)) as f64;
    let allowed = results * f64::from(Target::default().error_ppb) / 1e9;
    let mut is_kept = true;
    for attack in attacks {
        let figures = ["accepted_wrong", "tasks_corrected", "jobs_settled"];
        let [kept, corrected, ended] = attack.sums((tasks, 1.0), 1..=jobs, figures)?;
        // A clique that stops lying in time would keep those that are corrected later.
        let wrong = kept + corrected;
        anyhow::ensure!(ended == jobs as f64, "only {ended} jobs have ended");
        let error = wrong.sqrt();
        is_kept &= wrong <= allowed + 2.0 * error;
        let [share, error] = [wrong, error].map(|count| 1e3 * count / results);
        print(&format!(
            "| {attack:?} | {results} | {wrong} | {share:.2} ± {error:.2} |"
        ));
    }
    Ok(is_kept)
}
