//! ResNet (He et al., 2016). Its batch normalisations are folded into the weights.

use super::Network;
use super::convolution::{Convolution, Size, Window};
use crate::gguf::{Gguf, invalid};
use crate::{Error, math};
use pocketmesh_kernels::{Activation, functions::max};

const POOL: Window = Window::centred(3, 2);

pub(super) struct ResNet<'a> {
    stem: Convolution<'a>,
    blocks: Vec<Block<'a>>,
    output: Size,
}

struct Block<'a> {
    first: Convolution<'a>,
    /// Only a bottleneck has one.
    middle: Option<Convolution<'a>>,
    last: Convolution<'a>,
    shortcut: Option<Convolution<'a>>,
}

impl<'a> ResNet<'a> {
    pub fn load(file: &Gguf<'a>, picture: Size) -> Result<Self, Error> {
        let stem = Convolution::load(file, "stem", picture, Window::centred(7, 2))?;
        let mut output = Size {
            side: POOL.places(stem.output),
            ..stem.output
        };
        let mut blocks = Vec::new();
        for (index, stride) in file.integers("resnet.strides")?.into_iter().enumerate() {
            let stride = u8::try_from(stride).map_err(|_| invalid("resnet.strides"))?;
            let block = Block::load(file, index, output, stride.into())?;
            output = block.last.output;
            blocks.push(block);
        }
        Ok(Self {
            stem,
            blocks,
            output,
        })
    }
}

impl Network for ResNet<'_> {
    fn features(&self, pixels: &[f32]) -> Vec<f32> {
        let size = self.stem.output;
        // No value is negative, so the border changes no maximum.
        let patches = POOL.patches(size, &self.stem.apply(pixels, Activation::Relu));
        let patches = patches.chunks(POOL.side.pow(2) * size.channels);
        let pooled = Vec::from_iter(patches.map(|patch| pool(patch, size, max))).concat();
        let values = self
            .blocks
            .iter()
            .fold(pooled, |values, block| block.apply(&values));
        let share = 1.0 / self.output.side.pow(2) as f32;
        pool(&values, self.output, |mean, value| mean + share * value)
    }

    fn width(&self) -> usize {
        self.output.channels
    }

    fn working_memory(&self) -> u64 {
        let layers = self
            .blocks
            .iter()
            .flat_map(|block| block.middle.iter().chain([&block.first, &block.last]));
        layers
            .map(Convolution::working_memory)
            .fold(self.stem.working_memory(), u64::max)
    }
}

/// Makes one pixel of many.
fn pool(pixels: &[f32], size: Size, step: impl Fn(f32, f32) -> f32) -> Vec<f32> {
    let mut pooled = vec![0.0; size.channels];
    for pixel in pixels.chunks(size.channels) {
        math::combine(&mut pooled, pixel, &step);
    }
    pooled
}

impl<'a> Block<'a> {
    fn load(file: &Gguf<'a>, index: usize, input: Size, stride: usize) -> Result<Self, Error> {
        let has = |name| file.has_tensor(&format!("blk.{index}.{name}.weight"));
        let load = |name, input, side, stride| {
            Convolution::load(
                file,
                &format!("blk.{index}.{name}"),
                input,
                Window::centred(side, stride),
            )
        };
        let (side, first_stride) = if has("middle") { (1, 1) } else { (3, stride) };
        let first = load("first", input, side, first_stride)?;
        let middle = has("middle")
            .then(|| load("middle", first.output, 3, stride))
            .transpose()?;
        let last = load("last", middle.as_ref().unwrap_or(&first).output, side, 1)?;
        let shortcut = has("shortcut")
            .then(|| load("shortcut", input, 1, stride))
            .transpose()?;
        if shortcut.as_ref().map_or(input, |shortcut| shortcut.output) != last.output {
            return Err(invalid(&format!("blk.{index}.shortcut")));
        }
        Ok(Self {
            first,
            middle,
            last,
            shortcut,
        })
    }

    fn apply(&self, inputs: &[f32]) -> Vec<f32> {
        let mut values = self.first.apply(inputs, Activation::Relu);
        if let Some(middle) = &self.middle {
            values = middle.apply(&values, Activation::Relu);
        }
        values = self.last.apply(&values, Activation::None);
        let shortcut = self
            .shortcut
            .as_ref()
            .map(|it| it.apply(inputs, Activation::None));
        math::combine(
            &mut values,
            shortcut.as_deref().unwrap_or(inputs),
            |a, b| max(a + b, 0.0),
        );
        values
    }
}
