//! For each architecture, which setting and tensor of the hub becomes which of GGUF.

mod decoders;
mod encoders;
mod pictures;

use super::settings::{Settings, size};
use crate::writer::{Encode, Writer};
use pocketmesh_nn::{Error, Format};
use serde_json::Value;

/// Gives the values of the tensor with this name and shape.
type Weights<'a> = &'a mut dyn FnMut(&str, &[usize]) -> Result<Vec<f32>, Error>;

/// A GGUF file whose matrices have this format.
pub fn assemble(settings: &Settings, format: Format, weights: Weights) -> Result<Vec<u8>, Error> {
    let architecture = match settings.config["model_type"].as_str().unwrap_or_default() {
        _ if settings.is_encoder() => "bert",
        "gemma3_text" => "gemma3",
        same => same,
    };
    let mut out = Writer::default();
    out.set("general.architecture", architecture);
    if let Some(licence) = &settings.licence {
        out.set("general.license", licence.as_str());
    }
    let mut model = Conversion {
        architecture,
        config: &settings.config,
        format,
        weights,
        block: 0,
        out,
    };
    match architecture {
        "bert" => model.bert(settings)?,
        "gpt2" => model.gpt2(settings)?,
        "llama" | "qwen2" | "qwen3" | "gemma3" => model.llama(settings)?,
        "resnet" => model.resnet(settings)?,
        "vit" => model.vit(settings)?,
        _ => return Err(unknown(architecture)),
    }
    Ok(model.out.finish())
}

/// The error for any other architecture.
pub fn unknown(architecture: &str) -> Error {
    Error::new(format!(
        "the architecture `{architecture}` is not supported: use llama, qwen2, qwen3, gemma3, \
         gpt2, bert, mpnet, roberta, xlm-roberta, resnet or vit, as transformers saves them"
    ))
}

/// Its methods take GGUF's name first, and then the hub's.
struct Conversion<'a> {
    architecture: &'a str,
    config: &'a Value,
    format: Format,
    weights: Weights<'a>,
    /// The number for which `#` stands in the name of a tensor.
    block: usize,
    out: Writer,
}

impl Conversion<'_> {
    fn size(&mut self, to: &str, from: &str, default: Option<usize>) -> Result<usize, Error> {
        let size = size(self.config, from, default)?;
        self.set(to, size as u32);
        Ok(size)
    }

    fn float(&mut self, to: &str, value: &Value, default: f64) -> f32 {
        let value = value.as_f64().unwrap_or(default) as f32;
        self.set(to, value);
        value
    }

    fn set(&mut self, to: &str, value: impl Encode) {
        self.out.set(&format!("{}.{to}", self.architecture), value);
    }

    fn vocabulary(&mut self, to: &str, from: &str, width: usize) -> Result<(), Error> {
        self.copy(to, from, &[size(self.config, "vocab_size", None)?, width])
    }

    fn copy(&mut self, to: &str, from: &str, shape: &[usize]) -> Result<(), Error> {
        let values = self.read(from, shape)?;
        self.write(to, shape, &values);
        Ok(())
    }

    fn with_bias(&mut self, to: &str, from: &str, shape: &[usize]) -> Result<(), Error> {
        self.copy(to, from, shape)?;
        self.bias(to, from, shape[0])
    }

    fn bias(&mut self, to: &str, from: &str, len: usize) -> Result<(), Error> {
        let from = self.name(from, "bias");
        let values = (self.weights)(&from, &[len])?;
        self.out
            .tensor(&self.name(to, "bias"), &[len], Format::F32, &values);
        Ok(())
    }

    fn read(&mut self, from: &str, shape: &[usize]) -> Result<Vec<f32>, Error> {
        let from = self.name(from, "weight");
        (self.weights)(&from, shape)
    }

    fn write(&mut self, to: &str, shape: &[usize], values: &[f32]) {
        // These are small and part of no product, so quantising them would gain nothing.
        let is_exact = shape.len() == 1 || matches!(to, "position_embd" | "token_types");
        let format = if is_exact { Format::F32 } else { self.format };
        self.out
            .tensor(&self.name(to, "weight"), shape, format, values);
    }

    fn name(&self, layer: &str, part: &str) -> String {
        format!("{}.{part}", layer.replace('#', &self.block.to_string()))
    }
}
