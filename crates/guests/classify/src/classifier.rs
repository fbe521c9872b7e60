//! A model with one input, a square picture, and a score for each class as its first output.

use crate::Result;
use crate::operators::with_operators;
use crate::picture::{self, Pixels};
use rten::{Dimension, Model, ModelOptions, Value, op_registry};
use serde_json::json;

/// The side of the picture if the model accepts any.
const USUAL_SIDE: usize = 224;

/// A model, and the layout of its input.
pub struct Classifier {
    model: Model,
    side: usize,
    /// Whether the input has a plane for each colour, rather than three colours for each pixel.
    is_planar: bool,
}

impl Classifier {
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

    /// The `top` most probable classes of a picture, best first.
    pub fn classes(&self, file: &[u8], pixels: Pixels, top: usize) -> Result<serde_json::Value> {
        let output = self.model.run_one(self.input(file, pixels)?.into(), None)?;
        let scores = output
            .into_tensor()
            .ok_or("the model's output is not floats")?
            .into_data();
        let mut ranking: Vec<_> = probabilities(scores).into_iter().enumerate().collect();
        ranking.sort_by(|a, b| b.1.total_cmp(&a.1));
        let labels = self.model.metadata().get("labels").unwrap_or_default();
        let classes = ranking.into_iter().take(top).map(|(index, score)| {
            let mut class =
                json!({"index": index, "score": (f64::from(score) * 1e6).round() / 1e6});
            if let Some(label) = labels.lines().nth(index) {
                class["label"] = label.into();
            }
            class
        });
        Ok(classes.collect())
    }

    fn input(&self, file: &[u8], pixels: Pixels) -> Result<Value> {
        let side = self.side;
        let square = picture::square(file, side.try_into()?)?;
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

/// Applies the softmax, unless the model has done so.
fn probabilities(scores: Vec<f32>) -> Vec<f32> {
    let is_whole = (scores.iter().sum::<f32>() - 1.0).abs() < 1e-3;
    // The softmax of a single score would always be 1.
    if scores.len() == 1 || is_whole && scores.iter().all(|&score| score >= 0.0) {
        return scores;
    }
    let top = scores.iter().copied().fold(f32::MIN, f32::max);
    let weights = scores.iter().map(|score| (score - top).exp());
    let sum: f32 = weights.clone().sum();
    weights.map(|weight| weight / sum).collect()
}
