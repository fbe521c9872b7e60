//! The processor architecture that a peer declares.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A processor architecture.
///
/// Outcomes do not depend on it. It matters for convictions: an engine may have a fault on one
/// architecture only, so a peer is convicted only if a witness of the same architecture confirms
/// the error.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum Arch {
    /// 64-bit x86.
    X86_64,
    /// 64-bit ARM.
    Aarch64,
    /// 64-bit RISC-V.
    Riscv64,
    /// Any other architecture. Programs are interpreted there.
    #[default]
    Other,
}

impl Arch {
    /// The architecture with this name, as Rust and `uname` spell it.
    pub fn of_name(name: &str) -> Self {
        match name {
            "x86_64" => Self::X86_64,
            "aarch64" => Self::Aarch64,
            "riscv64" => Self::Riscv64,
            _ => Self::Other,
        }
    }
}
