//! Reads the files of a hub folder.

use super::{Settings, assemble};
use crate::safetensors::Safetensors;
use pocketmesh_nn::{Error, Format};
use pocketmesh_text::Limit;
use serde_json::Value;
use std::fmt::Display;
use std::fs::File;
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
const TEXT: Limit = Limit {
    bytes: 64 << 20,
    of: "a text file of a model",
    remedy: "download it again, or choose another model",
};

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
    match pocketmesh_text::read_file(&folder.join(name), TEXT) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.is_not_found() && !FILES.contains(&name) => Ok(None),
        Err(error) => Err(unreadable(name, error.problem)),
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
