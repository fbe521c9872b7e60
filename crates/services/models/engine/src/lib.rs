//! What models need beyond the arithmetic of `nn`: files and JSON. specs/protocol/inference.md.
//!
//! The command line converts and describes models with this crate. The guests run their tasks with
//! it, and tests run the same code natively. The daemon never parses a model.

mod description;
pub mod embed;
pub mod generate;
pub mod hub;
pub mod made;
mod onnx;
#[cfg(not(target_family = "wasm"))]
pub mod parts;
pub mod rerank;
#[cfg(not(target_family = "wasm"))]
mod safetensors;
mod writer;

pub use description::{Description, Generation, Kind, describe, describe_file};
pub use pocketmesh_nn::Error;
