//! Workers check each other. specs/protocol/cross-checks.md.
//!
//! The job's [`tolerance`] says how many results are checked, `closing` when they are drawn, and
//! [`candidates`] by whom. [`bidders`] and [`bans`] bound the share of saboteurs.

pub mod bans;
pub mod bidders;
pub mod candidates;
pub(crate) mod closing;
pub mod tolerance;
