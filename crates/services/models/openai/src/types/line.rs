//! Turns a request into the line that `generate.wasm` reads. specs/protocol/inference.md §7.

use super::form::{self, Function, ResponseFormat, ToolCall};
use super::{ChatRequest, Message, Role, Texts, invalid};
use pocketmesh_api::{Answer, Failure};
use pocketmesh_models_api::sharing::Target;
use serde::Serialize;
use serde_json::{Map, Value, json, value::RawValue};

#[derive(Serialize)]
struct Line<'a> {
    /// They come first, and each role before its content, so that a worker can read ahead.
    #[serde(skip_serializing_if = "Option::is_none")]
    messages: Option<Vec<Turn>>,
    #[serde(flatten)]
    options: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    calls: Vec<&'a Function>,
}

#[derive(Serialize)]
struct Turn {
    role: Role,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    thinking: String,
    content: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_calls: Option<Vec<ToolCall>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tool_call_id: Option<String>,
}

impl Turn {
    fn new(role: Role, content: String) -> Self {
        Self {
            role,
            name: None,
            thinking: String::new(),
            content,
            tool_calls: None,
            tool_call_id: None,
        }
    }

    /// A server shows calls and their results with its model's own template.
    fn for_server(message: &Message) -> Answer<Self> {
        message.unsupported.check()?;
        Ok(Self {
            role: message.role,
            name: message.name.clone(),
            thinking: message.thoughts.text().into(),
            content: message.content.clone(),
            tool_calls: message.tool_calls.clone(),
            tool_call_id: message.tool_call_id.clone(),
        })
    }
}

impl ChatRequest {
    /// Checks the request, and returns its line. If the request needs a seed and has none, each
    /// call draws one.
    pub fn line(&self, model: &Target) -> Answer<String> {
        self.unsupported.check()?;
        for (name, value, min, max) in [
            ("temperature", self.temperature, 0.0, 2.0),
            ("top_p", self.top_p, 0.0, 1.0),
            ("top_k", self.top_k.map(f64::from), -1.0, i32::MAX.into()),
            ("min_p", self.min_p, 0.0, 1.0),
            ("frequency_penalty", self.frequency_penalty, -2.0, 2.0),
            ("presence_penalty", self.presence_penalty, -2.0, 2.0),
            ("top_logprobs", self.top_logprobs.map(f64::from), 0.0, 20.0),
        ] {
            if value.is_some_and(|value| !(min..=max).contains(&value)) {
                return Err(invalid(format!("`{name}` must be between {min} and {max}")));
            }
        }
        let seed = match self.seed {
            None if self.temperature > Some(0.0) => {
                Some(getrandom::u64().map_err(Failure::internal)?)
            }
            seed => seed.map(i64::cast_unsigned),
        };
        let (calls, must_call) = form::callable(
            self.tools.as_deref().unwrap_or_default(),
            self.tool_choice.as_ref(),
        )?;
        let is_for_server = matches!(model, Target::Shared(it) if it.file.is_none());
        let messages = match self.prompt {
            Some(_) => None,
            None if is_for_server && !self.messages.is_empty() => Some(Answer::from_iter(
                self.messages.iter().map(Turn::for_server),
            )?),
            None => Some(self.turns(&calls)?),
        };
        let has_logprobs = self.logprobs == Some(true) || self.top_logprobs > Some(0);
        if has_logprobs && is_for_server {
            return Err(invalid(
                "this shared model has no `logprobs`: leave them out",
            ));
        }
        let options = json!({
            "prompt": self.prompt,
            "chat": self.prompt.is_some().then_some(false),
            "max_tokens": self.max_completion_tokens.or(self.max_tokens),
            "temperature": self.temperature,
            "top_p": self.top_p,
            "top_k": self.top_k.filter(|&count| count > 0),
            "min_p": self.min_p,
            "think": self.thinking.position()?,
            "seed": seed,
            "stop": self.stop.as_ref().map(Texts::as_slice),
            "frequency_penalty": self.frequency_penalty,
            "presence_penalty": self.presence_penalty,
            "logprobs": has_logprobs.then_some(self.top_logprobs.unwrap_or(0)),
            "must_call": must_call.then_some(true),
        });
        let mut options: Map<_, _> = serde_json::from_value(options).map_err(Failure::internal)?;
        options.retain(|_, value| !value.is_null());
        let schema = self
            .response_format
            .as_ref()
            .map_or(Ok(None), ResponseFormat::schema)?;
        let line = serde_json::to_string(&Line {
            messages,
            options,
            schema,
            calls,
        })
        .map_err(Failure::internal)?;
        // A schema keeps its layout. In JSON, a line can end only between two tokens.
        Ok(line.replace(['\n', '\r'], " ") + "\n")
    }

    /// The messages, with all that concerns tools as text, which every chat template can show.
    fn turns(&self, functions: &[&Function]) -> Answer<Vec<Turn>> {
        let mut turns = Vec::new();
        for message in &self.messages {
            message.unsupported.check()?;
            let mut content = message.content.clone();
            content.extend(message.tool_calls.iter().flatten().map(ToolCall::text));
            turns.push(match message.role {
                Role::Tool => Turn::new(
                    Role::User,
                    format!("<tool_response>\n{content}\n</tool_response>"),
                ),
                role => Turn {
                    name: message.name.clone(),
                    thinking: message.thoughts.text().into(),
                    ..Turn::new(role, content)
                },
            });
        }
        match turns.first_mut() {
            None => return Err(invalid("`messages` is empty: send at least one")),
            _ if functions.is_empty() => {}
            Some(Turn {
                role: Role::System,
                content,
                ..
            }) => content.extend(["\n\n", &form::instructions(functions)?]),
            Some(_) => turns.insert(0, Turn::new(Role::System, form::instructions(functions)?)),
        }
        Ok(turns)
    }
}
