//! Audits after delivery. specs/protocol/verification.md §4, §11.
//!
//! A result is [`pending`] in one of its worker's [`batches`]. When that closes, alone or in one of
//! the [`pools`], [`sampling`] draws as many results as [`sizing`] asks for, and their [`auditors`].
//! For a job with a checking program, [`program_runs`] audits by the [`program_rules`].
//!
//! The journal and the API call an audit batch a `window`.

pub(crate) mod ages;
pub mod auditors;
pub mod batches;
pub mod pace;
pub mod pending;
pub mod pools;
pub mod program_rules;
pub mod program_runs;
pub mod sampling;
pub mod sizing;
pub(crate) mod supply;
