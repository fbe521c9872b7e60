//! Attention for one query, whose few heads would leave most lanes empty.
//!
//! It takes three passes. In [`Scores`] and [`Weights`] each lane has one key, and in [`Sums`] one
//! float of the output. Keys and values are read once, in the order in which they lie in memory.

use crate::functions::{exp, max};
use crate::processor::Output;
use crate::simd::{LANES_MAX, Simd, Work};
use crate::transpose::Rows;
use crate::{Attention, Float, Interrupted, Processor};
use bytemuck::{cast_slice, pod_read_unaligned};

/// Bounds the memory for scores and weights. It suffices for 64 heads and 32,768 keys.
const SCORES_MAX: usize = 1 << 21;
const PIECE_KEYS: usize = 128;
/// The values of so many tokens are added at a time.
const BLOCK: usize = 8;
/// The heads whose sums grow side by side.
const TILE: usize = 4;

pub(super) fn suits(shape: &Attention) -> bool {
    let seen = shape.seen(0).len();
    shape.queries == 1
        && shape.head.is_multiple_of(LANES_MAX)
        && seen >= LANES_MAX
        && seen * shape.heads <= SCORES_MAX
}

pub(super) fn run(
    shape: &Attention,
    on: &Processor,
    [query, keys, values]: [&[f32]; 3],
    outputs: &mut [f32],
) -> Result<(), Interrupted> {
    let seen = shape.seen(0).len();
    let unseen = (shape.keys - seen) * shape.key_width();
    let shape = Attention {
        keys: seen,
        ..*shape
    };
    // For a few keys, calling the helpers three times takes longer than the work.
    let on = Processor {
        crew: on.crew.filter(|_| seen > PIECE_KEYS),
        ..*on
    };
    let mut scratch = vec![0.0; 2 * shape.heads * seen];
    let (scores, weights) = scratch.split_at_mut(shape.heads * seen);

    let query = Vec::from_iter(query.iter().map(|value| value * shape.scale));
    let pass = Scores {
        shape,
        query: &query,
        keys: &keys[unseen..],
        output: Output::new(scores),
    };
    on.run(&pass, seen.div_ceil(PIECE_KEYS))?;

    let mut factors = vec![0.0; shape.heads];
    let pass = Weights {
        seen,
        scores,
        output: Output::new(weights),
        factors: Output::new(&mut factors),
    };
    on.run(&pass, shape.heads)?;

    let piece_columns = shape
        .key_width()
        .div_ceil(on.threads())
        .next_multiple_of(LANES_MAX);
    let pass = Sums {
        shape,
        piece_columns,
        weights,
        factors: &factors,
        values: &values[unseen..],
        output: Output::new(outputs),
    };
    on.run(&pass, shape.key_width().div_ceil(piece_columns))
}

/// Writes a row of scores for each head. A piece has some keys.
struct Scores<'a> {
    shape: Attention,
    query: &'a [f32],
    keys: &'a [f32],
    output: Output<'a, f32>,
}

impl Work for Scores<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let shape = &self.shape;
        let sharing = shape.sharing();
        for key in (index * PIECE_KEYS..shape.keys)
            .take(PIECE_KEYS)
            .step_by(S::LANES)
        {
            for key_head in 0..shape.key_heads {
                let end = (key_head + 1) * sharing;
                for head in (end - sharing..end).step_by(TILE) {
                    match end - head {
                        1 => self.tile::<S, 1>(key, key_head, head),
                        2 => self.tile::<S, 2>(key, key_head, head),
                        3 => self.tile::<S, 3>(key, key_head, head),
                        _ => self.tile::<S, TILE>(key, key_head, head),
                    }
                }
            }
        }
    }
}

impl Scores<'_> {
    /// The scores of `N` heads from `head` on, for one register of keys.
    #[inline(always)]
    fn tile<S: Simd, const N: usize>(&self, key: usize, key_head: usize, head: usize) {
        let shape = &self.shape;
        let width = shape.key_width();
        // The last register overlaps the one before it.
        let first = key.min(shape.keys - S::LANES);
        let keys = &self.keys[first * width..];
        let (query, _) = self.query.as_chunks::<4>();
        let parts = shape.head / 4;
        let mut sums = [S::splat(0); N];
        for part in 0..parts {
            let column = 4 * (key_head * parts + part);
            S::prefetch_floats(keys, S::LANES * (width + column), 4 * S::LANES);
            let floats = Rows::<S>::new(cast_slice(&keys[column..]), 16, 4 * width).four_words(0);
            for (head, sum) in (head..).zip(&mut sums) {
                for (float, &factor) in floats.iter().zip(&query[head * parts + part]) {
                    *sum = sum.add_float(float.times(factor));
                }
            }
        }
        for (head, mut sum) in (head..).zip(sums) {
            // SAFETY: other pieces have other keys.
            unsafe {
                self.output
                    .write(head * shape.keys + key, &sum.lanes()[key - first..])
            };
        }
    }
}

/// Writes a row of weights for each head, and the inverse of their sum. A piece has one head.
struct Weights<'a> {
    seen: usize,
    scores: &'a [f32],
    output: Output<'a, f32>,
    factors: Output<'a, f32>,
}

impl Work for Weights<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, head: usize) {
        let scores = &self.scores[head * self.seen..][..self.seen];
        let mut tops = S::splat(f32::NEG_INFINITY.to_bits());
        for scores in scores.chunks_exact(S::LANES) {
            tops = register::<S>(scores, 0).max_float(tops);
        }
        tops = register::<S>(scores, self.seen - S::LANES).max_float(tops);
        let top = tops.lanes().iter().copied().fold(f32::NEG_INFINITY, max);
        let mut weights = scores.to_vec();
        for weight in &mut weights {
            *weight = exp(*weight - top);
        }
        let total = weights.iter().fold(0.0, |sum, weight| sum + weight);
        // SAFETY: other pieces have other heads.
        unsafe {
            self.output.write(head * self.seen, &weights);
            self.factors.write(head, &[1.0 / total]);
        }
    }
}

/// Writes the outputs. A piece has the same columns of the values of all tokens.
struct Sums<'a> {
    shape: Attention,
    piece_columns: usize,
    weights: &'a [f32],
    factors: &'a [f32],
    values: &'a [f32],
    output: Output<'a, f32>,
}

/// One register of each token's values.
struct Strip<S> {
    column: usize,
    /// The first of the heads that share it.
    head: usize,
    /// One for each of these heads.
    sums: Vec<S>,
}

impl Work for Sums<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let shape = &self.shape;
        let columns = (index * self.piece_columns..shape.key_width()).take(self.piece_columns);
        let mut strips = Vec::from_iter(columns.step_by(S::LANES).map(|column| Strip {
            column,
            head: column / shape.head * shape.sharing(),
            sums: vec![S::zeroed(); shape.sharing()],
        }));
        let blocks = shape.keys / BLOCK;
        for block in 0..blocks {
            self.add::<S, BLOCK>(block * BLOCK, &mut strips);
        }
        for key in blocks * BLOCK..shape.keys {
            self.add::<S, 1>(key, &mut strips);
        }
        for Strip { column, head, sums } in strips {
            for (head, sum) in (head..).zip(sums) {
                let mut output = sum.times(self.factors[head]);
                for value in output.lanes::<f32>() {
                    *value = value.canonical();
                }
                // SAFETY: other pieces have other columns.
                unsafe {
                    self.output
                        .write(head * shape.head + column % shape.head, output.lanes())
                };
            }
        }
    }
}

impl Sums<'_> {
    /// Adds the values of `N` tokens from `first` on.
    #[inline(always)]
    fn add<S: Simd, const N: usize>(&self, first: usize, strips: &mut [Strip<S>]) {
        let width = self.shape.key_width();
        for Strip { column, head, sums } in strips {
            let mut values = [S::splat(0); N];
            for (key, value) in (first..).zip(&mut values) {
                let at = key * width + *column;
                S::prefetch_floats(self.values, at + 2 * BLOCK * width, S::LANES);
                *value = register(self.values, at);
            }
            for (head, total) in (*head..).zip(sums) {
                let at = head * self.shape.keys + first;
                let mut sum = *total;
                for (value, &weight) in values.iter().zip(&self.weights[at..at + N]) {
                    sum = sum.add_float(value.times(weight));
                }
                *total = sum;
            }
        }
    }
}

#[inline(always)]
fn register<S: Simd>(floats: &[f32], at: usize) -> S {
    pod_read_unaligned(cast_slice(&floats[at..at + S::LANES]))
}
