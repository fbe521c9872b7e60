//! Translates a chat or a completion of OpenAI's API for Ollama's own routes, and the answer back.
//! Only those routes read all options of sampling. specs/protocol/sharing.md §6.

use super::ServerError;
use super::dialect::take;
use super::filter::{Object, invalid, raw};
use pocketmesh_models_api::sharing::ServerRoute;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json, value::RawValue};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

#[derive(Deserialize)]
struct Format {
    #[serde(rename = "type", default)]
    kind: String,
    schema: Option<Box<RawValue>>,
    json_schema: Option<Box<Self>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Message {
    role: String,
    content: Value,
    name: Option<String>,
    reasoning: Option<String>,
    reasoning_content: Option<String>,
    tool_calls: Vec<Call<String>>,
    tool_call_id: Option<String>,
}

/// OpenAI has the arguments as a text, and Ollama as an object.
#[derive(Serialize, Deserialize)]
struct Call<A> {
    #[serde(default)]
    id: String,
    function: Function<A>,
}

#[derive(Serialize, Deserialize)]
struct Function<A> {
    name: String,
    arguments: A,
}

#[derive(Default, Serialize)]
struct NativeMessage {
    role: String,
    content: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    images: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    thinking: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tool_calls: Vec<Call<Box<RawValue>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_call_id: Option<String>,
}

/// Turns the events of one answer into OpenAI's chunks.
pub struct Translation {
    /// The client's.
    route: ServerRoute,
    id: String,
    created: u64,
    calls: usize,
}

/// Rewrites a filtered request, whose `options` are taken out already.
pub fn request(fields: &mut Object, mut options: Object) -> Result<(), ServerError> {
    // The second has vLLM's name.
    for (name, native) in [
        ("max_tokens", "num_predict"),
        ("repetition_penalty", "repeat_penalty"),
    ] {
        if let Some(value) = fields.remove(name).or(options.remove(name)) {
            options.insert(native.into(), value);
        }
    }
    if let Some(stop) = options
        .get_mut("stop")
        .filter(|stop| stop.get().starts_with('"'))
    {
        *stop = raw(&[&*stop]);
    }
    fields.insert("options".into(), raw(&options));
    fields.insert("truncate".into(), raw(&false));
    fields.remove("stream_options");
    if let Some(format) = take::<Format>(fields, "response_format")? {
        let schema = format.json_schema.and_then(|named| named.schema);
        let any = (format.kind == "json_object").then(|| raw("json"));
        if let Some(format) = schema.or(format.schema).or(any) {
            fields.insert("format".into(), format);
        }
    }
    match take::<String>(fields, "reasoning_effort")?.as_deref() {
        Some("none") => fields.insert("think".into(), raw(&false)),
        Some(level) => fields.insert("think".into(), raw(level)),
        None => None,
    };
    if let Some(given) = take(fields, "messages")? {
        fields.insert("messages".into(), raw(&messages(given)?));
    }
    Ok(())
}

fn messages(given: Vec<Message>) -> Result<Vec<NativeMessage>, ServerError> {
    let mut called = BTreeMap::new();
    let mut all = Vec::new();
    for message in given {
        all.extend(parts(&message));
        let last = all.last_mut().expect("a message has a part");
        last.thinking = message.reasoning.or(message.reasoning_content);
        if let Some(id) = &message.tool_call_id {
            last.tool_name = message.name.or(called.get(id).cloned());
        }
        last.tool_call_id = message.tool_call_id;
        for Call { id, function } in message.tool_calls {
            let Function { name, arguments } = function;
            let arguments = RawValue::from_string(arguments)
                .map_err(|_| invalid("messages[].tool_calls", "has arguments that are no JSON"))?;
            called.insert(id.clone(), name.clone());
            let function = Function { name, arguments };
            last.tool_calls.push(Call { id, function });
        }
    }
    Ok(all)
}

/// A message for each part of the content, as on Ollama's route for OpenAI. There is at least one.
fn parts(message: &Message) -> Vec<NativeMessage> {
    let parts = message.content.as_array().filter(|parts| !parts.is_empty());
    let parts = parts.map_or(std::slice::from_ref(&message.content), Vec::as_slice);
    let native = |part: &Value| {
        let address = part["image_url"]["url"].as_str();
        let picture = address.and_then(|address| Some(address.split_once(',')?.1.into()));
        NativeMessage {
            role: message.role.clone(),
            content: part.as_str().or(part["text"].as_str()).unwrap_or("").into(),
            images: Vec::from_iter(picture),
            ..NativeMessage::default()
        }
    };
    parts.iter().map(native).collect()
}

impl Translation {
    pub fn new(route: ServerRoute) -> Self {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            route,
            id: format!("{:016x}", RandomState::new().hash_one(())),
            created: now.as_secs(),
            calls: 0,
        }
    }

    pub fn chunk(&mut self, event: &Value) -> Value {
        let mut choice = json!({"index": 0, "finish_reason": null});
        let object = if self.route == ServerRoute::Chat {
            choice["delta"] = self.delta(&event["message"]);
            "chat.completion.chunk"
        } else {
            choice["text"] = event["response"].as_str().unwrap_or("").into();
            "text_completion"
        };
        if event["logprobs"].is_array() {
            choice["logprobs"] = json!({"content": event["logprobs"]});
        }
        let id = format!("chatcmpl-{}", self.id);
        let mut chunk = json!({"id": id, "object": object, "created": self.created});
        if event["done"] == true {
            choice["finish_reason"] = match event["done_reason"].as_str().unwrap_or("stop") {
                "stop" if self.calls > 0 => "tool_calls".into(),
                reason => reason.into(),
            };
            let [read, written] =
                ["prompt_eval_count", "eval_count"].map(|name| event[name].as_u64().unwrap_or(0));
            chunk["usage"] = json!({
                "prompt_tokens": read,
                "completion_tokens": written,
                "total_tokens": read.saturating_add(written),
            });
        }
        chunk["choices"] = json!([choice]);
        chunk
    }

    fn delta(&mut self, message: &Value) -> Value {
        let text = message["content"].as_str().unwrap_or("");
        let mut delta = json!({"role": "assistant", "content": text});
        if let Some(thoughts) = message["thinking"].as_str() {
            delta["reasoning"] = thoughts.into();
        }
        if let Some(calls) = message["tool_calls"].as_array() {
            delta["tool_calls"] = calls.iter().map(|call| self.call(call)).collect();
        }
        delta
    }

    fn call(&mut self, call: &Value) -> Value {
        let index = self.calls;
        self.calls += 1;
        // Older versions give a call no id.
        let own_id = format!("call_{}_{index}", self.id);
        let function = &call["function"];
        json!({
            "index": index,
            "id": call["id"].as_str().unwrap_or(&own_id),
            "type": "function",
            "function": {"name": function["name"], "arguments": function["arguments"].to_string()},
        })
    }
}
