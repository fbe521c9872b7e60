//! Multiplies one group of quantised weights with inputs. specs/protocol/kernels.md §2.
//!
//! A *narrow* form adds products in 16 bits, two for each word. With inputs within ±127, these
//! *runs* of words fit:
//!
//! | weights | words | largest sum |
//! | --- | --- | --- |
//! | within ±16 | 8 | 16 × 16 × 127 = 32,512 |
//! | within ±32 | 4 | 8 × 32 × 127 = 32,512 |
//!
//! Signed weights are stored with a constant added. A run starts with the number that makes up for
//! it, so its sum may wrap on the way, but ends within these bounds.

use crate::Format;
use crate::inputs::Inputs;
use crate::simd::Simd;
use std::ops::Range;

/// The vectors that are multiplied side by side. One alone would wait for its own sums.
const TILE: usize = 4;
/// The lower four bits of each byte.
pub(crate) const NIBBLES: u32 = 0x0f0f_0f0f;

/// One group for each lane.
pub(crate) struct Weights<S> {
    pub format: Format,
    /// One in each byte. Signed ones have an [`excess`].
    pub integers: [S; 8],
    pub scale: S,
    /// Unused in a format without one.
    pub offset: S,
    /// In Q6_K, the integers that multiply the first and the last 16 weights.
    pub halves: [S; 2],
}

/// By how much the bytes that a form multiplies exceed the signed weights of a format.
#[inline(always)]
pub(crate) fn excess<S: Simd>(format: Format) -> u8 {
    match format {
        Format::Q8_0 if S::IS_SIGNED => 0,
        // That of the upper nibble. The lower one has none.
        Format::Q8_0 if S::IS_NARROW => 8,
        _ => format.zero() as u8,
    }
}

impl<S: Simd> Weights<S> {
    /// Adds its term to the total of each vector.
    #[inline(always)]
    pub fn add_terms(&self, inputs: &[Inputs], totals: &mut [S]) {
        let (input_tiles, last_inputs) = inputs.as_chunks::<TILE>();
        let (total_tiles, last_totals) = totals.as_chunks_mut::<TILE>();
        // These come first, so that they keep no registers from the tiles.
        for (inputs, total) in last_inputs.iter().zip(last_totals) {
            *total = total.add_float(self.term(inputs));
        }
        for (inputs, totals) in input_tiles.iter().zip(total_tiles) {
            let sums = self.sums(inputs);
            for at in 0..TILE {
                totals[at] = totals[at].add_float(self.scaled(sums[at], &inputs[at]));
            }
        }
    }

    /// Its term for one vector.
    #[inline(always)]
    pub fn term(&self, inputs: &Inputs) -> S {
        let [sum] = self.sums(std::array::from_ref(inputs));
        self.scaled(sum, inputs)
    }

    #[inline(always)]
    fn scaled(&self, sum: S, inputs: &Inputs) -> S {
        let term = self.scale.times(inputs.scale).mul_float(sum.to_float());
        if self.format.has_offset() {
            term.add_float(self.offset.mul_float(S::splat(inputs.sums[0])))
        } else {
            term
        }
    }

    /// The exact sum of weight × input, for each vector.
    #[inline(always)]
    fn sums<const N: usize>(&self, inputs: &[Inputs; N]) -> [S; N] {
        let integers = &self.integers;
        let one = S::splat(1);
        let mut sums = Sums {
            inputs,
            values: [S::splat(0); N],
        };
        match self.format {
            Format::Q6K => {
                sums.add_run(integers, 0..4, Some(0), self.halves[0]);
                sums.add_run(integers, 4..8, Some(1), self.halves[1]);
            }
            Format::Q5_1 | Format::Q5K if S::IS_NARROW => {
                sums.add_run(integers, 0..4, None, one);
                sums.add_run(integers, 4..8, None, one);
            }
            // Even one word of whole bytes could overflow.
            Format::Q8_0 if S::IS_NARROW => sums.add_nibbles(integers),
            format if format.has_offset() => sums.add_run(integers, 0..8, None, one),
            _ => sums.add_run(integers, 0..8, Some(0), one),
        }
        sums.values
    }
}

/// The sums of `N` vectors, which grow run by run.
struct Sums<'a, S, const N: usize> {
    inputs: &'a [Inputs; N],
    values: [S; N],
}

impl<S: Simd, const N: usize> Sums<'_, S, N> {
    /// Adds the products of some words, times `factor`. For signed weights, `start` is a place in
    /// [`Inputs::sums`].
    #[inline(always)]
    fn add_run(&mut self, weights: &[S; 8], words: Range<usize>, start: Option<usize>, factor: S) {
        let mut runs = self.starts(start);
        for word in words {
            self.add_word(&mut runs, weights[word], word);
        }
        self.end(runs, factor);
    }

    /// Adds the products of whole bytes, in one run for each nibble. Both advance together, so
    /// that an input needs its register only briefly.
    #[inline(always)]
    fn add_nibbles(&mut self, weights: &[S; 8]) {
        let mut low = [S::splat(0); N];
        let mut high = self.starts(Some(0));
        for (word, weights) in weights.iter().enumerate() {
            self.add_word(&mut low, weights.bits(0, NIBBLES), word);
            self.add_word(&mut high, weights.bits(4, NIBBLES), word);
        }
        self.end(low, S::splat(1));
        self.end(high, S::splat(16));
    }

    #[inline(always)]
    fn starts(&self, start: Option<usize>) -> [S; N] {
        let mut runs = [S::splat(0); N];
        for (run, inputs) in runs.iter_mut().zip(self.inputs) {
            *run = S::splat(start.map_or(0, |at| inputs.sums[at]));
        }
        runs
    }

    #[inline(always)]
    fn add_word(&self, runs: &mut [S; N], weights: S, word: usize) {
        for (run, inputs) in runs.iter_mut().zip(self.inputs) {
            *run = run.add_products(weights, S::splat(inputs.words[word]));
        }
    }

    #[inline(always)]
    fn end(&mut self, runs: [S; N], factor: S) {
        for (value, run) in self.values.iter_mut().zip(&runs) {
            *value = value.add(run.end_run(factor));
        }
    }
}
