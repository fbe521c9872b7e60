//! Whole jobs whose results are cross-checked, against cheats that are faster than everybody else.
//! specs/protocol/cross-checks.md.
//!
//! Honest results change neither the level nor the fate of a lie, so only lies are delivered.

use super::tally::{Estimate, Tally};
use crate::rng::SimRng;
use pocketmesh_protocol::compute::verification::{
    audit::batches::{AuditBatch, AuditBatches, BatchId},
    cross_checks::tolerance::{Checkers, CrossChecks, Level, Odds, Tolerance},
    plan::aim,
};
use pocketmesh_types::{PeerId, Target, TaskIndex};
use std::collections::BTreeMap;

/// The sizes of the jobs.
pub const TASKS: [u32; 3] = [20, 100, 1_000];
/// The groups that can check a result.
const OTHER_GROUPS: usize = 19;
/// Cheats give up after this many voids. Less than a hundredth of the tolerance is left then.
const VOIDS_MAX: u32 = 24;
/// The lies that fast cheats deliver before an honest check ends.
const BURST: usize = 8;
/// The bootstrap resamples of each cell.
const RESAMPLES: usize = 200;

/// How a clique lies. Each member confirms the lies of the others, and returns under a new key when
/// it is refuted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cheat {
    /// Waits for the fate of each lie before it tells the next.
    Patient,
    /// Tells many lies at once, under one key.
    Fast,
    /// Tells many lies at once, each under another key.
    Rotating,
    /// The same, and sees the draws. It breaks the protocol to withdraw each lie that would fail.
    Withdrawing,
    /// Like `Rotating`. A friend that is drawn beside an honest checker leaves, in the hope of a new
    /// draw.
    Leaving,
}

impl Cheat {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::Patient,
        Self::Fast,
        Self::Rotating,
        Self::Withdrawing,
        Self::Leaving,
    ];
}

/// A plausible mistake, planted to prove that the gate notices it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// Checkers are drawn before delivery, so a cheat lies only where it will pass.
    DrawnEarly,
    /// A result is final as soon as its own checks agree.
    NoOrder,
    /// A void raises no checks.
    NoRaise,
    /// If a checker leaves, all checkers of its result are drawn again.
    RedrawAll,
}

impl Plant {
    /// All planted mistakes.
    pub const ALL: [Self; 4] = [
        Self::DrawnEarly,
        Self::NoOrder,
        Self::NoRaise,
        Self::RedrawAll,
    ];
}

/// The share of wrong results in this many jobs with the default target.
pub fn error(tasks: u32, cheat: Cheat, jobs: u32, seed: u64, plant: Option<Plant>) -> Estimate {
    let rng = &mut SimRng::new(seed, &format!("{tasks} {cheat:?}"));
    let tally = Tally {
        windows: (0..jobs)
            .map(|_| (tasks, Job::new(tasks, plant).run(cheat, rng)))
            .collect(),
        ..Tally::default()
    };
    tally.error(RESAMPLES, 1, rng)
}

/// Whether a share is surely above the default target.
pub fn misses_target(error: Estimate) -> bool {
    error.low > f64::from(Target::default().error_ppb) / 1e9
}

/// Prints the wrong results in 1,000 as a table in Markdown. Returns whether all keep the target.
pub fn table(jobs: u32, seed: u64, mut print: impl FnMut(&str)) -> bool {
    let heads = TASKS.map(|tasks| format!("{tasks} tasks"));
    print(&format!("| cheats | {} |", heads.join(" | ")));
    print(&format!("| --- |{}", " --- |".repeat(TASKS.len())));
    let mut is_kept = true;
    for cheat in Cheat::ALL {
        let errors = TASKS.map(|tasks| error(tasks, cheat, jobs, seed, None));
        is_kept &= !errors.into_iter().any(misses_target);
        let cells = errors.map(|it| format!("{:.2} ± {:.2}", 1e3 * it.mean, 1e3 * it.deviation));
        print(&format!("| {cheat:?} | {} |", cells.join(" | ")).to_lowercase());
    }
    is_kept
}

/// One job. Each of its windows holds one lie.
#[derive(Debug, Default)]
struct Job {
    tasks: u32,
    plant: Option<Plant>,
    windows: AuditBatches,
    checks: CrossChecks,
    /// The friends that have confirmed each lie. `None` once it has an honest checker.
    friends: BTreeMap<TaskIndex, Option<u8>>,
    do_friends_leave: bool,
    lies: u32,
    voids: u32,
    wrong: u32,
}

impl Job {
    fn new(tasks: u32, plant: Option<Plant>) -> Self {
        Self {
            tasks,
            plant,
            ..Self::default()
        }
    }

    /// Returns the number of lies that became final.
    fn run(mut self, cheat: Cheat, rng: &mut SimRng) -> u32 {
        self.do_friends_leave = cheat == Cheat::Leaving;
        let at_once = if cheat == Cheat::Patient { 1 } else { BURST };
        while self.voids < VOIDS_MAX && self.wrong < self.tasks {
            for _ in self.windows.iter().count()..at_once {
                let key = if cheat == Cheat::Fast {
                    self.voids
                } else {
                    self.lies
                };
                self.lie(key, rng);
            }
            self.release();
            let failed = self
                .windows
                .iter()
                .filter(|(_, window)| !window.has_passed());
            let count = if cheat == Cheat::Withdrawing {
                BURST
            } else {
                1
            };
            let failed: Vec<_> = failed
                .take(count)
                .map(|(id, it)| (id, it.owner()))
                .collect();
            for (window, owner) in failed {
                self.void(window, &owner);
            }
            for window in self.checks.outdated().collect::<Vec<_>>() {
                self.draw(window, rng);
            }
        }
        self.wrong.min(self.tasks)
    }

    fn lie(&mut self, key: u32, rng: &mut SimRng) {
        let mut owner = PeerId([0; 32]);
        owner.0[..4].copy_from_slice(&key.to_le_bytes());
        let window = self.windows.of(owner);
        self.windows.deliver(window, self.lies..self.lies + 1);
        self.lies += 1;
        self.draw(window, rng);
    }

    fn draw(&mut self, window: BatchId, rng: &mut SimRng) {
        let aim = aim(Default::default(), Target::default());
        let first = Level::first(self.tasks);
        let level = self.checks.level().unwrap_or(first);
        let tolerance = Tolerance {
            error: aim.error,
            most: None,
        };
        let odds = Odds {
            groups: OTHER_GROUPS,
            saboteurs: aim.saboteurs,
        };
        let below = |bound: u32| rng.below(bound.into()) as u32;
        let share = f64::from(aim.saboteurs.0) / 1e6;
        for task in self
            .checks
            .draw(&mut self.windows, window, (level, tolerance), odds, below)
        {
            let friends = self.friends.entry(task).or_insert(Some(0));
            *friends = match (*friends, self.checks.checkers(window, task)) {
                (Some(before), Some(Checkers::Workers(now))) => {
                    let mut seats: Vec<_> = (before..now).map(|_| rng.chance(share)).collect();
                    // Without the mistake, the requester takes their seats.
                    if self.do_friends_leave && self.plant == Some(Plant::RedrawAll) {
                        leave(&mut seats, || rng.chance(share));
                    }
                    (!seats.contains(&false)).then_some(now)
                }
                _ => None,
            };
            if friends.is_some() {
                self.windows.agree(window, task);
            }
        }
    }

    fn release(&mut self) {
        let has_passed = |id| self.windows.get(id).is_some_and(AuditBatch::has_passed);
        let released = if self.plant == Some(Plant::NoOrder) {
            let all = self.windows.iter().map(|(id, _)| id);
            all.filter(|&id| has_passed(id)).collect()
        } else {
            self.checks.released(has_passed)
        };
        for id in released {
            let window = self.windows.take_passed(id).expect("it has passed");
            self.checks.remove(id, &window.owner());
            self.wrong += 1;
        }
    }

    fn void(&mut self, window: BatchId, owner: &PeerId) {
        self.voids += 1;
        if self.plant == Some(Plant::DrawnEarly) {
            // The cheat has seen the honest checker, and delivered the right result.
            self.windows.remove(window);
            self.checks.remove(window, owner);
        } else {
            let void = self.windows.invalidate(owner);
            if self.plant == Some(Plant::NoRaise) {
                void.iter()
                    .for_each(|(id, _)| self.checks.remove(*id, owner));
            } else {
                self.checks.on_invalidated(owner);
            }
        }
    }
}

/// Friends give up their `seats` for as long as they sit beside an honest checker.
fn leave(seats: &mut [bool], mut draws_friend: impl FnMut() -> bool) {
    while seats.contains(&true) && seats.contains(&false) {
        seats.fill_with(&mut draws_friend);
    }
}
