//! The programs that are part of every daemon. A job may name their ids without an upload.

use pocketmesh_types::BlobId;
use std::sync::OnceLock;

/// A program that runs models: specs/inference.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Builtin {
    Embed,
    Generate,
    GenerateCheck,
    Classify,
}

impl Builtin {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::Embed,
        Self::Generate,
        Self::GenerateCheck,
        Self::Classify,
    ];

    /// The name of its file in `crates/guests/wasm`, without the extension.
    pub fn name(self) -> &'static str {
        match self {
            Self::Embed => "embed",
            Self::Generate => "generate",
            Self::GenerateCheck => "generate-check",
            Self::Classify => "classify",
        }
    }

    /// The WebAssembly module.
    #[inline(never)] // Otherwise each calling crate adds its own copy to the binary.
    pub fn bytes(self) -> &'static [u8] {
        match self {
            Self::Embed => include_bytes!("../../guests/wasm/embed.wasm"),
            Self::Generate => include_bytes!("../../guests/wasm/generate.wasm"),
            Self::GenerateCheck => include_bytes!("../../guests/wasm/generate-check.wasm"),
            Self::Classify => include_bytes!("../../guests/wasm/classify.wasm"),
        }
    }

    /// The hash of the module, which is computed on first use.
    pub fn id(self) -> BlobId {
        static IDS: [OnceLock<BlobId>; Builtin::ALL.len()] = [const { OnceLock::new() }; _];
        *IDS[self as usize].get_or_init(|| BlobId::of(self.bytes()))
    }
}
