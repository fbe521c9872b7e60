//! An ONNX model with one input, a square picture, and a score for each class as its first output.

use crate::Result;
use crate::operators::with_operators;
use crate::picture::{self, Pixels};
use pocketmesh_nn::vision::Framing;
use rten::{Dimension, Model, ModelOptions, Value, op_registry};

/// The side of the picture if the model accepts any.
const USUAL_SIDE: usize = 224;

/// A model, and the layout of its input.
pub struct Onnx {
    model: Model,
    side: usize,
    /// Whether the input has a plane for each colour, rather than three colours for each pixel.
    is_planar: bool,
}

impl Onnx {
    /// Reads an ONNX file.
    pub fn load(file: &'static [u8]) -> Result<Self> {
        let model = ModelOptions::with_ops(with_operators!(op_registry)).load_static_slice(file)?;
        let shape = model.input_shape(0).unwrap_or_default();
        let [_, _, side, last] = &shape[..] else {
            return Err("the model's input is no picture".into());
        };
        Ok(Self {
            model,
            side: match side {
                Dimension::Fixed(side) => *side,
                Dimension::Symbolic(_) => USUAL_SIDE,
            },
            is_planar: *last != Dimension::Fixed(3),
        })
    }

    /// The output for each class.
    pub fn scores(&self, file: &[u8], pixels: Pixels) -> Result<Vec<f32>> {
        let output = self.model.run_one(self.input(file, pixels)?.into(), None)?;
        Ok(output
            .into_tensor()
            .ok_or("the model's output is not floats")?
            .into_data())
    }

    /// The name of a class, if the file has one.
    pub fn label(&self, index: usize) -> Option<&str> {
        self.model.metadata().get("labels")?.lines().nth(index)
    }

    fn input(&self, file: &[u8], pixels: Pixels) -> Result<Value> {
        let side = self.side;
        // Models for ImageNet are evaluated on 224 of 256 pixels.
        let framing = Framing {
            side,
            crop: Some(0.875),
            is_bicubic: false,
        };
        let square = picture::square(file, |whole| picture::crop_first(whole, framing))?;
        let mut values = vec![0.0; square.len()];
        for (at, pixel) in square.pixels().enumerate() {
            for channel in 0..3 {
                let place = if self.is_planar {
                    channel * side * side + at
                } else {
                    3 * at + channel
                };
                values[place] = pixels.value(pixel.0, channel);
            }
        }
        let shape = if self.is_planar {
            [1, 3, side, side]
        } else {
            [1, side, side, 3]
        };
        Ok(Value::from_shape(shape, values)?)
    }
}
