//! Sorts texts by how well they answer a query. OpenAI has no such request, so it is Cohere's.

use super::{Daemon, embeddings::too_long, job::Results, work};
use crate::types::{JobOptions, Provenance, Unsupported, Usage, embedding::TEXTS_MAX, invalid};
use pocketmesh_api::Answer;
use pocketmesh_api::endpoint::{Endpoint, Json};
use pocketmesh_models_api::ModelKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// Each task gets a copy of the query. No cross-encoder reads more of it.
const QUERY_BYTES_MAX: usize = 8 << 10;

pub(super) const RERANK: Endpoint<Json<RerankRequest>, Ranking> =
    Endpoint::post("/v1/rerank", "Sort texts by how well they answer a query").waiting();

/// A query, and up to 2,048 texts.
#[derive(Deserialize, JsonSchema)]
pub(super) struct RerankRequest {
    model: Option<String>,
    query: String,
    documents: Vec<Passage>,
    /// How many of the best to list. The default is all.
    top_n: Option<usize>,
    return_documents: Option<bool>,
    pocketmesh: Option<JobOptions>,
    #[serde(flatten)]
    unsupported: Unsupported,
}

/// A text to be ranked.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a document must be a text, or have a `text`")]
enum Passage {
    Plain(String),
    Object { text: String },
}

/// The texts, the best first. The scores are final.
#[derive(Serialize, JsonSchema)]
pub(super) struct Ranking {
    model: String,
    results: Vec<Ranked>,
    usage: Usage,
    pocketmesh: Provenance,
}

#[derive(Serialize, JsonSchema)]
struct Ranked {
    /// Its place in the request.
    index: usize,
    /// From 0 to 1: the logistic function of `logit`.
    relevance_score: f32,
    logit: f32,
    /// Always false: a text that does not fit the model's context is refused.
    truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    document: Option<Passage>,
}

/// A line that `embed.wasm --pairs` writes.
#[derive(Deserialize)]
struct Scored {
    score: f32,
    logit: f32,
    tokens: u32,
    truncated: bool,
}

pub(super) async fn answer(daemon: &Daemon, request: RerankRequest) -> Answer<Ranking> {
    request.unsupported.check()?;
    if !(1..=TEXTS_MAX).contains(&request.documents.len()) || request.query.len() > QUERY_BYTES_MAX
    {
        return Err(invalid(format!(
            "send 1 to {TEXTS_MAX} `documents`, and a `query` of at most {QUERY_BYTES_MAX} bytes"
        )));
    }
    let texts = Vec::from_iter(
        request
            .documents
            .into_iter()
            .map(|(Passage::Plain(text) | Passage::Object { text })| text),
    );
    let name = request.model.unwrap_or_default();
    let model = work::target(daemon, &name, ModelKind::Rerank).await?;
    let line = |text| format!("{}\n", json!([request.query, text]));
    let lines = texts.iter().map(line).collect();
    let options = request.pocketmesh.unwrap_or_default();
    let Results { items, provenance } =
        work::for_texts(daemon, &model, lines, options, None).await?;
    let mut results = Vec::new();
    let mut tokens = 0;
    for (index, (item, text)) in items.iter().zip(texts).enumerate() {
        let line: Scored = item.decode()?;
        if line.truncated {
            return Err(too_long(&format!("document {index} with the query")));
        }
        tokens += u64::from(line.tokens);
        results.push(Ranked {
            index,
            relevance_score: line.score,
            logit: line.logit,
            truncated: line.truncated,
            document: (request.return_documents == Some(true)).then_some(Passage::Object { text }),
        });
    }
    results.sort_by(|a, b| b.logit.total_cmp(&a.logit));
    results.truncate(request.top_n.unwrap_or(usize::MAX));
    Ok(Ranking {
        model: model.name().into(),
        results,
        usage: Usage::new(tokens, 0),
        pocketmesh: provenance,
    })
}
