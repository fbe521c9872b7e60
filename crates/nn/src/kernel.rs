//! The fast matrix product, for registers of any width.
//!
//! Each lane computes one row exactly as the reference does. Nothing is ever added across lanes, so
//! their number cannot change a bit. The rows that share a register are a *panel*.
//!
//! Everything is inlined, because only the form's entry point may use its instructions.

use crate::format::GROUP;
use crate::matrix::Inputs;
use crate::simd::{LANES_MAX, Simd};
use crate::unpack::Packed;
use crate::{Batch, Format, Matrix};
use alloc::{vec, vec::Vec};
use core::array::from_fn;
use core::hint::black_box;
use core::ops::Range;

/// The panels of a [`Tile`].
const PANELS: usize = 8;
const CACHE_LINE: usize = 64;

/// A loop that WebAssembly gets written out. There, each round of a loop checks the fuel, and moves
/// all registers through memory for that.
macro_rules! unroll {
    ($name:ident in [$($value:literal),*] $body:block) => {
        #[cfg(target_family = "wasm")]
        { $({ let $name = $value; $body })* }
        #[cfg(not(target_family = "wasm"))]
        for $name in [$($value),*] $body
    };
}

/// Runs `$body` with `$name` as a constant, so that each format gets code of its own.
macro_rules! specialise {
    ($format:expr, |$name:ident| $body:expr) => {
        specialise!($format, $name, $body, Q4_0 Q4_1 Q5_0 Q8_0 Q4K Q6K)
    };
    ($format:expr, $name:ident, $body:expr, $($variant:ident)*) => {
        match $format {
            Format::F32 | Format::F16 => unreachable!("floats have no groups"),
            $(Format::$variant => {
                let $name = Format::$variant;
                $body
            })*
        }
    };
}

/// Multiplies a quantised matrix by a batch that is not empty.
#[inline(always)]
pub(crate) fn multiply<S: Simd>(matrix: &Matrix, batch: &Batch, products: &mut [f32]) {
    if let [scale] = batch.scales[..] {
        let inputs = spread::<S>(&batch.groups);
        specialise!(matrix.format(), |format| {
            multiply_one(format, matrix, &inputs, scale, products);
        });
    } else {
        multiply_many::<S>(matrix, batch, products);
    }
}

/// A single vector uses each weight once, straight from its register.
#[inline(always)]
fn multiply_one<S: Simd>(
    format: Format,
    matrix: &Matrix,
    inputs: &[Spread<S>],
    scale: f32,
    products: &mut [f32],
) {
    // Each lane reads its own stretch of the matrix from end to end, which processors prefetch.
    let step = matrix.rows().div_ceil(S::LANES);
    let mut scratch = S::splat(0);
    for first in 0..step {
        let panel = Panel::new::<S>(matrix, first, step);
        let mut total = S::splat(0);
        for (group, inputs) in inputs.iter().enumerate() {
            // Otherwise LLVM computes the address of each load, where an offset would do.
            let inputs = black_box(inputs);
            let packed = panel.group::<S>(format, group);
            let pairs = [packed.pairs::<S>(0), packed.pairs::<S>(1)];
            let mut sum = S::splat(0);
            unroll!(quarter in [0, 1, 2, 3] {
                sum = add_dots(sum, quarter_of(&pairs, quarter), &inputs.quarters[quarter]);
                sum.save(&mut scratch);
            });
            total = total.add_float(term(
                sum,
                packed.factors(),
                format.has_offset().then_some(inputs.sum),
            ));
        }
        panel.write(total, scale, products);
    }
}

/// Several vectors share the work of unpacking, and several panels that of spreading the inputs.
#[inline(always)]
fn multiply_many<S: Simd>(matrix: &Matrix, batch: &Batch, products: &mut [f32]) {
    let zero = S::splat(0);
    let count = batch.scales.len();
    let mut totals = vec![[[zero; PANELS]; 2]; count.div_ceil(2)];
    let mut tile = Tile {
        pairs: [[[zero; 8]; 2]; PANELS],
        factors: [[zero; 2]; PANELS],
        has_offset: matrix.format().has_offset(),
        sums: [[zero; PANELS]; 2],
    };
    for first in (0..matrix.rows()).step_by(PANELS * S::LANES) {
        let panels: [_; PANELS] = from_fn(|at| Panel::new::<S>(matrix, first + at * S::LANES, 1));
        prefetch(matrix, first..first + PANELS * S::LANES);
        for (group, inputs) in batch.groups.chunks_exact(count).enumerate() {
            specialise!(matrix.format(), |format| tile
                .unpack(format, &panels, group));
            for (inputs, totals) in inputs.chunks(2).zip(&mut totals) {
                // The last of an odd number of vectors takes both places.
                tile.add(&inputs[0], &inputs[inputs.len() - 1], totals);
            }
        }
        let products = products.chunks_exact_mut(matrix.rows());
        let totals = totals.as_flattened_mut();
        for ((products, totals), &scale) in products.zip(totals).zip(&batch.scales) {
            for (panel, total) in panels.iter().zip(totals) {
                panel.write(*total, scale, products);
                zero.save(total);
            }
        }
    }
}

/// Brings rows into the cache, by reading them in their order. A tile reads across its rows, which
/// no processor predicts, and WebAssembly has no instruction for prefetching.
#[inline(always)]
fn prefetch(matrix: &Matrix, rows: Range<usize>) {
    let (stretches, _) = matrix.encoded_rows(rows).as_chunks::<{ 4 * CACHE_LINE }>();
    let firsts = stretches
        .iter()
        .map(|bytes| bytes[0] ^ bytes[CACHE_LINE] ^ bytes[2 * CACHE_LINE] ^ bytes[3 * CACHE_LINE]);
    black_box(firsts.fold(0, |all, byte| all ^ byte));
}

/// One group of inputs, each pair repeated in all lanes.
struct Spread<S> {
    quarters: [[S; 4]; 4],
    sum: S,
}

#[inline(always)]
fn spread<S: Simd>(groups: &[Inputs]) -> Vec<Spread<S>> {
    let mut spread = Vec::with_capacity(groups.len());
    for Inputs {
        quarters: [a, b, c, d],
        sum,
    } in groups
    {
        spread.push(Spread {
            quarters: [
                S::splat_each(a),
                S::splat_each(b),
                S::splat_each(c),
                S::splat_each(d),
            ],
            sum: S::splat(sum.to_bits()),
        });
    }
    spread
}

/// One group of several panels, unpacked, and its integer sums with two vectors.
struct Tile<S> {
    pairs: [[[S; 8]; 2]; PANELS],
    factors: [[S; 2]; PANELS],
    has_offset: bool,
    sums: [[S; PANELS]; 2],
}

impl<S: Simd> Tile<S> {
    #[inline(always)]
    fn unpack(&mut self, format: Format, panels: &[Panel; PANELS], group: usize) {
        for (at, panel) in panels.iter().enumerate() {
            let packed = panel.group::<S>(format, group);
            self.pairs[at] = [packed.pairs(0), packed.pairs(1)];
            self.factors[at] = packed.factors();
        }
    }

    /// Adds the group's terms to the totals of two vectors. Eight registers of inputs, four of
    /// weights and the sums just fit the 16 of x86-64.
    #[inline(always)]
    fn add(&mut self, first: &Inputs, second: &Inputs, totals: &mut [[S; PANELS]; 2]) {
        unroll!(quarter in [0, 1, 2, 3] {
            let inputs = [
                S::splat_each(&first.quarters[quarter]),
                S::splat_each(&second.quarters[quarter]),
            ];
            unroll!(panel in [0, 1, 2, 3, 4, 5, 6, 7] {
                self.add_quarter(quarter, panel, &inputs);
            });
        });
        // Otherwise LLVM computes the address of each total, where an offset would do.
        let totals = black_box(totals);
        // Two copies, so that neither has branches.
        if self.has_offset {
            let sums = [first, second].map(|inputs| Some(S::splat(inputs.sum.to_bits())));
            self.add_terms(sums, totals);
        } else {
            self.add_terms([None; 2], totals);
        }
    }

    #[inline(always)]
    fn add_quarter(&mut self, quarter: usize, panel: usize, inputs: &[[S; 4]; 2]) {
        let [a, b, c, d] = quarter_of(&self.pairs[panel], quarter);
        let weights = [S::restore(a), S::restore(b), S::restore(c), S::restore(d)];
        for (inputs, sums) in inputs.iter().zip(&mut self.sums) {
            let before = match quarter {
                0 => S::splat(0),
                _ => S::restore(&sums[panel]),
            };
            add_dots(before, &weights, inputs).save(&mut sums[panel]);
        }
    }

    #[inline(always)]
    fn add_terms(&self, input_sums: [Option<S>; 2], totals: &mut [[S; PANELS]; 2]) {
        unroll!(panel in [0, 1, 2, 3, 4, 5, 6, 7] {
            let [scale, offset] = &self.factors[panel];
            let factors = [S::restore(scale), *offset];
            unroll!(vector in [0, 1] {
                let sum = S::restore(&self.sums[vector][panel]);
                let total = &mut totals[vector][panel];
                total.add_float(term(sum, factors, input_sums[vector])).save(total);
            });
        });
    }
}

#[inline(always)]
fn quarter_of<S>(pairs: &[[S; 8]; 2], quarter: usize) -> &[S; 4] {
    &pairs.as_flattened().as_chunks().0[quarter]
}

#[inline(always)]
fn add_dots<S: Simd>(sum: S, weights: &[S; 4], inputs: &[S; 4]) -> S {
    sum.add_dot(weights[0], inputs[0])
        .add_dot(weights[1], inputs[1])
        .add_dot(weights[2], inputs[2])
        .add_dot(weights[3], inputs[3])
}

/// What a group adds to the total. Formats without an offset need no sum of the inputs: adding
/// zero would not change the total's bits.
#[inline(always)]
fn term<S: Simd>(sum: S, [scale, offset]: [S; 2], input_sum: Option<S>) -> S {
    let scaled = scale.mul_float(sum.to_float());
    match input_sum {
        Some(input_sum) => scaled.add_float(offset.mul_float(input_sum)),
        None => scaled,
    }
}

/// The rows `first`, `first + step` and so on. Lanes beyond the matrix repeat its last row.
struct Panel<'a> {
    rows: [&'a [u8]; LANES_MAX],
    first: usize,
    step: usize,
}

impl<'a> Panel<'a> {
    #[inline(always)]
    fn new<S: Simd>(matrix: &Matrix<'a>, first: usize, step: usize) -> Self {
        let mut rows = [&[][..]; LANES_MAX];
        for (lane, row) in rows[..S::LANES].iter_mut().enumerate() {
            *row = matrix.encoded_row((first + lane * step).min(matrix.rows() - 1));
        }
        Self { rows, first, step }
    }

    #[inline(always)]
    fn group<S: Simd>(&self, format: Format, group: usize) -> Packed<'a> {
        let groups = format.block_values() / GROUP;
        let start = group / groups * format.block_bytes();
        let mut blocks = [&[][..]; LANES_MAX];
        for (block, row) in blocks[..S::LANES].iter_mut().zip(&self.rows) {
            *block = &row[start..][..format.block_bytes()];
        }
        Packed {
            format,
            blocks,
            index: group % groups,
        }
    }

    #[inline(always)]
    fn write<S: Simd>(&self, total: S, scale: f32, products: &mut [f32]) {
        let values = total.mul_float(S::splat(scale.to_bits())).floats();
        if self.step == 1
            && let Some(products) = products.get_mut(self.first..self.first + S::LANES)
        {
            return products.copy_from_slice(values.as_ref());
        }
        for (lane, &value) in values.as_ref().iter().enumerate() {
            if let Some(product) = products.get_mut(self.first + lane * self.step) {
                *product = value;
            }
        }
    }
}
