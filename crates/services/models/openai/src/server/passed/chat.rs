//! Adds to a server's chunks what every chat of ours has: the field `pocketmesh`, a text in each
//! delta, the thoughts under both names, and the usage at the end.

use super::News;
use crate::server::now;
use crate::types::Provenance;
use pocketmesh_models_api::sharing::ServerRoute;
use pocketmesh_types::JobId;
use serde_json::{Value, json};

/// The chunks of one chat or completion.
pub struct Chunks {
    /// A chunk without news.
    empty: Value,
    /// Whether the usage comes in a further chunk, which has no choices.
    is_usage_apart: bool,
    /// The chunk with the reason to finish, which waits for the end.
    last: Option<Value>,
    usage: Value,
}

impl Chunks {
    /// `None` for a route that has other events.
    pub fn new(route: ServerRoute, job: JobId, model: &str, is_usage_apart: bool) -> Option<Self> {
        let (object, choice) = match route {
            ServerRoute::Chat => (
                "chat.completion.chunk",
                json!({"index": 0, "delta": {"content": ""}, "finish_reason": null}),
            ),
            ServerRoute::Completions => (
                "text_completion",
                json!({"index": 0, "text": "", "finish_reason": null}),
            ),
            _ => return None,
        };
        let empty = json!({
            "id": format!("chatcmpl-{}-0", job.short()),
            "object": object,
            "created": now().as_secs(),
            "model": model,
            "choices": [choice],
            "usage": null,
            "pocketmesh": Provenance::provisional(job),
        });
        Some(Self {
            empty,
            is_usage_apart,
            last: None,
            usage: Value::Null,
        })
    }

    pub fn empty(&self) -> Value {
        self.empty.clone()
    }

    pub(super) fn of(&mut self, news: News) -> Vec<Value> {
        let mut chunk = self.empty();
        match news {
            News::Place(place) => chunk["pocketmesh"]["queue"] = place.into(),
            News::Event(mut event) => {
                if event["usage"].is_object() {
                    self.usage = event["usage"].take();
                }
                let Some(Value::Object(fields)) = event.pointer_mut("/choices/0").map(Value::take)
                else {
                    return Vec::new();
                };
                // Some servers leave out the index, or the last delta.
                let choice = &mut chunk["choices"][0];
                for (name, value) in fields {
                    if !(value.is_null() && choice.get(&name).is_some()) {
                        choice[name] = value;
                    }
                }
                if let Some(delta) = choice.get_mut("delta") {
                    complete(delta);
                }
                if choice["finish_reason"] == "eos" {
                    choice["finish_reason"] = "stop".into();
                }
                if choice["finish_reason"].is_string() {
                    return Vec::from_iter(self.last.replace(chunk));
                }
            }
            News::End(end) => {
                let mut last = self.last.take().unwrap_or(chunk);
                last["pocketmesh"] = json!(end.provenance);
                let mut with_usage = last.clone();
                with_usage["usage"] = self.usage.take();
                if !self.is_usage_apart {
                    return vec![with_usage];
                }
                with_usage["choices"] = json!([]);
                return vec![last, with_usage];
            }
        }
        vec![chunk]
    }
}

/// Gives a message or a delta a text, and its thoughts under both names.
pub fn complete(message: &mut Value) {
    let Value::Object(fields) = message else {
        return;
    };
    if fields.get("content").is_none_or(Value::is_null) {
        fields.insert("content".into(), "".into());
    }
    let names = ["reasoning", "reasoning_content"];
    let thoughts = names
        .iter()
        .find_map(|it| fields.get(*it).filter(|it| it.is_string()));
    if let Some(thoughts) = thoughts.cloned() {
        fields.extend(names.map(|name| (name.into(), thoughts.clone())));
    }
}
