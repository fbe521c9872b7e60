//! Shared models: an *asker* sends prompts, and the *holders* of the model answer. specs/protocol/sharing.md.
//!
//! Both sides speak in the lines of JSON that the built-in programs read and write. A [`Holder`]
//! passes them to its sandbox, or translates them for a [`Server`] such as llama.cpp's. An [`Asker`]
//! picks the holders, and compares their answers. Both reach the daemon only through a [`Host`].

mod asker;
mod holder;
mod host;
mod lines;
pub mod message;
mod queue;
mod server;
mod share;

pub use asker::{Asker, Choices, Receipt};
pub use holder::{Holder, Permission, Policy};
pub use host::{Delivery, Host, Ran, Standing, Task};
pub use server::{Server, ServerError};
pub use share::{Audience, Engine, PARALLEL_MAX, Share, Shares};
