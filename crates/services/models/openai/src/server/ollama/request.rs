//! Turns a request of Ollama's clients into OpenAI's, for a model that no Ollama runs.

use crate::types::invalid;
use pocketmesh_api::{Answer, Failure};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json, value::RawValue};
use std::collections::VecDeque;

/// The options that have the same name in both APIs.
const OPTIONS: [&str; 9] = [
    "temperature",
    "top_p",
    "top_k",
    "min_p",
    "seed",
    "stop",
    "frequency_penalty",
    "presence_penalty",
    "repeat_penalty",
];

/// Those of a [`Request`].
#[rustfmt::skip]
pub const FIELDS: [&str; 16] = [
    "model", "messages", "prompt", "system", "suffix", "template", "context", "images", "raw",
    "format", "tools", "options", "think", "logprobs", "stream", "pocketmesh",
];

/// A request to `/api/chat` or `/api/generate`.
#[derive(Deserialize)]
pub struct Request {
    #[serde(default)]
    pub model: String,
    messages: Option<Vec<Message>>,
    prompt: Option<String>,
    system: Option<String>,
    suffix: Option<String>,
    template: Option<String>,
    context: Option<Vec<u32>>,
    images: Option<Vec<String>>,
    raw: Option<bool>,
    /// These two stay text, because a model writes properties in their order.
    format: Option<Box<RawValue>>,
    tools: Option<Box<RawValue>>,
    options: Option<Map<String, Value>>,
    think: Option<Value>,
    logprobs: Option<bool>,
    stream: Option<bool>,
    pocketmesh: Option<Value>,
}

#[derive(Default, Deserialize)]
struct Message {
    role: String,
    content: Option<String>,
    thinking: Option<String>,
    images: Option<Vec<String>>,
    tool_calls: Option<Vec<Value>>,
}

/// OpenAI's request.
pub struct Translated {
    pub is_chat: bool,
    pub body: String,
    pub dropped: Vec<String>,
}

#[derive(Serialize)]
struct Body {
    #[serde(flatten)]
    fields: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tools: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_format: Option<Box<RawValue>>,
}

impl Request {
    /// Such a request only loads the model.
    pub fn is_empty(&self) -> bool {
        self.messages.as_ref().is_none_or(Vec::is_empty)
            && self.prompt.as_ref().is_none_or(String::is_empty)
    }

    pub fn translate(self) -> Answer<Translated> {
        for (name, is_given) in [
            ("template", self.template.is_some_and(|it| !it.is_empty())),
            ("context", self.context.is_some_and(|it| !it.is_empty())),
            ("logprobs", self.logprobs == Some(true)),
        ] {
            if is_given {
                return Err(invalid(format!(
                    "`{name}` needs a model of Ollama: leave it out"
                )));
            }
        }
        let suffix = self.suffix.filter(|it| !it.is_empty());
        let is_chat = self.messages.is_some() || self.raw != Some(true) && suffix.is_none();
        let mut fields = json!({
            "model": self.model,
            "stream": self.stream.unwrap_or(true),
            "pocketmesh": self.pocketmesh,
        });
        match self.think {
            Some(Value::String(level)) => fields["reasoning_effort"] = level.into(),
            think => fields["think"] = think.into(),
        }
        if is_chat {
            let alone = || single_turn(self.system, self.prompt, self.images);
            fields["messages"] = messages(self.messages.unwrap_or_else(alone)).into();
        } else {
            fields["prompt"] = self.prompt.into();
            fields["suffix"] = suffix.into();
        }
        let mut dropped = Vec::new();
        for (name, value) in self.options.unwrap_or_default() {
            match name.as_str() {
                _ if value.is_null() => {}
                // A negative number stands for no limit.
                "num_predict" => fields["max_tokens"] = value.as_u64().into(),
                name if OPTIONS.contains(&name) => fields[name] = value,
                name => dropped.push(format!("options.{name}")),
            }
        }
        let body = Body {
            fields: Map::deserialize(fields).map_err(Failure::internal)?,
            tools: self.tools.filter(|_| is_chat),
            response_format: self.format.as_deref().and_then(response_format),
        };
        Ok(Translated {
            is_chat,
            body: serde_json::to_string(&body).map_err(Failure::internal)?,
            dropped,
        })
    }
}

fn single_turn(
    system: Option<String>,
    prompt: Option<String>,
    images: Option<Vec<String>>,
) -> Vec<Message> {
    let message = |role: &str, content, images| Message {
        role: role.into(),
        content,
        images,
        ..Message::default()
    };
    let system = system.filter(|it| !it.is_empty());
    let mut messages = Vec::from_iter(system.map(|it| message("system", Some(it), None)));
    messages.push(message("user", prompt, images));
    messages
}

/// Ollama's calls need no ids: their results follow in their order.
fn messages(messages: Vec<Message>) -> Vec<Value> {
    let mut unanswered = VecDeque::new();
    let mut count = 0;
    let mut translate = |message: Message| {
        let content = content(message.content.unwrap_or_default(), message.images);
        let mut turn = json!({"role": message.role, "content": content});
        if let Some(thoughts) = message.thinking.filter(|it| !it.is_empty()) {
            turn["reasoning_content"] = thoughts.into();
        }
        if message.role == "tool" {
            turn["tool_call_id"] = unanswered.pop_front().into();
        }
        let mut calls = Vec::new();
        for call in message.tool_calls.unwrap_or_default() {
            count += 1;
            // Mistral's templates want nine letters or digits.
            let id = format!("call{count:05}");
            let function = &call["function"];
            let function =
                json!({"name": function["name"], "arguments": function["arguments"].to_string()});
            calls.push(json!({"id": id, "type": "function", "function": function}));
            unanswered.push_back(id);
        }
        if !calls.is_empty() {
            turn["tool_calls"] = calls.into();
        }
        turn
    };
    messages.into_iter().map(&mut translate).collect()
}

fn content(text: String, images: Option<Vec<String>>) -> Value {
    let Some(images) = images.filter(|it| !it.is_empty()) else {
        return text.into();
    };
    let pictures = images.into_iter().map(|data| {
        // The first bytes of each format, in base64.
        let formats = [("iVBOR", "png"), ("UklGR", "webp"), ("R0lGOD", "gif")];
        let format = formats.iter().find(|(start, _)| data.starts_with(start));
        let url = format!(
            "data:image/{};base64,{data}",
            format.map_or("jpeg", |it| it.1)
        );
        json!({"type": "image_url", "image_url": {"url": url}})
    });
    pictures
        .chain([json!({"type": "text", "text": text})])
        .collect()
}

fn response_format(format: &RawValue) -> Option<Box<RawValue>> {
    let text = match format.get() {
        r#""""# => return None,
        r#""json""# => r#"{"type":"json_object"}"#.into(),
        schema => format!(
            r#"{{"type":"json_schema","json_schema":{{"name":"answer","schema":{schema}}}}}"#
        ),
    };
    RawValue::from_string(text).ok()
}
