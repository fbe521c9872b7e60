//! Pools: windows that close together, share one sample, and become final together.
//! specs/verification.md §4.
//!
//! A window alone needs about a hundred audits, because a cheat that is found tells on no other
//! window. In a pool it does: all that is left of the pool is drawn from again, in a larger round.
//! So a pool needs about five hundred audits however many windows it has, and its bound assumes
//! nothing about the number of saboteurs. The requester runs all of these audits.

use super::{
    sizing::Ppb,
    windows::{Window, WindowId, Windows},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::f64::consts::E;
use pocketmesh_types::TaskIndex;
use serde::{Deserialize, Serialize};

/// Each round leaves this part of its tolerance to the rounds after it.
const LEFT_TO_LATER: f64 = 0.2;

/// The place of a draw in its pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The pool's first window.
    pub pool: WindowId,
    /// Counted from 0.
    pub number: u8,
    /// Whether this is the last draw of the round. A round that a crash has cut short is no proof.
    pub is_complete: bool,
}

/// Results of one window that a round has drawn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Draw {
    pub window: WindowId,
    pub tasks: Vec<TaskIndex>,
    pub round: Round,
}

#[derive(Debug, Default)]
struct Pool {
    windows: BTreeSet<WindowId>,
    /// The results that count towards its tolerance.
    results: u32,
    round: u8,
    /// Whether its last round is complete, and none of its windows has become void since.
    is_clean: bool,
}

impl Pool {
    fn is_audited(&self, windows: &Windows) -> bool {
        let mut members = self.windows.iter().filter_map(|&id| windows.get(id));
        members.all(Window::has_passed)
    }

    fn has_passed(&self, windows: &Windows) -> bool {
        self.is_clean && self.is_audited(windows)
    }
}

/// The pools of a job that are not final.
#[derive(Debug, Default)]
pub struct Pools {
    pools: BTreeMap<WindowId, Pool>,
    /// Results that have counted towards a tolerance and become void. As many later ones do not
    /// count, or a saboteur could try its luck on the same tasks again and again.
    spent: u32,
}

impl Pools {
    /// Closes these windows as one pool, of whose results a share `error` may be wrong. On average,
    /// `hidden` wrong results have already passed audits by workers.
    pub fn close(
        &mut self,
        windows: &mut Windows,
        members: &[WindowId],
        error: Ppb,
        hidden: f64,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<Draw> {
        let Some(&pool) = members.first() else {
            return Vec::new();
        };
        let results: u32 = members.iter().map(|&id| len(windows, id)).sum();
        let tolerance = tolerance(results.saturating_sub(self.spent), error, 0) - hidden;
        self.draw(windows, pool, 0, members, rate(tolerance), below)
    }

    /// Draws the next round of a pool whose audits are done, and have exposed a window.
    pub fn repeat(
        &mut self,
        windows: &mut Windows,
        error: Ppb,
        below: impl FnMut(u32) -> u32,
    ) -> Vec<Draw> {
        let mut pools = self.pools.iter();
        let Some((&id, pool)) = pools.find(|(_, pool)| !pool.is_clean && pool.is_audited(windows))
        else {
            return Vec::new();
        };
        let number = pool.round.saturating_add(1);
        let members: Vec<WindowId> = pool.windows.iter().copied().collect();
        let rate = rate(tolerance(pool.results, error, number));
        self.draw(windows, id, number, &members, rate, below)
    }

    fn draw(
        &mut self,
        windows: &mut Windows,
        pool: WindowId,
        number: u8,
        members: &[WindowId],
        rate: f64,
        mut below: impl FnMut(u32) -> u32,
    ) -> Vec<Draw> {
        let mut draws = Vec::new();
        for &window in members {
            let undrawn = windows
                .get(window)
                .map_or(0, |window| window.undrawn().len());
            let tasks = windows.draw_more(window, part(undrawn, rate), &mut below);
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

    /// A round has drawn from a window, now or before the restart.
    pub fn on_drawn(&mut self, windows: &Windows, window: WindowId, round: Round) {
        let pool = self.pools.entry(round.pool).or_default();
        pool.round = round.number;
        pool.is_clean = round.is_complete;
        if pool.windows.insert(window) {
            let results = len(windows, window);
            pool.results += results.saturating_sub(self.spent);
            self.spent = self.spent.saturating_sub(results);
        }
    }

    /// Whether a window may not become final yet, whatever its own audits say.
    pub fn holds_back(&self, windows: &Windows, window: WindowId) -> bool {
        let mut pools = self.pools.values();
        pools.any(|pool| pool.windows.contains(&window) && !pool.has_passed(windows))
    }

    /// Keeps the `candidates` that no pool holds back. Looks at each pool at most once.
    pub fn retain_released(&self, windows: &Windows, candidates: &mut Vec<WindowId>) {
        for pool in self.pools.values() {
            if !candidates.is_empty() && !pool.has_passed(windows) {
                candidates.retain(|id| !pool.windows.contains(id));
            }
        }
    }

    /// A window has become void. Its pool, if it has one, needs another round.
    pub fn on_void(&mut self, id: WindowId, window: &Window) {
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

    /// Forgets a window that has ended.
    pub fn remove(&mut self, window: WindowId) {
        self.pools.retain(|_, pool| {
            pool.windows.remove(&window);
            !pool.windows.is_empty()
        });
    }
}

/// The audits of a pool of this many results, if all are right.
pub fn audits(results: u32, error: Ppb) -> u32 {
    part(results, rate(tolerance(results, error, 0)))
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

fn part(results: u32, rate: f64) -> u32 {
    libm::ceil(f64::from(results) * rate) as u32
}

fn len(windows: &Windows, id: WindowId) -> u32 {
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
        let mut windows = Windows::default();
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
    fn a_pool_needs_about_five_hundred_audits() {
        let counts = [1, 3_000, 200_000].map(|results| audits(results, Ppb(900_000)));
        assert_eq!(counts, [1, 470, 511]);
    }
}
