//! Connections to the internet through a peer whose owner has agreed. specs/protocol/exit.md.
//!
//! | module | subject |
//! | --- | --- |
//! | `proxy` | the client: its port, and SOCKS5 and HTTP there |
//! | `request`, `tunnel` | what passes between client and exit |
//! | `server` | the exit, with its `quota` and its `log` |
//! | `consent`, `policy` | who may use the exit |
//! | `destination`, `on_link`, `hello` | where it never goes |
//!
//! Only `server` dials, and only it looks up names. So nothing can fall back to a direct connection.

mod consent;
mod destination;
mod hello;
mod host;
pub mod log;
mod on_link;
mod policy;
mod proxy;
mod quota;
pub mod request;
mod server;
#[cfg(test)]
mod tests;
pub mod tunnel;
#[cfg(test)]
mod vectors;

pub use consent::Consent;
pub use destination::{Destination, IpRange, ParseRangeError};
pub use host::{Host, Socket};
pub use policy::{Client, Policy};
pub use proxy::{Mode, Proxy, Usage, ask_terms};
pub use quota::Activity;
pub use request::{Refusal, Terms};
pub use server::Exit;

/// The folder of this crate in a data folder.
pub const FOLDER: &str = "exit";
