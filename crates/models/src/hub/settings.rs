//! Everything in a hub folder but the weights.

use pocketmesh_nn::Error;
use serde_json::Value;

/// The largest size that `nn` reads.
const SIZE_MAX: u64 = 1 << 20;

/// The contents of the files. A missing file is `Null` or `None`.
#[derive(Default)]
pub struct Settings {
    pub config: Value,
    pub tokenizer: Value,
    pub tokenizer_config: Value,
    pub template: Option<String>,
    pub sentences: Value,
    pub modules: Value,
    pub pooling: Value,
    pub licence: Option<String>,
}

/// A positive integer. It is required unless it has a default.
pub fn size(object: &Value, key: &str, default: Option<usize>) -> Result<usize, Error> {
    let size = match object[key].as_u64() {
        Some(size @ 1..=SIZE_MAX) => Some(size as usize),
        _ => default.filter(|_| object[key].is_null()),
    };
    size.ok_or_else(|| unsupported(object, key))
}

/// Fails if `object` sets one of the keys of `supported` to another value.
pub fn require(object: &Value, supported: Value) -> Result<(), Error> {
    for (key, value) in supported.as_object().into_iter().flatten() {
        if !object[key].is_null() && object[key] != *value {
            return Err(unsupported(object, key));
        }
    }
    Ok(())
}

/// The items of a list, or none for any other value.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The error that quotes a setting.
pub fn unsupported(object: &Value, key: &str) -> Error {
    Error::new(format!(
        "the model has an unsupported setting: `{key}` is {}",
        object[key]
    ))
}
