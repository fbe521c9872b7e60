//! Answers requests for vectors, with one task for each text.

use super::{
    Daemon, in_background,
    job::{Item, Results},
    work,
};
use crate::types::{
    Usage,
    embedding::{Embedding, EmbeddingRequest, Embeddings, Encoding, check_dimensions},
};
use pocketmesh_api::endpoint::{Endpoint, Json};
use pocketmesh_api::{Answer, ModelKind};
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
    let target = work::target(daemon, &request.model, ModelKind::Embed).await?;
    let lines = request.lines()?;
    check_dimensions(&target, request.dimensions)?;
    let model = target.name().into();
    let encoding = request.encoding_format.unwrap_or_default();
    let Results { items, provenance } =
        work::for_texts(daemon, &target, lines, request.pocketmesh).await?;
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
