//! Content-addressed data, on disk and between peers.
//!
//! A blob is a sequence of bytes, named by its BLAKE3 hash. The [`Store`] keeps blobs as files,
//! within a quota. [`serve`] and [`fetch`] exchange them over streams, in parts and from several
//! peers at once. Files can also be served [where they lie](InPlace).
//!
//! A blob becomes visible only after its hash has been verified. So whatever a peer or a crash
//! does, a hash never yields other bytes. This crate knows neither what a blob is for nor how peers
//! are found. `specs/protocol/blobs.md` describes the formats and the protocol.

mod buffers;
mod exchange;
mod file_system;
mod offload;
pub mod store;
mod tree;
mod write_back;

pub use buffers::Buffer;
pub use exchange::{
    fetch::{
        Connect, Fault, FetchError, Fetched, Options, Progress, Providers, Sharing, Wanted,
        ask_for_small, fetch, fetch_all, own_order, read,
    },
    line::Line,
    serve::{Content, ServeError, Served, serve},
    uplink::{Rates, Strangers, Uplink},
};
pub use file_system::FileSystem;
pub use store::{Durability, HashTrees, InPlace, Store};
pub use tree::{GROUP_BYTES, PART_BYTES, groups_of_part};
pub use write_back::WriteBack;
