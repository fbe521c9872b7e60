//! Fuzz targets for all code that reads bytes or messages from strangers.
//!
//! Each target is a function of arbitrary bytes. It panics only if an input breaks a promise of the
//! code under test. `cargo test` runs all targets for a short time, and `crates/checks/fuzz/run` runs one
//! for any time, guided by coverage; see README.md. Nothing here is part of the daemon.

mod any_signer;
mod blobs;
mod cbor;
mod envelope;
mod exit;
mod frames;
mod journal;
mod kernels;
mod membership;
mod module;
mod peer;
mod relay;
mod sharing;
mod sites;
mod statements;
mod storage;
mod streams;
mod study;
mod vectors;
mod wasi;

/// One entry point for bytes from strangers.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// The name on the command line.
    pub name: &'static str,
    pub run: fn(&[u8]),
    /// Inputs that reach deep into the code. Mutations start from them.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// The number of mutations in `cargo test`. Each target takes a few seconds at most.
    pub short: u32,
}

/// The target of a module, with its number of mutations in `cargo test`.
macro_rules! target {
    ($module:ident, $short:literal) => {
        Target {
            name: stringify!($module),
            run: $module::run,
            seeds: $module::seeds,
            short: $short,
        }
    };
}

/// All targets.
pub const TARGETS: [Target; 17] = [
    target!(envelope, 100_000),
    target!(statements, 100_000),
    target!(cbor, 200_000),
    target!(frames, 200_000),
    target!(relay, 10_000),
    target!(blobs, 1_000),
    target!(module, 10_000),
    target!(wasi, 10_000),
    target!(kernels, 5_000),
    target!(journal, 20_000),
    target!(peer, 5_000),
    target!(storage, 3_000),
    target!(sites, 3_000),
    target!(exit, 20_000),
    target!(sharing, 5_000),
    target!(study, 5_000),
    target!(membership, 1_000),
];

impl Target {
    /// The target with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        TARGETS.iter().find(|target| target.name == name)
    }
}

/// Pseudo-random bytes, the same in every run: seeds for targets that read their input as choices.
fn noise(number: u8, blocks: u8) -> Vec<u8> {
    (0..blocks)
        .flat_map(|block| pocketmesh_types::Hash::of(&[number, block]).0)
        .collect()
}
