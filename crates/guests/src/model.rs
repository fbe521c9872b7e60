//! The file of a model, which all runners of a device share. specs/protocol/memory.md §2.

use pocketmesh_nn::ModelFile;
use std::sync::LazyLock;

/// `/in/model`.
pub static FILE: LazyLock<ModelFile> = LazyLock::new(|| ModelFile::new("/in/model"));

/// Loads a model for all tasks.
pub fn warm_up<T>(model: &LazyLock<T>) {
    LazyLock::force(model);
    FILE.close();
}
