//! Multiplies float matrices, with the bits of three plain loops. specs/protocol/kernels.md §4.

use crate::processor::Output;
use crate::simd::{Simd, Work};
use crate::{CALL_FUEL, Interrupted, Processor, padded};
use bytemuck::Pod;
use std::ops::{AddAssign, Mul, Range};

const LEN_MAX: usize = 1 << 20;
const INNER_MAX: usize = 1 << 16;
/// A piece is a square of the result. It copies so many terms of each sum at a time.
const BLOCK: usize = 128;
/// The rows of a tile, whose sums stay in registers.
const ROWS: usize = 4;

/// The shape of a product.
#[derive(Clone, Copy, Debug)]
pub struct Matmul {
    pub rows: usize,
    pub inner: usize,
    pub columns: usize,
    /// The floats from one row of the left matrix to the next, and from one column to the next.
    pub left: [u32; 2],
    pub right: [u32; 2],
}

/// `f32` or `f64`.
pub trait Float: Pod + Send + Sync + AddAssign + Mul<Output = Self> {
    /// Replaces any NaN by the canonical one of WebAssembly.
    #[must_use]
    fn canonical(self) -> Self;

    /// The slices must have their [lengths](Matmul::lens).
    fn matmul(
        shape: &Matmul,
        on: &Processor,
        inputs: [&[Self]; 2],
        outputs: &mut [Self],
    ) -> Result<(), Interrupted>;
}

macro_rules! float {
    ($float:ty, $nan:literal, $width:literal) => {
        impl Float for $float {
            #[inline(always)]
            fn canonical(self) -> Self {
                // A compiler may treat all NaNs as one, but not all integers.
                let bits = self.to_bits();
                let is_nan = bits << 1 > Self::INFINITY.to_bits() << 1;
                Self::from_bits(if is_nan { $nan } else { bits })
            }

            fn matmul(
                &shape: &Matmul,
                on: &Processor,
                inputs: [&[Self]; 2],
                outputs: &mut [Self],
            ) -> Result<(), Interrupted> {
                let output = Output::new(outputs);
                let pieces = shape.rows.div_ceil(BLOCK) * shape.columns.div_ceil(BLOCK);
                on.run(
                    &Call::<Self, $width> {
                        shape,
                        inputs,
                        output,
                    },
                    pieces,
                )
            }
        }
    };
}

float!(f32, 0x7fc0_0000, 16);
float!(f64, 0x7ff8_0000_0000_0000, 8);

impl Matmul {
    /// The floats that the left matrix, the right one and the result span. `None` if the shape is
    /// invalid.
    pub fn lens(&self) -> Option<[u64; 3]> {
        let Self {
            rows,
            inner,
            columns,
            left,
            right,
        } = *self;
        let is_valid = (1..=INNER_MAX).contains(&inner)
            && [rows, columns]
                .iter()
                .all(|len| (1..=LEN_MAX).contains(len));
        let span = |len: usize, stride: u32| (len as u64 - 1) * u64::from(stride);
        is_valid.then(|| {
            [
                span(rows, left[0]) + span(inner, left[1]) + 1,
                span(inner, right[0]) + span(columns, right[1]) + 1,
                rows as u64 * columns as u64,
            ]
        })
    }

    /// The cost of a valid shape.
    pub fn fuel<T: Float>(&self) -> u64 {
        let [rows, columns] = [self.rows, self.columns].map(padded);
        let inner = self.inner as u64;
        CALL_FUEL
            + rows * columns * (inner + 16) * size_of::<T>() as u64 / 16
            + 8 * inner * (rows + columns)
    }
}

/// A tile has `WIDTH` columns.
struct Call<'a, T, const WIDTH: usize> {
    shape: Matmul,
    inputs: [&'a [T]; 2],
    output: Output<'a, T>,
}

impl<T: Float, const WIDTH: usize> Work for Call<'_, T, WIDTH> {
    // The compiler finds the form's instructions by itself.
    #[inline(always)]
    fn piece<S: Simd>(&self, index: usize) {
        let shape = &self.shape;
        let block = |at: usize, len: usize| at * BLOCK..len.min((at + 1) * BLOCK);
        let rows = block(index / shape.columns.div_ceil(BLOCK), shape.rows);
        let columns = block(index % shape.columns.div_ceil(BLOCK), shape.columns);
        let height = rows.len().div_ceil(ROWS);
        let mut tiles = vec![[[T::zeroed(); WIDTH]; ROWS]; height * columns.len().div_ceil(WIDTH)];
        let mut left = Vec::new();
        let mut right = Vec::new();
        for terms in (0..shape.inner.div_ceil(BLOCK)).map(|at| block(at, shape.inner)) {
            pack(self.inputs[0], shape.left, &rows, &terms, &mut left);
            pack(
                self.inputs[1],
                [shape.right[1], shape.right[0]],
                &columns,
                &terms,
                &mut right,
            );
            for (tiles, right) in tiles.chunks_mut(height).zip(right.chunks(terms.len())) {
                for (tile, left) in tiles.iter_mut().zip(left.chunks(terms.len())) {
                    add_terms(tile, left, right);
                }
            }
        }
        for (tiles, column) in tiles.chunks(height).zip(columns.clone().step_by(WIDTH)) {
            for (sums, row) in tiles.as_flattened().iter().zip(rows.clone()) {
                let sums = &sums.map(T::canonical)[..WIDTH.min(columns.end - column)];
                // SAFETY: other pieces have other squares.
                unsafe { self.output.write(row * shape.columns + column, sums) };
            }
        }
    }
}

#[inline(always)]
fn add_terms<T: Float, const WIDTH: usize>(
    tile: &mut [[T; WIDTH]; ROWS],
    left: &[[T; ROWS]],
    right: &[[T; WIDTH]],
) {
    let [mut a, mut b, mut c, mut d] = *tile;
    for (left, right) in left.iter().zip(right) {
        for at in 0..WIDTH {
            a[at] += left[0] * right[at];
            b[at] += left[1] * right[at];
            c[at] += left[2] * right[at];
            d[at] += left[3] * right[at];
        }
    }
    *tile = [a, b, c, d];
}

/// Copies the terms of `N` lines side by side, then those of the next `N`. The last line repeats.
#[inline(always)]
fn pack<T: Float, const N: usize>(
    matrix: &[T],
    strides: [u32; 2],
    lines: &Range<usize>,
    terms: &Range<usize>,
    to: &mut Vec<[T; N]>,
) {
    let [line_stride, term_stride] = strides.map(|stride| stride as usize);
    to.clear();
    for first in lines.clone().step_by(N) {
        let starts: [_; N] =
            std::array::from_fn(|at| (first + at).min(lines.end - 1) * line_stride);
        to.extend(
            terms
                .clone()
                .map(|term| starts.map(|start| matrix[start + term * term_stride])),
        );
    }
}
