//! Shared models: an *asker* sends prompts, and the *holders* of the model answer. specs/protocol/sharing.md.
//!
//! A [`Holder`] gives lines of JSON to its sandbox, or a client's filtered request to a [`Server`]
//! such as Ollama. An [`Asker`] picks the holders, and lets the protocol judge their answers. Both
//! reach the daemon only through a [`Host`].

mod asker;
mod holder;
mod host;
mod lines;
pub mod message;
mod progress;
mod queue;
mod server;
mod share;

pub use asker::{Asker, Choices, Receipt};
pub use holder::{Holder, Permission, Policy};
pub use host::{Delivery, Host, Ran, Standing, Task};
pub use server::{Sample, Server, ServerError, Software};
pub use share::{Audience, Engine, PARALLEL_MAX, Share, Shares};
