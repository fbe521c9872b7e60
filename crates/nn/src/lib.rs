//! Neural networks that compute the same bits on every machine. specs/inference.md.
//!
//! Matrix products add integers, which is exact in any order. Every sum of floats has a fixed
//! order, and [`math`] replaces the system's library. So a result depends neither on the
//! processor's [`Form`] of the kernels, nor on the size of a [`Batch`].
//!
//! Model files are hostile input. Weights stay in the file's bytes, so that runners can share them.

#![no_std]

extern crate alloc;

pub mod bert;
pub mod bpe;
mod decoder;
mod error;
mod format;
pub mod gguf;
pub mod inference;
mod kernel;
pub mod layers;
pub mod math;
mod matrix;
mod simd;
mod unpack;
mod vocabulary;
pub mod wordpiece;

pub use error::{Error, printable};
pub use format::Format;
pub use matrix::{Batch, Matrix};
pub use simd::Form;
pub use vocabulary::Vocabulary;
