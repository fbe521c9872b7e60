//! Continues a text, without any chat template.

use super::{
    Daemon, chat,
    reply::{Answered, Chunk, Reply},
};
use crate::types::{
    ChatChunk, ChatCompletion, ChatRequest, FinishReason, JobOptions, Logprobs, Provenance,
    StreamOptions, Texts, ThinkingSwitch, TokenLogprob, Unsupported, Usage, invalid,
};
use futures::{StreamExt, TryStreamExt};
use pocketmesh_api::Answer;
use pocketmesh_api::endpoint::{Endpoint, SUBMIT, Unparsed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(super) type Served = Answered<TextCompletion, TextCompletion>;

pub(super) const COMPLETE: Endpoint<Unparsed<TextRequest>, Served> =
    Endpoint::post("/v1/completions", "Continue a text")
        .within(SUBMIT)
        .waiting();

/// A request to continue one text. Its other fields are as in a chat.
#[derive(Deserialize, JsonSchema)]
pub(super) struct TextRequest {
    model: String,
    prompt: Texts,
    /// Requests log probabilities, with this many alternative tokens for each position.
    logprobs: Option<u32>,
    max_tokens: Option<u32>,
    temperature: Option<f64>,
    top_p: Option<f64>,
    top_k: Option<i32>,
    min_p: Option<f64>,
    #[serde(flatten)]
    thinking: ThinkingSwitch,
    seed: Option<i64>,
    stop: Option<Texts>,
    frequency_penalty: Option<f64>,
    presence_penalty: Option<f64>,
    stream: Option<bool>,
    stream_options: Option<StreamOptions>,
    pocketmesh: Option<JobOptions>,
    #[serde(flatten)]
    unsupported: Unsupported,
}

/// A continuation, or one event of it.
#[derive(Serialize, JsonSchema)]
pub(super) struct TextCompletion {
    id: String,
    object: &'static str,
    created: u64,
    model: String,
    choices: Vec<TextChoice>,
    usage: Option<Usage>,
    pocketmesh: Option<Provenance>,
}

impl Chunk for TextCompletion {}

#[derive(Serialize, JsonSchema)]
struct TextChoice {
    index: u32,
    text: String,
    finish_reason: Option<FinishReason>,
    logprobs: Option<TextLogprobs>,
}

/// Each list has an item for each token.
#[derive(Default, Serialize, JsonSchema)]
struct TextLogprobs {
    tokens: Vec<String>,
    token_logprobs: Vec<f32>,
    top_logprobs: Vec<BTreeMap<String, f32>>,
}

pub(super) async fn answer(
    daemon: &Daemon,
    request: TextRequest,
) -> Answer<Reply<TextCompletion, TextCompletion>> {
    let [prompt] = request.prompt.as_slice() else {
        return Err(invalid(
            "send one `prompt` in a request; in LangChain, set `batch_size=1`",
        ));
    };
    let request = ChatRequest {
        model: request.model,
        prompt: Some(prompt.clone()),
        logprobs: Some(request.logprobs.is_some()),
        top_logprobs: request.logprobs,
        max_tokens: request.max_tokens,
        temperature: request.temperature,
        top_p: request.top_p,
        top_k: request.top_k,
        min_p: request.min_p,
        thinking: request.thinking,
        seed: request.seed,
        stop: request.stop,
        frequency_penalty: request.frequency_penalty,
        presence_penalty: request.presence_penalty,
        stream: request.stream,
        stream_options: request.stream_options,
        pocketmesh: request.pocketmesh.unwrap_or_default(),
        unsupported: request.unsupported,
        ..ChatRequest::default()
    };
    Ok(match chat::answer(daemon, request).await? {
        Reply::Whole(answer) => Reply::Whole(Box::new(whole(*answer))),
        Reply::Streamed(chunks) => Reply::Streamed(chunks.map_ok(piece).boxed()),
    })
}

fn whole(answer: ChatCompletion) -> TextCompletion {
    let [only] = answer.choices;
    TextCompletion {
        id: answer.id,
        object: "text_completion",
        created: answer.created,
        model: answer.model,
        choices: vec![choice(
            only.message.content,
            Some(only.finish_reason),
            only.logprobs,
        )],
        usage: Some(answer.usage),
        pocketmesh: answer.pocketmesh,
    }
}

fn piece(chunk: ChatChunk) -> TextCompletion {
    let choices = chunk.choices.into_iter();
    TextCompletion {
        id: chunk.id,
        object: "text_completion",
        created: chunk.created,
        model: chunk.model,
        choices: choices
            .map(|it| choice(it.delta.content, it.finish_reason, it.logprobs))
            .collect(),
        usage: chunk.usage,
        pocketmesh: Some(chunk.pocketmesh),
    }
}

fn choice(
    text: String,
    finish_reason: Option<FinishReason>,
    logprobs: Option<Logprobs>,
) -> TextChoice {
    let logprobs = logprobs.map(|Logprobs { content }| {
        let mut lists = TextLogprobs::default();
        for TokenLogprob {
            chosen,
            top_logprobs,
        } in content
        {
            lists.tokens.push(chosen.token);
            lists.token_logprobs.push(chosen.logprob);
            // Of tokens with the same text, the likeliest stays.
            lists.top_logprobs.push(
                top_logprobs
                    .into_iter()
                    .rev()
                    .map(|it| (it.token, it.logprob))
                    .collect(),
            );
        }
        lists
    });
    TextChoice {
        index: 0,
        text,
        finish_reason,
        logprobs,
    }
}
