//! Cross-checks: workers check each other, with one tolerance for the whole job.
//! specs/protocol/cross-checks.md has the argument.
//!
//! Each result gets its checks by lot when its batch closes, and batches become final in the order
//! in which they have closed. So a lie that fails its checks stops all later lies, whichever keys
//! have told them. Its invalidation then raises the checks of every result that is not final.
//!
//! This module says how many workers check a result. Its caller draws these workers.

use crate::compute::verification::audit::{
    batches::{AuditBatches, BatchId},
    sizing::{Ppb, Ppm},
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use pocketmesh_types::{PeerId, TaskIndex};
use serde::{Deserialize, Serialize};

/// The part of the tolerance that is kept for the time after the first invalidation.
const LEFT_TO_LATER: f64 = 0.2;
/// If this many workers do not suffice for a result, the requester runs it. *Guess*.
const CHECKERS_MAX: usize = 8;
/// A lot is a number below this one.
const LOTS: u32 = 1 << 30;

/// What the checks of a result are sized for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Level {
    /// The tasks that share the tolerance.
    pub tasks: u32,
    /// How often drawn results were dropped so far.
    pub voids: u32,
}

impl Level {
    /// The level before any invalidation.
    pub fn first(tasks: u32) -> Self {
        Self { tasks, voids: 0 }
    }
}

/// How many wrong results a job may accept.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tolerance {
    /// Their share of its tasks.
    pub error: Ppb,
    /// Set if the job is checked as a whole: their number in any case.
    pub most: Option<f64>,
}

impl Tolerance {
    /// Their number on average, if so many tasks share it. It also bounds the chance of any.
    pub fn of(self, tasks: u32) -> f64 {
        let by_share = f64::from(tasks) * f64::from(self.error.0) / 1e9;
        self.most.map_or(by_share, |most| most.min(by_share))
    }

    /// The chance p with which a lie may pass its checks. On average, p ÷ (1 − p) lies pass before
    /// one fails. Over all levels, these add up to the tolerance.
    fn pass_chance(self, level: Level) -> f64 {
        let voids = f64::from(level.voids);
        let part = match level.voids {
            0 => 1.0 - LEFT_TO_LATER,
            _ => LEFT_TO_LATER / (voids * (voids + 1.0)),
        };
        let wrong = part * self.of(level.tasks);
        wrong / (1.0 + wrong)
    }

    /// The first checks of each result.
    pub fn rate(self, level: Level, odds: Odds) -> Rate {
        let rate = Rate::new(self.pass_chance(level), odds);
        if self.most.is_some() && rate.least == 0 {
            return Rate { share: 1.0, ..rate };
        }
        rate
    }
}

/// Who can be drawn to check a result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Odds {
    /// The number of groups. With none, only the requester checks.
    pub groups: usize,
    /// The greatest chance that one of them confirms a lie.
    pub saboteurs: Ppm,
}

/// Who has to confirm a result. Greater values are stricter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Checkers {
    /// This many drawn workers, each from another group.
    Workers(u8),
    Requester,
}

impl Checkers {
    /// These and some `more`.
    fn and(self, more: Self) -> Self {
        match (self, more) {
            (Self::Workers(one), Self::Workers(other))
                if usize::from(one + other) <= CHECKERS_MAX =>
            {
                Self::Workers(one + other)
            }
            _ => Self::Requester,
        }
    }
}

/// The checks of each result at one level: a fixed number, and stricter ones by lot.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate {
    least: u8,
    stricter: Checkers,
    /// The share of the results that get the stricter checks.
    share: f64,
}

impl Rate {
    /// No lie passes these.
    const ALL_BY_REQUESTER: Self = Self {
        least: 0,
        stricter: Checkers::Requester,
        share: 1.0,
    };

    /// The fewest checks that a lie passes with no more than the `allowed` chance.
    fn new(allowed: f64, odds: Odds) -> Self {
        let confirms = f64::from(odds.saboteurs.0) / 1e6;
        let groups = if confirms < 1.0 { odds.groups } else { 0 };
        let mut passes = 1.0;
        let mut least = 0;
        while usize::from(least) < groups.min(CHECKERS_MAX) {
            let with_one_more = passes * confirms;
            if with_one_more <= allowed {
                return Self {
                    least,
                    stricter: Checkers::Workers(least + 1),
                    share: (passes - allowed) / (passes - with_one_more),
                };
            }
            passes = with_one_more;
            least += 1;
        }
        Self {
            least,
            stricter: Checkers::Requester,
            share: 1.0 - allowed / passes,
        }
    }

    /// The runs by other workers for each result, on average.
    pub fn by_workers(self) -> f64 {
        match self.stricter {
            Checkers::Workers(_) => f64::from(self.least) + self.share,
            Checkers::Requester => f64::from(self.least) * (1.0 - self.share),
        }
    }

    /// The share of the results that the requester runs.
    pub fn by_requester(self) -> f64 {
        match self.stricter {
            Checkers::Workers(_) => 0.0,
            Checkers::Requester => self.share,
        }
    }

    fn of(self, lot: u32) -> Option<Checkers> {
        if f64::from(lot) < self.share * f64::from(LOTS) {
            return Some(self.stricter);
        }
        (self.least > 0).then_some(Checkers::Workers(self.least))
    }
}

/// A batch that waits for its checks, or for earlier batches.
#[derive(Debug)]
struct Closed {
    /// The invalidations that its last draw has allowed for.
    voids: u32,
    /// The chance with which a lie passes the checks so far. It counts as 1 after a restart.
    passes: f64,
    /// The results that have checks. Empty after a restart.
    results: BTreeMap<TaskIndex, Checkers>,
}

/// The cross-checked batches of a job that are neither final nor invalidated.
#[derive(Debug, Default)]
pub struct CrossChecks {
    level: Option<Level>,
    order: VecDeque<BatchId>,
    closed: BTreeMap<BatchId, Closed>,
    by_owner: BTreeMap<PeerId, BTreeSet<BatchId>>,
    /// The workers all of whose results the requester runs.
    rerun: BTreeSet<PeerId>,
}

impl CrossChecks {
    /// The level of the next draw. `None` before the first.
    pub fn level(&self) -> Option<Level> {
        self.level
    }

    /// Closes a batch, or raises the checks of an [outdated](Self::outdated) one. Returns the
    /// results that need more checks than before. `below(m)` must return a number below m that
    /// nobody could predict.
    pub fn draw(
        &mut self,
        windows: &mut AuditBatches,
        id: BatchId,
        (level, tolerance): (Level, Tolerance),
        odds: Odds,
        mut below: impl FnMut(u32) -> u32,
    ) -> Vec<TaskIndex> {
        let Some(window) = windows.get(id) else {
            return Vec::new();
        };
        let is_first = !self.contains(id);
        let is_rerun = self.rerun.contains(&window.owner());
        let closed = self.enter(id, window.owner(), level);
        let allowed = tolerance.pass_chance(level);
        // Each draw has lots of its own. Cheats have seen the checkers so far, and could use what
        // these say about an old lot.
        let rate = if is_rerun {
            Rate::ALL_BY_REQUESTER
        } else if is_first {
            tolerance.rate(level, odds)
        } else {
            Rate::new(allowed / closed.passes, odds)
        };
        closed.passes = allowed;
        let mut raised = Vec::new();
        for task in window.results().iter() {
            let before = closed.results.get(&task).copied();
            if let Some(more) = rate.of(below(LOTS))
                && before != Some(Checkers::Requester)
            {
                let all = before.map_or(more, |before| before.and(more));
                closed.results.insert(task, all);
                raised.push(task);
            }
        }
        windows.restore_drawn(id, &raised, true);
        raised
    }

    /// A batch was drawn from before the restart.
    pub fn restore(&mut self, id: BatchId, owner: PeerId, level: Level) {
        self.enter(id, owner, level);
    }

    fn enter(&mut self, id: BatchId, owner: PeerId, level: Level) -> &mut Closed {
        self.level = Some(level);
        if self.by_owner.entry(owner).or_default().insert(id) {
            self.order.push_back(id);
        }
        let closed = self.closed.entry(id).or_insert_with(|| Closed {
            voids: 0,
            passes: 1.0,
            results: BTreeMap::new(),
        });
        closed.voids = level.voids;
        closed
    }

    /// Who has to confirm a result. `None` if it was not drawn.
    pub fn checkers(&self, window: BatchId, task: TaskIndex) -> Option<Checkers> {
        self.closed.get(&window)?.results.get(&task).copied()
    }

    /// Whether a batch has closed to be cross-checked.
    pub fn contains(&self, window: BatchId) -> bool {
        self.closed.contains_key(&window)
    }

    /// Those batches of one worker.
    pub fn of(&self, owner: &PeerId) -> impl Iterator<Item = BatchId> {
        self.by_owner.get(owner).into_iter().flatten().copied()
    }

    /// The batches whose last draw was before the last invalidation.
    pub fn outdated(&self) -> impl Iterator<Item = BatchId> {
        let closed = self.closed.iter();
        closed.filter_map(|(&id, closed)| (!self.is_current(closed)).then_some(id))
    }

    fn is_current(&self, closed: &Closed) -> bool {
        self.level.is_some_and(|level| level.voids == closed.voids)
    }

    /// The batches that may become final: those before the first that has not passed.
    pub fn released(&self, has_passed: impl Fn(BatchId) -> bool) -> Vec<BatchId> {
        let order = self.order.iter().copied();
        order
            .take_while(|id| self.is_current(&self.closed[id]) && has_passed(*id))
            .collect()
    }

    /// Forgets a batch that has ended.
    pub fn remove(&mut self, window: BatchId, owner: &PeerId) {
        if self.closed.remove(&window).is_none() {
            return;
        }
        self.order.retain(|&id| id != window);
        if let Some(windows) = self.by_owner.get_mut(owner) {
            windows.remove(&window);
        }
    }

    /// The requester runs every result of this worker that is not final. Its lies then have no
    /// chance, so its invalidation raises no checks. The caller must report an invalidation that
    /// [counts](Self::would_count) before the next draw: that makes the closed batches outdated.
    pub fn rerun_all_of(&mut self, owner: PeerId) {
        self.rerun.insert(owner);
    }

    /// Whether an invalidation of this worker would raise the checks.
    pub fn would_count(&self, owner: &PeerId) -> bool {
        self.of(owner).next().is_some() && !self.rerun.contains(owner)
    }

    /// All batches of a worker are invalidated. The reason does not matter: a liar that sees a bad
    /// draw could otherwise break the protocol, and try again under a new key.
    pub fn on_invalidated(&mut self, owner: &PeerId) {
        let windows = self.by_owner.remove(owner).unwrap_or_default();
        if let Some(&first) = windows.first()
            && !self.rerun.contains(owner)
        {
            self.on_dropped(first);
        }
        for window in windows {
            self.remove(window, owner);
        }
    }

    /// A result has left a batch without passing its checks.
    pub fn on_dropped(&mut self, window: BatchId) {
        if self.contains(window)
            && let Some(level) = &mut self.level
        {
            level.voids = level.voids.saturating_add(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BY_SHARE: Tolerance = Tolerance {
        error: Ppb(900_000),
        most: None,
    };

    fn among(groups: usize) -> Odds {
        let saboteurs = Ppm(200_000);
        Odds { groups, saboteurs }
    }

    fn rate(tasks: u32, voids: u32, other_groups: usize) -> Rate {
        BY_SHARE.rate(Level { tasks, voids }, among(other_groups))
    }

    #[test]
    fn a_job_that_is_checked_as_a_whole_runs_every_result_again() {
        for (most, groups, expected) in [
            (0.3, 19, (1.04, 0.0)),
            (0.01, 19, (3.01, 0.0)),
            (10.0, 19, (1.0, 0.0)),
            (0.3, 0, (0.0, 1.0)),
        ] {
            let most = Some(most);
            let rate = Tolerance { most, ..BY_SHARE }.rate(Level::first(20_000), among(groups));
            let by_workers = libm::round(100.0 * rate.by_workers()) / 100.0;
            assert_eq!((by_workers, rate.by_requester()), expected);
        }
    }

    #[test]
    fn checkers_that_may_all_be_saboteurs_are_not_asked() {
        let saboteurs = Ppm(1_000_000);
        let rate = BY_SHARE.rate(
            Level::first(100),
            Odds {
                saboteurs,
                ..among(19)
            },
        );
        assert_eq!(rate.by_workers(), 0.0);
    }

    #[test]
    fn larger_jobs_need_fewer_checks_and_a_void_raises_them() {
        for (tasks, expected) in [
            (20, [2.81, 3.97]),
            (100, [1.83, 2.97]),
            (1_000, [0.73, 1.73]),
            (20_000, [0.08, 0.45]),
        ] {
            for (voids, checks) in (0..).zip(expected) {
                let rate = rate(tasks, voids, 19);
                assert!((rate.by_workers() - checks).abs() < 0.005, "{rate:?}");
                assert_eq!(rate.by_requester(), 0.0);
            }
        }
    }

    #[test]
    fn the_requester_stands_in_for_missing_groups() {
        let percents = [0, 1, 2].map(|groups| (100.0 * rate(100, 0, groups).by_requester()) as u32);
        assert_eq!(percents, [93, 66, 0]);
    }

    #[test]
    fn all_levels_together_keep_the_tolerance() {
        let tasks = 1_000;
        let chances = (0..10_000).map(|voids| BY_SHARE.pass_chance(Level { tasks, voids }));
        let wrong: f64 = chances.map(|passes| passes / (1.0 - passes)).sum();
        assert!((0.899..=0.9).contains(&wrong), "{wrong}");
    }
}
