//! Turns vectors into bytes, for products with quantised weights.
//!
//! Each lane takes one group, so that no step goes across lanes.

use crate::processor::Output;
use crate::simd::{LANES_MAX, Simd, Work};
use crate::transpose::Rows;
use crate::weights::excess;
use crate::{Format, GROUP, Interrupted, Processor};
use bytemuck::{cast, cast_slice};
use std::array::from_fn;

const INPUT_MAX: f32 = 127.0;
/// 2⁻⁶⁰. A smaller group counts as zeros. So no step meets a subnormal number, which would be slow.
const MAGNITUDE_MIN: f32 = f32::from_bits((127 - 60) << 23);
/// A sum with this has no bits left for a fraction, and the nearest integer in its lowest bits.
const ROUNDER: f32 = (3 << 22) as f32;
/// About so many groups are worth a thread.
const PIECE_GROUPS: usize = 256;

/// The part of a vector that meets one group of weights.
#[derive(Clone, Copy, Default)]
pub(crate) struct Inputs {
    pub words: [u32; GROUP / 4],
    pub scale: f32,
    /// What the format needs of the sum of the integers:
    ///
    /// - with an offset, that sum times the scale
    /// - otherwise, what a [run](crate::weights) must start with to make up for unsigned weights
    /// - in Q6_K, the same for each half
    pub sums: [u32; 2],
}

/// The first group of every vector, then the second of every vector, and so on.
pub(crate) fn quantise(
    on: &Processor,
    format: Format,
    values: &[f32],
    vectors: usize,
) -> Result<Vec<Inputs>, Interrupted> {
    let (groups, _) = values.as_chunks();
    let mut inputs = vec![Inputs::default(); groups.len()];
    let call = Call {
        format,
        groups,
        vectors,
        output: Output::new(&mut inputs),
    };
    on.run(&call, groups.len().div_ceil(PIECE_GROUPS))?;
    Ok(inputs)
}

struct Call<'a> {
    format: Format,
    groups: &'a [[f32; GROUP]],
    vectors: usize,
    output: Output<'a, Inputs>,
}

impl Work for Call<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let start = index * PIECE_GROUPS;
        let end = self.groups.len().min(start + PIECE_GROUPS);
        let vector_len = self.groups.len() / self.vectors;
        let mut group = start / self.vectors;
        let mut vector = start % self.vectors;
        let mut values = [[0.0; GROUP]; LANES_MAX];
        for first in (start..end).step_by(S::LANES) {
            let len = S::LANES.min(end - first);
            for values in &mut values[..len] {
                *values = self.groups[vector * vector_len + group];
                vector += 1;
                if vector == self.vectors {
                    vector = 0;
                    group += 1;
                }
            }
            let mut quantised = Quantised::<S>::new(&values, self.format);
            for lane in 0..len {
                // SAFETY: other pieces have other groups.
                unsafe { self.output.write(first + lane, &[quantised.lane(lane)]) };
            }
        }
    }
}

/// [`Inputs`] in each lane.
struct Quantised<S> {
    words: [S; GROUP / 4],
    scale: S,
    sums: [S; 2],
}

impl<S: Simd> Quantised<S> {
    #[inline(always)]
    fn new(groups: &[[f32; GROUP]], format: Format) -> Self {
        let rows = Rows::<S>::new(cast_slice(groups), 4 * GROUP, 4 * GROUP);
        let mut values = [S::splat(0); GROUP];
        for (at, values) in values.as_chunks_mut().0.iter_mut().enumerate() {
            *values = rows.eight_words(32 * at);
        }
        let [scale, factor] = scale_and_factor(&values);
        let mut words = [S::splat(0); GROUP / 4];
        for (word, values) in words.iter_mut().zip(values.as_chunks::<4>().0) {
            for (byte, value) in values.iter().enumerate() {
                let rounded = value
                    .mul_float(factor)
                    .add_float(S::splat(ROUNDER.to_bits()));
                *word = word.add(rounded.bits(0, 0xff).shl(8 * byte));
            }
        }
        let excess = excess::<S>(format);
        let sums = match format {
            Format::Q6K => [start(&words[..4], excess), start(&words[4..], excess)],
            _ if format.has_offset() => {
                let sum = run(&words, 1).end_run(S::splat(1));
                [scale.mul_float(sum.to_float()), S::splat(0)]
            }
            _ => [start(&words, excess), S::splat(0)],
        };
        Self { words, scale, sums }
    }

    #[inline(always)]
    fn lane(&mut self, lane: usize) -> Inputs {
        Inputs {
            words: from_fn(|at| self.words[at].lanes()[lane]),
            scale: self.scale.lanes()[lane],
            sums: from_fn(|at| self.sums[at].lanes()[lane]),
        }
    }
}

/// The factor turns values into integers, and the scale turns them back. If a value is not finite,
/// the scale is a NaN, and so the integers do not matter.
#[inline(always)]
fn scale_and_factor<S: Simd>(values: &[S; GROUP]) -> [S; 2] {
    // Magnitudes are ordered like their bits, and a NaN is the largest.
    let mut largest = S::splat(0);
    for value in values {
        largest = largest.max(value.bits(0, u32::MAX >> 1));
    }
    let mut scale = S::splat(0);
    let mut factor = S::splat(0);
    for (lane, &largest) in largest.lanes::<f32>().iter().enumerate() {
        if !largest.is_finite() {
            scale.lanes()[lane] = f32::NAN;
        } else if largest >= MAGNITUDE_MIN {
            scale.lanes()[lane] = largest / INPUT_MAX;
            factor.lanes()[lane] = INPUT_MAX / largest;
        }
    }
    [scale, factor]
}

/// The run in which every integer meets the same weight.
#[inline(always)]
fn run<S: Simd>(words: &[S], weight: u8) -> S {
    let mut run = S::splat(0);
    for &word in words {
        run = run.add_products(S::splat(cast([weight; 4])), word);
    }
    run
}

/// The negative of what the excess of the weights adds to a run.
#[inline(always)]
fn start<S: Simd>(words: &[S], excess: u8) -> S {
    let mut run = run(words, excess);
    if !S::IS_NARROW {
        return run.mul(S::splat(cast(-1)));
    }
    for sum in run.lanes::<i16>() {
        *sum = sum.wrapping_neg();
    }
    run
}
