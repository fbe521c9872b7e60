//! Tests of models with the binary. `bin/pocketmesh/tests/main.rs` includes them.

mod chat;
mod hub;
mod inference;
mod items;
pub mod mesh;
