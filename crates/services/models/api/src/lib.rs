//! The requests about named and shared models, and the jobs that run a model.
//! specs/protocol/models.md.
//!
//! The command line and the OpenAI-compatible API both take their jobs from here.

mod model;
mod plan;
mod prompts;
pub mod reasons;
pub mod refusal;
pub mod sharing;

pub use model::{
    ADD_MODEL, AddModel, DEFAULT_CONTEXT, Generation, LIST_MODELS, Model, ModelDescription,
    ModelKind, PREFER_MODEL, PreferModel, REMOVE_MODEL, RemoveModel, STOP_MODEL, StopModel,
};
pub use plan::{Plan, Tokens};
pub use prompts::Prompts;
