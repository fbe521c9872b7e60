//! Reads a server's answer event by event, and ends it at the owner's limit.

use super::http::{self, ANSWER_WITHIN, BYTES_MAX};
use super::{Loaded, Request, Server, ServerError, context, native::Translation, whole::Ending};
use crate::{message::OUTPUT_BYTES_MAX, progress::Progress};
use axum::body::Body;
use futures::{StreamExt, stream};
use pocketmesh_api::client::LineReader;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::VecDeque;

/// The events of one answer. The last ones may repeat its whole text.
const EVENTS_BYTES_MAX: usize = OUTPUT_BYTES_MAX * 3 / 4;
/// For a cancelled answer, whose prompt no server has counted.
const BYTES_PER_TOKEN: usize = 4;

/// The fields of an event that reach the asker. The others tell of the owner's files and machine.
#[rustfmt::skip]
const PASSED: &[&str] = &[
    // OpenAI's chats and completions.
    "id", "object", "created", "choices", "usage",
    // The events of its responses, and a response.
    "type", "sequence_number", "response", "item", "item_id", "output_index", "content_index",
    "summary_index", "part", "delta", "text", "logprobs", "name", "arguments", "input", "refusal",
    "created_at", "completed_at", "status", "incomplete_details", "output", "instructions", "tools",
    "tool_choice", "parallel_tool_calls", "max_output_tokens", "temperature", "top_p", "reasoning",
    // Anthropic's.
    "message", "index", "content_block", "role", "content", "stop_reason", "stop_sequence",
    // Ollama's.
    "thinking", "tool_calls", "context", "done", "done_reason", "prompt_eval_count", "eval_count",
    "total_duration", "load_duration", "prompt_eval_duration", "eval_duration",
];

/// Where the routes have a new token.
const TOKENS: [&str; 14] = [
    "/choices/0/delta/content",
    "/choices/0/delta/reasoning",
    "/choices/0/delta/reasoning_content",
    "/choices/0/delta/tool_calls",
    "/choices/0/text",
    "/delta",
    "/delta/text",
    "/delta/thinking",
    "/delta/partial_json",
    "/message/content",
    "/message/thinking",
    "/message/tool_calls",
    "/response",
    "/thinking",
];

/// One event, with only the fields that may pass. It is an object.
pub struct Event(pub Value);

#[derive(Clone, Copy, Default, Serialize)]
pub struct Usage {
    prompt_tokens: u64,
    completion_tokens: u64,
}

/// An answer under way. Dropping it stops the server.
pub struct Events<'a> {
    server: &'a Server,
    loaded: &'a Loaded,
    request: &'a Request,
    progress: &'a Progress,
    /// `None` once the holder has cut the answer.
    lines: Option<LineReader>,
    translation: Option<Translation>,
    ending: Ending,
    /// The events that close a cut answer.
    closing: VecDeque<Event>,
    /// The events with a token.
    tokens: u64,
    bytes: usize,
    /// As far as the server has stated it.
    stated: Usage,
    has_called: bool,
    is_complete: bool,
}

impl<'a> Events<'a> {
    pub async fn open(
        server: &'a Server,
        loaded: &'a Loaded,
        request: &'a Request,
        progress: &'a Progress,
    ) -> Result<Self, ServerError> {
        context::check(server, loaded, request).await?;
        let mut this = Self {
            server,
            loaded,
            request,
            progress,
            lines: None,
            translation: (request.server_route != request.route)
                .then(|| Translation::new(request.route)),
            has_called: false,
            ending: Ending::new(request.route),
            closing: VecDeque::new(),
            tokens: 0,
            bytes: 0,
            stated: Usage::default(),
            is_complete: false,
        };
        this.count();
        let path = request.server_route.path();
        let sent = http::send(server, path, Some(request.body.clone())).await;
        let body = sent.inspect_err(|_| progress.set_tokens(0))?;
        // An answer in one piece has no line feed at its end.
        let body = body
            .into_data_stream()
            .chain(stream::iter([Ok("\n".into())]));
        this.lines = Some(LineReader::new(Body::from_stream(body), BYTES_MAX));
        Ok(this)
    }

    /// `None` at the end of a complete answer.
    pub async fn next(&mut self) -> Result<Option<Event>, ServerError> {
        let Some(event) = self.read().await? else {
            return match self.closing.pop_front() {
                None if !self.is_complete => Err(ServerError::Malformed),
                next => Ok(next),
            };
        };
        let is_beyond = event.has_token() && self.tokens >= self.server.max_tokens;
        if is_beyond || self.bytes > EVENTS_BYTES_MAX {
            self.lines = None;
            self.is_complete = true;
            self.closing = self
                .ending
                .cut(self.usage())
                .into_iter()
                .map(Event)
                .collect();
            return Ok(self.closing.pop_front());
        }
        self.tokens += u64::from(event.has_token());
        self.is_complete |= event.is_last();
        self.has_called |= event.has_call();
        if self.request.must_call && self.is_complete && !self.has_called {
            let flaw = "the model has called no tool, and Ollama cannot make it: ask again";
            return Err(ServerError::Invalid(flaw.into()));
        }
        self.stated.update(&event.0);
        self.ending.add(&event);
        self.count();
        // An Ollama that cannot show a prompt has cut it to exactly this length.
        let is_full = self.stated.prompt_tokens == u64::from(self.loaded.context);
        if is_full && self.loaded.context > 0 && context::may_cut(self.loaded, self.request) {
            return Err(context::exceeded(self.loaded));
        }
        Ok(Some(event))
    }

    pub fn usage(&self) -> Usage {
        Usage {
            completion_tokens: match self.stated.completion_tokens {
                0 => self.tokens,
                stated => stated,
            },
            ..self.stated
        }
    }

    /// Keeps the count up to date, since the asker may cancel at any time.
    fn count(&self) {
        let usage = self.usage();
        // Most bytes of a long request are pictures, which have few tokens.
        let guess = (self.request.body.len() / BYTES_PER_TOKEN) as u64;
        let guess = guess.min(self.loaded.context.max(4096).into());
        let prompt = Some(usage.prompt_tokens).filter(|it| *it > 0 && self.is_complete);
        let tokens = prompt
            .unwrap_or(guess)
            .saturating_add(usage.completion_tokens);
        self.progress.set_tokens(tokens);
    }

    /// Takes server-sent events and lines of JSON alike.
    async fn read(&mut self) -> Result<Option<Event>, ServerError> {
        let Some(lines) = &mut self.lines else {
            return Ok(None);
        };
        while let Ok(Some(line)) = http::within(ANSWER_WITHIN, lines.next_line()).await? {
            let data = line.trim_prefix(b"data:").trim_ascii();
            if data == b"[DONE]" {
                break;
            } else if !data.starts_with(b"{") {
                continue;
            }
            self.bytes += line.len();
            let event: Value = serde_json::from_slice(data).map_err(|_| ServerError::Malformed)?;
            if let Some(error) = error_in(&event) {
                let status = u16::deserialize(&error["code"]).unwrap_or(500);
                return Err(http::failure(self.server, status, &json!({"error": error})));
            }
            return Ok(Some(Event::new(match &mut self.translation {
                Some(translation) => translation.chunk(&event),
                None => event,
            })));
        }
        self.lines = None;
        Ok(None)
    }
}

impl Event {
    fn new(mut event: Value) -> Self {
        for place in ["", "/response", "/message"] {
            if let Some(Value::Object(fields)) = event.pointer_mut(place) {
                fields.retain(|name, _| PASSED.contains(&name.as_str()));
            }
        }
        Self(event)
    }

    fn has_token(&self) -> bool {
        let mut places = TOKENS.iter().filter_map(|it| self.0.pointer(it));
        places.any(|value| match value {
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            _ => false,
        })
    }

    /// Whether it has a call of a tool, in OpenAI's or Anthropic's words.
    fn has_call(&self) -> bool {
        let event = &self.0;
        let lists = [&event["content"], &event["response"]["output"]];
        let items = lists.into_iter().filter_map(Value::as_array).flatten();
        let kinds = ["tool_use", "function_call", "custom_tool_call"];
        let mut items = items.chain([&event["item"], &event["content_block"]]);
        event.pointer("/choices/0/delta/tool_calls/0").is_some()
            || items.any(|item| kinds.iter().any(|kind| item["type"] == *kind))
    }

    /// Whether it says why the answer ends.
    fn is_last(&self) -> bool {
        let last_types = [
            "response.completed",
            "response.incomplete",
            "message_stop",
            "message",
        ];
        self.0["choices"][0]["finish_reason"].is_string()
            || self.0["done"] == true
            || self.0["object"] == "response"
            || last_types.iter().any(|it| self.0["type"] == *it)
    }
}

impl Usage {
    fn update(&mut self, event: &Value) {
        let usages = ["/usage", "/response/usage", "/message/usage", ""];
        for usage in usages.iter().filter_map(|it| event.pointer(it)) {
            let find = |names: [&str; 3]| names.iter().find_map(|it| usage[it].as_u64());
            if let Some(tokens) = find(["prompt_tokens", "input_tokens", "prompt_eval_count"]) {
                self.prompt_tokens = tokens;
            }
            if let Some(tokens) = find(["completion_tokens", "output_tokens", "eval_count"]) {
                self.completion_tokens = tokens;
            }
        }
    }

    /// Those of the prompt, and of the answer.
    pub fn tokens(self) -> [u64; 2] {
        [self.prompt_tokens, self.completion_tokens]
    }
}

fn error_in(event: &Value) -> Option<&Value> {
    let places = [&event["error"], &event["response"]["error"]];
    let error = places.into_iter().find(|it| !it.is_null());
    error.or((event["type"] == "error").then_some(event))
}
