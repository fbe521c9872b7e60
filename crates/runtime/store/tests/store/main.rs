//! The journal and the index on real files, including locks and damage.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod credit;
mod index;
mod journal;
