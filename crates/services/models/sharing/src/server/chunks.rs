//! Turns a server's events into the lines of `generate.wasm`.

use super::{ServerError, events::Events, whole::Whole};
use crate::progress::Progress;
use pocketmesh_models_api::sharing::ServerRoute;
use serde::Serialize;
use serde_json::{Value, json};

/// A server does not name its tokens, so `token` is always 0.
#[derive(Serialize)]
struct TokenLine<'a> {
    token: u32,
    text: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    thinking: &'a str,
}

/// Writes the line of each token, and returns the last line.
pub async fn read(
    mut events: Events<'_>,
    route: ServerRoute,
    progress: &Progress,
) -> Result<Value, ServerError> {
    let mut whole = Whole::new(route);
    while let Some(event) = events.next().await? {
        let line = TokenLine::of(&event.0["choices"][0], "delta");
        if !(line.text.is_empty() && line.thinking.is_empty()) {
            progress.add_line(&serde_json::to_string(&line).expect("all keys are texts"));
        }
        whole.add(event);
    }
    let whole = whole.finish();
    let choice = &whole["choices"][0];
    let all = TokenLine::of(choice, "message");
    let calls = choice["message"]["tool_calls"]
        .as_array()
        .into_iter()
        .flatten();
    let calls = Vec::from_iter(calls.enumerate().map(call));
    let mut line = json!(events.usage());
    line["text"] = all.text.into();
    line["finish_reason"] = match choice["finish_reason"].as_str() {
        Some("length") => "length",
        Some("stop" | "tool_calls") if !calls.is_empty() => "tool_calls",
        Some("stop" | "eos") => "stop",
        other => {
            let message = format!(
                "it has ended for the reason {:.64}",
                json!(other).to_string()
            );
            return Err(ServerError::Status {
                status: 200,
                message,
            });
        }
    }
    .into();
    if !all.thinking.is_empty() {
        line["thinking"] = all.thinking.into();
    }
    if !calls.is_empty() {
        line["tool_calls"] = calls.into();
    }
    Ok(line)
}

impl<'a> TokenLine<'a> {
    /// `part` is the field in which a chat's choice has its texts.
    fn of(choice: &'a Value, part: &str) -> Self {
        let part = &choice[part];
        let either = |one: &'a Value, other: &'a Value| one.as_str().or(other.as_str());
        Self {
            token: 0,
            text: either(&part["content"], &choice["text"]).unwrap_or_default(),
            thinking: either(&part["reasoning_content"], &part["reasoning"]).unwrap_or_default(),
        }
    }
}

fn call((index, call): (usize, &Value)) -> Value {
    let text = |place| call.pointer(place).and_then(Value::as_str).unwrap_or("");
    let function =
        json!({"name": text("/function/name"), "arguments": text("/function/arguments")});
    json!({"index": index, "id": text("/id"), "type": "function", "function": function})
}
