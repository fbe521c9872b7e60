//! Models that say what a picture shows. specs/protocol/inference.md §9.

mod convolution;
mod resnet;
mod vit;

use crate::Error;
use crate::gguf::{Gguf, invalid};
use crate::layers::Linear;
use convolution::Size;
use resnet::ResNet;
use vit::Vit;

/// With more, a layer could have more vectors than a kernel takes.
pub const SIDE_MAX: usize = 1024;

/// How a picture becomes the square that a model sees.
#[derive(Clone, Copy, Debug)]
pub struct Framing {
    pub side: usize,
    /// The share of the shorter side that is kept, in the middle. `None` squeezes the whole picture.
    pub crop: Option<f32>,
    /// Otherwise it is scaled bilinearly.
    pub is_bicubic: bool,
}

/// A model with its labels.
pub struct Vision<'a> {
    pub framing: Framing,
    pub labels: Vec<&'a str>,
    /// The factor and the offset for each colour.
    colours: [Vec<f32>; 2],
    network: Box<dyn Network + Send + Sync + 'a>,
    classifier: Linear<'a>,
}

trait Network {
    fn features(&self, pixels: &[f32]) -> Vec<f32>;
    /// The number of features.
    fn width(&self) -> usize;
    fn working_memory(&self) -> u64;
}

impl<'a> Vision<'a> {
    /// Checks every size and shape, so that no picture can make the model fail.
    pub fn load(file: &Gguf<'a>) -> Result<Self, Error> {
        let name = file.text("general.architecture")?;
        if !matches!(name, "resnet" | "vit") {
            return Err(Error::new(format!(
                "the architecture `{name}` cannot classify pictures"
            )));
        }
        let key = |key| format!("{name}.{key}");
        let side = file.size(&key("image_size"))?;
        if !(1..=SIDE_MAX).contains(&side) {
            return Err(invalid(&key("image_size")));
        }
        let crop = file.float(&key("crop")).ok();
        if crop.is_some_and(|share| share <= 0.0 || share > 1.0) {
            return Err(invalid(&key("crop")));
        }
        let picture = Size { side, channels: 3 };
        let network: Box<dyn Network + Send + Sync> = match name {
            "vit" => Box::new(Vit::load(file, picture)?),
            _ => Box::new(ResNet::load(file, picture)?),
        };
        let labels = file.texts(&key("classifier.output_labels"))?;
        Ok(Self {
            framing: Framing {
                side,
                crop,
                is_bicubic: file.flag(&key("bicubic"), false),
            },
            colours: [
                file.vector("colours.weight", 3)?,
                file.vector("colours.bias", 3)?,
            ],
            classifier: Linear::load(file, "cls.output", labels.len(), network.width())?,
            labels,
            network,
        })
    }

    /// The bytes that it needs besides the file and the picture, generously.
    pub fn working_memory(&self) -> u64 {
        self.network.working_memory()
    }

    /// The logit of each label, for the square's red, green and blue, row after row.
    pub fn logits(&self, square: &[u8]) -> Vec<f32> {
        let [factors, offsets] = &self.colours;
        let pixels = square
            .iter()
            .enumerate()
            .map(|(at, &value)| f32::from(value) * factors[at % 3] + offsets[at % 3]);
        self.classifier
            .apply(&self.network.features(&Vec::from_iter(pixels)))
    }
}
