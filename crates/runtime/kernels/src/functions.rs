//! Elementary functions with the same bits everywhere.
//!
//! They use only operations that IEEE 754 defines exactly, and Rust neither fuses nor reorders
//! these. No result depends on the bits of a NaN.

use crate::Float;
use std::{f32::consts::LOG2_E, f64::consts::LN_2};

/// 2¹¹²: the difference between the exponent biases of `f32` and `f16`.
pub const HALF_BIAS: f32 = f32::from_bits((127 + 112) << 23);

/// The value of an `f16`. Infinities and NaNs count as numbers from 65,536 up.
#[inline(always)]
pub fn half(bits: u16) -> f32 {
    let bits = u32::from(bits);
    f32::from_bits((bits & 0x8000) << 16 | (bits & 0x7fff) << 13) * HALF_BIAS
}

/// Limits the magnitude. A NaN becomes `-limit`.
#[inline(always)]
pub fn clamp(x: f32, limit: f32) -> f32 {
    let x = max(-limit, x);
    if x < limit { x } else { limit }
}

/// Unlike `f32::max`, this defines the result for zeros of different signs.
#[inline(always)]
pub fn max(a: f32, b: f32) -> f32 {
    if a < b { b } else { a }
}

/// The nearest integer, or the even one of two. The magnitude must be below 2²².
#[inline(always)]
pub fn round(x: f32) -> i32 {
    // Floats of this size have no bits left for a fraction.
    const SHIFT: f32 = (3 << 22) as f32;
    (x + SHIFT)
        .to_bits()
        .wrapping_sub(SHIFT.to_bits())
        .cast_signed()
}

/// eˣ, with `x` limited to ±60. So products with the result are rarely subnormal, which is slow.
#[inline(always)]
pub fn exp(x: f32) -> f32 {
    // The first part of ln 2 has few bits, so that its multiples are exact.
    const LN_2_HIGH: f32 = 355.0 / 512.0;
    const LN_2_LOW: f32 = (LN_2 - LN_2_HIGH as f64) as f32;
    let x = clamp(x, 60.0);
    let power = round(x * LOG2_E);
    let rest = x - power as f32 * LN_2_HIGH - power as f32 * LN_2_LOW;
    let mut series = 1.0 / 720.0;
    for factorial in [120.0, 24.0, 6.0, 2.0, 1.0, 1.0] {
        series = series * rest + 1.0 / factorial;
    }
    series * f32::from_bits(power.wrapping_add(127).cast_unsigned() << 23)
}

/// The function that a product applies to each of its outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activation {
    None,
    Relu,
    /// In its approximation by tanh (Hendrycks and Gimpel, 2016).
    Gelu,
    Silu,
}

impl Activation {
    /// In the order of their numbers.
    pub const ALL: [Self; 4] = [Self::None, Self::Relu, Self::Gelu, Self::Silu];

    /// Replaces each value.
    #[inline(always)]
    pub fn apply(self, values: &mut [f32]) {
        match self {
            Self::None => each(values, |x| x),
            Self::Relu => each(values, |x| max(x, 0.0)),
            Self::Gelu => each(values, |x| {
                x / (1.0 + exp(x * (-1.595_769_2 - 0.071_354_814 * x * x)))
            }),
            Self::Silu => each(values, |x| x / (1.0 + exp(-x))),
        }
    }
}

#[inline(always)]
fn each(values: &mut [f32], function: impl Fn(f32) -> f32) {
    for value in values {
        *value = function(*value).canonical();
    }
}
