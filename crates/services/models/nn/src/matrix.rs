//! Matrices of weights, which stay where the model's file has them.

use crate::{Error, Format, ModelFile, kernels};
use pocketmesh_kernels::{Activation, Product};
use std::borrow::Cow;
use std::ops::Range;

/// Weights, row after row.
#[derive(Clone, Copy, Debug)]
pub struct Matrix<'a> {
    shape: Product,
    row_bytes: u64,
    place: Place<'a>,
}

/// Where some bytes begin.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place<'a> {
    Memory(&'a [u8]),
    File(&'a ModelFile, u64),
}

impl<'a> Place<'a> {
    pub fn skip(self, len: u64) -> Self {
        match self {
            Self::Memory(bytes) => Self::Memory(&bytes[len as usize..]),
            Self::File(file, at) => Self::File(file, at + len),
        }
    }

    pub fn try_read(self, len: usize) -> Result<Cow<'a, [u8]>, Error> {
        match self {
            Self::Memory(bytes) => Ok(bytes[..len].into()),
            Self::File(file, at) => {
                let mut bytes = vec![0; len];
                file.read(at, &mut bytes)?;
                Ok(bytes.into())
            }
        }
    }

    pub fn read(self, len: usize) -> Cow<'a, [u8]> {
        self.try_read(len)
            .expect("a model runs only from files in memory")
    }
}

impl<'a> Matrix<'a> {
    /// `None` unless the kernels accept the shape.
    pub(crate) fn new(
        format: Format,
        rows: usize,
        columns: usize,
        place: Place<'a>,
    ) -> Option<Self> {
        let shape = Product {
            format,
            rows,
            columns,
            vectors: 1,
            activation: Activation::None,
        };
        Some(Self {
            shape,
            row_bytes: shape.lens()?[0] / rows as u64,
            place,
        })
    }

    /// The length of a product.
    pub fn rows(&self) -> usize {
        self.shape.rows
    }

    /// The length of a row.
    pub fn columns(&self) -> usize {
        self.shape.columns
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.row_bytes * self.rows() as u64
    }

    /// The weights of a row, which must exist.
    pub fn row(&self, index: usize) -> Vec<f32> {
        let place = self.place.skip(index as u64 * self.row_bytes);
        self.shape
            .format
            .decode(&place.read(self.row_bytes as usize))
    }

    /// For loading, when the file may be on a disk that fails.
    pub(crate) fn first_row(&self) -> Result<Vec<f32>, Error> {
        Ok(self
            .shape
            .format
            .decode(&self.place.try_read(self.row_bytes as usize)?))
    }

    pub(crate) fn part(mut self, rows: Range<usize>) -> Self {
        self.place = self.place.skip(rows.start as u64 * self.row_bytes);
        self.shape.rows = rows.len();
        self
    }

    /// The product with each vector, one after the other. The bias may be empty.
    pub(crate) fn multiply(
        &self,
        inputs: &[f32],
        bias: &[f32],
        activation: Activation,
    ) -> Vec<f32> {
        match inputs.len() / self.columns() {
            0 => Vec::new(),
            vectors => kernels::product(
                Product {
                    vectors,
                    activation,
                    ..self.shape
                },
                self.place,
                inputs,
                bias,
            ),
        }
    }
}
