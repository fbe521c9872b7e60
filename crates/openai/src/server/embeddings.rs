//! Answers requests for vectors, with one task for each text.

use super::{
    Daemon, in_background,
    job::{ANSWER_WITHIN, Draft, Item, Results},
};
use crate::types::{
    Usage,
    embedding::{Embedding, EmbeddingRequest, Embeddings, Encoding, check_dimensions},
};
use pocketmesh_api::endpoint::{Endpoint, Json};
use pocketmesh_api::{
    Answer, Model, ModelKind,
    model::{LIST_MODELS, Plan},
};
use serde::Deserialize;

pub(super) const EMBED: Endpoint<Json<EmbeddingRequest>, Embeddings> =
    Endpoint::post("/v1/embeddings", "Turn texts into vectors");

/// A line that `embed.wasm --json` writes.
#[derive(Deserialize)]
struct Embedded {
    embedding: Vec<f32>,
    tokens: u32,
    truncated: bool,
}

pub(super) async fn answer(daemon: &Daemon, request: EmbeddingRequest) -> Answer<Embeddings> {
    let models = daemon.api.call(LIST_MODELS, ()).await?;
    let model = Model::find(&models, &request.model, Some(ModelKind::Embed))?;
    let draft = Draft {
        plan: Plan::new(model, 1),
        lines: request.lines()?,
        options: request.pocketmesh,
        deadline: ANSWER_WITHIN,
        stream: false,
    };
    check_dimensions(model, request.dimensions)?;
    let model = model.name.clone();
    let encoding = request.encoding_format.unwrap_or_default();
    let Results { items, provenance } = draft.submit(daemon).await?.finish().await?;
    let mut answer = in_background(move || collect(model, &items, encoding)).await?;
    answer.pocketmesh = Some(provenance);
    Ok(answer)
}

/// Joins the results of a request's tasks.
pub(super) fn collect(model: String, items: &[Item], encoding: Encoding) -> Answer<Embeddings> {
    let mut data = Vec::new();
    let mut tokens = 0;
    for (index, item) in items.iter().enumerate() {
        let line: Embedded = item.decode()?;
        tokens += u64::from(line.tokens);
        data.push(Embedding {
            object: "embedding",
            index,
            embedding: encoding.encode(line.embedding),
            truncated: line.truncated,
        });
    }
    Ok(Embeddings {
        object: "list",
        model,
        data,
        usage: Usage::new(tokens, 0),
        pocketmesh: None,
    })
}
