//! A chat's request, and its answer in one piece or in chunks.

use super::{JobOptions, Provenance, Texts, Unsupported, Usage, invalid};
use pocketmesh_api::{Answer, Failure};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

/// A request for the next message of a conversation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChatRequest {
    pub model: String,
    pub messages: Vec<Message>,
    /// The most tokens of the answer: 256 by default. Also read as `max_completion_tokens`.
    #[serde(alias = "max_completion_tokens")]
    pub max_tokens: Option<u32>,
    /// From 0 to 2. The default is 0, which always takes the most likely token.
    pub temperature: Option<f64>,
    /// From 0 to 1, which is the default.
    pub top_p: Option<f64>,
    /// Equal requests with a seed get equal answers on every device. By default it is random.
    pub seed: Option<i64>,
    /// The answer ends before the first of these texts.
    pub stop: Option<Texts>,
    /// Whether the answer comes as server-sent events.
    pub stream: Option<bool>,
    pub stream_options: Option<StreamOptions>,
    #[serde(default)]
    #[schemars(extend("default" = JobOptions::plain()))]
    pub pocketmesh: JobOptions,
    #[serde(flatten)]
    pub unsupported: Unsupported,
}

impl ChatRequest {
    /// Checks the request, and returns the line that `generate.wasm` reads for it. If the request
    /// needs a seed and has none, each call draws one.
    pub fn line(&self) -> Answer<String> {
        self.unsupported.check()?;
        let mut messages = Vec::new();
        for Message {
            role,
            content,
            unsupported,
        } in &self.messages
        {
            unsupported.check()?;
            messages.push(json!({ "role": role, "content": content }));
        }
        if messages.is_empty() {
            return Err(invalid("`messages` is empty: send at least one"));
        }
        for (name, value, max) in [
            ("temperature", self.temperature, 2.0),
            ("top_p", self.top_p, 1.0),
        ] {
            if value.is_some_and(|value| !(0.0..=max).contains(&value)) {
                return Err(invalid(format!("`{name}` must be between 0 and {max}")));
            }
        }
        let seed = match self.seed {
            None if self.temperature > Some(0.0) => {
                Some(getrandom::u64().map_err(Failure::internal)?)
            }
            seed => seed.map(i64::cast_unsigned),
        };
        let line = json!({
            "messages": messages,
            "max_tokens": self.max_tokens,
            "temperature": self.temperature,
            "top_p": self.top_p,
            "seed": seed,
            "stop": self.stop.as_ref().map(Texts::as_slice),
        });
        Ok(format!("{line}\n"))
    }
}

/// How a streamed answer ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StreamOptions {
    /// Whether the usage comes in a further chunk, which has no choices.
    pub include_usage: bool,
}

/// One turn of a conversation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Message {
    pub role: Role,
    /// A request may also give a list of `{ "type": "text", "text": … }`.
    #[serde(deserialize_with = "text_or_parts")]
    pub content: String,
    #[serde(flatten)]
    unsupported: Unsupported,
}

impl Message {
    pub fn new(role: Role, content: impl Into<String>) -> Self {
        Self {
            role,
            content: content.into(),
            unsupported: Unsupported::default(),
        }
    }
}

fn text_or_parts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "the `content` of a message must be text")]
    enum Content {
        Text(String),
        Parts(Vec<Part>),
    }
    #[derive(Deserialize)]
    struct Part {
        text: String,
    }
    Ok(match Content::deserialize(deserializer)? {
        Content::Text(text) => text,
        Content::Parts(parts) => parts.into_iter().map(|part| part.text).collect(),
    })
}

/// The author of a message. `developer` is read as `system`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    #[serde(alias = "developer")]
    System,
    User,
    Assistant,
}

/// Why an answer ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FinishReason {
    /// The model has finished, or has written one of the texts in `stop`.
    Stop,
    /// The answer has reached `max_tokens`, or the end of the model's context.
    Length,
}

/// A whole answer, which is final.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ChatCompletion {
    pub id: String,
    pub object: &'static str,
    pub created: u64,
    pub model: String,
    pub choices: [Choice; 1],
    pub usage: Usage,
    /// Absent in the output of a batch, which has one for all answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pocketmesh: Option<Provenance>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Choice {
    pub index: u32,
    pub message: Message,
    pub finish_reason: FinishReason,
}

/// One event of a streamed answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChatChunk {
    pub id: String,
    pub object: String,
    pub created: u64,
    pub model: String,
    /// At most one.
    pub choices: Vec<DeltaChoice>,
    /// Only the last chunk has it.
    pub usage: Option<Usage>,
    pub pocketmesh: Provenance,
}

impl ChatChunk {
    /// The text that this chunk adds. While it is provisional, a stranger may have chosen it.
    pub fn text(&self) -> &str {
        self.choices
            .first()
            .map_or("", |choice| &choice.delta.content)
    }
}

/// The progress of a streamed answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeltaChoice {
    pub index: u32,
    pub delta: Delta,
    /// Set once the streamed text is complete, and known to be right.
    pub finish_reason: Option<FinishReason>,
}

/// The next piece of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Delta {
    /// Only the first piece has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    pub content: String,
}
