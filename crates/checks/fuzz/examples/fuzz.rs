//! Runs one target under libFuzzer, guided by coverage.
//!
//! `crates/checks/fuzz/run` builds and starts this. `POCKETMESH_FUZZ` holds the name of the target, and
//! `POCKETMESH_FUZZ_SEEDS` a folder into which its seeds are written first.
#![no_main]

#[path = "../tests/targets/mod.rs"]
#[expect(
    dead_code,
    reason = "only `cargo test` uses the length of the short run"
)]
mod targets;

use libfuzzer_sys::fuzz_target;
use std::{env, fs, path::Path, sync::LazyLock};
use targets::Target;

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = env::var("POCKETMESH_FUZZ").expect("POCKETMESH_FUZZ must name a target");
    Target::named(&name).unwrap_or_else(|| {
        panic!("there is no target `{name}`; crates/checks/fuzz/README.md lists them")
    })
});

fuzz_target!(
    init: {
        if let Some(folder) = env::var_os("POCKETMESH_FUZZ_SEEDS") {
            for (at, seed) in (TARGET.seeds)().iter().enumerate() {
                let path = Path::new(&folder).join(format!("seed-{at}"));
                fs::write(path, seed).expect("the folder for seeds must be writable");
            }
        }
    },
    |bytes: &[u8]| (TARGET.run)(bytes)
);
