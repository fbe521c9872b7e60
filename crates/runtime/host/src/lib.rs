//! The seam between a daemon and its services.
//!
//! A service implements [`Service`], and reaches the daemon only through its [`Context`]. The other
//! modules are building blocks that the daemon and all services share. This crate names no service.
//!
//! A service's crate has these modules, as far as it needs them:
//!
//! | module | contents |
//! | --- | --- |
//! | `api`, `reasons` | its requests and their types; the codes with which it reports a problem |
//! | `entries`, `settings` | what it keeps in the data folder; its tables in `config.toml` |
//! | `daemon` | its [`Service`], the handlers of its requests, and what its engine needs of a daemon |
//! | `args`, `commands` | its part of the command line |

pub mod admission;
pub mod answers;
mod audience;
mod context;
pub mod directory;
mod event_loop;
pub mod may;
pub mod ports;
pub mod runner;
pub mod search;
mod service;
pub mod transfer;

pub use audience::{admitted, audience};
pub use context::{Context, Shared};
pub use event_loop::{EventLoop, LINGER, Request, View};
pub use service::{Activity, Declaration, Grants, Health, Offering, Rules, Service, StreamLimits};
