//! Cross-checks: workers check each other, with one tolerance for the whole job.
//! specs/protocol/cross-checks.md has the argument.
//!
//! Each result gets its checks by lot when its window closes, and windows become final in the order
//! in which they have closed. So a lie that fails its checks stops all later lies, whichever keys
//! have told them. Its void then raises the checks of every result that is not final.
//!
//! This module says how many workers check a result. Its caller draws these workers.

use super::{
    sizing::{Ppb, Ppm},
    windows::{WindowId, Windows},
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use pocketmesh_types::{PeerId, TaskIndex};
use serde::{Deserialize, Serialize};

/// The part of the tolerance that is kept for the time after the first void.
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
    /// The level before any void.
    pub fn first(tasks: u32) -> Self {
        Self { tasks, voids: 0 }
    }

    /// The chance p with which a lie may pass its checks. On average, p ÷ (1 − p) lies pass before
    /// one fails. Over all levels, these add up to the share `error` of the tasks.
    fn pass_chance(self, error: Ppb) -> f64 {
        let voids = f64::from(self.voids);
        let part = match self.voids {
            0 => 1.0 - LEFT_TO_LATER,
            _ => LEFT_TO_LATER / (voids * (voids + 1.0)),
        };
        let tolerance = part * f64::from(self.tasks) * f64::from(error.0) / 1e9;
        tolerance / (1.0 + tolerance)
    }
}

/// Who has to confirm a result. Greater values are stricter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Checkers {
    /// This many drawn workers, each from another group.
    Workers(u8),
    Requester,
}

/// The checks of each result at one level: a fixed number, and stricter ones by lot.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate {
    /// The share of saboteurs among the checkers that it allows for.
    saboteurs: Ppm,
    least: u8,
    stricter: Checkers,
    /// The share of the results that get the stricter checks.
    share: f64,
}

impl Rate {
    /// The fewest checks that keep a level's tolerance, if so many `groups` can check a result, and
    /// this share of their workers confirms a lie.
    pub fn new(level: Level, error: Ppb, saboteurs: Ppm, groups: usize) -> Self {
        let allowed = level.pass_chance(error);
        let mut passes = 1.0;
        let mut least = 0;
        while usize::from(least) < groups.min(CHECKERS_MAX) {
            let with_one_more = passes * f64::from(saboteurs.0) / 1e6;
            if with_one_more <= allowed {
                return Self {
                    saboteurs,
                    least,
                    stricter: Checkers::Workers(least + 1),
                    share: (passes - allowed) / (passes - with_one_more),
                };
            }
            passes = with_one_more;
            least += 1;
        }
        Self {
            saboteurs,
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

/// A result keeps its lot, so that a higher level only adds checks.
#[derive(Debug, Clone, Copy)]
struct Drawn {
    lot: u32,
    checkers: Option<Checkers>,
}

/// A window that waits for its checks, or for earlier windows.
#[derive(Debug)]
struct Closed {
    /// The voids that its last draw has allowed for.
    voids: u32,
    /// The same for the share of saboteurs among its checkers.
    saboteurs: Ppm,
    /// Empty after a restart.
    results: BTreeMap<TaskIndex, Drawn>,
}

/// The cross-checked windows of a job that are neither final nor void.
#[derive(Debug, Default)]
pub struct CrossChecks {
    level: Option<Level>,
    order: VecDeque<WindowId>,
    closed: BTreeMap<WindowId, Closed>,
    by_owner: BTreeMap<PeerId, BTreeSet<WindowId>>,
}

impl CrossChecks {
    /// The level of the next draw. `None` before the first.
    pub fn level(&self) -> Option<Level> {
        self.level
    }

    /// Closes a window, or raises the checks of an [outdated](Self::outdated) one. Returns the
    /// results that need more checks than before. `below(m)` must return a number below m that
    /// nobody could predict.
    pub fn draw(
        &mut self,
        windows: &mut Windows,
        id: WindowId,
        level: Level,
        rate: Rate,
        mut below: impl FnMut(u32) -> u32,
    ) -> Vec<TaskIndex> {
        let Some(window) = windows.get(id) else {
            return Vec::new();
        };
        let closed = self.enter(id, window.owner(), level);
        closed.saboteurs = rate.saboteurs;
        let mut raised = Vec::new();
        for task in window.results().iter() {
            let drawn = closed.results.entry(task).or_insert_with(|| Drawn {
                lot: below(LOTS),
                checkers: None,
            });
            if rate.of(drawn.lot) > drawn.checkers {
                drawn.checkers = rate.of(drawn.lot);
                raised.push(task);
            }
        }
        windows.restore_drawn(id, &raised, true);
        raised
    }

    /// A window was drawn from before the restart.
    pub fn restore(&mut self, id: WindowId, owner: PeerId, level: Level) {
        self.enter(id, owner, level);
    }

    fn enter(&mut self, id: WindowId, owner: PeerId, level: Level) -> &mut Closed {
        self.level = Some(level);
        if self.by_owner.entry(owner).or_default().insert(id) {
            self.order.push_back(id);
        }
        let closed = self.closed.entry(id).or_insert_with(|| Closed {
            voids: 0,
            saboteurs: Ppm(0),
            results: BTreeMap::new(),
        });
        closed.voids = level.voids;
        closed
    }

    /// Who has to confirm a result. `None` if it was not drawn.
    pub fn checkers(&self, window: WindowId, task: TaskIndex) -> Option<Checkers> {
        self.closed.get(&window)?.results.get(&task)?.checkers
    }

    /// The share of saboteurs among its checkers that the checks of a window allow for. Zero before
    /// its first draw.
    pub fn saboteurs(&self, window: WindowId) -> Ppm {
        self.closed
            .get(&window)
            .map_or(Ppm(0), |closed| closed.saboteurs)
    }

    /// Whether a window has closed to be cross-checked.
    pub fn contains(&self, window: WindowId) -> bool {
        self.closed.contains_key(&window)
    }

    /// Those windows of one worker.
    pub fn of(&self, owner: &PeerId) -> impl Iterator<Item = WindowId> {
        self.by_owner.get(owner).into_iter().flatten().copied()
    }

    /// The windows whose last draw was before the last void.
    pub fn outdated(&self) -> impl Iterator<Item = WindowId> {
        let closed = self.closed.iter();
        closed.filter_map(|(&id, closed)| (!self.is_current(closed)).then_some(id))
    }

    fn is_current(&self, closed: &Closed) -> bool {
        self.level.is_some_and(|level| level.voids == closed.voids)
    }

    /// The windows that may become final: those before the first that has not passed.
    pub fn released(&self, has_passed: impl Fn(WindowId) -> bool) -> Vec<WindowId> {
        let order = self.order.iter().copied();
        order
            .take_while(|id| self.is_current(&self.closed[id]) && has_passed(*id))
            .collect()
    }

    /// Forgets a window that has ended.
    pub fn remove(&mut self, window: WindowId, owner: &PeerId) {
        if self.closed.remove(&window).is_none() {
            return;
        }
        self.order.retain(|&id| id != window);
        if let Some(windows) = self.by_owner.get_mut(owner) {
            windows.remove(&window);
        }
    }

    /// All windows of a worker are void. The reason does not matter: a liar that sees a bad draw
    /// could otherwise break the protocol, and try again under a new key.
    pub fn on_void(&mut self, owner: &PeerId) {
        let windows = self.by_owner.remove(owner).unwrap_or_default();
        if let Some(&first) = windows.first() {
            self.on_dropped(first);
        }
        for window in windows {
            self.remove(window, owner);
        }
    }

    /// A result has left a window without passing its checks.
    pub fn on_dropped(&mut self, window: WindowId) {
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

    const ERROR: Ppb = Ppb(900_000);

    fn rate(tasks: u32, voids: u32, other_groups: usize) -> Rate {
        Rate::new(Level { tasks, voids }, ERROR, Ppm(200_000), other_groups)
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
        let chances = (0..10_000).map(|voids| Level { tasks, voids }.pass_chance(ERROR));
        let wrong: f64 = chances.map(|passes| passes / (1.0 - passes)).sum();
        assert!((0.899..=0.9).contains(&wrong), "{wrong}");
    }
}
