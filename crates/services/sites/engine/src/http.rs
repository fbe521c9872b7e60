//! HTTP for browsers and players. specs/protocol/sites.md §3. Nothing here logs.

mod catalogue;
mod file;
mod isolation;
mod near;
pub mod path;
mod response;
mod route;
mod server;
mod site;

pub use catalogue::Catalogue;
pub use response::{EDGE, HttpError};
pub use route::Entrance;
pub use server::{Port, Server};
