//! A request for the vectors of texts, and its answer.

use super::{JobOptions, Provenance, Texts, Unsupported, Usage, invalid, or_default};
use base64::{Engine, prelude::BASE64_STANDARD};
use pocketmesh_api::Answer;
use pocketmesh_models_api::sharing::Target;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// As at OpenAI, so that tools split their requests to fit.
pub(crate) const TEXTS_MAX: usize = 2048;
/// The parameters with which llama.cpp or vLLM would give other vectors.
const VITAL: [&str; 9] = [
    "lora",
    "embd_normalize",
    "normalize",
    "use_activation",
    "truncate_prompt_tokens",
    "add_special_tokens",
    "messages",
    "embed_dtype",
    "endianness",
];

/// A request for one vector for each of up to 2,048 texts.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct EmbeddingRequest {
    pub model: String,
    input: Texts,
    pub encoding_format: Option<Encoding>,
    /// The length of the embeddings. Only a shared server can shorten them.
    pub dimensions: Option<u32>,
    #[serde(default, deserialize_with = "or_default")]
    #[schemars(extend("default" = JobOptions::plain()))]
    pub pocketmesh: JobOptions,
    #[serde(flatten)]
    unsupported: Unsupported,
}

impl EmbeddingRequest {
    /// Removes the parameters that a server would ignore, and returns their names.
    pub fn drop_unknown(&mut self) -> Vec<String> {
        self.unsupported.drop_except(&VITAL)
    }

    /// Checks the request, and returns the lines that `embed.wasm --json` reads for it.
    pub fn lines(&self) -> Answer<Vec<String>> {
        self.unsupported.check()?;
        let texts = self.input.as_slice();
        if !(1..=TEXTS_MAX).contains(&texts.len()) {
            return Err(invalid(format!(
                "`input` must have between 1 and {TEXTS_MAX} texts"
            )));
        }
        Ok(texts
            .iter()
            .map(|text| format!("{}\n", json!(text)))
            .collect())
    }
}

/// Fails unless a model's vectors have the wanted length.
pub(crate) fn check_dimensions(
    model: &Target,
    wanted: impl IntoIterator<Item = u32>,
) -> Answer<()> {
    let own = match model {
        Target::Own(model) => model.description.dimensions,
        Target::Shared(model) => model.dimensions,
    };
    if wanted.into_iter().all(|wanted| wanted == own) {
        Ok(())
    } else if own == 0 {
        Err(invalid(
            "`dimensions` is fixed for this model: leave it out",
        ))
    } else {
        Err(invalid(format!(
            "`dimensions` is always {own} for this model: leave it out"
        )))
    }
}

/// The form of vectors in an answer. The default is `float`.
#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Encoding {
    #[default]
    Float,
    Base64,
}

impl Encoding {
    pub fn encode(self, values: Vec<f32>) -> Vector {
        match self {
            Self::Float => Vector::Float(values),
            Self::Base64 => {
                let bytes: Vec<u8> = values.into_iter().flat_map(f32::to_le_bytes).collect();
                Vector::Base64(BASE64_STANDARD.encode(bytes))
            }
        }
    }
}

/// A vector of length 1.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Vector {
    Float(Vec<f32>),
    /// Floats of 32 bits, little-endian.
    Base64(String),
}

/// The vectors in the order of their texts. They are final.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Embeddings {
    pub object: &'static str,
    pub model: String,
    pub data: Vec<Embedding>,
    pub usage: Usage,
    /// Absent in the output of a batch, which has one for all answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pocketmesh: Option<Provenance>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Embedding {
    pub object: &'static str,
    pub index: usize,
    pub embedding: Vector,
    /// Always false: a text that does not fit the model's context is refused.
    pub truncated: bool,
}
