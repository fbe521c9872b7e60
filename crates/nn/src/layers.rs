//! The layers that all transformers share. Each treats the vectors of a batch independently.

use crate::gguf::Gguf;
use crate::{Batch, Error, Matrix, math};
use alloc::{format, vec, vec::Vec};

/// The size of a head must be a multiple of this.
pub const HEAD_STEP: usize = 16;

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
    pub fn apply(&self, batch: &Batch) -> Vec<f32> {
        let mut outputs = self.weights.multiply(batch);
        for output in outputs.chunks_exact_mut(self.weights.rows()) {
            math::add(output, &self.bias);
        }
        outputs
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
    pub fn apply(&self, vectors: &[f32]) -> Vec<f32> {
        let width = self.weights.len();
        let mut outputs = vectors.to_vec();
        for vector in outputs.chunks_exact_mut(width) {
            if self.subtracts_mean {
                let mean = math::sum(vector) / width as f32;
                vector.iter_mut().for_each(|value| *value -= mean);
            }
            let factor = 1.0 / math::sqrt(math::dot(vector, vector) / width as f32 + self.epsilon);
            for (value, weight) in vector.iter_mut().zip(&self.weights) {
                *value = *value * factor * weight;
            }
            math::add(vector, &self.bias);
        }
        outputs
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

/// The attention of one head for one query, whose length is a multiple of [`HEAD_STEP`].
///
/// `keys` and `values` begin with this head's first position. Further positions follow every
/// `stride` values, up to the end of the slices.
#[inline(never)]
pub fn attend(query: &[f32], keys: &[f32], values: &[f32], stride: usize, output: &mut [f32]) {
    // The usual sizes get code of their own, without a loop for each dot product.
    let mut scores = match query.len() {
        32 => scores(&query[..32], keys, stride),
        64 => scores(&query[..64], keys, stride),
        _ => scores(query, keys, stride),
    };
    math::softmax(&mut scores);
    for (part, output) in output.as_chunks_mut().0.iter_mut().enumerate() {
        let mut sums = math::Partials::new();
        for (position, &score) in scores.iter().enumerate() {
            let values = values[position * stride + part * HEAD_STEP..].first_chunk();
            sums.add_scaled(values.expect("each key has a value"), score);
        }
        sums.write(output);
    }
}

#[inline(always)]
fn scores(query: &[f32], keys: &[f32], stride: usize) -> Vec<f32> {
    // Otherwise Cranelift moves the square root into the loop.
    let scale = core::hint::black_box(1.0 / math::sqrt(query.len() as f32));
    let mut scores = vec![0.0; keys.len().div_ceil(stride)];
    for (position, score) in scores.iter_mut().enumerate() {
        *score = math::dot(query, &keys[position * stride..][..query.len()]) * scale;
    }
    scores
}
