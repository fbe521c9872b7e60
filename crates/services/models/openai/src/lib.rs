//! The requests that OpenAI's, Anthropic's and Ollama's clients send: chats, vectors and batches.
//! specs/protocol/api.md §9.
//!
//! Each becomes an ordinary job, or a request to a shared model. This crate reaches the daemon only
//! through the requests of the control API, which it calls within the process, and through the
//! [`Documents`] that the daemon lends it. The daemon calls [`register`]; a tool calls [`chat`].

mod client;
mod documents;
mod port;
mod server;
mod types;

pub use client::chat;
pub use documents::Documents;
pub use port::{is_for_models, restriction};
pub use server::register;
pub use types::{
    ChatChunk, ChatRequest, Checked, Delta, DeltaChoice, FinishReason, JobOptions, Message,
    Provenance, Role, StreamOptions, Texts, ThinkingSwitch, Thoughts, Unsupported, Usage,
};
