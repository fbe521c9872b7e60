//! Tests of the binary as a person uses it: its command line, whole meshes of its processes, and
//! their settlement on a chain. A plain `cargo test` leaves them out: run `just e2e`.
#![expect(clippy::print_stdout, reason = "tests print what they measure")]

#[cfg(feature = "chain")]
#[path = "../../../crates/services/chain/service/tests/processes/mod.rs"]
mod chain;
mod cli;
mod contract;
mod harness;
mod interface;
#[path = "../../../crates/runtime/sandbox/tests/zoo/made.rs"]
#[expect(dead_code, reason = "the zoo of the sandbox uses the rest of it")]
mod made;
mod mesh;
#[path = "../../../crates/services/models/service/tests/processes/mod.rs"]
mod models;
#[path = "../../../crates/runtime/sandbox/tests/preview1/mod.rs"]
mod preview1;
#[path = "../../../.ci/skip.rs"]
mod skip;
#[path = "../../../crates/services/storage/service/tests/processes/mod.rs"]
mod storage;
#[path = "../../../crates/runtime/sandbox/tests/zoo/text.rs"]
#[expect(dead_code, reason = "the zoo of the sandbox uses the rest of it")]
mod text;

use harness::{lone, member, pair, process, program, rig, scenes};
