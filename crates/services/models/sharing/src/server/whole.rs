//! Writes what a server would have written itself: a whole answer, and the end of one that is cut.

use super::events::{Event, Usage};
use pocketmesh_models_api::sharing::ServerRoute;
use serde_json::{Value, json};

/// The fields whose pieces are joined. Of any other, the last value counts.
const JOINED: [&str; 8] = [
    "content",
    "text",
    "response",
    "refusal",
    "reasoning",
    "reasoning_content",
    "thinking",
    "arguments",
];

/// The events so far, as one answer.
pub struct Whole {
    route: ServerRoute,
    answer: Value,
}

/// What the end of a cut answer has to repeat.
pub struct Ending {
    route: ServerRoute,
    /// The newest event that names the answer, or its open block.
    head: Value,
    /// Of a response: its finished items, and the text of the open one.
    items: Vec<Value>,
    text: String,
}

impl Whole {
    pub fn new(route: ServerRoute) -> Self {
        let answer = json!({});
        Self { route, answer }
    }

    pub fn add(&mut self, Event(mut event): Event) {
        match self.route {
            // The last event has it all.
            ServerRoute::Responses if event["response"].is_object() => {
                self.answer = event["response"].take();
            }
            ServerRoute::Responses if event["object"] != "response" => {}
            _ => merge(&mut self.answer, event, ""),
        }
    }

    pub fn finish(mut self) -> Value {
        let choice = self.answer.pointer_mut("/choices/0");
        if let (ServerRoute::Chat, Some(Value::Object(choice))) = (self.route, choice) {
            let mut message = json!({"role": "assistant", "content": ""});
            for name in ["delta", "message"] {
                merge(&mut message, choice.remove(name).unwrap_or_default(), "");
            }
            choice.insert("message".into(), message);
            self.answer["object"] = "chat.completion".into();
        }
        self.answer
    }
}

fn merge(all: &mut Value, piece: Value, name: &str) {
    match (all, piece) {
        (_, Value::Null) => {}
        (Value::Object(all), Value::Object(fields)) => {
            for (name, value) in fields {
                merge(all.entry(&name).or_insert(Value::Null), value, &name);
            }
        }
        (Value::Array(all), Value::Array(items)) => {
            for item in items {
                // There is one choice, whose index some servers leave out.
                let is_choice = name == "choices";
                match all.iter_mut().rfind(|it| is_choice || continues(it, &item)) {
                    Some(begun) => merge(begun, item, name),
                    None => all.push(item),
                }
            }
        }
        (Value::String(all), Value::String(more)) if JOINED.contains(&name) || more.is_empty() => {
            *all += &more;
        }
        (all, piece) => *all = piece,
    }
}

/// Whether a piece belongs to a call. Ollama has given all calls the index 0.
fn continues(begun: &Value, piece: &Value) -> bool {
    let has_other_id = piece["id"]
        .as_str()
        .is_some_and(|id| !id.is_empty() && begun["id"] != id);
    piece["index"].is_number() && begun["index"] == piece["index"] && !has_other_id
}

impl Ending {
    pub fn new(route: ServerRoute) -> Self {
        Self {
            route,
            head: json!({}),
            items: Vec::new(),
            text: String::new(),
        }
    }

    pub fn add(&mut self, Event(event): &Event) {
        match event["type"].as_str().unwrap_or_default() {
            "response.created" if event["response"].is_object() => {
                self.head = event["response"].clone();
            }
            "response.output_text.delta" => self.text.extend(event["delta"].as_str()),
            "response.output_item.done" => {
                self.items.push(event["item"].clone());
                self.text.clear();
            }
            "" | "content_block_start" => self.head = event.clone(),
            _ => {}
        }
    }

    /// The events with which the server would have stopped at its limit of tokens.
    pub fn cut(&self, usage: Usage) -> Vec<Value> {
        let [read, written] = usage.tokens();
        let total = read.saturating_add(written);
        let with = |fields: Value| {
            let mut event = self.head.clone();
            for (name, value) in fields.as_object().into_iter().flatten() {
                event[name] = value.clone();
            }
            event
        };
        match self.route {
            ServerRoute::Chat | ServerRoute::Completions => {
                let mut choice = json!({"index": 0, "finish_reason": "length"});
                match self.route {
                    ServerRoute::Chat => choice["delta"] = json!({}),
                    _ => choice["text"] = "".into(),
                }
                let usage = json!({"prompt_tokens": read, "completion_tokens": written, "total_tokens": total});
                vec![with(json!({"choices": [choice], "usage": usage}))]
            }
            ServerRoute::OllamaChat | ServerRoute::OllamaGenerate => {
                let mut last =
                    json!({"done": true, "done_reason": "length", "eval_count": written});
                last["created_at"] = self.head["created_at"].clone();
                match self.route {
                    ServerRoute::OllamaChat => {
                        last["message"] = json!({"role": "assistant", "content": ""});
                    }
                    _ => last["response"] = "".into(),
                }
                vec![last]
            }
            ServerRoute::Messages => vec![
                json!({"type": "content_block_stop", "index": self.head["index"]}),
                json!({
                    "type": "message_delta",
                    "delta": {"stop_reason": "max_tokens"},
                    "usage": {"output_tokens": written},
                }),
                json!({"type": "message_stop"}),
            ],
            ServerRoute::Responses => {
                let response = with(json!({
                    "status": "incomplete",
                    "incomplete_details": {"reason": "max_output_tokens"},
                    "output": self.output(),
                    "usage": {"input_tokens": read, "output_tokens": written, "total_tokens": total},
                }));
                vec![json!({"type": "response.incomplete", "response": response})]
            }
        }
    }

    fn output(&self) -> Vec<Value> {
        let mut items = self.items.clone();
        if !self.text.is_empty() {
            items.push(json!({
                "type": "message",
                "id": "msg_cut",
                "role": "assistant",
                "status": "incomplete",
                "content": [{"type": "output_text", "text": self.text, "annotations": []}],
            }));
        }
        items
    }
}
