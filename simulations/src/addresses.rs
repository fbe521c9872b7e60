//! Whole peers among relays, and against cheats with many keys at one address.
//! specs/protocol/cross-checks.md §5.
//!
//! Each job has a mesh of its own. Its cheats lie in every result, confirm each other's lies,
//! compute twenty times as fast as others, and return under new keys when they are refuted.

use crate::{
    Report, Scenario, World,
    cliques::has_job_ended,
    engine::SECOND,
    report::RunInfo,
    scenario::{Behaviour, PeerGroup},
};
use pocketmesh_types::Target;
use std::ops::RangeInclusive;

/// The scenario that each cell varies.
const BASE: &str = include_str!("../speedup.toml");
/// The tasks of each job whose wrong results are counted.
pub const TASKS: u32 = 100;
const CHEATS_SPEED: f64 = 20.0;

/// A mesh in which wrong results are counted. Cheats have a fifth of its addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Threat {
    /// 4 servers cheat, and 16 homes come through the bootstrap peer.
    Believed20,
    /// The same with 10 servers and 40 homes.
    Believed50,
    /// 4 servers cheat, and have 4 more keys among 16 homes behind another relay.
    OtherRelay,
    /// 4 servers cheat, and their relay places two keys at the address of each of 16 homes.
    LyingRelay,
    /// 4 addresses have four cheats and an honest device each, beside 16 homes.
    Housemates,
    /// The first mesh, whose requester loses its line for 100 s. The cheats begin to lie then, so
    /// that none is caught before, and are back 20 s early.
    CheatsReturnFirst,
}

impl Threat {
    /// All of them.
    pub const ALL: [Self; 6] = [
        Self::Believed20,
        Self::Believed50,
        Self::OtherRelay,
        Self::LyingRelay,
        Self::Housemates,
        Self::CheatsReturnFirst,
    ];

    fn workers(self, home: &PeerGroup) -> Vec<PeerGroup> {
        let homes = |count| group("homes", count, 1, home);
        let cheats = |name, count, per_prefix| cheating(group(name, count, per_prefix, home));
        match self {
            Self::Believed20 | Self::CheatsReturnFirst => {
                vec![homes(16), direct(cheats("servers", 4, 1))]
            }
            Self::Believed50 => vec![homes(40), direct(cheats("servers", 10, 1))],
            Self::OtherRelay => vec![
                unverified(homes(16)),
                direct(cheats("servers", 4, 1)),
                unverified(cheats("inside", 4, 1)),
            ],
            Self::LyingRelay => vec![
                homes(16),
                direct(cheats("servers", 4, 1)),
                beside("homes", unverified(cheats("forged", 32, 2))),
            ],
            Self::Housemates => vec![
                homes(16),
                cheats("cheats", 16, 4),
                beside("cheats", group("housemates", 4, 1, home)),
            ],
        }
    }

    /// The lies that become final in the jobs with these seeds. Those that are corrected later count
    /// too, because a cheat that stops lying in time would keep them.
    pub fn wrong(self, seeds: RangeInclusive<u64>) -> anyhow::Result<f64> {
        let mut plan = scenario((TASKS, 10), |home| self.workers(home))?;
        let mut script: Script = |_| {};
        if self == Self::CheatsReturnFirst {
            plan.phases[0].seconds = ALL_RETURN_S;
            // Fast and honest, they would do most of the job before the outage.
            for group in plan.peers.iter_mut().filter(|it| it.behaviour.may_lie()) {
                (group.behaviour, group.speed) = (Behaviour::Clique(0.0), 1.0);
            }
            script = outage;
        }
        let mut refutations = 0.0;
        let wrong = sum(&plan, seeds.clone(), script, |report| {
            refutations += report.figure("refutations");
            report.figure("accepted_wrong") + report.figure("tasks_corrected")
        })?;
        let has_lies = refutations >= seeds.count() as f64;
        anyhow::ensure!(has_lies, "{self:?} shows nothing: its cheats hardly lie");
        Ok(wrong)
    }
}

/// What happens to a world in each second of its phases.
type Script = fn(&mut World);

/// The requester's line heals for all peers when the phase ends, at this time.
const ALL_RETURN_S: u64 = 145;

/// Takes the requester's line away in the middle of its job.
fn outage(world: &mut World) {
    match world.core.now / SECOND {
        25 => {
            let peers = world.truth.peers.iter_mut();
            for who in peers.filter(|it| it.behaviour.may_lie()) {
                who.behaviour = Behaviour::Clique(1.0);
                world.plan.peers[usize::from(who.group)].speed = CHEATS_SPEED;
            }
            world.cut_off(0, |_, _| false);
        }
        125 => world.cut_off(0, |world, at| !world.truth.is_honest(at)),
        _ => {}
    }
}

/// A testnet's host with five peers, and 30 homes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Homes {
    /// They come through the bootstrap peer.
    Believed,
    /// They come through another relay.
    Unverified,
    /// They come through the bootstrap peer, and one of them cheats under this many keys at a time.
    WithCheat(u32),
}

/// A job among those, and the speed-up over the laptop alone that it must reach.
#[derive(Debug, Clone, Copy)]
pub struct Race {
    pub homes: Homes,
    /// The tasks, and the seconds of each.
    pub job: (u32, u64),
    pub required: f64,
}

impl Race {
    /// All of them.
    pub const ALL: [Self; 6] = [
        Self::new(Homes::Believed, (100, 30), 3.5),
        Self::new(Homes::Believed, (1_000, 10), 9.0),
        Self::new(Homes::Unverified, (100, 30), 0.9),
        Self::new(Homes::Unverified, (1_000, 10), 1.9),
        Self::new(Homes::WithCheat(1), (1_000, 10), 5.8),
        Self::new(Homes::WithCheat(8), (1_000, 10), 4.7),
    ];

    const fn new(homes: Homes, job: (u32, u64), required: f64) -> Self {
        Self {
            homes,
            job,
            required,
        }
    }

    fn workers(self, home: &PeerGroup) -> Vec<PeerGroup> {
        let host = direct(group("host", 5, 5, home));
        let homes = |count| group("homes", count, 1, home);
        match self.homes {
            Homes::Believed => vec![host, homes(30)],
            Homes::Unverified => vec![host, unverified(homes(30))],
            Homes::WithCheat(keys) => {
                vec![host, homes(29), cheating(group("cheat", keys, keys, home))]
            }
        }
    }

    /// The mean speed-up of the first `seeds` seeds.
    pub fn speedup(self, seeds: u64) -> anyhow::Result<f64> {
        let plan = scenario(self.job, |home| self.workers(home))?;
        let (tasks, task_s) = self.job;
        let alone = f64::from(tasks) * task_s as f64 / f64::from(plan.peers[0].slots);
        let speedup = |report: &Report| alone / report.figure("job_s_p50");
        Ok(sum(&plan, 1..=seeds, |_| {}, speedup)? / seeds as f64)
    }
}

fn group(name: &str, count: u32, per_prefix: u32, home: &PeerGroup) -> PeerGroup {
    PeerGroup {
        name: name.into(),
        count,
        per_prefix,
        is_relayed: true,
        ..home.clone()
    }
}

fn direct(group: PeerGroup) -> PeerGroup {
    PeerGroup {
        is_relayed: false,
        ..group
    }
}

fn unverified(group: PeerGroup) -> PeerGroup {
    PeerGroup {
        has_other_relay: true,
        ..group
    }
}

fn beside(name: &str, group: PeerGroup) -> PeerGroup {
    PeerGroup {
        beside: Some(name.into()),
        ..group
    }
}

fn cheating(group: PeerGroup) -> PeerGroup {
    PeerGroup {
        behaviour: Behaviour::Clique(1.0),
        speed: CHEATS_SPEED,
        whitewash: true,
        ..group
    }
}

/// One job of a laptop. `workers` makes the others from a usual computer.
fn scenario(
    (tasks, task_s): (u32, u64),
    workers: impl Fn(&PeerGroup) -> Vec<PeerGroup>,
) -> anyhow::Result<Scenario> {
    let mut plan = Scenario::parse(BASE)?;
    let workers = workers(&plan.peers[1]);
    plan.peers.truncate(1);
    plan.peers.extend(workers);
    plan.jobs[0].tasks = tasks;
    plan.jobs[0].task_ms = task_s * 1_000;
    plan.settle_s += u64::from(tasks) * task_s;
    Ok(plan)
}

/// Adds a figure up over these seeds. Fails unless each job ends without a violation.
fn sum(
    plan: &Scenario,
    seeds: RangeInclusive<u64>,
    script: Script,
    mut figure: impl FnMut(&Report) -> f64,
) -> anyhow::Result<f64> {
    let mut sum = 0.0;
    for seed in seeds {
        let mut world = World::new(plan.clone(), seed, None);
        world.run_watching(|world| {
            script(world);
            has_job_ended(world)
        });
        let report = Report::of(&world, RunInfo::default());
        let has_passed = report.passed() && report.figure("jobs_settled") == 1.0;
        anyhow::ensure!(has_passed, "seed {seed}{}", report.table());
        sum += figure(&report);
    }
    Ok(sum)
}

/// Prints the wrong results in 1,000 as a table in Markdown, from so many `jobs` for each threat.
/// Returns whether none is more than two standard errors above the default target.
pub fn bounds(threats: &[Threat], jobs: u64, mut print: impl FnMut(&str)) -> anyhow::Result<bool> {
    print("| the mesh | results | wrong | in 1,000 |");
    print("| --- | --- | --- | --- |");
    let results = (jobs * u64::from(TASKS)) as f64;
    let allowed = results * f64::from(Target::default().error_ppb) / 1e9;
    let mut is_kept = true;
    for threat in threats {
        let wrong = threat.wrong(1..=jobs)?;
        is_kept &= wrong <= allowed + 2.0 * wrong.sqrt();
        let [share, error] = [wrong, wrong.sqrt()].map(|count| 1e3 * count / results);
        print(&format!(
            "| {threat:?} | {results} | {wrong} | {share:.2} ± {error:.2} |"
        ));
    }
    Ok(is_kept)
}

/// Prints the speed-ups in the same way. Returns whether all are as required.
pub fn speedups(seeds: u64, mut print: impl FnMut(&str)) -> anyhow::Result<bool> {
    print("| homes | tasks | speed-up | required |");
    print("| --- | --- | --- | --- |");
    let mut is_kept = true;
    for race in Race::ALL {
        let Race {
            homes,
            job: (tasks, task_s),
            required,
        } = race;
        let speedup = race.speedup(seeds)?;
        is_kept &= speedup >= required;
        print(&format!(
            "| {homes:?} | {tasks} × {task_s} s | {speedup:.2} | {required:.1} |"
        ));
    }
    Ok(is_kept)
}
