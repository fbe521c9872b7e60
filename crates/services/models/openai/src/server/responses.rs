//! A chat in the form of `/v1/responses`. The daemon keeps no conversations.

mod output;

use super::{
    Daemon, chat,
    reply::{Answered, Reply},
};
use crate::types::form::{Function, FunctionCall, ResponseFormat, Tool, ToolCall, ToolChoice};
use crate::types::{
    ChatRequest, JobOptions, Message, Role, ThinkingSwitch, Thoughts, Unsupported, invalid,
    text_or_parts,
};
use futures::{StreamExt, TryStreamExt, stream};
use output::{Events, ModelResponse, ResponseEvent};
use pocketmesh_api::Answer;
use pocketmesh_api::endpoint::{Endpoint, SUBMIT, Unparsed};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

pub(super) type Served = Answered<ModelResponse, ResponseEvent>;

pub(super) const RESPOND: Endpoint<Unparsed<ResponseRequest>, Served> =
    Endpoint::post("/v1/responses", "Get a model's response to an input")
        .within(SUBMIT)
        .waiting();

/// A request for a response. Its other fields are as in a chat.
#[derive(Deserialize, JsonSchema)]
pub(super) struct ResponseRequest {
    model: Option<String>,
    input: ResponseInput,
    /// A system message before the input.
    instructions: Option<String>,
    /// Not supported: `input` must have the whole conversation.
    previous_response_id: Option<String>,
    max_output_tokens: Option<u32>,
    temperature: Option<f64>,
    top_p: Option<f64>,
    top_k: Option<i32>,
    min_p: Option<f64>,
    #[serde(flatten)]
    thinking: ThinkingSwitch,
    seed: Option<i64>,
    text: Option<TextOptions>,
    tools: Option<Vec<Function>>,
    tool_choice: Option<ToolChoice>,
    stream: Option<bool>,
    pocketmesh: Option<JobOptions>,
    #[serde(flatten)]
    unsupported: Unsupported,
}

#[derive(Default, Deserialize, JsonSchema)]
struct TextOptions {
    format: Option<ResponseFormat>,
    #[serde(flatten)]
    unsupported: Unsupported,
}

/// A user's message, or a conversation.
#[derive(Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "`input` may have only text, calls of functions, and their outputs"
)]
enum ResponseInput {
    Text(String),
    Items(Vec<InputItem>),
}

#[derive(Deserialize, JsonSchema)]
#[serde(untagged)]
enum InputItem {
    Message {
        role: Role,
        #[serde(deserialize_with = "text_or_parts")]
        content: String,
    },
    // A schema of its own would renumber the released types for Python.
    #[schemars(with = "FunctionCall")]
    Call {
        call_id: Option<String>,
        #[serde(flatten)]
        function: FunctionCall,
    },
    Output {
        call_id: Option<String>,
        #[serde(deserialize_with = "text_or_parts")]
        output: String,
    },
    Thoughts {
        #[serde(rename = "summary", deserialize_with = "text_or_parts")]
        #[schemars(with = "Vec<serde_json::Value>")]
        text: String,
    },
}

/// Thoughts belong to the message that follows them.
fn messages_of(items: Vec<InputItem>) -> Vec<Message> {
    let mut messages = Vec::<Message>::new();
    let mut thoughts = Thoughts::default();
    for item in items {
        let mut message = match item {
            InputItem::Message { role, content } => Message::new(role, content),
            InputItem::Output { call_id, output } => {
                let mut message = Message::new(Role::Tool, output);
                message.tool_call_id = call_id;
                message
            }
            InputItem::Call { call_id, function } => {
                let call = ToolCall::new(call_id.unwrap_or_default(), function);
                // Many templates refuse two messages of the assistant in a row.
                if let Some(last) = messages.last_mut().filter(|it| it.role == Role::Assistant) {
                    last.tool_calls.get_or_insert_default().push(call);
                    continue;
                }
                let mut message = Message::new(Role::Assistant, "");
                message.tool_calls = Some(vec![call]);
                message
            }
            InputItem::Thoughts { text } => {
                thoughts = Thoughts::new(&text);
                continue;
            }
        };
        message.thoughts = std::mem::take(&mut thoughts);
        messages.push(message);
    }
    messages
}

pub(super) async fn answer(
    daemon: &Daemon,
    request: ResponseRequest,
) -> Answer<Reply<ModelResponse, ResponseEvent>> {
    if request.previous_response_id.is_some() {
        return Err(invalid(
            "`previous_response_id` is not supported: send the whole conversation as `input`",
        ));
    }
    let mut messages = Vec::from_iter(
        request
            .instructions
            .map(|text| Message::new(Role::System, text)),
    );
    match request.input {
        ResponseInput::Text(text) => messages.push(Message::new(Role::User, text)),
        ResponseInput::Items(items) => messages.extend(messages_of(items)),
    }
    let text = request.text.unwrap_or_default();
    text.unsupported.check()?;
    let functions = request.tools.unwrap_or_default();
    let response = ModelResponse::new(
        &functions,
        request
            .tool_choice
            .as_ref()
            .map_or(json!("auto"), |it| json!(it)),
    )?;
    let request = ChatRequest {
        model: request.model.unwrap_or_default(),
        messages,
        max_tokens: request.max_output_tokens,
        temperature: request.temperature,
        top_p: request.top_p,
        top_k: request.top_k,
        min_p: request.min_p,
        thinking: request.thinking,
        seed: request.seed,
        response_format: text.format,
        tools: Some(
            functions
                .into_iter()
                .map(|it| Tool { function: Some(it) })
                .collect(),
        ),
        tool_choice: request.tool_choice,
        stream: request.stream,
        pocketmesh: request.pocketmesh.unwrap_or_default(),
        unsupported: request.unsupported,
        ..ChatRequest::default()
    };
    Ok(match chat::answer(daemon, request).await? {
        Reply::Whole(answer) => Reply::Whole(Box::new(response.with(*answer))),
        Reply::Streamed(chunks) => {
            let mut events = Events::new(response);
            let events = chunks.map_ok(move |chunk| stream::iter(events.of(chunk)).map(Ok));
            Reply::Streamed(events.try_flatten().boxed())
        }
    })
}
