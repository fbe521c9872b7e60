//! Requests and answers in the form that OpenAI's clients expect: specs/protocol/api.md §9.
//!
//! Their fields have OpenAI's names, and their times are seconds since 1970. Our own additions are
//! in a field `pocketmesh`.

pub(crate) mod batch;
mod chat;
pub(crate) mod embedding;
pub(crate) mod form;
mod line;
mod thinking;

pub use chat::{
    ChatChunk, ChatRequest, Delta, DeltaChoice, FinishReason, Message, Role, StreamOptions,
};
pub(crate) use chat::{ChatCompletion, Choice, Logprobs, TokenLogprob, text_or_parts};
pub use thinking::{ThinkingSwitch, Thoughts};

use pocketmesh_api::{Answer, Code, Failure, Promise, WorkerRow};
use pocketmesh_models_api::sharing::Basis;
use pocketmesh_types::{BlobId, Credits, JobId, Price};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Where a request runs, and what it may cost. By default this device takes part, and asks strangers
/// only if it would need more than a minute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JobOptions {
    /// Whether other peers do all the work.
    #[serde(deserialize_with = "or_default")]
    pub mesh: bool,
    /// Whether only the owner's devices may see the request. If it is left out, the setting
    /// `jobs.fleet_only` decides.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool", extend("default" = false))]
    pub fleet_only: Option<bool>,
    /// In nano-credits per gigafuel.
    pub max_price: Option<Price>,
    /// The most that the request may cost, in atto-credits.
    pub budget: Option<Credits>,
    /// Whether the owner agrees to a ceiling above `jobs.ask_above`.
    #[serde(deserialize_with = "or_default")]
    pub agreed: bool,
}

impl JobOptions {
    /// What holds without any option or setting.
    pub(crate) fn plain() -> Self {
        Self {
            fleet_only: Some(false),
            ..Self::default()
        }
    }
}

/// Where an answer, or a part of one, comes from.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Provenance {
    pub job: JobId,
    /// Whether the text so far may still turn out to be wrong.
    pub provisional: bool,
    /// Absent while the answer is provisional, and for a shared model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<Checked>,
    /// The whole right text, if the streamed text was wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correction: Option<String>,
    /// What the final answer of a shared model rests on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<Basis>,
    /// The request's new place in the queue of a shared model. With 0, its turn has come.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<u32>,
}

impl Provenance {
    pub(crate) fn provisional(job: JobId) -> Self {
        Self {
            job,
            provisional: true,
            checked: None,
            correction: None,
            shared: None,
            queue: None,
        }
    }
}

/// How a final answer was checked, and what was paid for it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Checked {
    /// One sentence for people.
    pub summary: String,
    pub promise: Promise,
    /// The other peers that held a lease. Each of them may have read the request.
    pub workers: Vec<WorkerRow>,
    pub cost: Credits,
    /// The hash of the file of receipts, which is a blob. `None` if nobody was paid.
    pub receipts: Option<BlobId>,
}

/// Numbers of tokens. The program counts them, so they are checked with its output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Usage {
    pub prompt_tokens: u64,
    pub completion_tokens: u64,
    pub total_tokens: u64,
    /// Absent unless the model has thought.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completion_tokens_details: Option<CompletionDetails>,
}

/// The part of `completion_tokens` that was spent on reasoning.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CompletionDetails {
    pub reasoning_tokens: u64,
}

impl Usage {
    pub(crate) fn new(prompt_tokens: u64, completion_tokens: u64) -> Self {
        Self {
            prompt_tokens,
            completion_tokens,
            total_tokens: prompt_tokens + completion_tokens,
            completion_tokens_details: None,
        }
    }
}

/// One text, or a list of texts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a text or a list of texts; token ids are not supported: give LangChain's \
                 OpenAIEmbeddings `check_embedding_ctx_length=False`"
)]
pub enum Texts {
    One(String),
    Many(Vec<String>),
}

impl Texts {
    pub(crate) fn as_slice(&self) -> &[String] {
        match self {
            Self::One(text) => std::slice::from_ref(text),
            Self::Many(texts) => texts,
        }
    }
}

/// The parameters of a request that have no field. Each must be `null` or have OpenAI's default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unsupported(BTreeMap<String, Value>);

impl Unsupported {
    /// Removes the parameters that are not `vital`, and returns their names.
    pub(crate) fn drop_except(&mut self, vital: &[&str]) -> Vec<String> {
        let is_dropped = |name: &String, it: &mut Value| !it.is_null() && !vital.contains(&&**name);
        let dropped = self.0.extract_if(.., is_dropped);
        dropped.map(|(name, _)| name).collect()
    }

    /// Refuses a parameter that would change the answer. Many tools send defaults, so those pass.
    pub(crate) fn check(&self) -> Answer<()> {
        match self
            .0
            .iter()
            .find(|(name, value)| !changes_nothing(name, value))
        {
            None => Ok(()),
            Some((name, _)) => {
                let name = name.escape_debug().to_string();
                Err(invalid(format!(
                    "the parameter `{name:.64}` is not supported: leave it out"
                )))
            }
        }
    }
}

fn changes_nothing(name: &str, value: &Value) -> bool {
    match name {
        _ if value.is_null() => true,
        "user" | "safety_identifier" | "metadata" | "name" | "store" | "service_tier" => true,
        // These only save time, or allow what never happens.
        "prediction" | "parallel_tool_calls" | "keep_alive" | "stream_options" => true,
        "max_tool_calls" => value != 0,
        "repeat_penalty" | "repetition_penalty" => value == 1.0,
        _ if name.starts_with("prompt_cache_") => true,
        // OpenAI's client, LiteLLM and Codex add these for themselves.
        "parsed" | "provider_specific_fields" | "client_metadata" => true,
        "n" | "best_of" => value == 1,
        "top_logprobs" => value == 0,
        "frequency_penalty" | "presence_penalty" => value == 0.0,
        "logprobs" | "echo" | "background" => value == false,
        "logit_bias" | "reasoning" => *value == json!({}),
        "tools" | "tool_calls" | "functions" | "annotations" | "include" => *value == json!([]),
        "tool_choice" | "function_call" => value == "none" || value == "auto",
        "response_format" => *value == json!({ "type": "text" }),
        "modalities" => *value == json!(["text"]),
        "reasoning_effort" => value == "none",
        "verbosity" => value == "medium",
        "truncation" => value == "disabled",
        "suffix" => value == "",
        _ => false,
    }
}

/// Reads `null` as if the field were absent.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

pub(crate) fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(Code::Invalid, message)
}
