//! A convolution, as the product of a matrix with the patches of a picture.

use crate::Error;
use crate::gguf::{Gguf, invalid};
use crate::layers::Linear;
use pocketmesh_kernels::Activation;

/// The size of a square picture. The channels of a pixel lie side by side.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Size {
    pub side: usize,
    pub channels: usize,
}

/// A square that slides over a picture with a border of zeros.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub side: usize,
    pub stride: usize,
    pub border: usize,
}

impl Window {
    pub const fn centred(side: usize, stride: usize) -> Self {
        Self {
            side,
            stride,
            border: side / 2,
        }
    }

    /// Its places along a side of the picture, into which it must fit.
    pub fn places(self, picture: Size) -> usize {
        (picture.side + 2 * self.border - self.side) / self.stride + 1
    }

    /// What it covers in each place.
    pub fn patches(self, picture: Size, values: &[f32]) -> Vec<f32> {
        let Size { side, channels } = picture;
        let places = self.places(picture);
        let mut patches = vec![0.0; (places * self.side).pow(2) * channels];
        for (at, row) in patches.chunks_mut(self.side * channels).enumerate() {
            let place = at / self.side;
            let y = (place / places * self.stride + at % self.side).wrapping_sub(self.border);
            let left = place % places * self.stride;
            let x = left.saturating_sub(self.border);
            let len = (side.min(left + self.side - self.border) - x) * channels;
            if y < side {
                row[(x + self.border - left) * channels..][..len]
                    .copy_from_slice(&values[(y * side + x) * channels..][..len]);
            }
        }
        patches
    }
}

pub(super) struct Convolution<'a> {
    linear: Linear<'a>,
    window: Window,
    input: Size,
    pub output: Size,
}

impl<'a> Convolution<'a> {
    pub fn load(file: &Gguf<'a>, name: &str, input: Size, window: Window) -> Result<Self, Error> {
        let fits = window.stride > 0 && window.side <= input.side + 2 * window.border;
        let weights = file.tensor(&format!("{name}.weight")).filter(|_| fits);
        let channels = weights.ok_or_else(|| invalid(name))?.rows();
        Ok(Self {
            linear: Linear::load(file, name, channels, window.side.pow(2) * input.channels)?,
            window,
            input,
            output: Size {
                side: window.places(input),
                channels,
            },
        })
    }

    /// Room for its patches and outputs, and for those of its neighbours.
    pub fn working_memory(&self) -> u64 {
        let floats = self.window.side.pow(2) * self.input.channels + self.output.channels;
        16 * floats as u64 * self.output.side.pow(2) as u64
    }

    pub fn apply(&self, values: &[f32], activation: Activation) -> Vec<f32> {
        match self.window {
            Window {
                side: 1, stride: 1, ..
            } => self.linear.activate(values, activation),
            window => self
                .linear
                .activate(&window.patches(self.input, values), activation),
        }
    }
}
