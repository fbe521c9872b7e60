//! Converts a folder from a model hub into one GGUF file. specs/inference.md §1.
//!
//! The same folder gives the same bytes on every machine, so anybody can rebuild the model's blob
//! to check an answer. A setting that `nn` would not honour is refused: the model would run, and
//! give wrong answers.

mod architecture;
// The guests read no folders, and so their bytes do not depend on the reader of texts.
#[cfg(not(target_family = "wasm"))]
mod folder;
mod settings;
mod tokenizer;

pub(crate) use architecture::assemble;
#[cfg(not(target_family = "wasm"))]
pub use folder::{FILES, OPTIONAL_FILES, convert};
pub(crate) use settings::Settings;
