//! `receipts.cbor`: proves what was paid for a job, to anybody, without a daemon.
//! specs/protocol/ledger.md §8.

mod check;
mod file;
mod gather;
mod tail;

pub use check::{Paid, PaymentSummary, Refused, check};
pub use file::{FILE_BYTES_MAX, VERSION};
pub use gather::{GatherError, gather};
pub(crate) use {
    gather::gather_recent,
    tail::{SinceSubmission, Tail},
};

#[cfg(test)]
mod tests;
