//! Answers requests for vectors, with one task for each text.

use super::{
    Daemon, in_background,
    job::{Item, Results},
    passed::WithDropped,
    work,
};
use crate::types::{
    Usage,
    embedding::{Embedding, EmbeddingRequest, Embeddings, Encoding, check_dimensions},
};
use pocketmesh_api::endpoint::{Endpoint, Json};
use pocketmesh_api::{Answer, Code, Failure};
use pocketmesh_models_api::{ModelKind, sharing::Target};
use serde::Deserialize;
use serde_json::json;

pub(super) const EMBED: Endpoint<Json<EmbeddingRequest>, WithDropped<Embeddings>> =
    Endpoint::post("/v1/embeddings", "Turn texts into vectors").waiting();

/// A line that `embed.wasm --json` writes.
#[derive(Deserialize)]
struct Embedded {
    embedding: Vec<f32>,
    tokens: u32,
    truncated: bool,
}

pub(super) async fn answer(
    daemon: &Daemon,
    request: EmbeddingRequest,
) -> Answer<WithDropped<Embeddings>> {
    let vectors = answer_cutting(daemon, request).await?;
    require_whole(&vectors.answer)?;
    Ok(vectors)
}

/// Fails if a vector is only that of its text's beginning. Different texts could have the same one.
pub(super) fn require_whole(vectors: &Embeddings) -> Answer<()> {
    match vectors.data.iter().find(|vector| vector.truncated) {
        Some(cut) => Err(too_long(&format!("input {}", cut.index))),
        None => Ok(()),
    }
}

/// The failure for a text of which the model would read only a part.
pub(super) fn too_long(text: &str) -> Failure {
    let message =
        format!("{text} exceeds the model's context length: divide it into shorter texts");
    Failure::new(Code::ContextLengthExceeded, message)
}

/// Like [`answer`], but a text that is too long gets the vector of its beginning.
pub(super) async fn answer_cutting(
    daemon: &Daemon,
    mut request: EmbeddingRequest,
) -> Answer<WithDropped<Embeddings>> {
    let target = work::target(daemon, &request.model, ModelKind::Embed).await?;
    let server = match &target {
        Target::Shared(model) if model.file.is_none() => Some(model),
        _ => None,
    };
    let dropped = server.map_or(Vec::new(), |_| request.drop_unknown());
    let lines = request.lines()?;
    // A holder that has stated the length of its vectors passes another one on to its server.
    let can_shorten = server.is_some_and(|it| it.dimensions > 0);
    let wanted = request.dimensions.filter(|_| can_shorten);
    let defaults = wanted.map(|it| json!({"dimensions": it}).to_string());
    check_dimensions(&target, request.dimensions.filter(|_| !can_shorten))?;
    let model = target.name().into();
    let encoding = request.encoding_format.unwrap_or_default();
    let Results { items, provenance } =
        work::for_texts(daemon, &target, lines, request.pocketmesh, defaults).await?;
    let mut answer = in_background(move || collect(model, &items, encoding)).await?;
    answer.pocketmesh = Some(provenance);
    Ok(WithDropped { answer, dropped })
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
