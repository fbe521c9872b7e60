//! How a test in Rust leaves something out. Programs of tests include this file by its path.

use std::{path::Path, process::Command};

/// Prints the reason, past the harness, which hides what a passing test prints.
///
/// # Panics
///
/// Under `CI`, unless the reason is a line of `.ci/skips`.
#[track_caller]
pub fn because(reason: &str) {
    let above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let mut scripts = above.map(|folder| folder.join(".ci/skip"));
    let script = scripts.find(|script| script.exists()).expect("a clone");
    let status = Command::new("bash").arg(script).arg(reason).status();
    assert!(status.expect("bash").success(), "skipped: {reason}");
}
