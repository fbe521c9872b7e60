//! A chat's request, and its answer in one piece or in chunks.

use super::form::{ResponseFormat, Tool, ToolCall, ToolChoice};
use super::{
    JobOptions, Provenance, Texts, ThinkingSwitch, Thoughts, Unsupported, Usage, or_default,
};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

/// A request for the next message of a conversation.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ChatRequest {
    pub model: String,
    pub messages: Vec<Message>,
    /// The most tokens of the answer and its thoughts: by default 256, or 2,048 if it may think.
    pub max_tokens: Option<u32>,
    /// An alias of `max_tokens`, which takes precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_completion_tokens: Option<u32>,
    /// From 0 to 2. The default is 0, which always takes the most likely token.
    pub temperature: Option<f64>,
    /// From 0 to 1, which is the default.
    pub top_p: Option<f64>,
    /// Samples only from this many of the most likely tokens. 0 and -1 mean no limit.
    pub top_k: Option<i32>,
    /// From 0 to 1: it draws no token with less than this share of the highest probability.
    pub min_p: Option<f64>,
    #[serde(flatten)]
    pub thinking: ThinkingSwitch,
    /// Equal requests with a seed get equal answers on every device. By default it is random.
    pub seed: Option<i64>,
    /// The answer ends before the first of these texts.
    pub stop: Option<Texts>,
    /// From -2 to 2: taken from a token's score for each time that the answer has it.
    pub frequency_penalty: Option<f64>,
    /// From -2 to 2: subtracted once from the score of each token that the answer already has.
    pub presence_penalty: Option<f64>,
    /// Whether the answer says how likely each of its tokens was.
    pub logprobs: Option<bool>,
    /// With `logprobs`: how many alternative tokens to list for each position, up to 20.
    pub top_logprobs: Option<u32>,
    pub response_format: Option<ResponseFormat>,
    pub tools: Option<Vec<Tool>>,
    pub tool_choice: Option<ToolChoice>,
    /// A text to continue, in the place of `messages`.
    #[serde(skip)]
    pub prompt: Option<String>,
    /// Whether the answer comes as server-sent events.
    pub stream: Option<bool>,
    pub stream_options: Option<StreamOptions>,
    #[serde(default, deserialize_with = "or_default")]
    #[schemars(extend("default" = JobOptions::plain()))]
    pub pocketmesh: JobOptions,
    #[serde(flatten)]
    pub unsupported: Unsupported,
}

/// How a streamed answer ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StreamOptions {
    /// Whether the usage comes in a further chunk, which has no choices.
    #[serde(deserialize_with = "or_default")]
    pub include_usage: bool,
}

/// One turn of a conversation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Message {
    pub role: Role,
    /// A request may also give a list of `{ "type": "text", "text": … }`.
    #[serde(default, deserialize_with = "text_or_parts")]
    #[schemars(!default)]
    pub content: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_calls: Option<Vec<ToolCall>>,
    /// The call that a message of a tool answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_call_id: Option<String>,
    /// The author, if the model's chat template shows that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(flatten)]
    pub thoughts: Thoughts,
    #[serde(flatten)]
    pub(super) unsupported: Unsupported,
}

impl Message {
    pub fn new(role: Role, content: impl Into<String>) -> Self {
        Self {
            role,
            content: content.into(),
            tool_calls: None,
            tool_call_id: None,
            name: None,
            thoughts: Thoughts::default(),
            unsupported: Unsupported::default(),
        }
    }
}

pub(crate) fn text_or_parts<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "the `content` of a message must be text")]
    enum Content {
        Text(String),
        Parts(Vec<Part>),
        Null,
    }
    #[derive(Deserialize)]
    struct Part {
        text: String,
    }
    Ok(match Content::deserialize(deserializer)? {
        Content::Text(text) => text,
        Content::Null => String::new(),
        Content::Parts(parts) => Vec::from_iter(parts.into_iter().map(|it| it.text)).join("\n"),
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
    Tool,
}

/// Why an answer ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FinishReason {
    /// The model has finished, or has written one of the texts in `stop`.
    Stop,
    /// The answer has reached `max_tokens`, or the end of the model's context.
    Length,
    /// The answer is the call of a tool.
    ToolCalls,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logprobs: Option<Logprobs>,
}

/// How likely the tokens of an answer were, before temperature, penalties and schemas.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Logprobs {
    pub content: Vec<TokenLogprob>,
}

/// A chosen token, and the likeliest ones for its place.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TokenLogprob {
    #[serde(flatten)]
    pub chosen: Logprob,
    pub top_logprobs: Vec<Logprob>,
}

/// A token, and the natural logarithm of its probability.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Logprob {
    pub token: String,
    pub logprob: f32,
    pub bytes: Vec<u8>,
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

    /// The same for the thoughts, which come before the text.
    pub fn thoughts(&self) -> &str {
        self.choices
            .first()
            .map_or("", |choice| choice.delta.thoughts.text())
    }
}

/// The progress of a streamed answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeltaChoice {
    pub index: u32,
    pub delta: Delta,
    /// Set once the streamed text is complete, and known to be right.
    pub finish_reason: Option<FinishReason>,
    /// The log probabilities of the whole answer, sent together with `finish_reason`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logprobs: Option<Logprobs>,
}

/// The next piece of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Delta {
    /// Only the first piece has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    pub content: String,
    #[serde(flatten)]
    pub thoughts: Thoughts,
    /// A call comes in one piece, when it is checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tool_calls: Option<Vec<ToolCall>>,
}
