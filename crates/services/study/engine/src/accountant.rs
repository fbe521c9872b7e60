//! Converts between ρ, which adds up, and the ε that people read. specs/protocol/studies.md §2.

use pocketmesh_types::study::Rho;

/// The δ of (ε, δ)-differential privacy, which is the same for all studies.
pub const DELTA: f64 = 1e-5;
/// The value of a [`Rho`] for ρ = 1.
const UNITS: f64 = 1e12;

/// Canonne, Kamath and Steinke 2020, corollary 13. Every order α gives a valid bound, so an inexact
/// search errs on the safe side. `None` is without a bound.
pub fn epsilon(rho: Rho) -> Option<f64> {
    let bound = |exponent: f64| {
        let alpha = 1.0 + exponent.exp();
        alpha * rho.0 as f64 / UNITS + (-1.0 / alpha).ln_1p() - (DELTA * alpha).ln() / (alpha - 1.0)
    };
    let mut range = -10.0..(1.0 / DELTA).ln();
    for _ in 0..100 {
        let third = (range.end - range.start) / 3.0;
        if bound(range.start + third) < bound(range.end - third) {
            range.end -= third
        } else {
            range.start += third
        }
    }
    (rho != Rho::UNLIMITED).then(|| bound(range.start).max(0.0))
}

/// The greatest ρ within this ε, to 20 bits, so that all machines agree.
pub fn rho(most: Option<f64>) -> Rho {
    let Some(most) = most else {
        return Rho::UNLIMITED;
    };
    let found = (0..60).rev().fold(0, |found, bit| {
        if epsilon(Rho(found | 1 << bit)) <= Some(most) {
            found | 1 << bit
        } else {
            found
        }
    });
    let fine = found.max(1).ilog2().saturating_sub(20);
    Rho(found >> fine << fine)
}

/// The noise that a round of this cost needs, as a multiple of the clip.
pub fn multiplier(cost: Rho) -> f64 {
    if cost == Rho::UNLIMITED {
        0.0
    } else {
        (UNITS / 2.0 / cost.0 as f64).sqrt()
    }
}
