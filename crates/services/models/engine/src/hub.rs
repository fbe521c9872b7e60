//! Converts a folder from a model hub into one GGUF file. specs/protocol/inference.md §1.
//!
//! The same folder gives the same bytes on every machine, so anybody can rebuild the model's blob
//! to check an answer. A setting that `nn` would not honour is refused: the model would run, and
//! give wrong answers.

mod architecture;
// The guests read no folders, and so their bytes do not depend on the reader of texts.
#[cfg(not(target_family = "wasm"))]
mod folder;
#[cfg(not(target_family = "wasm"))]
mod known;
mod settings;
mod tokenizer;

pub(crate) use architecture::assemble;
#[cfg(not(target_family = "wasm"))]
pub use folder::{
    CONFIG, INDEX, OPTIONAL_FILES, TOKENIZER, WEIGHTS, check, check_config, convert, input_file,
    weight_files,
};
pub(crate) use settings::Settings;
