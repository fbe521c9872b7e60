//! The layers that all transformers share. Each treats the vectors of a batch independently.

use crate::gguf::{Gguf, invalid};
use crate::{Error, Matrix, math};
use pocketmesh_kernels::{Activation, Attention};
use std::ops::Range;

/// The size of a head must be a multiple of this.
pub const HEAD_STEP: usize = 8;

/// A matrix, and perhaps a bias.
pub struct Linear<'a> {
    weights: Matrix<'a>,
    bias: Vec<f32>,
}

impl<'a> Linear<'a> {
    /// Takes the tensor `NAME.weight`, and `NAME.bias` if it exists.
    pub fn load(file: &Gguf<'a>, name: &str, rows: usize, columns: usize) -> Result<Self, Error> {
        Ok(Self {
            weights: file.matrix(&format!("{name}.weight"), rows, columns)?,
            bias: bias(file, name, rows)?,
        })
    }

    /// The output for each vector, one after the other.
    pub fn apply(&self, vectors: &[f32]) -> Vec<f32> {
        self.activate(vectors, Activation::None)
    }

    pub(crate) fn activate(&self, vectors: &[f32], activation: Activation) -> Vec<f32> {
        self.weights.multiply(vectors, &self.bias, activation)
    }

    /// The layer that gives only these outputs.
    pub(crate) fn part(&self, rows: Range<usize>) -> Self {
        Self {
            bias: self.bias.get(rows.clone()).unwrap_or_default().into(),
            weights: self.weights.part(rows),
        }
    }
}

/// Scales vectors to a mean square of 1, and applies a weight and perhaps a bias to each value.
pub struct Norm {
    weights: Vec<f32>,
    bias: Vec<f32>,
    epsilon: f32,
    subtracts_mean: bool,
}

impl Norm {
    /// RMS normalisation with the tensor `NAME.weight`, and `NAME.bias` if it exists.
    pub fn rms(file: &Gguf, name: &str, width: usize, epsilon: f32) -> Result<Self, Error> {
        Ok(Self {
            weights: file.vector(&format!("{name}.weight"), width)?,
            bias: bias(file, name, width)?,
            epsilon,
            subtracts_mean: false,
        })
    }

    /// Layer normalisation: like [`Self::rms`], but it first subtracts the mean.
    pub fn layer(file: &Gguf, name: &str, width: usize, epsilon: f32) -> Result<Self, Error> {
        Ok(Self {
            subtracts_mean: true,
            ..Self::rms(file, name, width, epsilon)?
        })
    }

    /// The output for each vector, one after the other.
    pub fn of(&self, vectors: &[f32]) -> Vec<f32> {
        let mut outputs = vectors.to_vec();
        self.apply(&mut outputs);
        outputs
    }

    /// Replaces each vector by its output.
    pub fn apply(&self, vectors: &mut [f32]) {
        let width = self.weights.len() as f32;
        for vector in vectors.chunks_exact_mut(self.weights.len()) {
            let mean = if self.subtracts_mean {
                math::sum(vector, |value| value) / width
            } else {
                0.0
            };
            let squares = math::sum(vector, |value| (value - mean) * (value - mean));
            // Otherwise Cranelift moves the square root into the loop.
            let factor = std::hint::black_box(1.0 / math::sqrt(squares / width + self.epsilon));
            math::combine(vector, &self.weights, |value, weight| {
                (value - mean) * factor * weight
            });
            math::add(vector, &self.bias);
        }
    }
}

/// Empty if the file has none.
fn bias(file: &Gguf, name: &str, len: usize) -> Result<Vec<f32>, Error> {
    let name = format!("{name}.bias");
    if file.has_tensor(&name) {
        file.vector(&name, len)
    } else {
        Ok(Vec::new())
    }
}

/// The attention of the architecture `name` over a full context, if the kernel accepts it.
pub(crate) fn heads(file: &Gguf, name: &str, context: usize) -> Result<Attention, Error> {
    let key = |key| format!("{name}.attention.{key}");
    let heads = file.size_or(&key("head_count"), 1)?;
    let width = file.size(&format!("{name}.embedding_length"))?;
    let head = file.size_or(&key("key_length"), width / heads)?;
    let shape = Attention {
        queries: 1,
        keys: 1,
        heads,
        key_heads: file.size_or(&key("head_count_kv"), heads)?,
        head,
        window: 0,
        scale: 1.0 / math::sqrt(head as f32),
    };
    shape.lens().ok_or_else(|| invalid(&key("head_count")))?;
    let full = Attention {
        keys: context,
        ..shape
    };
    full.lens()
        .ok_or_else(|| invalid(&format!("{name}.context_length")))?;
    Ok(full)
}
