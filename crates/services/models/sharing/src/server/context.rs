//! Finds a prompt that Ollama would cut.
//!
//! On OpenAI's and Anthropic's routes, nothing makes Ollama refuse a long prompt: it leaves out the
//! oldest messages. But it can show a prompt without running the model. So the holder puts a mark
//! before the texts of the request, and looks whether the mark is still there.

use super::inspect::{Loaded, Software};
use super::{Request, Server, ServerError, http};
use serde_json::{Value, json};

const MARK: &str = "[first]";
/// Ollama counts the same number of tokens for each picture, without opening it.
const ANY_PICTURE: &str = "AA==";
/// The keys under which the routes have texts that a template shows.
const SHOWN: [&str; 9] = [
    "system",
    "instructions",
    "prompt",
    "suffix",
    "content",
    "text",
    "arguments",
    "input",
    "output",
];

/// What a message adds to a prompt.
#[derive(Default, PartialEq, Eq)]
struct Turn {
    text: String,
    pictures: usize,
}

/// Whether this server could cut the request's prompt without a word.
pub fn may_cut(loaded: &Loaded, request: &Request) -> bool {
    loaded.software == Software::Ollama && !request.server_route.is_ollamas()
}

/// In OpenAI's words, which its clients look for.
pub fn exceeded(loaded: &Loaded) -> ServerError {
    let size = match loaded.context {
        0 => String::new(),
        tokens => format!(" of {tokens} tokens"),
    };
    ServerError::Invalid(format!(
        "the prompt exceeds this model's maximum context length{size}: shorten it, or ask the \
         host for a longer context"
    ))
}

pub async fn check(server: &Server, loaded: &Loaded, request: &Request) -> Result<(), ServerError> {
    if !may_cut(loaded, request) {
        return Ok(());
    }
    let asked: Value = serde_json::from_str(&request.body).unwrap_or_default();
    // A token of a text has at least one byte.
    if request.body.len() < loaded.context as usize && pictures_in(&asked) == 0 {
        return Ok(());
    }
    // Ollama would join the messages of one role.
    let roles = ["user", "assistant"].into_iter().cycle();
    let messages = roles.zip(marked_turns(&asked)).map(|(role, turn)| {
        json!({"role": role, "content": turn.text, "images": vec![ANY_PICTURE; turn.pictures]})
    });
    let tools = asked["tools"].as_array().into_iter().flatten();
    let probe = json!({
        "model": server.model,
        "messages": Vec::from_iter(messages),
        "tools": Vec::from_iter(tools.map(as_function)),
        "stream": false,
        "options": {"num_predict": 1},
        "_debug_render_only": true,
    });
    let show = async {
        http::read_json(http::send(server, "/api/chat", Some(probe.to_string())).await?).await
    };
    // If this fails, so will the request, with the better message.
    let shown: Value = show.await.unwrap_or_default();
    match shown["_debug_info"]["rendered_template"].as_str() {
        Some(prompt) if !prompt.contains(MARK) => Err(exceeded(loaded)),
        _ => Ok(()),
    }
}

fn marked_turns(asked: &Value) -> Vec<Turn> {
    let turn = |value| Turn {
        text: text_of(value),
        pictures: pictures_in(value),
    };
    let mark = Value::from(MARK);
    let mut parts = vec![&mark];
    match asked.get("messages").unwrap_or(&asked["input"]).as_array() {
        None => parts.push(asked),
        Some(messages) => {
            parts.extend([&asked["system"], &asked["instructions"]]);
            parts.extend(messages);
        }
    }
    let turns = parts.into_iter().map(turn);
    turns.filter(|it| *it != Turn::default()).collect()
}

fn pictures_in(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(pictures_in).sum(),
        Value::Object(fields) => match value["type"].as_str() {
            Some("image_url" | "input_image" | "image") => 1,
            _ => fields.values().map(pictures_in).sum(),
        },
        _ => 0,
    }
}

fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(text_of).collect(),
        Value::Object(fields) => {
            let is_shown =
                |key: &str| SHOWN.contains(&key) || ["tool_calls", "function"].contains(&key);
            let shown = fields.iter().filter(|(key, _)| is_shown(key));
            let text = |(key, value): (&String, &Value)| match value {
                Value::Object(_) if key == "input" => value.to_string(),
                _ => text_of(value),
            };
            shown.map(text).collect()
        }
        _ => String::new(),
    }
}

/// A tool of any route, as a chat has it.
fn as_function(tool: &Value) -> Value {
    let tool = tool.get("function").unwrap_or(tool);
    let function = json!({
        "name": tool["name"],
        "description": tool["description"],
        "parameters": tool.get("parameters").unwrap_or(&tool["input_schema"]),
    });
    json!({"type": "function", "function": function})
}
