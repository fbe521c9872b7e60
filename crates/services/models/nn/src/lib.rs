//! Neural networks that compute the same bits on every machine. specs/protocol/inference.md.
//!
//! Products and attention are kernels of the host. Every other sum has a fixed order too, and
//! [`math`] replaces the system's library. So a result does not depend on the size of a batch.
//!
//! Model files are hostile input. Weights stay in the file, so that runners can share them.

pub mod bert;
mod decoder;
mod encoder;
mod error;
mod file;
pub mod gguf;
pub mod inference;
#[cfg_attr(target_family = "wasm", path = "kernels/imported.rs")]
mod kernels;
pub mod layers;
pub mod math;
mod matrix;
pub mod tokenizer;
pub mod vision;
mod vocabulary;

pub use error::{Error, printable};
pub use file::ModelFile;
pub use matrix::Matrix;
pub use pocketmesh_kernels::Format;
