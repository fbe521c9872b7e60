//! Elementary functions and sums with the same bits everywhere. specs/protocol/inference.md §3.
//!
//! They use only operations that IEEE 754 defines exactly, and Rust neither fuses nor reorders
//! these. No result depends on the bits of a NaN.

pub use pocketmesh_kernels::functions::{HALF_BIAS, clamp, exp, half, round};

use pocketmesh_kernels::functions::max;
use std::f64::consts::{FRAC_PI_2, LN_2, TAU};

/// The number of partial sums.
const PARTIALS: usize = 16;

/// The natural logarithm of a positive number.
pub fn ln(x: f32) -> f32 {
    let bits = f64::from(max(0.0, x)).to_bits();
    let power = (bits >> 52) as f64 - 1023.0;
    let mantissa = f64::from_bits(bits << 12 >> 12 | 1023 << 52);
    let z = (mantissa - 1.0) / (mantissa + 1.0);
    let series = (0..12).rfold(0.0, |sum, k| sum * z * z + 1.0 / f64::from(2 * k + 1));
    (power * LN_2 + 2.0 * z * series) as f32
}

/// The square root of a finite number. It is 0 for all that are not positive.
pub fn sqrt(x: f32) -> f32 {
    max(0.0, x).sqrt()
}

/// The sine of an angle in radians.
pub fn sin(x: f32) -> f32 {
    sine(f64::from(x))
}

/// The cosine of an angle in radians.
pub fn cos(x: f32) -> f32 {
    sine(f64::from(x) + FRAC_PI_2)
}

fn sine(x: f64) -> f32 {
    let x = x - (x / TAU) as i64 as f64 * TAU;
    let series = (1..=16).rfold(1.0, |sum, k| {
        1.0 - sum * (x * x / f64::from(2 * k * (2 * k + 1)))
    });
    (x * series) as f32
}

/// Adds `other` to `values`, element by element.
pub fn add(values: &mut [f32], other: &[f32]) {
    combine(values, other, |a, b| a + b);
}

/// Replaces each value by a function of it and its counterpart.
pub(crate) fn combine(values: &mut [f32], other: &[f32], function: impl Fn(f32, f32) -> f32) {
    for (value, &other) in values.iter_mut().zip(other) {
        *value = function(*value, other);
    }
}

/// The largest `measure` of the values. It ignores NaNs.
pub(crate) fn largest(values: &[f32], measure: impl Fn(f32) -> f32) -> f32 {
    let (chunks, rest) = values.as_chunks::<PARTIALS>();
    let mut tops = [f32::NEG_INFINITY; PARTIALS];
    for chunk in chunks {
        for (top, &value) in tops.iter_mut().zip(chunk) {
            *top = max(*top, measure(value));
        }
    }
    // With the tops in memory, LLVM vectorises the loop.
    let top = std::hint::black_box(tops)
        .into_iter()
        .fold(f32::NEG_INFINITY, max);
    rest.iter().copied().map(measure).fold(top, max)
}

/// The hyperbolic tangent.
pub fn tanh(x: f32) -> f32 {
    1.0 - 2.0 / (exp(2.0 * x) + 1.0)
}

/// The sum of a `measure` of the values.
pub fn sum(values: &[f32], measure: impl Fn(f32) -> f32) -> f32 {
    let (chunks, rest) = values.as_chunks::<PARTIALS>();
    let mut partials = [0.0; PARTIALS];
    for chunk in chunks {
        for (partial, &value) in partials.iter_mut().zip(chunk) {
            *partial += measure(value);
        }
    }
    let total = std::hint::black_box(partials).iter().sum();
    rest.iter().fold(total, |sum, &value| sum + measure(value))
}
