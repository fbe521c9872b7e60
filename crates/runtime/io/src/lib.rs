//! The base of the crates that do IO. It knows no service.
//!
//! | to | use |
//! | --- | --- |
//! | write a file that is whole after any crash | [`atomic_file`] |
//! | keep a small state, with a declared policy for damage | [`StateFile`] |
//! | keep keys and signed values, a file for each | [`Folder`] |
//! | derive keys that the owner can get back | [`Words`] |
//! | record a decision of the owner that no restored copy brings back | [`consent`] |
//! | exchange messages on a [`Stream`] | [`Framed`] |
//! | measure a transfer, and notice when it stalls | [`Activity`] |
//! | run as many requests at once as the line needs | [`InFlight`] |
//! | run a future, or work that blocks, beside the caller | [`spawn`], [`spawn_blocking`] |
//! | wait for work that blocks | [`blocking`] |
//! | tell whether an error may pass | [`is_shortage`] |
//! | learn which files a process writes | [`procfs`] |
//! | read the wall clock | [`now`] |
//! | reuse idle streams | [`Pool`] |
//! | serve a bounded number of connections | [`Listener`] |
//! | send a request over HTTP or HTTPS | [`http`] |
//! | look up a name, also on Android | [`dns`] |
//! | learn this device's address on a route | [`source_ip`] |
//! | read what a program asks of an HTTP proxy | [`http_proxy`] |
//! | learn where an address really leads | [`nat64`], [`is_metadata_service`] |

#![warn(missing_docs)]

mod activity;
pub mod atomic_file;
mod binary;
mod clock;
pub mod consent;
pub mod dns;
pub mod files;
mod folder;
mod framed;
pub mod http;
pub mod http_proxy;
mod in_flight;
mod listener;
mod metadata;
pub mod nat64;
mod offload;
mod pool;
pub mod procfs;
mod shortage;
pub mod source_ip;
mod spawned;
mod state_file;
mod watched;
mod words;

pub use activity::{Activity, STALL_TIMEOUT};
pub use binary::this_binary;
pub use clock::{day_of, now};
pub use folder::Folder;
pub use framed::{BoxStream, Framed, Framing, Stream, Width};
pub use in_flight::{InFlight, Permit};
pub use listener::{Accept, Listener};
pub use metadata::is_metadata_service;
pub use offload::{blocking, simulate_on_this_thread};
pub use pool::Pool;
pub use shortage::is_shortage;
pub use spawned::{Spawned, spawn, spawn_blocking};
pub use state_file::{Damage, OnDamage, StateFile};
pub use watched::Watched;
pub use words::{Words, WordsError};
