//! The speed of one core. Requesters compare devices by it, so the work must never change.

use std::{
    array,
    hint::black_box,
    time::{Duration, Instant},
};

/// About 0.2 ms on a desktop. A scheduler seldom interrupts so short a round.
/// Without optimisation, a step takes far longer.
const STEPS: u32 = if cfg!(debug_assertions) { 1000 } else { 50_000 };
/// The fastest round counts, so other programs do not lower the result.
const ROUNDS: usize = 12;

/// Steps in a millisecond. 0 if the clock is too coarse.
pub fn core_speed() -> u32 {
    let fastest = (0..ROUNDS).map(|_| round()).min().unwrap_or_default();
    let speed = (u128::from(STEPS) * 1000).checked_div(fastest.as_micros());
    speed.and_then(|it| it.try_into().ok()).unwrap_or(0)
}

/// Independent lanes favour a wide core, as real programs do. The table keeps the work scalar.
fn round() -> Duration {
    let table: [u64; 256] = black_box(array::from_fn(|at| (at as u64 + 1).pow(7)));
    let mut lanes = [1u64, 2, 3, 4, 5, 6];
    let began = Instant::now();
    for _ in 0..black_box(STEPS) {
        for lane in &mut lanes {
            *lane = lane.wrapping_mul(0x9e37_79b9).rotate_left(23) ^ table[*lane as usize % 256];
        }
    }
    black_box(lanes);
    began.elapsed()
}
