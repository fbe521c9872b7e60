//! Turns OpenAI's answer into that which Ollama's clients expect.

use super::time;
use crate::server::{now, passed::Body};
use futures::{StreamExt, TryStreamExt, future};
use pocketmesh_models_api::sharing::ServerRoute;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Instant};

/// The answer to one request.
pub struct Translation {
    route: ServerRoute,
    model: String,
    began: Instant,
    /// Ollama sends each call in one piece. These are the names and arguments so far, by index.
    calls: BTreeMap<u64, (String, String)>,
}

impl Translation {
    pub fn new(route: ServerRoute, model: &str) -> Self {
        Self {
            route,
            model: model.into(),
            began: Instant::now(),
            calls: BTreeMap::new(),
        }
    }

    /// The answer to a request without a prompt.
    pub fn loaded(&self) -> Value {
        let mut line = self.line("", "");
        line["done"] = true.into();
        line["done_reason"] = "load".into();
        line
    }

    pub fn of(mut self, body: Body) -> Body {
        match body {
            Body::Whole(answer) => {
                let line = self.next(&answer, "message");
                Body::Whole(line.unwrap_or_else(|| self.line("", "")))
            }
            Body::Events(chunks) => {
                let line = move |chunk: Value| future::ok(self.next(&chunk, "delta"));
                Body::Events(chunks.try_filter_map(line).boxed())
            }
        }
    }

    /// `part` is the field in which a chat's choice has its texts. `None` if there is no news.
    fn next(&mut self, chunk: &Value, part: &str) -> Option<Value> {
        let choice = &chunk["choices"][0];
        let part = &choice[part];
        let text = part["content"].as_str().or(choice["text"].as_str());
        let text = text.unwrap_or_default();
        let thoughts = part["reasoning"].as_str().unwrap_or_default();
        for (position, piece) in (0..).zip(part["tool_calls"].as_array().into_iter().flatten()) {
            let index = piece["index"].as_u64().unwrap_or(position);
            let (name, arguments) = self.calls.entry(index).or_default();
            name.extend(piece["function"]["name"].as_str());
            arguments.extend(piece["function"]["arguments"].as_str());
        }
        let mut line = self.line(text, thoughts);
        let Some(reason) = choice["finish_reason"].as_str() else {
            return (!text.is_empty() || !thoughts.is_empty()).then_some(line);
        };
        if self.route == ServerRoute::OllamaChat && !self.calls.is_empty() {
            // A call that was cut is none.
            let calls = self.calls.values().filter_map(|(name, arguments)| {
                let arguments: Value = serde_json::from_str(arguments).ok()?;
                Some(json!({"function": {"name": name, "arguments": arguments}}))
            });
            line["message"]["tool_calls"] = calls.collect();
        }
        let nanos = self.began.elapsed().as_nanos() as u64;
        line["done"] = true.into();
        line["done_reason"] = if reason == "length" { reason } else { "stop" }.into();
        line["prompt_eval_count"] = chunk["usage"]["prompt_tokens"].clone();
        line["eval_count"] = chunk["usage"]["completion_tokens"].clone();
        line["total_duration"] = nanos.into();
        line["eval_duration"] = nanos.into();
        Some(line)
    }

    fn line(&self, text: &str, thoughts: &str) -> Value {
        let created = time(now().as_secs());
        let mut line = json!({"model": self.model, "created_at": created, "done": false});
        let texts = if self.route == ServerRoute::OllamaChat {
            line["message"] = json!({"role": "assistant", "content": text});
            &mut line["message"]
        } else {
            line["response"] = text.into();
            &mut line
        };
        if !thoughts.is_empty() {
            texts["thinking"] = thoughts.into();
        }
        line
    }
}
