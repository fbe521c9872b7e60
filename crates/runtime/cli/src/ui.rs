//! Talks to the person while a command runs: progress, questions, and reports of what was done.
//!
//! `--quiet` and `--json` decide how much of that appears, so these modules are above `context`.

pub mod activity;
pub mod progress_log;
pub mod qr;
pub mod question;
pub mod report;
pub mod transfer;
pub mod twelve_words;
