//! Passes a request on as it is if the model's holders can take that, and translates it otherwise.

use super::passed::{self, Passed};
use super::reply::Answered;
use super::{Daemon, chat, completions, responses, work};
use crate::types::invalid;
use pocketmesh_api::endpoint::{Endpoint, Unparsed};
use pocketmesh_api::{Answer, Api, Code, Failure};
use pocketmesh_models_api::{ModelKind, sharing::ServerRoute};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;

const MESSAGES: Endpoint<Unparsed<Value>, Passed> =
    Endpoint::post("/v1/messages", "Get the next message, as Anthropic does").waiting();
const COUNT_TOKENS: Endpoint<Unparsed<Value>, Passed> =
    Endpoint::post("/v1/messages/count_tokens", "");

pub(super) fn register(api: &mut Api, daemon: &Arc<Daemon>) {
    api.on(chat::COMPLETE_CHAT, daemon, chat);
    api.on(completions::COMPLETE, daemon, complete);
    api.on(responses::RESPOND, daemon, respond);
    api.on_foreign(MESSAGES, daemon, message);
    api.on_foreign(COUNT_TOKENS, daemon, count_tokens);
}

pub(super) async fn chat(daemon: &Daemon, body: String) -> Answer<chat::Served> {
    Ok(
        match passed::start(daemon, ServerRoute::Chat, &body).await? {
            Some(passed) => Answered::Passed(passed),
            None => Answered::Translated(chat::answer(daemon, parse(&body)?).await?),
        },
    )
}

pub(super) async fn complete(daemon: &Daemon, body: String) -> Answer<completions::Served> {
    Ok(
        match passed::start(daemon, ServerRoute::Completions, &body).await? {
            Some(passed) => Answered::Passed(passed),
            None => Answered::Translated(completions::answer(daemon, parse(&body)?).await?),
        },
    )
}

async fn respond(daemon: &Daemon, body: String) -> Answer<responses::Served> {
    Ok(
        match passed::start(daemon, ServerRoute::Responses, &body).await? {
            Some(passed) => Answered::Passed(passed),
            None => Answered::Translated(responses::answer(daemon, parse(&body)?).await?),
        },
    )
}

async fn message(daemon: &Daemon, body: String) -> Answer<Passed> {
    if let Some(passed) = passed::start(daemon, ServerRoute::Messages, &body).await? {
        return Ok(passed);
    }
    let request: Value = parse(&body)?;
    let name = request["model"].as_str().unwrap_or_default();
    let model = work::target(daemon, name, ModelKind::Generate).await?;
    Err(invalid(format!(
        "no server with Anthropic's API runs `{}`: use OpenAI's or Ollama's for it",
        model.name()
    )))
}

async fn count_tokens(_: &Daemon, _: String) -> Answer<Passed> {
    let message = "counting tokens is not supported: each answer has them in its `usage`";
    Err(Failure::new(Code::NotFound, message))
}

pub(super) fn parse<T: DeserializeOwned>(body: &str) -> Answer<T> {
    if body.trim_start().starts_with('[') {
        return Err(invalid("the request must be a JSON object"));
    }
    serde_json::from_str(body).map_err(|error| Failure::malformed("request", error))
}
