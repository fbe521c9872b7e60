//! Reads the files of a hub folder.

use super::{Settings, assemble, known};
use crate::safetensors::Safetensors;
use pocketmesh_nn::{Error, Format};
use pocketmesh_text::Limit;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::File;
use std::path::Path;

pub const CONFIG: &str = "config.json";
pub const TOKENIZER: &str = "tokenizer.json";
pub const WEIGHTS: &str = "model.safetensors";
pub const PROCESSOR: &str = "preprocessor_config.json";
const CARD: &str = "README.md";
pub const TOKENIZER_CONFIG: &str = "tokenizer_config.json";
const TEMPLATE: &str = "chat_template.jinja";
pub const SENTENCES: &str = "sentence_bert_config.json";
pub const MODULES: &str = "modules.json";
pub const POOLING: &str = "1_Pooling/config.json";
pub const USAGE: &str = "config_sentence_transformers.json";
const GENERATION: &str = "generation_config.json";
/// Names the files of weights, if there are several.
pub const INDEX: &str = "model.safetensors.index.json";

/// The files that affect the result if a folder has them.
pub const OPTIONAL_FILES: &[&str] = &[
    CARD,
    TOKENIZER_CONFIG,
    TEMPLATE,
    SENTENCES,
    MODULES,
    POOLING,
    USAGE,
    GENERATION,
    INDEX,
];
/// Guess: the largest tokenizers have half as much.
const TEXT: Limit = Limit {
    bytes: 64 << 20,
    of: "a text file of a model",
    remedy: "download it again, or choose another model",
};

/// Checks `config.json` alone. Returns the bytes that the converted model has at least.
pub fn check_config(folder: &Path) -> Result<u64, Error> {
    known::check_config(&config(folder)?)
}

/// The file that says how texts or pictures become the input of the model in `config.json`.
pub fn input_file(folder: &Path) -> &'static str {
    if config(folder).is_ok_and(|config| reads_pictures(&config)) {
        PROCESSOR
    } else {
        TOKENIZER
    }
}

pub fn reads_pictures(config: &Value) -> bool {
    matches!(config["model_type"].as_str(), Some("resnet" | "vit"))
}

/// With the defaults in which transformers departs from Llama's. Of a Gemma that also sees
/// pictures, it is the part for texts.
fn config(folder: &Path) -> Result<Value, Error> {
    let whole = json(folder, CONFIG)?;
    let mut config = match whole["model_type"].as_str() {
        Some("gemma3" | "gemma3_text") => json!({
            "model_type": "gemma3_text", "vocab_size": 262_208, "num_attention_heads": 8,
            "num_key_value_heads": 4, "head_dim": 256, "query_pre_attn_scalar": 256,
            "max_position_embeddings": 131_072, "rope_theta": 1e6,
            "tie_word_embeddings": whole["tie_word_embeddings"] != false,
            "eos_token_id": whole["eos_token_id"],
            "quantization_config": whole["quantization_config"],
        }),
        Some("qwen3") => json!({"head_dim": 128}),
        _ => return Ok(whole),
    };
    for (key, value) in whole
        .get("text_config")
        .unwrap_or(&whole)
        .as_object()
        .into_iter()
        .flatten()
    {
        config[key] = value.clone();
    }
    Ok(config)
}

/// Checks all files but the weights, which need not be there yet.
pub fn check(folder: &Path) -> Result<(), Error> {
    let at_weights = Error::new("");
    match assemble(&settings(folder)?, Format::Q8_0, &mut |_, _| {
        Err(at_weights.clone())
    }) {
        Err(error) if error != at_weights => Err(error),
        _ => Ok(()),
    }
}

/// The names of the files with the weights. None leads out of the folder.
pub fn weight_files(folder: &Path) -> Result<BTreeSet<String>, Error> {
    let index = json(folder, INDEX)?;
    let Some(places) = index["weight_map"]
        .as_object()
        .filter(|_| !folder.join(WEIGHTS).exists())
    else {
        return Ok([WEIGHTS.into()].into());
    };
    let is_plain = |name: &&str| {
        name.ends_with(".safetensors")
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    };
    let names = places
        .values()
        .map(|name| name.as_str().filter(is_plain).map(String::from));
    Option::from_iter(names).ok_or_else(|| unreadable(INDEX, "it names a file that is no shard"))
}

/// A model with its tokenizer and licence, and with its matrices in Q8_0.
pub fn convert(folder: &Path) -> Result<Vec<u8>, Error> {
    let settings = settings(folder)?;
    let mut files = Vec::new();
    for name in weight_files(folder)? {
        let file = File::open(folder.join(&name)).and_then(Safetensors::new);
        files.push((file.map_err(|error| unreadable(&name, error))?, name));
    }
    assemble(&settings, Format::Q8_0, &mut |tensor, shape| {
        let found = files
            .iter_mut()
            .find(|(file, _)| file.entry(tensor).is_some());
        let (file, name) =
            found.ok_or_else(|| Error::new(format!("the tensor `{tensor}` is missing")))?;
        file.take(tensor, shape)
            .map_err(|error| unreadable(name, error))
    })
}

fn settings(folder: &Path) -> Result<Settings, Error> {
    check_config(folder)?;
    let input = |name| {
        if name == input_file(folder) {
            json(folder, name)
        } else {
            Ok(Value::Null)
        }
    };
    let settings = Settings {
        config: config(folder)?,
        tokenizer: input(TOKENIZER)?,
        processor: input(PROCESSOR)?,
        tokenizer_config: json(folder, TOKENIZER_CONFIG)?,
        template: text(folder, TEMPLATE)?,
        sentences: json(folder, SENTENCES)?,
        pooling: json(folder, POOLING)?,
        usage: json(folder, USAGE)?,
        generation: json(folder, GENERATION)?,
        licence: text(folder, CARD)?.as_deref().and_then(licence),
    };
    known::check(&settings, &json(folder, MODULES)?)?;
    Ok(settings)
}

/// `None` if an optional file is missing.
fn text(folder: &Path, name: &str) -> Result<Option<String>, Error> {
    match pocketmesh_text::read_file(&folder.join(name), TEXT) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.is_not_found() && OPTIONAL_FILES.contains(&name) => Ok(None),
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
