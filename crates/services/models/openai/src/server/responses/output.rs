//! Gives the answer of a chat, or its chunks, the form of a response.

use crate::server::reply::Chunk;
use crate::types::form::{Function, ToolCall};
use crate::types::{ChatChunk, ChatCompletion, FinishReason, Provenance, Usage};
use axum::response::sse::Event;
use pocketmesh_api::{Answer, Failure};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// A response, in OpenAI's form.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct ModelResponse {
    id: String,
    object: &'static str,
    created_at: u64,
    model: String,
    /// `in_progress`, `completed`, or `incomplete` at the limit of tokens.
    status: &'static str,
    error: (),
    incomplete_details: Value,
    /// Perhaps a `reasoning`, and then one `message` or one `function_call`. The server of a
    /// shared model may give both, and several calls.
    output: Vec<Value>,
    parallel_tool_calls: bool,
    tool_choice: Value,
    tools: Vec<Value>,
    usage: Value,
    pocketmesh: Option<Provenance>,
}

impl ModelResponse {
    pub fn new(functions: &[Function], tool_choice: Value) -> Answer<Self> {
        let mut tools = Vec::new();
        for function in functions {
            let mut tool = serde_json::to_value(function)
                .map_err(|error| Failure::malformed("tool", error))?;
            tool["type"] = "function".into();
            tools.push(tool);
        }
        Ok(Self {
            object: "response",
            status: "in_progress",
            tool_choice,
            tools,
            ..Self::default()
        })
    }

    pub fn with(mut self, answer: ChatCompletion) -> Self {
        let [choice] = answer.choices;
        self.begin(&answer.id, answer.created, answer.model);
        self.pocketmesh = answer.pocketmesh;
        self.end(choice.finish_reason, answer.usage);
        let thoughts = choice.message.thoughts.text();
        if !thoughts.is_empty() {
            self.output.push(self.reasoning(Some(thoughts)));
        }
        let calls = choice.message.tool_calls.unwrap_or_default();
        if calls.is_empty() || !choice.message.content.is_empty() {
            self.output
                .push(self.message(Some(&choice.message.content)));
        }
        for call in calls {
            self.output.push(self.call(&call, &call.function.arguments));
        }
        self
    }

    fn begin(&mut self, chat: &str, created: u64, model: String) {
        self.id = chat.replace("chatcmpl-", "resp_");
        self.created_at = created;
        self.model = model;
    }

    fn end(&mut self, reason: FinishReason, usage: Usage) {
        self.status = "completed";
        if reason == FinishReason::Length {
            self.status = "incomplete";
            self.incomplete_details = json!({"reason": "max_output_tokens"});
        }
        self.usage = json!({
            "input_tokens": usage.prompt_tokens,
            "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
            "output_tokens": usage.completion_tokens,
            "output_tokens_details": usage.completion_tokens_details.unwrap_or_default(),
            "total_tokens": usage.total_tokens,
        });
    }

    fn item_id(&self) -> String {
        format!("{}-{}", self.id.replace("resp_", "msg_"), self.output.len())
    }

    fn reasoning_id(&self) -> String {
        self.id.replace("resp_", "rs_")
    }

    /// Clients show the summary of thoughts, so that has all of them.
    fn reasoning(&self, text: Option<&str>) -> Value {
        let parts = Vec::from_iter(text.map(summary));
        json!({"type": "reasoning", "id": self.reasoning_id(), "summary": parts})
    }

    fn message(&self, text: Option<&str>) -> Value {
        json!({
            "type": "message", "id": self.item_id(), "status": self.status, "role": "assistant",
            "content": Vec::from_iter(text.map(part)),
        })
    }

    fn call(&self, call: &ToolCall, arguments: &str) -> Value {
        json!({
            "type": "function_call", "id": self.item_id(), "status": self.status,
            "call_id": call.id, "name": call.function.name, "arguments": arguments,
        })
    }
}

fn summary(text: &str) -> Value {
    json!({"type": "summary_text", "text": text})
}

fn part(text: &str) -> Value {
    json!({"type": "output_text", "text": text, "annotations": []})
}

/// One event of a streamed response. Its further fields are OpenAI's, and depend on its type.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ResponseEvent {
    r#type: String,
    sequence_number: u64,
    #[serde(flatten)]
    fields: Map<String, Value>,
}

impl Chunk for ResponseEvent {
    const ENDS_WITH_DONE: bool = false;

    fn event(&self) -> Event {
        Event::default().event(&self.r#type)
    }
}

/// Follows the chunks of one answer.
#[derive(Default)]
pub(super) struct Events {
    response: ModelResponse,
    /// `None` until the answer is known to be a message.
    text: Option<String>,
    /// `Some` while the model thinks.
    thoughts: Option<String>,
    count: u64,
    due: Vec<ResponseEvent>,
}

impl Events {
    pub fn new(response: ModelResponse) -> Self {
        Self {
            response,
            ..Self::default()
        }
    }

    pub fn of(&mut self, mut chunk: ChatChunk) -> Vec<ResponseEvent> {
        let is_corrected = chunk.pocketmesh.correction.is_some();
        self.response.pocketmesh = Some(chunk.pocketmesh);
        if self.count == 0 {
            self.response.begin(&chunk.id, chunk.created, chunk.model);
            self.tell("created");
        }
        if self.count == 1 || is_corrected {
            self.tell("in_progress");
        }
        if let Some(choice) = chunk.choices.pop() {
            let ending = choice.finish_reason.zip(chunk.usage);
            if !choice.delta.thoughts.text().is_empty() {
                self.think(choice.delta.thoughts.text());
            }
            if ending.is_some() || !choice.delta.content.is_empty() {
                self.end_thoughts();
            }
            let calls = choice.delta.tool_calls.unwrap_or_default();
            if !choice.delta.content.is_empty() || ending.is_some() && calls.is_empty() {
                self.text(&choice.delta.content);
            }
            if let Some((reason, usage)) = ending {
                self.response.end(reason, usage);
                self.end_text();
                calls.iter().for_each(|call| self.call(call));
                self.tell(self.response.status);
            }
        }
        std::mem::take(&mut self.due)
    }

    fn think(&mut self, delta: &str) {
        if self.thoughts.is_none() {
            let item = self.response.reasoning(None);
            self.on_thoughts("output_item.added", json!({"item": item}));
            self.on_thoughts("reasoning_summary_part.added", json!({"part": summary("")}));
        }
        self.thoughts.get_or_insert_default().push_str(delta);
        self.on_thoughts("reasoning_summary_text.delta", json!({"delta": delta}));
    }

    fn end_thoughts(&mut self) {
        if let Some(text) = self.thoughts.take() {
            let item = self.response.reasoning(Some(&text));
            self.on_thoughts("reasoning_summary_text.done", json!({"text": text}));
            self.on_thoughts(
                "reasoning_summary_part.done",
                json!({"part": summary(&text)}),
            );
            self.on_thoughts("output_item.done", json!({"item": item}));
            self.response.output.push(item);
        }
    }

    fn text(&mut self, delta: &str) {
        if self.text.is_none() {
            self.on_item(
                "output_item.added",
                json!({"item": self.response.message(None)}),
            );
            self.on_item("content_part.added", json!({"part": part("")}));
        }
        self.text.get_or_insert_default().push_str(delta);
        self.on_item("output_text.delta", json!({"delta": delta, "logprobs": []}));
    }

    fn end_text(&mut self) {
        if let Some(text) = self.text.take() {
            self.on_item("output_text.done", json!({"text": text, "logprobs": []}));
            self.on_item("content_part.done", json!({"part": part(&text)}));
            self.finish(self.response.message(Some(&text)));
        }
    }

    fn call(&mut self, call: &ToolCall) {
        let arguments = &call.function.arguments;
        let mut item = self.response.call(call, "");
        item["status"] = "in_progress".into();
        self.on_item("output_item.added", json!({"item": item}));
        self.on_item("function_call_arguments.delta", json!({"delta": arguments}));
        self.on_item("function_call_arguments.done", json!(call.function));
        self.finish(self.response.call(call, arguments));
    }

    fn finish(&mut self, item: Value) {
        self.on_item("output_item.done", json!({"item": item}));
        self.response.output.push(item);
    }

    fn tell(&mut self, kind: &str) {
        self.push(kind, json!({"response": self.response}));
    }

    fn on_thoughts(&mut self, kind: &str, mut fields: Value) {
        fields["item_id"] = self.response.reasoning_id().into();
        fields["output_index"] = self.response.output.len().into();
        fields["summary_index"] = 0.into();
        self.push(kind, fields);
    }

    fn on_item(&mut self, kind: &str, mut fields: Value) {
        fields["item_id"] = self.response.item_id().into();
        fields["output_index"] = self.response.output.len().into();
        fields["content_index"] = 0.into();
        self.push(kind, fields);
    }

    fn push(&mut self, kind: &str, mut fields: Value) {
        self.due.push(ResponseEvent {
            r#type: format!("response.{kind}"),
            sequence_number: self.count,
            fields: fields
                .as_object_mut()
                .map(std::mem::take)
                .unwrap_or_default(),
        });
        self.count += 1;
    }
}
