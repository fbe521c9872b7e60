//! Sites: folders under a signed name, which edges serve to browsers. specs/protocol/sites.md.
//!
//! | module | subject |
//! | --- | --- |
//! | `head`, `version` | what a name signs, and the files that this stands for |
//! | `publisher`, `visit` | the own sites, and the challenge of their edges |
//! | `prepare`, `additions` | what a publisher adds to its owner's files |
//! | `rules`, `hashed`, `media` | what the files of a site say about how to serve it |
//! | `supply`, `upload`, `download` | where files come from, and how far they have got |
//! | `edge` | the sites of others that this device serves in public |
//! | `gateway` | the sites that its owner reads, with every byte verified |
//! | `http` | the server of the last two |
//! | `origin`, `tls`, `acme` | an origin for each site, and its certificates |
//! | `request`, `links`, `service` | requests to other peers, and the answers to theirs |
//!
//! This crate moves and verifies bytes. `pocketmesh-protocol` decides who is an edge and who is
//! paid, and the daemon carries both ways through a [`Host`].

mod acme;
mod additions;
pub mod check;
mod download;
mod edge;
mod error;
mod gateway;
pub mod hashed;
mod head;
mod host;
mod http;
mod links;
mod media;
mod origin;
mod prepare;
mod publisher;
pub mod request;
pub mod rules;
mod service;
mod shelf;
mod stage;
mod supply;
#[cfg(test)]
mod tests;
mod tls;
mod upload;
#[cfg(test)]
mod vectors;
mod version;
mod visit;

pub use download::Download;
pub use edge::{CertificateState, Hosted, PortError, Settings};
pub use error::{Error, Result};
pub use head::{Content, Head};
pub use host::{Event, Host};
pub use origin::{Https, Origins, Sandboxed};
pub use publisher::{Draft, Own, SavedPatterns, hides_more, saved_patterns, saved_words};
pub use service::Sites;
pub use tls::{Certificate, CertificateError, Identity};
pub use upload::Upload;

/// The folder of this crate in a data folder.
pub const FOLDER: &str = "sites";
