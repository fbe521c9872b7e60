//! Checks that a submitted job and a task on this machine have in common.

use pocketmesh_api::Refusal;
use pocketmesh_sandbox::{ProgramError, input_bytes};
use pocketmesh_types::tree::Tree;

/// The memory that the files under `/in` leave to a task with `memory` bytes.
pub fn memory_left(
    tree: &Tree,
    memory: u64,
    input_name: &str,
    input_len: u64,
) -> Result<u64, Refusal> {
    let bytes = input_bytes(tree, input_name, input_len);
    memory
        .checked_sub(bytes)
        .ok_or(Refusal::FilesMemory { bytes, memory })
}

/// Turns the engine's reason for refusing a program into a message for its owner.
pub fn program_refusal(what: &'static str, error: ProgramError) -> Refusal {
    match error {
        ProgramError::Import { module, name } => Refusal::UnknownImport { what, module, name },
        // The engine's own messages name no remedy.
        ProgramError::ImportType(_) => Refusal::BadProgram {
            what,
            why: format!("{error}; correct the declaration, or build it again for wasm32-wasip1"),
        },
        ProgramError::Invalid(_) => Refusal::BadProgram {
            what,
            why: format!("{error}; build it again for wasm32-wasip1"),
        },
        error => Refusal::BadProgram {
            what,
            why: error.to_string(),
        },
    }
}
