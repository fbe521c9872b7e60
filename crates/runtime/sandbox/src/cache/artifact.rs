//! A compiled program as bytes: the form in which a compiler process hands it to a runner, and in
//! which the disk keeps it.

use pocketmesh_types::ProfileId;
use std::hash::{Hash as _, Hasher};
use wasmtime::Engine;

/// What a program requires of a task's limits. Known before the program is loaded anywhere.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    /// Bytes of memory that the program starts with.
    pub(crate) memory: u64,
    /// Whether it imports a kernel.
    pub(crate) kernels: bool,
}

impl Needs {
    /// The form in files and messages. Memory comes in pages, so its lowest bit is free.
    pub(crate) fn to_bits(self) -> u64 {
        self.memory & !1 | u64::from(self.kernels)
    }

    pub(crate) const fn from_bits(bits: u64) -> Self {
        Self {
            memory: bits & !1,
            kernels: bits & 1 == 1,
        }
    }
}

/// A compiled program.
///
/// Loading `code` executes whatever it contains. It may come only from our own compiler or cache,
/// or have a hash that this binary expects.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Artifact {
    pub(crate) needs: Needs,
    pub(crate) code: Vec<u8>,
}

impl std::fmt::Debug for Artifact {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Artifact({} bytes)", self.code.len())
    }
}

/// Identifies engines that can load each other's code. It covers the profile, the version, the
/// configuration and the features of the processor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fingerprint(pub(crate) [u8; 32]);

impl Fingerprint {
    pub(crate) fn of(engine: &Engine, profile: ProfileId) -> Self {
        let mut hasher = StableHasher(blake3::Hasher::new_derive_key(
            "pocketmesh compiled program engine 1",
        ));
        engine.precompile_compatibility_hash().hash(&mut hasher);
        // The engine does not know how the profile has rewritten the program.
        hasher.write(profile.as_bytes());
        // It knows only its major version, and a security release must replace the old code.
        hasher.write(crate::ENGINE_VERSION.as_bytes());
        Self(*hasher.0.finalize().as_bytes())
    }
}

/// Hashes what the engine feeds it. Unlike the standard library's hasher, it gives the same result
/// in every run.
struct StableHasher(blake3::Hasher);

impl Hasher for StableHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        pocketmesh_types::Hash(*self.0.finalize().as_bytes()).to_u64()
    }
}
