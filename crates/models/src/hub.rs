//! Converts a folder from a model hub into one GGUF file. specs/inference.md §1.
//!
//! The same folder gives the same bytes on every machine, so anybody can rebuild the model's blob
//! to check an answer. A setting that `nn` would not honour is refused: the model would run, and
//! give wrong answers.

mod architecture;
mod settings;
mod tokenizer;

pub(crate) use architecture::assemble;
pub(crate) use settings::Settings;

use crate::safetensors::Safetensors;
use pocketmesh_nn::{Error, Format};
use serde_json::Value;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const CONFIG: &str = "config.json";
const TOKENIZER: &str = "tokenizer.json";
const WEIGHTS: &str = "model.safetensors";
const CARD: &str = "README.md";
const TOKENIZER_CONFIG: &str = "tokenizer_config.json";
const TEMPLATE: &str = "chat_template.jinja";
const SENTENCES: &str = "sentence_bert_config.json";
const MODULES: &str = "modules.json";
const POOLING: &str = "1_Pooling/config.json";

/// The files that a folder must have.
pub const FILES: &[&str] = &[CONFIG, TOKENIZER, WEIGHTS];
/// The other files that affect the result.
pub const OPTIONAL_FILES: &[&str] = &[
    CARD,
    TOKENIZER_CONFIG,
    TEMPLATE,
    SENTENCES,
    MODULES,
    POOLING,
];
/// Guess: the largest tokenizers have half as much.
const TEXT_BYTES_MAX: u64 = 64 << 20;

/// A BERT, llama or GPT-2 with its tokenizer and licence, and with its matrices in Q8_0.
pub fn convert(folder: &Path) -> Result<Vec<u8>, Error> {
    let settings = Settings {
        config: json(folder, CONFIG)?,
        tokenizer: json(folder, TOKENIZER)?,
        tokenizer_config: json(folder, TOKENIZER_CONFIG)?,
        template: text(folder, TEMPLATE)?,
        sentences: json(folder, SENTENCES)?,
        modules: json(folder, MODULES)?,
        pooling: json(folder, POOLING)?,
        licence: text(folder, CARD)?.as_deref().and_then(licence),
    };
    let weights = File::open(folder.join(WEIGHTS)).and_then(Safetensors::new);
    let mut weights = weights.map_err(|error| unreadable(WEIGHTS, error))?;
    assemble(&settings, Format::Q8_0, &mut |name, shape| {
        weights
            .take(name, shape)
            .map_err(|error| unreadable(WEIGHTS, error))
    })
}

/// `None` if an optional file is missing.
fn text(folder: &Path, name: &str) -> Result<Option<String>, Error> {
    let file = File::open(folder.join(name));
    match file.and_then(|file| io::read_to_string(file.take(TEXT_BYTES_MAX))) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound && !FILES.contains(&name) => Ok(None),
        Err(error) => Err(unreadable(name, error)),
    }
}

fn json(folder: &Path, name: &str) -> Result<Value, Error> {
    let text = text(folder, name)?;
    serde_json::from_str(text.as_deref().unwrap_or("null")).map_err(|error| unreadable(name, error))
}

fn unreadable(name: &str, error: impl Display) -> Error {
    Error::new(format!("cannot read {name}: {error}"))
}

/// The licence in the front matter of a model card.
fn licence(card: &str) -> Option<String> {
    let (front, _) = card.strip_prefix("---")?.split_once("\n---")?;
    let name = front
        .lines()
        .find_map(|line| line.strip_prefix("license:"))?;
    let name = name.trim().trim_matches(['"', '\'']);
    (!name.is_empty()).then(|| name.into())
}
