//! Accounts between peers, and the format of the journal that records them.
//!
//! - [`books`] holds the accounts in double entry.
//! - [`channels`] checks cumulative vouchers: each must follow from the one before.
//! - [`payment_batches`] decides when a result is paid, for the client and for the worker.
//! - [`seats`] and [`agreements`] see that no task and no unit of a service is paid twice.
//! - [`accounts`] folds the journal's [`record`]s into all of the above.
//! - [`audit`] repeats that fold from the journal alone and checks every signature.
//! - [`priority`] orders work by credit; [`driver`] is the interface to a settlement chain.
//! - [`journal`] is the hash-chained file format.
//!
//! This crate takes bytes and returns bytes. It opens no file, reads no clock and starts no thread,
//! so a test can try every crash and every flipped bit without a disk. `crates/runtime/store` owns the file
//! itself, its lock and its syncs.
#![no_std]
extern crate alloc;

pub mod accounts;
pub mod agreements;
pub mod audit;
pub mod books;
pub mod channels;
mod debts;
pub mod driver;
pub mod journal;
pub mod payment_batches;
pub mod priority;
pub mod record;
pub mod seats;

pub use accounts::Accounts;
pub use audit::Audit;
pub use record::{Entry, Record};
