//! Everything in a hub folder but the weights.

use pocketmesh_nn::{Error, bert::Pooling};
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
    pub pooling: Value,
    /// `config_sentence_transformers.json`.
    pub usage: Value,
    pub generation: Value,
    /// `preprocessor_config.json`.
    pub processor: Value,
    pub licence: Option<String>,
}

impl Settings {
    pub fn is_encoder(&self) -> bool {
        matches!(
            self.config["model_type"].as_str(),
            Some("bert" | "mpnet" | "roberta" | "xlm-roberta")
        )
    }

    /// Whether transformers takes `tokenizer.json` as it is. Other classes build parts anew.
    pub fn has_generic_tokenizer(&self) -> bool {
        let class = self.tokenizer_config["tokenizer_class"]
            .as_str()
            .unwrap_or_default();
        class.starts_with("PreTrained") || class == "TokenizersBackend"
    }

    pub fn pooling(&self) -> Pooling {
        let modes = &self.pooling;
        if modes["pooling_mode_cls_token"] == true || modes["pooling_mode"] == "cls" {
            Pooling::First
        } else {
            Pooling::Mean
        }
    }

    /// Whether the model is a cross-encoder. sentence-transformers drops the head of one that it pools.
    pub fn ranks(&self) -> bool {
        let class = self.config["architectures"][0].as_str().unwrap_or_default();
        class.ends_with("ForSequenceClassification") && self.pooling.is_null()
    }

    /// What sentence-transformers puts before each text.
    pub fn prompt(&self) -> &str {
        let name = self.usage["default_prompt_name"].as_str();
        name.and_then(|name| self.usage["prompts"][name].as_str())
            .unwrap_or_default()
    }

    /// The template for chats without tools.
    pub fn template(&self) -> Result<Option<&str>, Error> {
        let inline = &self.tokenizer_config["chat_template"];
        let named = items(inline).iter().find(|it| it["name"] == "default");
        match self
            .template
            .as_deref()
            .or(named.map_or(inline, |it| &it["template"]).as_str())
        {
            None if !inline.is_null() => {
                Err(Error::new("no `chat_template` has the name `default`"))
            }
            template => Ok(template),
        }
    }
}

/// A positive integer. It is required unless it has a default.
pub fn size(object: &Value, key: &str, default: Option<usize>) -> Result<usize, Error> {
    let size = match object[key].as_u64() {
        Some(size @ 1..=SIZE_MAX) => Some(size as usize),
        _ => default.filter(|_| object[key].is_null()),
    };
    size.ok_or_else(|| unsupported(object, key))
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
