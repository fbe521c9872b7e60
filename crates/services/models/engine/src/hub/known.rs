//! The settings of a hub folder that we know. Any other might change the answers, and is refused.
//!
//! The names are those that transformers 5, tokenizers and sentence-transformers 6 read and save.

mod config;
mod sentences;
mod tokenizer;

pub use config::check_config;

use super::folder::{MODULES, reads_pictures};
use super::settings::{Settings, items};
use pocketmesh_nn::Error;
use serde_json::Value;

/// An object in a file.
struct Section<'a> {
    file: &'a str,
    path: String,
    value: &'a Value,
}

impl<'a> Section<'a> {
    fn of(file: &'a str, value: &'a Value) -> Self {
        Self {
            file,
            path: String::new(),
            value,
        }
    }

    fn at(&self, key: &str) -> Self {
        Self {
            file: self.file,
            path: format!("{}{key}.", self.path),
            value: &self.value[key],
        }
    }

    fn items(&self) -> Vec<Self> {
        let item = |(at, value)| Self {
            file: self.file,
            path: format!("{}{at}.", self.path),
            value,
        };
        items(self.value).iter().enumerate().map(item).collect()
    }

    /// The keys of `fixed` may have only that value, those in `free` any, and all others `null`.
    /// A `*` stands for the start or the end of a key.
    fn allow(&self, free: &[&str], fixed: Value) -> Result<(), Error> {
        for (key, value) in self.value.as_object().into_iter().flatten() {
            let is_free = free.iter().flat_map(|names| names.split(' ')).any(|name| {
                match name.split_once('*') {
                    Some((start, end)) => key.starts_with(start) && key.ends_with(end),
                    None => key == name,
                }
            });
            self.require(
                key,
                value.is_null() || fixed.get(key).map_or(is_free, |only| only == value),
            )?;
        }
        Ok(())
    }

    /// The key may be absent, or have one of these texts.
    fn choose(&self, key: &str, texts: &[&str]) -> Result<(), Error> {
        let value = &self.value[key];
        let value = items(value).first().unwrap_or(value);
        self.require(
            key,
            value.is_null() || texts.iter().any(|text| value == text),
        )
    }

    fn require(&self, key: &str, is_supported: bool) -> Result<(), Error> {
        let Self { file, path, value } = self;
        if is_supported {
            return Ok(());
        }
        let value = value[key].to_string();
        Err(Error::new(format!(
            "{file} has an unsupported setting: `{path}{key}` is {value:.80}"
        )))
    }
}

/// Checks all files but `config.json`.
pub fn check(settings: &Settings, modules: &Value) -> Result<(), Error> {
    if reads_pictures(&settings.config) {
        return config::processor(settings);
    }
    if settings.is_encoder() {
        sentences::check(settings, modules)?;
    } else if !modules.is_null() {
        return Err(Error::new(format!(
            "{MODULES} is for embeddings, which need a bert"
        )));
    }
    tokenizer::check(settings)
}
