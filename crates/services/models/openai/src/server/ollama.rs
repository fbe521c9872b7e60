//! The requests of Ollama's clients that change no model. specs/protocol/api.md §9.

mod answer;
mod request;

use super::dispatch::{self, parse};
use super::passed::{self, Body, Passed};
use super::{Daemon, ModelEntry, describe, embeddings, entries, now};
use crate::port::refuse_as_ollama;
use answer::Translation;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use pocketmesh_api::endpoint::{Endpoint, Output, Unparsed};
use pocketmesh_api::server::Operation;
use pocketmesh_api::{Answer, Api};
use pocketmesh_models_api::{ModelKind, sharing::ServerRoute};
use request::Request;
use serde_json::{Value, json, value::RawValue};
use std::{collections::BTreeMap, sync::Arc};

/// The release whose API this follows. Clients decide by it which requests they try.
const VERSION: &str = "0.24.0";

/// Its failures have Ollama's form too.
struct Reply(Answer<Passed>);

pub(super) fn register(api: &mut Api, daemon: &Arc<Daemon>) {
    let get = |path| Endpoint::<(), Value>::get(path, "");
    api.on_foreign(get("/api/version"), daemon, version);
    api.on_foreign(get("/api/tags"), daemon, tags);
    api.on_foreign(get("/api/ps"), daemon, running);
    let post = |path| Endpoint::<Unparsed<Value>, Reply>::post(path, "");
    api.on_foreign(post("/api/show"), daemon, show);
    api.on_foreign(post("/api/chat"), daemon, chat);
    api.on_foreign(post("/api/generate"), daemon, generate);
    api.on_foreign(post("/api/embed"), daemon, embed);
    api.on_foreign(post("/api/embeddings"), daemon, embed_one);
}

async fn version(_: &Daemon, (): ()) -> Answer<Value> {
    Ok(json!({"version": VERSION}))
}

/// No client can load or unload a model here.
async fn running(_: &Daemon, (): ()) -> Answer<Value> {
    Ok(json!({"models": []}))
}

async fn tags(daemon: &Daemon, (): ()) -> Answer<Value> {
    let models = entries(daemon).await?.into_iter().filter(|model| {
        let is_usable = model.shared.as_ref().is_none_or(|it| it.is_chosen);
        is_usable
            && matches!(
                model.pocketmesh.kind,
                ModelKind::Generate | ModelKind::Embed
            )
    });
    let tags = models.map(|model| {
        let name = format!("{}:latest", model.id);
        json!({
            "name": name,
            "model": name,
            "modified_at": modified(&model),
            "size": model.size,
            "digest": model.digest.to_string(),
            "details": details(&model),
        })
    });
    Ok(json!({"models": Vec::from_iter(tags)}))
}

async fn show(daemon: &Daemon, body: String) -> Answer<Reply> {
    let show = async {
        let asked: Value = parse(&body)?;
        let names = ["model", "name"]
            .into_iter()
            .filter_map(|it| asked[it].as_str());
        let model = describe(daemon, names.max().unwrap_or_default().into()).await?;
        let about = &model.pocketmesh;
        let family = &about.architecture;
        let mut info = json!({"general.architecture": family});
        for (name, size) in [("context", about.context), ("embedding", about.dimensions)] {
            if size > 0 {
                info[format!("{family}.{name}_length")] = size.into();
            }
        }
        Ok(whole(json!({
            "modelfile": "",
            "parameters": "",
            "template": "",
            "details": details(&model),
            "model_info": info,
            "capabilities": capabilities(&model),
            "modified_at": modified(&model),
        })))
    };
    Ok(Reply(show.await))
}

async fn chat(daemon: &Daemon, body: String) -> Answer<Reply> {
    Ok(Reply(ask(daemon, ServerRoute::OllamaChat, &body).await))
}

async fn generate(daemon: &Daemon, body: String) -> Answer<Reply> {
    Ok(Reply(ask(daemon, ServerRoute::OllamaGenerate, &body).await))
}

async fn ask(daemon: &Daemon, route: ServerRoute, body: &str) -> Answer<Passed> {
    if let Some(passed) = passed::start(daemon, route, body).await? {
        return Ok(passed);
    }
    let request: Request = parse(body)?;
    let translation = Translation::new(route, &request.model);
    if request.is_empty() {
        super::work::target(daemon, &request.model, ModelKind::Generate).await?;
        return Ok(whole(translation.loaded()));
    }
    let translated = request.translate()?;
    let (answer, mut dropped) = if translated.is_chat {
        dispatch::chat(daemon, translated.body).await?.into_json()
    } else {
        dispatch::complete(daemon, translated.body)
            .await?
            .into_json()
    };
    dropped.extend(translated.dropped);
    dropped.extend(fields_beyond(&request::FIELDS, body));
    Ok(Passed::for_ollama(translation.of(answer), dropped))
}

async fn embed(daemon: &Daemon, body: String) -> Answer<Reply> {
    let answer = vectors(daemon, &body, "input").await;
    Ok(Reply(answer.map(|it| of_vectors(it, &body))))
}

/// The older request, for one text.
async fn embed_one(daemon: &Daemon, body: String) -> Answer<Reply> {
    let answer = vectors(daemon, &body, "prompt").await;
    let answer =
        answer.map(|it| json!({"embedding": it["embeddings"][0], "truncated": it["truncated"]}));
    Ok(Reply(answer.map(|it| of_vectors(it, &body))))
}

fn of_vectors(answer: Value, body: &str) -> Passed {
    let read = ["model", "input", "prompt", "dimensions", "truncate"];
    Passed::for_ollama(Body::Whole(answer), fields_beyond(&read, body))
}

/// The other fields of a request. Ollama would ignore them, or use them to manage its memory.
fn fields_beyond(read: &[&str], body: &str) -> Vec<String> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(body).unwrap_or_default();
    let given = fields.into_iter().filter(|(_, it)| it.get() != "null");
    let names = given.map(|(name, _)| name);
    names.filter(|it| !read.contains(&it.as_str())).collect()
}

/// `texts` is the field that has them.
async fn vectors(daemon: &Daemon, body: &str, texts: &str) -> Answer<Value> {
    let asked: Value = parse(body)?;
    let request = json!({
        "model": asked["model"],
        "input": asked[texts],
        "dimensions": asked["dimensions"],
    });
    let answer = embeddings::answer_cutting(daemon, parse(&request.to_string())?)
        .await?
        .answer;
    let is_cut = answer.data.iter().any(|it| it.truncated);
    // Ollama itself cuts by default, but its clients do not show that.
    if asked["truncate"] != true {
        embeddings::require_whole(&answer)?;
    }
    // Through a `Value`, each number would get the digits of a double.
    let vectors = Vec::from_iter(answer.data.iter().map(|it| &it.embedding));
    let vectors = serde_json::to_string(&vectors).expect("they are numbers");
    Ok(json!({
        "model": asked["model"],
        "embeddings": serde_json::from_str::<Value>(&vectors).expect("they are numbers"),
        "prompt_eval_count": answer.usage.prompt_tokens,
        "truncated": is_cut,
    }))
}

fn whole(answer: Value) -> Passed {
    Passed::for_ollama(Body::Whole(answer), Vec::new())
}

fn details(model: &ModelEntry) -> Value {
    let about = &model.pocketmesh;
    let size = match about.parameters {
        0 => String::new(),
        count => format!("{}M", count / 1_000_000),
    };
    json!({
        "parent_model": "",
        "format": "gguf",
        "family": about.architecture,
        "families": [about.architecture],
        "parameter_size": size,
        "quantization_level": "",
    })
}

fn capabilities(model: &ModelEntry) -> Vec<&str> {
    if model.pocketmesh.kind == ModelKind::Embed {
        return vec!["embedding"];
    }
    let mut names = vec!["completion"];
    match model.shared.as_ref().filter(|it| !it.routes.is_empty()) {
        Some(shared) => names.extend(shared.abilities.iter().map(String::as_str)),
        None => names.push("tools"),
    }
    if model.pocketmesh.generation.is_some_and(|it| it.thinks) {
        names.push("thinking");
    }
    names
}

fn modified(model: &ModelEntry) -> String {
    match model.created {
        0 => time(now().as_secs()),
        created => time(created),
    }
}

/// As in RFC 3339.
fn time(seconds: u64) -> String {
    let time = jiff::Timestamp::from_second(seconds.cast_signed());
    time.unwrap_or_default().to_string()
}

impl Output for Reply {
    type Served = Self;

    fn describe(_: &mut Operation<'_>) {}

    fn respond(Self(answer): Self, _: &HeaderMap) -> Response {
        answer.map_or_else(|it| refuse_as_ollama(&it), IntoResponse::into_response)
    }
}
