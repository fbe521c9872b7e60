//! Jobs of a room whose windows close in pools, with the real state machines of both.
//!
//! The saboteurs spread their wrong results over their names, so that each that is found costs them
//! only one. Those that are found come back, and all void results are done again in the same way.

use super::{audits::peer, cell::Cell, tally::Tally};
use crate::rng::SimRng;
use pocketmesh_protocol::compute::verification::audit::{
    batches::{AuditBatches, BatchId},
    pools::{self, Draw, Pools},
    sizing::Ppb,
};
use std::collections::BTreeSet;

/// The workers of the room.
pub const WORKERS: u32 = 40;

/// The number of wrong results in a pool that serves saboteurs best.
pub fn cheat(n: u32, error: Ppb) -> u32 {
    n * WORKERS / pools::audits(n * WORKERS, error)
}

/// Runs jobs with `n` tasks for each worker, until at least `windows` windows are final.
pub fn run(cell: &Cell, n: u32, error: Ppb, windows: u32, rng: &mut SimRng) -> Tally {
    let mut tally = Tally::default();
    for _ in 0..windows.div_ceil(WORKERS) {
        let mut job = Job {
            n,
            error,
            saboteurs: (WORKERS * cell.saboteurs.0).div_ceil(1_000_000),
            windows: AuditBatches::default(),
            pools: Pools::default(),
            wrong: BTreeSet::new(),
        };
        let mut left = WORKERS;
        while left > 0 {
            left -= job.run_pool(left, rng, &mut tally);
            // The tasks of void windows go to the whole room, and sooner or later to honest workers.
            job.saboteurs = job.saboteurs.min(left) / 2;
        }
    }
    tally
}

struct Job {
    n: u32,
    error: Ppb,
    /// They have the first windows of a pool.
    saboteurs: u32,
    windows: AuditBatches,
    pools: Pools,
    wrong: BTreeSet<u32>,
}

impl Job {
    /// Runs a pool of this many windows. Returns how many of them have become final.
    fn run_pool(&mut self, count: u32, rng: &mut SimRng, tally: &mut Tally) -> u32 {
        let members = self.deliver(count);
        tally.all += u64::from(count * self.n);
        let mut below = |bound| rng.below(u64::from(bound)) as u32;
        let mut round = self
            .pools
            .close(&mut self.windows, &members, self.error, 0.0, &mut below);
        while !round.is_empty() {
            round.iter().for_each(|draw| self.audit(draw, tally));
            round = self.pools.repeat(&mut self.windows, self.error, &mut below);
        }
        assert!(
            !members
                .iter()
                .any(|&id| self.pools.holds_back(&self.windows, id)),
            "its last round was clean"
        );
        let mut passed = 0;
        let mut wrong = 0;
        for id in members {
            if let Some(window) = self.windows.take_passed(id) {
                self.pools.remove(id);
                passed += 1;
                wrong += self
                    .wrong
                    .iter()
                    .filter(|&&task| window.results().contains(task))
                    .count();
                tally.paid += u64::from(self.n + window.audits());
            }
        }
        // Its windows pass together, so the bootstrap has to take them as one.
        tally.windows.push((passed * self.n, wrong as u32));
        passed
    }

    fn deliver(&mut self, count: u32) -> Vec<BatchId> {
        let place =
            |nth: u32| Some(nth.checked_rem(self.saboteurs)? * self.n + nth / self.saboteurs);
        self.wrong = (0..cheat(self.n, self.error)).filter_map(place).collect();
        let deliver = |name| {
            let id = self.windows.of(peer(name));
            self.windows.deliver(id, name * self.n..(name + 1) * self.n);
            id
        };
        (0..count).map(deliver).collect()
    }

    fn audit(&mut self, draw: &Draw, tally: &mut Tally) {
        tally.all += draw.tasks.len() as u64;
        if let Some(task) = draw.tasks.iter().find(|task| self.wrong.contains(task)) {
            tally.decisions += 1;
            for (id, window) in self.windows.invalidate(&peer(task / self.n)) {
                self.pools.on_invalidated(id, &window);
            }
        }
        for &task in &draw.tasks {
            self.windows.agree(draw.window, task);
        }
    }
}
