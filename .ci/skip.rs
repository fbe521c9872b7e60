//! How a test in Rust leaves something out. Programs of tests include this file by its path.

use std::process::Command;

/// Prints the reason, past the harness, which hides what a passing test prints.
///
/// # Panics
///
/// Under `CI`, unless the reason is a line of `.ci/skips`.
#[track_caller]
pub fn because(reason: &str) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.ci/skip");
    let status = Command::new("bash").args([script, reason]).status();
    assert!(status.expect("bash").success(), "skipped: {reason}");
}
