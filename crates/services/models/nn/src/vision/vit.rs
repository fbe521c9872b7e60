//! The vision transformer (Dosovitskiy et al., 2021), whose tokens are the patches of a picture.

use super::Network;
use super::convolution::{Convolution, Size, Window};
use crate::encoder::Encoder;
use crate::gguf::Gguf;
use crate::layers::Norm;
use crate::{Error, Matrix, math};
use pocketmesh_kernels::Activation;

pub(super) struct Vit<'a> {
    stem: Convolution<'a>,
    /// The token before the patches, which gathers the features.
    first: Vec<f32>,
    positions: Matrix<'a>,
    encoder: Encoder<'a>,
    norm: Norm,
}

impl<'a> Vit<'a> {
    pub fn load(file: &Gguf<'a>, picture: Size) -> Result<Self, Error> {
        let side = file.size("vit.patch_size")?;
        let stem = Convolution::load(
            file,
            "stem",
            picture,
            Window {
                side,
                stride: side,
                border: 0,
            },
        )?;
        let tokens = stem.output.side.pow(2) + 1;
        let encoder = Encoder::load(file, "vit", tokens)?;
        file.matrix("stem.weight", encoder.width, side * side * picture.channels)?;
        Ok(Self {
            first: file.vector("token_embd.weight", encoder.width)?,
            positions: file.matrix("position_embd.weight", tokens, encoder.width)?,
            norm: Norm::layer(file, "output_norm", encoder.width, encoder.epsilon)?,
            stem,
            encoder,
        })
    }
}

impl Network for Vit<'_> {
    fn features(&self, pixels: &[f32]) -> Vec<f32> {
        let mut vectors = [&self.first[..], &self.stem.apply(pixels, Activation::None)].concat();
        for (position, vector) in vectors.chunks_mut(self.width()).enumerate() {
            math::add(vector, &self.positions.row(position));
        }
        self.encoder.apply(&mut vectors, &[self.positions.rows()]);
        self.norm.of(&vectors[..self.width()])
    }

    fn width(&self) -> usize {
        self.encoder.width
    }

    fn working_memory(&self) -> u64 {
        self.stem.working_memory() + self.encoder.working_memory()
    }
}
