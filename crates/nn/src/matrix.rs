//! Matrices of weights, batches of vectors, and the reference for their product.
//! specs/inference.md §2.

use crate::format::GROUP;
use crate::simd::Words;
use crate::{Error, Form, Format, math};
use alloc::{format, vec, vec::Vec};
use core::ops::Range;

/// The largest magnitude of a quantised input. A group's 32 products with integers of up to 2¹²,
/// as in Q6_K, just fit an `i32`.
const INPUT_MAX: f32 = 16_383.0;

/// Weights, row after row, in the bytes of a model's file.
#[derive(Clone, Copy)]
pub struct Matrix<'a> {
    format: Format,
    rows: usize,
    columns: usize,
    row_bytes: usize,
    bytes: &'a [u8],
}

/// Vectors that are quantised for products with matrices, each with a scale of its own.
pub struct Batch<'a> {
    values: &'a [f32],
    columns: usize,
    pub(crate) scales: Vec<f32>,
    /// The first group of every vector, then the second of every vector, and so on.
    pub(crate) groups: Vec<Inputs>,
}

/// The part of a vector that meets one group of weights.
#[derive(Clone, Copy, Default)]
pub(crate) struct Inputs {
    /// Two `i16` each, in the order in which masks take bytes out of a word: inputs 0 and 2, 1 and
    /// 3, 4 and 6, and so on.
    pub quarters: [Words; 4],
    pub sum: f32,
}

impl<'a> Matrix<'a> {
    /// Fails if the matrix is empty, or if `bytes` is not exactly `rows` rows of whole blocks.
    pub fn new(
        format: Format,
        rows: usize,
        columns: usize,
        bytes: &'a [u8],
    ) -> Result<Self, Error> {
        match format.bytes(columns) {
            Some(row_bytes)
                if !bytes.is_empty() && row_bytes.checked_mul(rows) == Some(bytes.len()) =>
            {
                Ok(Self {
                    format,
                    rows,
                    columns,
                    row_bytes,
                    bytes,
                })
            }
            _ => Err(Error::new(format!(
                "{} bytes are no matrix of {rows} × {columns} in {format:?}",
                bytes.len()
            ))),
        }
    }

    /// The encoding of the weights.
    pub fn format(&self) -> Format {
        self.format
    }

    /// The length of a product.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// The length of a row.
    pub fn columns(&self) -> usize {
        self.columns
    }

    /// The weights of a row, which must exist.
    pub fn row(&self, index: usize) -> Vec<f32> {
        let bytes = self.encoded_row(index);
        let mut row = Vec::with_capacity(self.columns);
        match self.format {
            Format::F32 => row.extend(bytes.as_chunks().0.iter().copied().map(f32::from_le_bytes)),
            Format::F16 => {
                let halves = bytes.as_chunks().0.iter().copied().map(u16::from_le_bytes);
                row.extend(halves.map(math::half));
            }
            format => {
                for group in format.groups(bytes) {
                    row.extend(
                        group
                            .integers
                            .map(|n| group.scale * n as f32 + group.offset),
                    );
                }
            }
        }
        row
    }

    #[inline]
    pub(crate) fn encoded_row(&self, index: usize) -> &'a [u8] {
        &self.bytes[index * self.row_bytes..][..self.row_bytes]
    }

    /// Rows beyond the matrix are left out.
    #[inline]
    pub(crate) fn encoded_rows(&self, rows: Range<usize>) -> &'a [u8] {
        &self.bytes[rows.start * self.row_bytes..rows.end.min(self.rows) * self.row_bytes]
    }

    /// The product with each vector, one after the other. Vectors must be as long as rows.
    pub fn multiply(&self, batch: &Batch) -> Vec<f32> {
        self.multiply_in(Form::fastest(), batch)
    }

    /// The same bits as [`Self::multiply`], from the given form.
    pub fn multiply_in(&self, form: Form, batch: &Batch) -> Vec<f32> {
        assert_eq!(batch.columns, self.columns, "vectors are as long as rows");
        let mut products = vec![0.0; batch.scales.len() * self.rows];
        if matches!(self.format, Format::F32 | Format::F16) {
            self.multiply_floats(batch, &mut products);
        } else if !products.is_empty() {
            form.multiply(self, batch, &mut products);
        }
        products
    }

    fn multiply_floats(&self, batch: &Batch, products: &mut [f32]) {
        for row in 0..self.rows {
            let weights = self.row(row);
            for (vector, values) in batch.values.chunks_exact(self.columns).enumerate() {
                products[vector * self.rows + row] = math::dot(&weights, values);
            }
        }
    }
}

/// Defines the product of a quantised matrix. Every other form must compute the same bits.
pub(crate) fn reference(matrix: &Matrix, batch: &Batch, products: &mut [f32]) {
    for (at, product) in products.iter_mut().enumerate() {
        let vector = at / matrix.rows;
        let groups = matrix.format.groups(matrix.encoded_row(at % matrix.rows));
        let inputs = batch.groups[vector..].iter().step_by(batch.scales.len());
        let mut total = 0.0;
        for (group, inputs) in groups.zip(inputs) {
            let sum: i32 = (0..GROUP).map(|i| group.integers[i] * inputs.get(i)).sum();
            total += group.scale * sum as f32 + group.offset * inputs.sum;
        }
        *product = total * batch.scales[vector];
    }
}

impl<'a> Batch<'a> {
    /// Quantises vectors of `columns` values each.
    pub fn new(values: &'a [f32], columns: usize) -> Self {
        let count = values.len() / columns;
        let mut scales = Vec::with_capacity(count);
        let mut groups = vec![Inputs::default(); columns / GROUP * count];
        for (vector, values) in values.chunks_exact(columns).enumerate() {
            let largest = math::largest(values, f32::abs);
            scales.push(largest / INPUT_MAX);
            for (group, values) in values.as_chunks().0.iter().enumerate() {
                groups[group * count + vector].set(values, INPUT_MAX / largest);
            }
        }
        Self {
            values,
            columns,
            scales,
            groups,
        }
    }
}

impl Inputs {
    fn set(&mut self, values: &[f32; GROUP], factor: f32) {
        let mut integers = [0; GROUP];
        for (integer, value) in integers.iter_mut().zip(values) {
            *integer = math::round(math::clamp(value * factor, INPUT_MAX));
        }
        self.sum = integers.iter().sum::<i32>() as f32;
        for (quarter, integers) in self.quarters.iter_mut().zip(integers.as_chunks::<8>().0) {
            quarter.0 = [0, 1, 4, 5].map(|i| (integers[i] & 0xffff | integers[i + 2] << 16) as u32);
        }
    }

    fn get(&self, i: usize) -> i32 {
        i32::from((self.quarters[i / 8].0[i % 8 / 4 * 2 + i % 2] >> (i % 4 / 2 * 16)) as i16)
    }
}
