//! Elementary functions and sums with the same bits everywhere. specs/inference.md §3.
//!
//! They use only operations that IEEE 754 defines exactly, and Rust neither fuses nor reorders
//! these. No result depends on the bits of a NaN.

use crate::simd::{Quad, Simd, from_quad, to_quads};
use core::f32::consts::LOG2_E;
use core::f64::consts::{FRAC_PI_2, LN_2, TAU};

/// The number of partial sums.
const PARTIALS: usize = 16;
/// 2¹¹²: the difference between the exponent biases of `f32` and `f16`.
pub const HALF_BIAS: f32 = f32::from_bits((127 + 112) << 23);

/// The value of an `f16`. Infinities and NaNs count as numbers from 65,536 up.
#[inline]
pub fn half(bits: u16) -> f32 {
    let bits = u32::from(bits);
    f32::from_bits((bits & 0x8000) << 16 | (bits & 0x7fff) << 13) * HALF_BIAS
}

/// Limits the magnitude. A NaN becomes `-limit`.
#[inline]
pub(crate) fn clamp(x: f32, limit: f32) -> f32 {
    let x = max(-limit, x);
    if x < limit { x } else { limit }
}

/// Unlike `f32::max`, this defines the result for zeros of different signs.
#[inline]
fn max(a: f32, b: f32) -> f32 {
    if a < b { b } else { a }
}

/// The nearest integer, or the even one of two. The magnitude must be below 2²².
#[inline]
pub fn round(x: f32) -> i32 {
    // Floats of this size have no bits left for a fraction.
    const SHIFT: f32 = (3 << 22) as f32;
    (x + SHIFT)
        .to_bits()
        .wrapping_sub(SHIFT.to_bits())
        .cast_signed()
}

/// eˣ, with `x` limited to ±60. So products with the result are rarely subnormal, which is slow.
#[inline]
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
    let x = f64::from(max(0.0, x));
    // Halving the exponent is right within 7 %. Each of Newton's steps squares the error.
    let guess = f64::from_bits((x.to_bits() >> 1) + (1023 << 51));
    (0..4).fold(guess, |root, _| 0.5 * (root + x / root)) as f32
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

/// The hyperbolic tangent.
#[inline]
pub fn tanh(x: f32) -> f32 {
    1.0 - 2.0 / (exp(2.0 * x) + 1.0)
}

/// The Gaussian error linear unit, in its approximation by [`tanh`] (Hendrycks and Gimpel, 2016).
#[inline]
pub fn gelu(x: f32) -> f32 {
    0.5 * x * (1.0 + tanh(0.797_884_6 * (x + 0.044_715 * x * x * x)))
}

/// The sigmoid linear unit.
#[inline]
pub fn silu(x: f32) -> f32 {
    x / (1.0 + exp(-x))
}

/// Adds `other` to `values`, element by element.
pub fn add(values: &mut [f32], other: &[f32]) {
    for (value, other) in values.iter_mut().zip(other) {
        *value += other;
    }
}

/// The dot product of two vectors of the same length.
#[inline(always)]
pub fn dot(a: &[f32], b: &[f32]) -> f32 {
    let (a, a_rest) = a.as_chunks();
    let (b, b_rest) = b.as_chunks();
    let mut partials = Partials::new();
    for (a, b) in a.iter().zip(b) {
        partials.add_products(a, b);
    }
    let rest = a_rest.iter().zip(b_rest);
    rest.fold(partials.total(), |sum, (a, b)| sum + a * b)
}

/// The sum, in the order of [`dot`].
pub fn sum(values: &[f32]) -> f32 {
    let (chunks, rest) = values.as_chunks();
    let mut partials = Partials::new();
    for chunk in chunks {
        partials.add_scaled(chunk, 1.0);
    }
    rest.iter().fold(partials.total(), |sum, value| sum + value)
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
    let top = core::hint::black_box(tops)
        .into_iter()
        .fold(f32::NEG_INFINITY, max);
    rest.iter().copied().map(measure).fold(top, max)
}

/// Sixteen independent sums.
pub(crate) struct Partials([Quad; 4]);

impl Partials {
    #[inline(always)]
    pub fn new() -> Self {
        Self([Quad::splat(0); 4])
    }

    #[inline(always)]
    fn add_products(&mut self, a: &[f32; PARTIALS], b: &[f32; PARTIALS]) {
        self.add(to_quads(a), to_quads(b));
    }

    #[inline(always)]
    pub fn add_scaled(&mut self, values: &[f32; PARTIALS], factor: f32) {
        self.add(to_quads(values), [Quad::splat(factor.to_bits()); 4]);
    }

    #[inline(always)]
    fn add(&mut self, a: [Quad; 4], b: [Quad; 4]) {
        for at in 0..4 {
            self.0[at] = self.0[at].add_float(a[at].mul_float(b[at]));
        }
    }

    #[inline(always)]
    pub fn write(self, sums: &mut [f32; PARTIALS]) {
        sums.copy_from_slice(self.0.map(from_quad).as_flattened());
    }

    /// Adds the second half of the sums to the first, until one is left.
    #[inline(always)]
    fn total(self) -> f32 {
        let [a, b, c, d] = self.0;
        let [a, b, c, d] = from_quad(a.add_float(c).add_float(b.add_float(d)));
        (a + c) + (b + d)
    }
}

/// Turns scores into probabilities.
pub fn softmax(scores: &mut [f32]) {
    let top = largest(scores, |score| score);
    scores
        .iter_mut()
        .for_each(|score| *score = exp(*score - top));
    let factor = 1.0 / sum(scores);
    scores.iter_mut().for_each(|score| *score *= factor);
}
