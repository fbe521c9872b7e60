//! Pools: batches that close together, share one sample, and become final together.
//! specs/protocol/verification.md §4.
//!
//! A batch alone needs about a hundred audits, because a cheat that is found tells on no other
//! batch. In a pool it does: all that is left of the pool is drawn from again, in a larger round.
//! So a pool needs about five hundred audits however many batches it has, and its bound assumes
//! nothing about the number of saboteurs. The requester runs all of these audits.
//!
//! Each result has a secret lot, and a round draws those below its rate. So audits can begin while
//! the pool fills, at a lower rate, and all of them count when it closes.

use super::{
    batches::{AuditBatch, AuditBatches, BatchId},
    sizing::Ppb,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::f64::consts::E;
use pocketmesh_types::{Hash, RangeSet, TaskIndex};
use serde::{Deserialize, Serialize};

/// Each round leaves this part of its tolerance to the rounds after it.
const LEFT_TO_LATER: f64 = 0.2;
/// A job with a lower rate draws only when a pool closes. It would gain less time than a single
/// cheat could cost it. *Guess*.
const EARLY_RATE_MIN: f64 = 0.01;

/// The place of a draw in its pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The pool's first batch.
    pub pool: BatchId,
    /// Counted from 0.
    pub number: u8,
    /// Whether this is the last draw of the round. A round that a crash has cut short is no proof.
    pub is_complete: bool,
}

/// Results of one batch that a round has drawn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draw {
    pub window: BatchId,
    pub tasks: Vec<TaskIndex>,
    pub round: Round,
}

#[derive(Debug, Default)]
struct Pool {
    windows: BTreeSet<BatchId>,
    /// The results that count towards its tolerance.
    results: u32,
    round: u8,
    /// Whether its last round is complete, and none of its batches was invalidated since.
    is_clean: bool,
}

impl Pool {
    fn is_audited(&self, windows: &AuditBatches) -> bool {
        let mut members = self.windows.iter().filter_map(|&id| windows.get(id));
        members.all(AuditBatch::has_passed)
    }

    fn has_passed(&self, windows: &AuditBatches) -> bool {
        self.is_clean && self.is_audited(windows)
    }
}

/// The secret from which the lots of one round follow.
#[derive(Debug, Clone, Copy)]
struct Lots([[u8; 4]; 4]);

impl Lots {
    fn new(mut below: impl FnMut(u32) -> u32) -> Self {
        Self(core::array::from_fn(|_| below(u32::MAX).to_le_bytes()))
    }

    /// The results whose lots are below `rate`, or else the one with the lowest: payment needs an
    /// audit.
    fn draw(self, results: &RangeSet, rate: f64) -> Vec<TaskIndex> {
        let limit = (rate * u64::MAX as f64) as u64;
        let lots: Vec<_> = results.iter().map(|task| (self.of(task), task)).collect();
        let lowest = lots.iter().min().map_or(0, |&(lot, _)| lot);
        let drawn = lots
            .into_iter()
            .filter(|&(lot, _)| lot <= limit.max(lowest));
        drawn.map(|(_, task)| task).collect()
    }

    fn of(self, task: TaskIndex) -> u64 {
        let parts = [self.0.as_flattened(), &task.to_le_bytes()];
        Hash::of_parts("pocketmesh lot 1", &parts).to_u64()
    }
}

/// The pools of a job that are not final.
#[derive(Debug, Default)]
pub struct Pools {
    pools: BTreeMap<BatchId, Pool>,
    /// Results that have counted towards a tolerance and are invalidated. As many later ones do not
    /// count, or a saboteur could try its luck on the same tasks again and again.
    spent: u32,
    /// The lots of the pool that fills, once it has drawn by them.
    early: Option<Lots>,
    /// Whether round 0 has exposed a batch before its pool closed.
    has_failed_early: bool,
}

impl Pools {
    /// The rate at which a job of this many tasks draws while a pool fills, if it does. No pool of
    /// the job closes at a lower one.
    pub fn early_rate(&self, tasks: u32, error: Ppb) -> Option<f64> {
        let rate = rate(tolerance(tasks, error, 0));
        (rate >= EARLY_RATE_MIN && !self.has_failed_early).then_some(rate)
    }

    /// Draws from the newest results of a batch that goes on filling.
    pub fn draw_early(
        &mut self,
        windows: &mut AuditBatches,
        window: BatchId,
        rate: f64,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<TaskIndex> {
        let lots = self.early.get_or_insert_with(|| Lots::new(below));
        let fresh = windows.get(window).map(AuditBatch::fresh_results);
        let tasks = fresh.map_or_else(Vec::new, |fresh| lots.draw(fresh, rate));
        windows.restore_drawn(window, &tasks, false);
        tasks
    }

    /// A batch that may have been drawn from early is invalidated before its pool has closed.
    ///
    /// All later pools begin with round 1, because the early rate has counted on their results.
    /// Otherwise saboteurs could try round 0 again and again.
    pub fn on_early_invalidation(&mut self) {
        self.has_failed_early = true;
        self.early = None;
    }

    /// Closes these batches as one pool, of whose results a share `error` may be wrong. On average,
    /// `hidden` wrong results have already passed audits by workers.
    pub fn close(
        &mut self,
        windows: &mut AuditBatches,
        members: &[BatchId],
        error: Ppb,
        hidden: f64,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<Draw> {
        let Some(&pool) = members.first() else {
            return Vec::new();
        };
        let results: u32 = members.iter().map(|&id| len(windows, id)).sum();
        let number = u8::from(self.has_failed_early);
        let tolerance = tolerance(results.saturating_sub(self.spent), error, number) - hidden;
        let lots = self.early.take().unwrap_or_else(|| Lots::new(below));
        self.draw(windows, pool, number, members, rate(tolerance), lots)
    }

    /// Draws the next round of a pool whose audits are done, and have exposed a batch.
    pub fn repeat(
        &mut self,
        windows: &mut AuditBatches,
        error: Ppb,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<Draw> {
        let mut pools = self.pools.iter();
        let Some((&id, pool)) = pools.find(|(_, pool)| !pool.is_clean && pool.is_audited(windows))
        else {
            return Vec::new();
        };
        let number = pool.round.saturating_add(1);
        let members: Vec<BatchId> = pool.windows.iter().copied().collect();
        let rate = rate(tolerance(pool.results, error, number));
        self.draw(windows, id, number, &members, rate, Lots::new(below))
    }

    fn draw(
        &mut self,
        windows: &mut AuditBatches,
        pool: BatchId,
        number: u8,
        members: &[BatchId],
        rate: f64,
        lots: Lots,
    ) -> Vec<Draw> {
        let mut draws = Vec::new();
        for &window in members {
            let undrawn = windows
                .get(window)
                .map(AuditBatch::undrawn)
                .unwrap_or_default();
            let tasks = lots.draw(&undrawn, rate);
            windows.restore_drawn(window, &tasks, true);
            let round = Round {
                pool,
                number,
                is_complete: members.last() == Some(&window),
            };
            self.on_drawn(windows, window, round);
            draws.push(Draw {
                window,
                tasks,
                round,
            });
        }
        draws
    }

    /// A round has drawn from a batch, now or before the restart.
    pub fn on_drawn(&mut self, windows: &AuditBatches, window: BatchId, round: Round) {
        let pool = self.pools.entry(round.pool).or_default();
        pool.round = round.number;
        pool.is_clean = round.is_complete;
        if pool.windows.insert(window) {
            let results = len(windows, window);
            pool.results += results.saturating_sub(self.spent);
            self.spent = self.spent.saturating_sub(results);
        }
    }

    /// Whether a batch may not become final yet, whatever its own audits say.
    pub fn holds_back(&self, windows: &AuditBatches, window: BatchId) -> bool {
        let mut pools = self.pools.values();
        pools.any(|pool| pool.windows.contains(&window) && !pool.has_passed(windows))
    }

    /// Keeps the `candidates` that no pool holds back. Looks at each pool at most once.
    pub fn retain_released(&self, windows: &AuditBatches, candidates: &mut Vec<BatchId>) {
        for pool in self.pools.values() {
            if !candidates.is_empty() && !pool.has_passed(windows) {
                candidates.retain(|id| !pool.windows.contains(id));
            }
        }
    }

    /// A batch was invalidated. Its pool, if it has one, needs another round.
    pub fn on_invalidated(&mut self, id: BatchId, window: &AuditBatch) {
        if let Some(pool) = self
            .pools
            .values_mut()
            .find(|pool| pool.windows.contains(&id))
        {
            pool.is_clean = false;
            self.spent = self.spent.saturating_add(window.results().len());
        }
        self.remove(id);
    }

    /// Final results run again. Their tasks may have counted in a pool already.
    pub fn on_reopened(&mut self, results: u32) {
        self.spent = self.spent.saturating_add(results);
    }

    /// Forgets a batch that has ended.
    pub fn remove(&mut self, window: BatchId) {
        self.pools.retain(|_, pool| {
            pool.windows.remove(&window);
            !pool.windows.is_empty()
        });
    }
}

/// The average audits of a pool of this many results, if all are right.
pub fn audits(results: u32, error: Ppb) -> u32 {
    libm::ceil(f64::from(results) * rate(tolerance(results, error, 0))) as u32
}

/// How many wrong results a round may let pass on average. All rounds add up to the share `error`.
fn tolerance(results: u32, error: Ppb, round: u8) -> f64 {
    let whole = f64::from(results) * f64::from(error.0) / 1e9;
    whole * (1.0 - LEFT_TO_LATER) * libm::pow(LEFT_TO_LATER, round.into())
}

/// The share q of the results to draw, so that c · (1 − q)^c ≤ `tolerance` for every number c of
/// wrong ones.
fn rate(tolerance: f64) -> f64 {
    if tolerance <= 0.5 {
        // If at least half are drawn, a single wrong result has the best chance.
        1.0 - tolerance.max(0.0)
    } else {
        1.0 - libm::exp(-1.0 / (E * tolerance))
    }
}

fn len(windows: &AuditBatches, id: BatchId) -> u32 {
    windows.get(id).map_or(0, |window| window.results().len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::PeerId;

    #[test]
    fn no_number_of_wrong_results_beats_the_tolerance() {
        for tolerance in [0.0, 0.01, 0.5, 0.51, 2.16, 100.0] {
            let passing = |wrong: f64| wrong * libm::pow(1.0 - rate(tolerance), wrong);
            let most = (1..2_000).map(f64::from).map(passing).fold(0.0, f64::max);
            assert!(
                (0.9 * tolerance..=tolerance + 1e-9).contains(&most),
                "{most}"
            );
        }
    }

    #[test]
    fn a_pool_holds_back_its_own_windows_until_all_of_them_have_passed() {
        let mut windows = AuditBatches::default();
        let all @ [first, second, outside] = [0, 1, 2].map(|name: u8| {
            let window = windows.of(PeerId([name; 32]));
            let task = TaskIndex::from(name);
            assert!(windows.deliver(window, task..task + 1));
            window
        });
        let mut pools = Pools::default();
        pools.close(&mut windows, &[first, second], Ppb(0), 0.0, |_| 0);
        for (window, task, expected) in [(first, 0, &[outside][..]), (second, 1, &all[..])] {
            windows.agree(window, task);
            let mut released = all.to_vec();
            pools.retain_released(&windows, &mut released);
            assert_eq!(released, expected);
            for id in all {
                assert_eq!(pools.holds_back(&windows, id), !expected.contains(&id));
            }
        }
    }

    #[test]
    fn early_audits_count_for_the_pool_unless_one_has_exposed_a_window() {
        let error = Ppb(900_000);
        for (has_void, expected) in [(false, 350..450), (true, 850..960)] {
            let mut windows = AuditBatches::default();
            let mut pools = Pools::default();
            let id = windows.of(PeerId([1; 32]));
            assert!(windows.deliver(id, 0..1_000));
            let rate = pools.early_rate(1_200, error).unwrap();
            assert!(pools.draw_early(&mut windows, id, rate, |_| 1).len() > 300);
            if has_void {
                pools.on_early_invalidation();
            }
            pools.close(&mut windows, &[id], error, 0.0, |_| 2);
            let audits = windows.get(id).unwrap().audits();
            assert!(expected.contains(&audits), "{audits}");
        }
    }

    #[test]
    fn a_pool_needs_about_five_hundred_audits() {
        let counts = [1, 3_000, 200_000].map(|results| audits(results, Ppb(900_000)));
        assert_eq!(counts, [1, 470, 511]);
    }
}
