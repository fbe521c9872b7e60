//! The promises of the ledger. Each file tests one page of `specs`.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod journal;
mod ledger;
mod settlement;
