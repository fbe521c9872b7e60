//! What a plain `cargo test` checks of the binary: one short story with real daemons for each
//! service, and the generated references. It needs neither root nor more network than loopback.
//!
//! All other tests of the binary belong to the program `processes`.

mod declarations;
#[path = "../harness/mod.rs"]
#[expect(dead_code, reason = "`processes` uses the rest of it")]
mod harness;
mod references;
mod services;

use harness::{lone, pair, process, program, rig, scenes};
