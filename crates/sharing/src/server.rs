//! A model of an OpenAI-compatible server that the owner runs. specs/protocol/sharing.md §6.
//!
//! Nothing is forwarded. The holder parses an asker's line, and writes a new request from the
//! fields that it knows. So an asker chooses neither a route, nor a header, nor the model.

mod chunks;
mod http;
mod prompt;
mod schema;

use crate::message::Question;
use chunks::Completion;
use pocketmesh_api::ModelKind;
use pocketmesh_types::Hash;
use prompt::Prompt;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// Takes a line of the output.
type Write<'a> = &'a (dyn Fn(String) + Sync);

/// One model at one server, with the owner's limits.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// What precedes `/models`, such as `http://127.0.0.1:8080/v1`.
    pub url: String,
    pub key: Option<String>,
    /// The server's name for the model. It may be a path, so no asker learns it.
    pub model: String,
    pub kind: ModelKind,
    /// Holders with the same label state that they run the same model.
    pub label: Hash,
    pub parallel: u16,
    /// The longest answer.
    pub max_tokens: u64,
}

/// Why a server has not answered, in words for its owner.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error("the address must look like http://127.0.0.1:8080, without a password or a query")]
    Address,
    #[error("the server cannot be reached ({0}): check that it runs")]
    Unreachable(#[from] std::io::Error),
    #[error("the server wants its API key: name a file that holds only the key with --key-file")]
    Key,
    #[error("the server lists no models there: give only its address, or the one ending in /v1")]
    Route,
    #[error("the server answered with status {status}: {message}")]
    Status { status: u16, message: String },
    #[error("the server's answer is incomplete, or not that of OpenAI's API")]
    Malformed,
    #[error("the server no longer lists the model that you have shared")]
    OtherModel,
}

#[derive(Deserialize)]
struct List<T> {
    data: Vec<T>,
    #[serde(default)]
    usage: chunks::Usage,
}

#[derive(Deserialize)]
struct Listed {
    id: String,
}

#[derive(Deserialize)]
struct Vector {
    embedding: Vec<f32>,
}

impl Server {
    /// Checks an address as people write it, and returns it for [`url`](Self::url).
    pub fn base_url(address: &str) -> Result<String, ServerError> {
        http::base_url(address)
    }

    /// The names of the server's models.
    pub async fn models(&self) -> Result<Vec<String>, ServerError> {
        let response = http::send(self, "models", None).await?;
        let list: List<Listed> = http::read_json(response).await?;
        Ok(list.data.into_iter().map(|model| model.id).collect())
    }

    /// Writes an answer or an error for each line. Dropping the future closes the connection, which
    /// stops the server.
    pub(crate) async fn answer(
        &self,
        question: &Question,
        write: Write<'_>,
    ) -> Result<(), ServerError> {
        // llama.cpp ignores the name in a request, and its owner may have loaded another model.
        if !self.models().await?.contains(&self.model) {
            return Err(ServerError::OtherModel);
        }
        for line in question.input.lines() {
            let answer = match self.kind {
                ModelKind::Generate => self.generate(line, question, write).await?,
                _ => self.embed(line).await.or_else(|it| self.rejection(it))?,
            };
            write(answer.to_string());
        }
        Ok(())
    }

    async fn generate(
        &self,
        line: &str,
        question: &Question,
        write: Write<'_>,
    ) -> Result<serde_json::Value, ServerError> {
        let prompt = match Prompt::parse(line, question.defaults.as_deref()) {
            Ok(prompt) => prompt,
            Err(error) => return Ok(json!({"error": format!("the request is invalid: {error}")})),
        };
        let completion = async {
            let response = http::send(self, prompt.route(), Some(prompt.body(self))).await?;
            Completion::read(self, response, write).await
        };
        let mut answer = completion.await.or_else(|error| self.rejection(error))?;
        if let Some(id) = prompt.id {
            answer["id"] = id;
        }
        Ok(answer)
    }

    /// One request for each text, so that a text that is too long fails alone.
    async fn embed(&self, line: &str) -> Result<serde_json::Value, ServerError> {
        let Ok(text) = serde_json::from_str::<String>(line) else {
            return Ok(json!({"error": "a text must be a JSON string"}));
        };
        let body = json!({"model": self.model, "input": text, "encoding_format": "float"});
        let response = http::send(self, "embeddings", Some(body.to_string())).await?;
        let list: List<Vector> = http::read_json(response).await?;
        let vector = list.data.first().ok_or(ServerError::Malformed)?;
        let tokens = list.usage.prompt_tokens;
        Ok(json!({"embedding": vector.embedding, "tokens": tokens, "truncated": false}))
    }

    /// The asker's line for an error that is its own fault. Any other error stays with the owner.
    fn rejection(&self, error: ServerError) -> Result<serde_json::Value, ServerError> {
        let mut message = match error {
            ServerError::Status {
                status: 400 | 413 | 422,
                message,
            } => message,
            // llama.cpp counts a text that is too long among its own faults.
            ServerError::Status { message, .. } if message.contains("too large to process") => {
                "the text is too long".into()
            }
            _ => return Err(error),
        };
        message = message.replace(&self.model, "the model");
        let error = format!("the host's server refuses the request: {message:.300}");
        Ok(json!({"error": error}))
    }
}
