//! Ranks the classes of a picture.

use crate::Result;
use crate::onnx::Onnx;
use crate::picture::{self, Pixels};
use pocketmesh_nn::{ModelFile, vision::Vision};
use serde_json::{Value, json};

/// A model in either format.
pub enum Classifier {
    Gguf(Box<Vision<'static>>),
    Onnx(Box<Onnx>),
}

impl Classifier {
    pub fn load(file: &'static ModelFile) -> Result<Self> {
        Ok(if file.is_gguf() {
            Self::Gguf(Vision::load(&file.parse()?)?.into())
        } else {
            Self::Onnx(Onnx::load(file.whole()?)?.into())
        })
    }

    /// The `top` most probable classes of a picture, best first. Only ONNX needs `pixels`.
    pub fn classes(&self, file: &[u8], pixels: Pixels, top: usize) -> Result<Value> {
        let scores = match self {
            Self::Gguf(model) => softmax(&model.logits(&picture::square(file, |whole| {
                picture::scale_first(whole, model.framing)
            })?)),
            Self::Onnx(model) => probabilities(model.scores(file, pixels)?),
        };
        let mut ranking: Vec<_> = scores.into_iter().enumerate().collect();
        ranking.sort_by(|a, b| b.1.total_cmp(&a.1));
        let classes = ranking.into_iter().take(top).map(|(index, score)| {
            let mut class =
                json!({"index": index, "score": (f64::from(score) * 1e6).round() / 1e6});
            if let Some(label) = self.label(index) {
                class["label"] = label.into();
            }
            class
        });
        Ok(classes.collect())
    }

    fn label(&self, index: usize) -> Option<&str> {
        match self {
            Self::Gguf(model) => model.labels.get(index).copied(),
            Self::Onnx(model) => model.label(index),
        }
    }
}

/// Applies the softmax, unless the model has done so.
fn probabilities(scores: Vec<f32>) -> Vec<f32> {
    let is_whole = (scores.iter().sum::<f32>() - 1.0).abs() < 1e-3;
    // The softmax of a single score would always be 1.
    if scores.len() == 1 || is_whole && scores.iter().all(|&score| score >= 0.0) {
        return scores;
    }
    softmax(&scores)
}

fn softmax(scores: &[f32]) -> Vec<f32> {
    let top = scores.iter().copied().fold(f32::MIN, f32::max);
    let weights = scores.iter().map(|score| (score - top).exp());
    let sum: f32 = weights.clone().sum();
    weights.map(|weight| weight / sum).collect()
}
