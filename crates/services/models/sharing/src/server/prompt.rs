//! Turns a line of `generate` into a request of OpenAI's API. A line with other fields is refused.

use super::Software;
use pocketmesh_models_api::sharing::ServerRoute;
use serde::{Deserialize, Serialize, de::Error};
use serde_json::{Map, Value, json, value::RawValue};
use std::collections::BTreeMap;

/// A line as in specs/protocol/inference.md §7. Its messages may also have OpenAI's fields for tools, so that
/// the server's own template shows them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prompt {
    pub id: Option<Value>,
    prompt: Option<String>,
    messages: Option<Vec<Message>>,
    chat: Option<bool>,
    max_tokens: Option<u64>,
    temperature: Option<f64>,
    top_p: Option<f64>,
    top_k: Option<u32>,
    min_p: Option<f64>,
    think: Option<bool>,
    seed: Option<u64>,
    stop: Option<Vec<String>>,
    frequency_penalty: Option<f64>,
    presence_penalty: Option<f64>,
    schema: Option<Box<RawValue>>,
    calls: Option<Vec<Function>>,
    must_call: Option<bool>,
}

/// Its content is only text. Parts could name a picture's address or file.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Message {
    role: Role,
    content: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(rename(serialize = "reasoning_content"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    thinking: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_calls: Option<Vec<Call>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_call_id: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Role {
    System,
    #[default]
    User,
    Assistant,
    Tool,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename = "function")]
struct Call {
    id: String,
    function: Arguments,
}

#[derive(Serialize, Deserialize)]
struct Arguments {
    name: String,
    arguments: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Function {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parameters: Option<Box<RawValue>>,
}

#[derive(Serialize)]
struct Body<'a> {
    #[serde(flatten)]
    options: Map<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tools: Vec<Tool<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_format: Option<Format<'a>>,
}

#[derive(Serialize)]
#[serde(tag = "type", rename = "function")]
struct Tool<'a> {
    function: &'a Function,
}

#[derive(Serialize)]
#[serde(tag = "type", content = "json_schema", rename_all = "snake_case")]
enum Format<'a> {
    JsonObject,
    JsonSchema { name: &'a str, schema: &'a RawValue },
}

impl Prompt {
    /// `defaults` has the options that the line lacks.
    pub fn parse(line: &str, defaults: Option<&str>) -> serde_json::Result<Self> {
        type Fields<'a> = BTreeMap<String, &'a RawValue>;
        let mut fields: Fields<'_> = serde_json::from_str(defaults.unwrap_or("{}"))?;
        fields.extend(serde_json::from_str::<Fields<'_>>(line)?);
        let mut this: Self = serde_json::from_str(&serde_json::to_string(&fields)?)?;
        if this.prompt.is_some() == this.messages.is_some() {
            return Err(Error::custom("give either `prompt` or `messages`"));
        }
        if let Some(content) = this.prompt.take_if(|_| this.chat != Some(false)) {
            this.messages = Some(vec![Message {
                content,
                ..Message::default()
            }]);
        }
        if this.prompt.is_some() && (this.schema.is_some() || this.calls.is_some()) {
            return Err(Error::custom("only a chat can have a `schema` or `calls`"));
        }
        Ok(this)
    }

    pub fn route(&self) -> ServerRoute {
        match self.messages {
            Some(_) => ServerRoute::Chat,
            None => ServerRoute::Completions,
        }
    }

    /// An option that the asker has left out keeps the server's default, as in a direct request.
    pub fn body(&self, software: Software) -> String {
        let options = json!({
            "prompt": self.prompt,
            // Otherwise Ollama puts a prompt into the model's template for chats.
            "raw": (self.prompt.is_some() && software == Software::Ollama).then_some(true),
            "messages": self.messages,
            "max_tokens": self.max_tokens,
            "temperature": self.temperature,
            "top_p": self.top_p,
            "top_k": self.top_k,
            "min_p": self.min_p,
            "seed": self.seed.map(u64::cast_signed),
            "stop": self.stop,
            "frequency_penalty": self.frequency_penalty,
            "presence_penalty": self.presence_penalty,
            "think": self.think,
            "tool_choice": (self.must_call == Some(true)).then_some("required"),
        });
        let mut options = Map::deserialize(options).expect("it is an object");
        options.retain(|_, value| !value.is_null());
        let functions = self.calls.iter().flatten();
        let body = Body {
            options,
            tools: functions.map(|function| Tool { function }).collect(),
            response_format: self.schema.as_deref().map(Format::of),
        };
        serde_json::to_string(&body).expect("all keys are texts")
    }
}

impl<'a> Format<'a> {
    fn of(schema: &'a RawValue) -> Self {
        if schema.get() == r#"{"type":"object"}"# {
            return Self::JsonObject;
        }
        let name = "answer";
        Self::JsonSchema { name, schema }
    }
}
