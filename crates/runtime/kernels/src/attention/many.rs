//! Attention for any number of queries.
//!
//! Each lane has one head of one query. The lanes of a *band* of registers share their keys and
//! values, so neither needs a special layout, and each is loaded once for the whole band.

use crate::functions::exp;
use crate::processor::Output;
use crate::simd::{LANES_MAX, Simd, Work};
use crate::{Attention, Float, Interrupted, Processor};
use bytemuck::cast_slice_mut;
use std::ops::Range;

const PIECE_LANES: usize = 2 * LANES_MAX;
/// The values of so many tokens are added at a time, while those of the next ones are fetched.
const BLOCK: usize = 16;

pub(super) fn run(
    shape: &Attention,
    on: &Processor,
    [queries, keys, values, bias]: [&[f32]; 4],
    outputs: &mut [f32],
) -> Result<(), Interrupted> {
    let call = Call {
        shape: *shape,
        queries,
        keys,
        values,
        bias,
        output: Output::new(outputs),
    };
    on.run(&call, shape.key_heads * shape.lanes().div_ceil(PIECE_LANES))
}

struct Call<'a> {
    shape: Attention,
    queries: &'a [f32],
    keys: &'a [f32],
    values: &'a [f32],
    bias: &'a [f32],
    output: Output<'a, f32>,
}

struct Lane {
    query: usize,
    head: usize,
}

impl Work for Call<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let shape = &self.shape;
        let pieces = shape.lanes().div_ceil(PIECE_LANES);
        let sharing = shape.sharing();
        let lanes = (index % pieces * PIECE_LANES..shape.lanes()).take(PIECE_LANES);
        let lanes = Vec::from_iter(lanes.map(|lane| Lane {
            query: lane / sharing,
            head: index / pieces * sharing + lane % sharing,
        }));
        // The sums take half of the registers, of which x86-64 has 32 only in its widest form.
        for lanes in lanes.chunks(2 * S::LANES) {
            if lanes.len() <= S::LANES {
                Band::<S, 1, 8>::new(self, lanes).attend();
            } else if const { S::LANES == LANES_MAX } {
                Band::<S, 2, 8>::new(self, lanes).attend();
            } else {
                Band::<S, 2, 4>::new(self, lanes).attend();
            }
        }
    }
}

/// The lanes of `N` registers. For each register, `TILE` sums grow side by side.
struct Band<'a, S, const N: usize, const TILE: usize> {
    call: &'a Call<'a>,
    lanes: &'a [Lane],
    /// Where their head begins in the keys of a token.
    column: usize,
    seen_by_any: Range<usize>,
    seen_by_all: Range<usize>,
    /// The negatives of the bounds of the keys that each lane sees.
    bounds: [[S; N]; 2],
}

impl<'a, S: Simd, const N: usize, const TILE: usize> Band<'a, S, N, TILE> {
    #[inline(always)]
    fn new(call: &'a Call<'a>, lanes: &'a [Lane]) -> Self {
        let shape = &call.shape;
        let [first, last] = [0, lanes.len() - 1].map(|at| shape.seen(lanes[at].query));
        let mut bounds = [[S::splat(0); N]; 2];
        for (at, lane) in lanes.iter().enumerate() {
            let seen = shape.seen(lane.query);
            cast_slice_mut(&mut bounds[0])[at] = -(seen.start as i32);
            cast_slice_mut(&mut bounds[1])[at] = -(seen.end as i32);
        }
        Self {
            call,
            lanes,
            column: lanes[0].head / shape.sharing() * shape.head,
            seen_by_any: first.start..last.end,
            seen_by_all: last.start..first.end,
            bounds,
        }
    }

    #[inline(always)]
    fn attend(&self) {
        let shape = &self.call.shape;
        let vectors = &mut vec![[S::splat(0); N]; shape.head][..];
        for (at, lane) in self.lanes.iter().enumerate() {
            for (to, value) in vectors
                .iter_mut()
                .zip(&self.call.queries[self.place(lane)..])
            {
                floats(to)[at] = value * shape.scale;
            }
        }
        let mut scores = self.scores(vectors);
        if !self.call.bias.is_empty() {
            self.add_bias(&mut scores);
        }
        let tops = self.tops(&scores);
        let mut totals = [S::splat(0); N];
        vectors.fill(totals);
        for (block, start) in scores
            .chunks_mut(BLOCK)
            .zip(self.seen_by_any.clone().step_by(BLOCK))
        {
            if self.seen_by_all.start <= start && start + block.len() <= self.seen_by_all.end {
                self.weigh(false, start, block, tops, &mut totals);
                self.add_values(false, start, block, vectors);
            } else {
                self.weigh(true, start, block, tops, &mut totals);
                self.add_values(true, start, block, vectors);
            }
        }
        self.finish(vectors, totals);
    }

    /// Where a lane's query begins, and its output.
    #[inline(always)]
    fn place(&self, lane: &Lane) -> usize {
        (lane.query * self.call.shape.heads + lane.head) * self.call.shape.head
    }

    /// All bits in the lanes of a register that see this key. Only at an edge can some miss it.
    #[inline(always)]
    fn mask(&self, is_edge: bool, key: usize, register: usize) -> S {
        if !is_edge {
            return S::splat(u32::MAX);
        }
        let key = S::splat(key as u32);
        let [starts, ends] = &self.bounds;
        key.add(starts[register])
            .xor(key.add(ends[register]))
            .shr(31)
    }

    #[inline(always)]
    fn scores(&self, queries: &[[S; N]]) -> Vec<[S; N]> {
        let width = self.call.shape.key_width();
        let head = queries.len();
        let mut scores = Vec::with_capacity(self.seen_by_any.len() + TILE);
        for start in self.seen_by_any.clone().step_by(TILE) {
            let mut rows = [&self.call.keys[..head]; TILE];
            for (key, row) in (start..).zip(&mut rows) {
                // The last key fills the last tile.
                let at = key.min(self.seen_by_any.end - 1) * width + self.column;
                *row = &self.call.keys[at..][..head];
            }
            // The compiler keeps the sums in registers only if they are copied from their place.
            scores.extend_from_slice(&[[S::splat(0); N]; TILE]);
            let tile = scores.last_chunk_mut::<TILE>().expect("it was just added");
            let mut sums = *tile;
            let next = self
                .call
                .keys
                .as_ptr()
                .wrapping_add((start + BLOCK) * width + self.column);
            for (at, query) in queries.iter().enumerate() {
                // One line at a time, because the processor would wait for a burst.
                S::prefetch(next.wrapping_add(at % TILE * width + at).cast());
                for (sums, row) in sums.iter_mut().zip(&rows) {
                    for (sum, query) in sums.iter_mut().zip(query) {
                        *sum = sum.add_float(query.times(row[at]));
                    }
                }
            }
            *tile = sums;
        }
        scores.truncate(self.seen_by_any.len());
        scores
    }

    #[inline(always)]
    fn add_bias(&self, scores: &mut [[S; N]]) {
        let Attention { queries, keys, .. } = self.call.shape;
        for (at, Lane { query, head }) in self.lanes.iter().enumerate() {
            let row = &self.call.bias[head * (queries + keys - 1) + queries - 1 - query..];
            for (score, bias) in scores.iter_mut().zip(&row[self.seen_by_any.start..]) {
                floats(score)[at] += bias;
            }
        }
    }

    /// The highest score that each lane sees.
    #[inline(always)]
    fn tops(&self, scores: &[[S; N]]) -> [S; N] {
        let mut tops = [S::splat(f32::NEG_INFINITY.to_bits()); N];
        for (key, scores) in self.seen_by_any.clone().zip(scores) {
            for (register, top) in tops.iter_mut().enumerate() {
                // A lane with all bits set is a NaN, which is never greater.
                let mask = self.mask(true, key, register);
                let seen = scores[register].and(mask).xor(mask).xor(S::splat(u32::MAX));
                *top = seen.max_float(*top);
            }
        }
        tops
    }

    /// Turns the scores of a block into weights, and adds those to the totals.
    #[inline(always)]
    fn weigh(
        &self,
        is_edge: bool,
        start: usize,
        block: &mut [[S; N]],
        tops: [S; N],
        totals: &mut [S; N],
    ) {
        for scores in &mut *block {
            for (score, top) in scores.iter_mut().zip(tops) {
                *score = score.add_float(top.times(-1.0));
            }
        }
        for score in floats(block.as_flattened_mut()) {
            *score = exp(*score);
        }
        for (key, weights) in (start..).zip(&*block) {
            for (register, total) in totals.iter_mut().enumerate() {
                *total = total.add_float(weights[register].and(self.mask(is_edge, key, register)));
            }
        }
    }

    /// A weight of 0 could not hide a value that is infinite, so the mask applies to the products.
    #[inline(always)]
    fn add_values(&self, is_edge: bool, start: usize, block: &[[S; N]], vectors: &mut [[S; N]]) {
        let width = self.call.shape.key_width();
        for (number, tile) in vectors.as_chunks_mut::<TILE>().0.iter_mut().enumerate() {
            let mut sums = *tile;
            for (key, weights) in (start..).zip(block) {
                let at = key * width + self.column + number * TILE;
                let values = &self.call.values[at..at + TILE];
                S::prefetch_floats(values, BLOCK * width, TILE);
                for (sums, &value) in sums.iter_mut().zip(values) {
                    for (register, sum) in sums.iter_mut().enumerate() {
                        let term = weights[register].times(value);
                        *sum = sum.add_float(term.and(self.mask(is_edge, key, register)));
                    }
                }
            }
            *tile = sums;
        }
    }

    /// Divides by the totals, and writes the outputs.
    #[inline(always)]
    fn finish(&self, vectors: &mut [[S; N]], mut totals: [S; N]) {
        for total in floats(&mut totals) {
            *total = 1.0 / *total;
        }
        for vector in &mut *vectors {
            for (sum, factor) in vector.iter_mut().zip(totals) {
                *sum = sum.mul_float(factor);
            }
        }
        for value in floats(vectors.as_flattened_mut()) {
            *value = value.canonical();
        }
        for (at, lane) in self.lanes.iter().enumerate() {
            for (to, vector) in (self.place(lane)..).zip(&mut *vectors) {
                // SAFETY: no other piece has this head of this query.
                unsafe { self.call.output.write(to, &[floats(vector)[at]]) };
            }
        }
    }
}

#[inline(always)]
fn floats<S: Simd>(registers: &mut [S]) -> &mut [f32] {
    cast_slice_mut(registers)
}
