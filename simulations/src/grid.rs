//! The grid measures what each way to check results costs, and how many wrong results it accepts,
//! against every attacker.
//!
//! It runs the real state machine of audit windows, but no whole peers and no network: a window's
//! tasks are a range of numbers. One seed decides everything, whatever the number of threads.

pub mod audits;
pub mod baselines;
pub mod cell;
pub mod cross_checks;
pub mod picture;
pub mod pools;
pub mod row;
pub mod table;
pub mod tally;

use crate::rng::SimRng;
use cell::{Cell, Mechanism};
use row::Row;
use std::{
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};
use tally::Tally;

/// A plausible mistake, planted to prove that the gate notices it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plant {
    /// Only a tenth of the audits are drawn.
    TenthOfAudits,
    /// Workers know in advance which results will be drawn.
    DrawKnown,
    /// Auditors see the claim that they audit, and copy it.
    ClaimShown,
    /// A failed audit corrects one result, but does not void the window.
    VoidForgotten,
}

impl Plant {
    /// All planted mistakes.
    pub const ALL: [Self; 4] = [
        Self::TenthOfAudits,
        Self::DrawKnown,
        Self::ClaimShown,
        Self::VoidForgotten,
    ];
}

/// How much is simulated.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// The least number of final windows in each cell.
    pub windows: u32,
    /// The bootstrap resamples of each cell.
    pub resamples: usize,
}

impl Size {
    /// The size of the published results.
    pub const FULL: Self = Self {
        windows: 20_000,
        resamples: 2_000,
    };
    /// A quick run, for testing a change.
    pub const QUICK: Self = Self {
        windows: 2_000,
        resamples: 300,
    };
}

/// Runs `cells` on `threads` threads.
pub fn run(
    cells: &[Cell],
    size: Size,
    seed: u64,
    threads: usize,
    plant: Option<Plant>,
) -> Vec<Row> {
    let next = AtomicUsize::new(0);
    let rows: Mutex<Vec<(usize, Row)>> = Mutex::new(Vec::new());
    let work = || {
        while let Some((at, cell)) =
            Some(next.fetch_add(1, Ordering::Relaxed)).and_then(|at| Some((at, cells.get(at)?)))
        {
            let row = run_cell(cell, size, seed, plant);
            rows.lock()
                .expect("no thread panics while it holds this")
                .push((at, row));
        }
    };
    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(work);
        }
    });
    let mut rows = rows
        .into_inner()
        .expect("no thread panics while it holds this");
    rows.sort_by_key(|(at, _)| *at);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// How many times more windows the second run of a cell has.
const RERUN_FACTOR: u32 = 10;

/// Runs a cell. If its whole interval lies slightly above the target, runs it again with ten times
/// the windows and other random numbers.
///
/// Whitewashers reach the target exactly. Of forty such cells, one is expected to have its interval
/// above the target by chance. That will not happen twice, and only the longer run counts.
fn run_cell(cell: &Cell, size: Size, seed: u64, plant: Option<Plant>) -> Row {
    let run = |size, name: String| run_once(cell, size, &mut SimRng::new(seed, &name), plant);
    let first = run(size, format!("{cell:?}"));
    if !first.is_just_above() {
        return first;
    }
    let longer = Size {
        windows: size.windows * RERUN_FACTOR,
        ..size
    };
    let again = run(longer, format!("{cell:?} again"));
    Row {
        first: first.found,
        ..again
    }
}

fn run_once(cell: &Cell, size: Size, rng: &mut SimRng, plant: Option<Plant>) -> Row {
    let (tally, cheat): (Tally, u32) = match (cell.mechanism, cell.audits()) {
        (Mechanism::Audits(audits) | Mechanism::TwoGroups { audits, .. }, Some(k)) => {
            let cheat = cell.cheat(&audits, k);
            (
                audits::run(cell, &audits, k, size.windows, plant, rng),
                cheat,
            )
        }
        (Mechanism::Pooled(audits), _) => (
            pools::run(cell, audits.n, audits.error, size.windows, rng),
            pools::cheat(audits.n, audits.error),
        ),
        (Mechanism::Audits(_), None) => return Row::unreachable(cell),
        _ => (baselines::run(cell, size.windows, rng), 1),
    };
    let error = tally.error(size.resamples, cheat, rng);
    Row::of(cell, &tally, &error)
}
