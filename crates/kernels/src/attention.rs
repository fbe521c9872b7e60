//! Scaled dot-product attention (Vaswani et al., 2017). specs/kernels.md §3.
//!
//! Each lane has one head of one query. The lanes of a register share their keys and values, so
//! neither needs a special layout.

use crate::functions::exp;
use crate::processor::Output;
use crate::simd::{CACHE_LINE, LANES_MAX, Simd, Work};
use crate::{CALL_FUEL, Float, Interrupted, Processor, padded};
use std::ops::Range;

const TOKENS_MAX: usize = 1 << 17;
const HEADS_MAX: usize = 256;
const HEAD_MAX: usize = 512;
/// The sums that grow side by side.
const TILE: usize = 8;

/// The shape of an attention.
#[derive(Clone, Copy, Debug)]
pub struct Attention {
    /// The queries belong to the last of the tokens that have keys.
    pub queries: usize,
    pub keys: usize,
    pub heads: usize,
    /// Neighbouring heads share their keys and values if there are fewer of these.
    pub key_heads: usize,
    /// The floats of a head.
    pub head: usize,
    /// A query sees so many keys, up to its own. With 0 it sees all, also later ones.
    pub window: usize,
    pub scale: f32,
}

impl Attention {
    /// The floats of queries and outputs, of keys and values, and of the bias. `None` if the shape
    /// is invalid.
    pub fn lens(&self) -> Option<[u64; 3]> {
        let Self {
            queries,
            keys,
            heads,
            key_heads,
            head,
            window,
            ..
        } = *self;
        let is_valid = (1..=keys).contains(&queries)
            && keys.max(window) <= TOKENS_MAX
            && (1..=HEADS_MAX).contains(&heads)
            && heads.is_multiple_of(key_heads)
            && (1..=HEAD_MAX).contains(&head)
            && head.is_multiple_of(TILE);
        is_valid.then(|| {
            let floats = |heads: usize| heads as u64 * head as u64;
            [
                floats(queries * heads),
                floats(keys * key_heads),
                (heads * (queries + keys - 1)) as u64,
            ]
        })
    }

    /// The cost of a valid shape.
    pub fn fuel(&self) -> u64 {
        let seen = self.seen(self.queries - 1).len();
        let lanes = padded(self.lanes()) * self.key_heads as u64;
        CALL_FUEL + lanes * ((seen + 32) * (self.head + 32) / 4) as u64
    }

    /// Takes queries, keys, values and bias. They must have their [lengths](Self::lens), but the
    /// bias may be empty.
    pub fn run(
        &self,
        on: &Processor,
        inputs: [&[f32]; 4],
        outputs: &mut [f32],
    ) -> Result<(), Interrupted> {
        let [queries, keys, values, bias] = inputs;
        let call = Call {
            shape: *self,
            queries,
            keys,
            values,
            bias,
            output: Output::new(outputs),
        };
        on.run(&call, self.key_heads * self.lanes().div_ceil(LANES_MAX))
    }

    /// The lanes for each head of keys.
    fn lanes(&self) -> usize {
        self.queries * (self.heads / self.key_heads)
    }

    fn seen(&self, query: usize) -> Range<usize> {
        let end = self.keys - self.queries + query + 1;
        match self.window {
            0 => 0..self.keys,
            window => end.saturating_sub(window)..end,
        }
    }
}

struct Call<'a> {
    shape: Attention,
    queries: &'a [f32],
    keys: &'a [f32],
    values: &'a [f32],
    bias: &'a [f32],
    output: Output<'a, f32>,
}

/// The keys that the lanes of a register see.
struct View<S> {
    key_head: usize,
    by_any: Range<usize>,
    by_all: Range<usize>,
    /// The negatives of each lane's bounds.
    bounds: [S; 2],
}

impl<S: Simd> View<S> {
    /// All bits in the lanes that see this key.
    #[inline(always)]
    fn mask(&self, key: usize) -> S {
        let key = S::splat(key as u32);
        key.add(self.bounds[0]).xor(key.add(self.bounds[1])).shr(31)
    }
}

impl Work for Call<'_> {
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let shape = &self.shape;
        let pieces = shape.lanes().div_ceil(LANES_MAX);
        let key_head = index / pieces;
        let sharing = shape.heads / shape.key_heads;
        let lanes = (index % pieces * LANES_MAX..shape.lanes()).take(LANES_MAX);
        let lanes =
            Vec::from_iter(lanes.map(|lane| [lane / sharing, key_head * sharing + lane % sharing]));
        for lanes in lanes.chunks(S::LANES) {
            self.attend::<S>(key_head, lanes);
        }
    }
}

impl Call<'_> {
    /// Each lane is given by its query and its head.
    #[inline(always)]
    fn attend<S: Simd>(&self, key_head: usize, lanes: &[[usize; 2]]) {
        let shape = &self.shape;
        let [first, last] = [0, lanes.len() - 1].map(|lane| shape.seen(lanes[lane][0]));
        let mut view = View {
            key_head,
            by_any: first.start..last.end,
            by_all: last.start..first.end,
            bounds: [S::splat(0); 2],
        };
        let place = |[query, head]: [usize; 2]| (query * shape.heads + head) * shape.head;
        let vectors = &mut Vec::with_capacity(shape.head);
        vectors.resize(shape.head, S::splat(0));
        for (lane, &of) in lanes.iter().enumerate() {
            let seen = shape.seen(of[0]);
            view.bounds[0].lanes()[lane] = -(seen.start as i32);
            view.bounds[1].lanes()[lane] = -(seen.end as i32);
            for (to, value) in vectors.iter_mut().zip(&self.queries[place(of)..]) {
                to.lanes()[lane] = value * shape.scale;
            }
        }
        let mut scores = self.scores(&view, vectors);
        for (lane, [query, head]) in lanes.iter().enumerate().filter(|_| !self.bias.is_empty()) {
            let row =
                &self.bias[head * (shape.queries + shape.keys - 1) + shape.queries - 1 - query..];
            for (score, bias) in scores.iter_mut().zip(&row[view.by_any.start..]) {
                score.lanes::<f32>()[lane] += bias;
            }
        }
        let mut factor = weigh(&view, &mut scores);
        factor
            .lanes::<f32>()
            .iter_mut()
            .for_each(|total| *total = 1.0 / *total);
        vectors.fill(S::splat(0));
        for (weights, start) in scores.chunks(TILE).zip(view.by_any.clone().step_by(TILE)) {
            if view.by_all.start <= start && start + TILE <= view.by_all.end {
                self.add_values(&view, false, start, &weights[..TILE], vectors);
            } else {
                self.add_values(&view, true, start, weights, vectors);
            }
        }
        for vector in &mut *vectors {
            *vector = vector.mul_float(factor);
            vector
                .lanes::<f32>()
                .iter_mut()
                .for_each(|value| *value = value.canonical());
        }
        for (lane, &of) in lanes.iter().enumerate() {
            for (at, vector) in (place(of)..).zip(&mut *vectors) {
                // SAFETY: no other piece has this head of this query.
                unsafe { self.output.write(at, &[vector.lanes()[lane]]) };
            }
        }
    }

    /// A tile of keys or of values. The last one repeats.
    #[inline(always)]
    fn rows<'a, S: Simd>(&self, all: &'a [f32], view: &View<S>, start: usize) -> [&'a [f32]; TILE] {
        let Attention {
            key_heads, head, ..
        } = self.shape;
        let mut rows = [&all[..head]; TILE];
        for (key, row) in (start..).zip(&mut rows) {
            *row =
                &all[(key.min(view.by_any.end - 1) * key_heads + view.key_head) * head..][..head];
        }
        if self.shape.queries == 1 {
            for line in rows.iter().flat_map(|row| row.chunks(CACHE_LINE / 4)) {
                S::prefetch(line.as_ptr().wrapping_add(TILE * key_heads * head).cast());
            }
        }
        rows
    }

    #[inline(always)]
    fn scores<S: Simd>(&self, view: &View<S>, queries: &[S]) -> Vec<S> {
        let mut scores = Vec::with_capacity(view.by_any.len() + TILE);
        for start in view.by_any.clone().step_by(TILE) {
            let keys = self.rows(self.keys, view, start);
            let mut sums = [S::splat(0); TILE];
            for (at, query) in queries[..self.shape.head].iter().enumerate() {
                for (sum, key) in sums.iter_mut().zip(keys) {
                    *sum = sum.add_float(query.times(key[at]));
                }
            }
            for sum in sums {
                scores.push(sum);
            }
        }
        scores.truncate(view.by_any.len());
        scores
    }

    /// A weight of 0 could not hide a value that is infinite, so the mask applies to the products.
    #[inline(always)]
    fn add_values<S: Simd>(
        &self,
        view: &View<S>,
        is_masked: bool,
        start: usize,
        weights: &[S],
        totals: &mut [S],
    ) {
        let rows = self.rows(self.values, view, start);
        for (at, totals) in totals.as_chunks_mut::<TILE>().0.iter_mut().enumerate() {
            let mut sums = *totals;
            for (key, (weight, row)) in (start..).zip(weights.iter().zip(&rows)) {
                let mask = if is_masked {
                    view.mask(key)
                } else {
                    S::splat(u32::MAX)
                };
                for (sum, &value) in sums.iter_mut().zip(&row.as_chunks::<TILE>().0[at]) {
                    *sum = sum.add_float(weight.times(value).and(mask));
                }
            }
            *totals = sums;
        }
    }
}

/// Turns scores into weights, and returns their sum.
#[inline(always)]
fn weigh<S: Simd>(view: &View<S>, scores: &mut [S]) -> S {
    let mut top = S::splat(f32::NEG_INFINITY.to_bits());
    for (key, score) in view.by_any.clone().zip(&*scores) {
        // A lane with all bits set is a NaN, which is never greater.
        let mask = view.mask(key);
        top = score
            .and(mask)
            .xor(mask)
            .xor(S::splat(u32::MAX))
            .max_float(top);
    }
    for score in &mut *scores {
        *score = score.add_float(top.times(-1.0));
    }
    for score in bytemuck::cast_slice_mut(scores) {
        *score = exp(*score);
    }
    let mut total = S::splat(0);
    for (key, weight) in view.by_any.clone().zip(&*scores) {
        total = total.add_float(weight.and(view.mask(key)));
    }
    total
}
