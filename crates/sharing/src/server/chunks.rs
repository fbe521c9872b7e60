//! Turns a server's stream of events into the lines of `generate.wasm`. All other fields of the
//! events stay here: they tell of the owner's files and machine.

use super::http::{self, ANSWER_WITHIN, BYTES_MAX};
use super::{Server, ServerError, Write};
use crate::message::OUTPUT_BYTES_MAX;
use axum::body::Body;
use pocketmesh_api::client::LineReader;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The events of one answer. Most of their bytes are repeated names.
const STREAM_BYTES_MAX: usize = 4 * OUTPUT_BYTES_MAX;

#[derive(Deserialize)]
struct Chunk {
    #[serde(default)]
    choices: Vec<Choice>,
    usage: Option<Usage>,
    error: Option<Value>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    pub prompt_tokens: u32,
    completion_tokens: u32,
}

#[derive(Deserialize)]
struct Choice {
    #[serde(default)]
    delta: Delta,
    /// `/completions` has this instead.
    text: Option<String>,
    finish_reason: Option<String>,
}

#[derive(Default, Deserialize)]
struct Delta {
    content: Option<String>,
    reasoning_content: Option<String>,
    reasoning: Option<String>,
    tool_calls: Option<Vec<CallDelta>>,
}

#[derive(Deserialize)]
struct CallDelta {
    #[serde(default)]
    index: u32,
    id: Option<String>,
    function: Option<FunctionDelta>,
}

#[derive(Default, Deserialize)]
struct FunctionDelta {
    name: Option<String>,
    arguments: Option<String>,
}

#[derive(Default)]
struct Call {
    id: String,
    name: String,
    arguments: String,
}

/// A server does not name its tokens, so `token` is always 0.
#[derive(Serialize)]
struct TokenLine<'a> {
    token: u32,
    text: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    thinking: &'a str,
}

/// An answer so far.
#[derive(Default)]
pub struct Completion {
    text: String,
    thinking: String,
    calls: BTreeMap<u32, Call>,
    finish_reason: Option<String>,
    usage: Usage,
}

impl Completion {
    /// Writes the line of each token, and returns the last line.
    pub async fn read(server: &Server, body: Body, write: Write<'_>) -> Result<Value, ServerError> {
        let mut lines = LineReader::new(body, BYTES_MAX);
        let mut completion = Self::default();
        let mut room = STREAM_BYTES_MAX;
        while let Ok(Some(line)) = http::within(ANSWER_WITHIN, lines.next_line()).await? {
            let left = room.checked_sub(line.len() + 1);
            room = left.ok_or(ServerError::Malformed)?;
            let chunk: Chunk = match line.strip_prefix(b"data:").map(<[u8]>::trim_ascii) {
                None => continue,
                Some(b"[DONE]") => break,
                Some(data) => serde_json::from_slice(data).map_err(|_| ServerError::Malformed)?,
            };
            if let Some(error) = chunk.error {
                let status = u16::deserialize(&error["code"]).unwrap_or(500);
                return Err(http::failure(server, status, &json!({"error": error})));
            }
            if let Some(choice) = chunk.choices.into_iter().next() {
                completion.add(choice, write);
            }
            if let Some(usage) = chunk.usage {
                completion.usage = usage;
            }
        }
        completion.last_line().ok_or(ServerError::Malformed)
    }

    fn add(&mut self, choice: Choice, write: Write<'_>) {
        let delta = choice.delta;
        let thinking = delta.reasoning_content.or(delta.reasoning);
        let line = TokenLine {
            token: 0,
            text: &delta.content.or(choice.text).unwrap_or_default(),
            thinking: &thinking.unwrap_or_default(),
        };
        if !(line.text.is_empty() && line.thinking.is_empty()) {
            self.text += line.text;
            self.thinking += line.thinking;
            self.usage.completion_tokens = self.usage.completion_tokens.saturating_add(1);
            write(serde_json::to_string(&line).expect("all keys are texts"));
        }
        for piece in delta.tool_calls.unwrap_or_default() {
            let call = self.calls.entry(piece.index).or_default();
            let function = piece.function.unwrap_or_default();
            if call.id.is_empty() {
                call.id.extend(piece.id);
            }
            call.name.extend(function.name);
            call.arguments.extend(function.arguments);
        }
        self.finish_reason = choice.finish_reason.or(self.finish_reason.take());
    }

    /// `None` if the server has not completed the answer.
    fn last_line(self) -> Option<Value> {
        let finish_reason = match self.finish_reason.as_deref()? {
            "length" => "length",
            "stop" | "tool_calls" if !self.calls.is_empty() => "tool_calls",
            "stop" => "stop",
            _ => return None,
        };
        let mut line = json!(self.usage);
        line["text"] = self.text.into();
        line["finish_reason"] = finish_reason.into();
        if !self.thinking.is_empty() {
            line["thinking"] = self.thinking.into();
        }
        if !self.calls.is_empty() {
            let calls = self.calls.into_values().enumerate().map(|(index, call)| {
                let function = json!({"name": call.name, "arguments": call.arguments});
                json!({"index": index, "id": call.id, "type": "function", "function": function})
            });
            line["tool_calls"] = calls.collect();
        }
        Some(line)
    }
}
