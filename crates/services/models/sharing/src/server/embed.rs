//! Gets the vectors of texts from a server.

use super::inspect::{Loaded, Software};
use super::{Server, ServerError, http, sample};
use crate::{lines::Embedded, message::Question, progress::Progress};
use serde::Deserialize;
use serde_json::json;

/// The only option, which a question has as its defaults.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    dimensions: Option<u32>,
}

/// The answer of Ollama, or of OpenAI's API.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Vectors {
    embeddings: Vec<Vec<f32>>,
    prompt_eval_count: u32,
    data: Vec<Entry>,
    usage: Usage,
}

#[derive(Deserialize)]
struct Entry {
    #[serde(default)]
    index: usize,
    embedding: Vec<f32>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Usage {
    prompt_tokens: u32,
}

struct Embedder<'a> {
    server: &'a Server,
    is_ollama: bool,
    options: Options,
}

/// Writes a line for each text.
pub async fn answer(
    server: &Server,
    loaded: &Loaded,
    question: &Question,
    progress: &Progress,
) -> Result<(), ServerError> {
    let options = serde_json::from_str(question.defaults.as_deref().unwrap_or("{}"));
    let embedder = Embedder::new(server, loaded, options.unwrap_or_default());
    let write = |embedded: Embedded<Vec<f32>>| {
        let line = serde_json::to_string(&embedded.packed());
        progress.add_line(&line.expect("all keys are texts"));
    };
    let texts = question.input.lines().map(serde_json::from_str::<String>);
    let texts = Vec::from_iter(texts.map(Result::ok));
    if let Some(all @ [_, _, ..]) = Option::<Vec<_>>::from_iter(texts.clone()).as_deref() {
        match embedder.request(all, false).await {
            Ok(vectors) => {
                vectors.into_iter().for_each(write);
                return Ok(());
            }
            // A text that is too long has to fail alone.
            Err(error) => drop(server.rejection(error)?),
        }
    }
    for text in texts {
        let embedded = match text {
            Some(text) => embedder.single(text).await,
            None => Err(ServerError::Invalid("a text must be a JSON string".into())),
        };
        match embedded {
            Ok(embedded) => write(embedded),
            Err(error) => progress.add_line(&server.rejection(error)?.to_string()),
        }
    }
    Ok(())
}

/// The vector of the text by which a model is known.
pub async fn sample(server: &Server, loaded: &Loaded) -> Result<Vec<f32>, ServerError> {
    let embedder = Embedder::new(server, loaded, Options::default());
    Ok(embedder.single(sample::TEXT.into()).await?.embedding)
}

impl<'a> Embedder<'a> {
    fn new(server: &'a Server, loaded: &Loaded, options: Options) -> Self {
        Self {
            server,
            is_ollama: loaded.software == Software::Ollama,
            options,
        }
    }

    /// Ollama can cut a long text, as our own models do, but does not say when it has.
    async fn single(&self, text: String) -> Result<Embedded<Vec<f32>>, ServerError> {
        let texts = [text];
        let vectors = match self.request(&texts, false).await {
            Err(ServerError::Status { status: 400, .. }) if self.is_ollama => {
                self.request(&texts, true).await
            }
            vectors => vectors,
        };
        vectors?.pop().ok_or(ServerError::Malformed)
    }

    async fn request(
        &self,
        texts: &[String],
        truncated: bool,
    ) -> Result<Vec<Embedded<Vec<f32>>>, ServerError> {
        let mut body = json!({"model": self.server.model, "input": texts});
        if let Some(dimensions) = self.options.dimensions {
            body["dimensions"] = dimensions.into();
        }
        let route = if self.is_ollama {
            body["truncate"] = truncated.into();
            "/api/embed"
        } else {
            body["encoding_format"] = "float".into();
            "/v1/embeddings"
        };
        let response = http::send(self.server, route, Some(body.to_string())).await?;
        let mut answer: Vectors = http::read_json(response).await?;
        answer.data.sort_by_key(|entry| entry.index);
        let mut vectors = answer.embeddings;
        vectors.extend(answer.data.into_iter().map(|entry| entry.embedding));
        if vectors.len() != texts.len() {
            return Err(ServerError::Malformed);
        }
        // A server counts only all tokens together.
        let tokens = answer.prompt_eval_count.max(answer.usage.prompt_tokens);
        let count = texts.len() as u32;
        let embedded = (0..).zip(vectors).map(|(index, embedding)| Embedded {
            embedding,
            tokens: tokens / count + u32::from(index < tokens % count),
            truncated,
        });
        Ok(embedded.collect())
    }
}
