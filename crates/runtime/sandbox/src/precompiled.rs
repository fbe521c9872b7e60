//! Machine code that is the same wherever it was compiled, so that devices can share it.
//!
//! Such code is loaded only if it has the hash that the binary expects.
//! specs/protocol/machine-code.md.

use crate::cache::{Artifact, Fingerprint};
use crate::engine::{Config, Deadline};
use crate::program::ProgramError;
use crate::{profile, shape};
use pocketmesh_types::{BlobId, Hash, Output};
use std::io::Read;

/// A family of processors with fixed features, under Linux.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The level x86-64-v3, which nearly all processors since 2015 have.
    X86_64,
    /// ARMv8.0, without extensions.
    Arm64,
}

impl Target {
    pub const ALL: [Self; 2] = [Self::X86_64, Self::Arm64];

    /// The target whose code this processor can run.
    pub fn of_host() -> Option<Self> {
        if cfg!(not(target_os = "linux")) {
            None
        } else if cfg!(target_arch = "aarch64") {
            Some(Self::Arm64)
        } else {
            has_x86_64_v3().then_some(Self::X86_64)
        }
    }

    /// What `uname -m` prints.
    pub fn name(self) -> &'static str {
        match self {
            Self::X86_64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    /// A hash of everything besides the program that the code depends on.
    pub fn fingerprint(self) -> Result<Hash, ProgramError> {
        let engine = self.engine().map_err(no_compiler)?;
        Ok(Hash(Fingerprint::of(&engine, profile::id()).0))
    }

    /// Compiles a trusted program in this process, into the bytes that a [`CodeSource`] supplies.
    pub fn compile(self, wasm: &[u8]) -> Result<Vec<u8>, ProgramError> {
        let Artifact { needs, code } = self.artifact(wasm)?;
        Ok([&needs.to_bits().to_le_bytes()[..], &code].concat())
    }

    pub(crate) fn artifact(self, wasm: &[u8]) -> Result<Artifact, ProgramError> {
        let needs = shape::check(wasm)?;
        let engine = self.engine().map_err(no_compiler)?;
        let code = profile::precompile(&engine, wasm).map_err(no_compiler)?;
        Ok(Artifact { needs, code })
    }

    /// An engine that only compiles, with the settings of a sealed runner.
    fn engine(self) -> wasmtime::Result<wasmtime::Engine> {
        let mut config = profile::configure(&Config {
            pooling: false,
            deadline: Deadline::Outside,
            ..Config::default()
        })?;
        // With a target, the engine ignores this processor's features. The C library is in the
        // name, but does not matter for loading.
        config.target(&format!("{}-unknown-linux-gnu", self.name()))?;
        if self == Self::X86_64 {
            // SAFETY: an engine refuses to load code that needs a feature which its processor lacks.
            #[expect(
                unsafe_code,
                reason = "the only way to choose the processor's features"
            )]
            unsafe {
                // Cranelift's preset has AVX2, but not AVX.
                config.cranelift_flag_enable("x86-64-v3");
                config.cranelift_flag_enable("has_avx");
            }
        }
        wasmtime::Engine::new(&config)
    }
}

#[cfg(target_arch = "x86_64")]
fn has_x86_64_v3() -> bool {
    use std::is_x86_feature_detected as has;

    let is_v2 = has!("sse4.2") && has!("popcnt") && has!("cmpxchg16b");
    is_v2 && has!("avx2") && has!("fma") && has!("bmi1") && has!("bmi2") && has!("lzcnt")
}

#[cfg(not(target_arch = "x86_64"))]
fn has_x86_64_v3() -> bool {
    false
}

fn no_compiler(error: wasmtime::Error) -> ProgramError {
    ProgramError::NoCompiler(format!("{error:#}"))
}

/// Supplies code for [this processor's target](Target::of_host), so that it need not be compiled.
///
/// The executor believes [`expected`](Self::expected), and none of the bytes. The methods run on
/// its compiler thread, and may block.
pub trait CodeSource: std::fmt::Debug + Send + Sync {
    /// The hash and the length of what [`Target::compile`] makes of a program, if they are known.
    fn expected(&self, program: BlobId) -> Option<Output>;

    /// A copy on this device.
    fn local_copy(&self, program: BlobId) -> Option<Box<dyn Read>>;

    /// A copy from elsewhere. A slow download is worth waiting for unless the device `can_compile`.
    /// `on_progress` is told the percentage several times a second, and returns whether to go on.
    fn download(
        &self,
        program: BlobId,
        can_compile: bool,
        on_progress: &dyn Fn(u8) -> bool,
    ) -> Option<Box<dyn Read>>;

    /// This device has compiled the code itself, and could pass it on.
    fn on_compiled(&self, program: BlobId, code: &mut dyn Read);
}
