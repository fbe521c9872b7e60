//! A model of a server that the owner runs, such as Ollama. specs/protocol/sharing.md §6.
//!
//! Nothing is forwarded unread. The holder writes a new request from the listed fields of the
//! client's. So an asker chooses neither an address, nor a header, nor the model.

mod chunks;
mod context;
mod dialect;
mod embed;
mod events;
mod fields;
mod filter;
mod http;
mod inspect;
mod native;
mod ollama;
mod prompt;
mod sample;
mod schema;
mod whole;

pub use inspect::Software;
pub use sample::Sample;

use crate::message::{Call, Facts, Question, Refusal};
use crate::progress::Progress;
use dialect::Request;
use events::Events;
use inspect::Loaded;
use pocketmesh_models_api::{ModelKind, sharing::ServerRoute};
use pocketmesh_types::Hash;
use prompt::Prompt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use whole::Whole;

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
    /// `None` in a stored share that was never inspected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub facts: Option<Facts>,
    /// Only for an embedding model whose server has no digest of it, and repeats its vectors.
    #[serde(default, skip_serializing_if = "Sample::is_empty")]
    pub sample: Sample,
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
    #[error("the server no longer has the model that you have shared, or has replaced it")]
    OtherModel,
    /// The holder itself refuses the request.
    #[error("{0}")]
    Invalid(String),
}

impl Server {
    /// Checks an address as people write it, and returns it for [`url`](Self::url).
    pub fn base_url(address: &str) -> Result<String, ServerError> {
        http::base_url(address)
    }

    /// Which program it is, and the names of its models.
    pub async fn models(&self) -> Result<(Software, Vec<String>), ServerError> {
        inspect::models(self).await
    }

    /// Asks the server about the model, and tries one request. Sets `facts`, `sample` and `kind`.
    pub async fn inspect(&mut self) -> Result<(), ServerError> {
        inspect::inspect(self).await
    }

    /// Every server has OpenAI's two oldest routes.
    pub fn facts(&self) -> Facts {
        let routes = [ServerRoute::Chat, ServerRoute::Completions];
        self.facts.clone().unwrap_or_else(|| Facts {
            routes: routes.map(|it| it.path().into()).into(),
            ..Facts::default()
        })
    }

    /// Fails unless the server still has the model. llama.cpp ignores the name in a request, and
    /// Ollama's owner can give a name to another model.
    pub(crate) async fn loaded(&self) -> Result<Loaded, ServerError> {
        let mut loaded = inspect::loaded(self).await?;
        let facts = self.facts();
        let fingerprint = loaded.fingerprint(&self.sample);
        if facts.fingerprint.is_some_and(|it| it != fingerprint) {
            return Err(ServerError::OtherModel);
        }
        if !self.sample.is_empty() && !self.sample.is_near(&embed::sample(self, &loaded).await?) {
            return Err(ServerError::OtherModel);
        }
        if loaded.context == 0 {
            loaded.context = facts.context;
        }
        Ok(loaded)
    }

    /// Writes an answer or an error for each line. Dropping the future closes the connection, which
    /// stops the server.
    pub(crate) async fn answer(
        &self,
        loaded: &Loaded,
        question: &Question,
        call: Option<&Call>,
        progress: &Progress,
    ) -> Result<(), ServerError> {
        let answer = match (self.kind, call.and_then(|it| it.route)) {
            (ModelKind::Generate, None) => self.generate(loaded, question, progress).await?,
            (ModelKind::Generate, Some(route)) => {
                let passed = self.pass(loaded, route, &question.input, progress).await;
                passed.or_else(|error| self.rejection(error))?
            }
            (_, None) => {
                return embed::answer(self, loaded, question, progress).await;
            }
            (_, Some(_)) => json!({"error": "this model only gives embeddings"}),
        };
        progress.add_line(&answer.to_string());
        Ok(())
    }

    /// The refusal and the words with which an asker learns of an error.
    pub(crate) fn explain(&self, error: &ServerError) -> (Refusal, String) {
        let (refusal, what) = match error {
            ServerError::OtherModel => {
                let reason = "has replaced the model: once its owner has shared the new one, \
                              choose that with `pocketmesh model use`";
                return (Refusal::NotShared, reason.into());
            }
            ServerError::Status { status, message } => {
                // llama.cpp answers so while it loads a model, and Ollama if its queue is full.
                let refusal = match status {
                    429 | 503 => Refusal::Full,
                    _ => Refusal::Failed,
                };
                let message = self.without_secrets(message);
                (refusal, format!("fails with status {status}: {message}"))
            }
            ServerError::Unreachable(_) => {
                let what = "cannot be reached: ask its owner to start it";
                (Refusal::Failed, what.into())
            }
            ServerError::Key => (Refusal::Failed, "refuses its owner's key".into()),
            _ => (Refusal::Failed, "gave an incomplete answer".into()),
        };
        (refusal, format!("has a server that {what}"))
    }

    /// Answers a client's request with the server's own events.
    async fn pass(
        &self,
        loaded: &Loaded,
        route: ServerRoute,
        body: &str,
        progress: &Progress,
    ) -> Result<Value, ServerError> {
        let request = Request::new(self, loaded.software, route, body).await?;
        progress.add_line(&json!({"dropped": request.dropped}).to_string());
        let mut events = Events::open(self, loaded, &request, progress).await?;
        let mut whole = Whole::new(route);
        while let Some(event) = events.next().await? {
            if request.is_streamed {
                progress.add_line(&json!({"event": event.0}).to_string());
            } else {
                whole.add(event);
            }
        }
        let mut last = json!(events.usage());
        if !request.is_streamed {
            last["whole"] = whole.finish();
        }
        Ok(last)
    }

    /// Answers a line of `generate`, or of a batch.
    async fn generate(
        &self,
        loaded: &Loaded,
        question: &Question,
        progress: &Progress,
    ) -> Result<Value, ServerError> {
        let prompt = match Prompt::parse(&question.input, question.defaults.as_deref()) {
            Ok(prompt) => prompt,
            Err(error) => return Ok(json!({"error": format!("the request is invalid: {error}")})),
        };
        let completion = async {
            let body = prompt.body(loaded.software);
            let request = Request::new(self, loaded.software, prompt.route(), &body).await?;
            let events = Events::open(self, loaded, &request, progress).await?;
            chunks::read(events, prompt.route(), progress).await
        };
        let mut answer = completion.await.or_else(|error| self.rejection(error))?;
        if let Some(id) = prompt.id {
            answer["id"] = id;
        }
        Ok(answer)
    }

    /// The asker's line for an error that is its own fault. Any other error fails the holder.
    fn rejection(&self, error: ServerError) -> Result<Value, ServerError> {
        let message = match error {
            ServerError::Invalid(message) => return Ok(json!({"error": message})),
            ServerError::Status {
                status: 400 | 413 | 422,
                message,
            } => self.without_secrets(&message),
            // llama.cpp counts a text that is too long among its own faults.
            ServerError::Status { message, .. } if message.contains("too large to process") => {
                "the text is too long for its context or its batch size".into()
            }
            _ => return Err(error),
        };
        let error = format!("the host's server refuses the request: {message}");
        Ok(json!({"error": error}))
    }

    /// A server's message without the model's name, and without the owner's paths and addresses.
    fn without_secrets(&self, message: &str) -> String {
        // The message has no control characters.
        const MODEL: &str = "\0";
        let mut message = message.to_owned();
        // A short name would be found within other words, and tells nothing.
        if self.model.len() > 3 {
            message = message.replace(&self.model, MODEL);
        }
        let is_place = |word: &str| {
            let is_address = word.contains(':') && word.matches('.').count() >= 3;
            word.contains(['/', '\\']) || is_address
        };
        let words = message.split(' ').map(|word| match word {
            _ if word.contains(MODEL) => "the model",
            _ if is_place(word) => "…",
            _ => word,
        });
        format!("{:.300}", Vec::from_iter(words).join(" "))
    }
}
