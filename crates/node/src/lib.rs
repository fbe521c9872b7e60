//! The daemon: drives the protocol with a network, a sandbox, blobs, a disk and a clock.
//!
//! [`run()`] is a whole daemon. `pocketmesh-protocol` makes every decision; this crate carries out
//! its effects and reports their results. Nothing here decides who works, which result is right, or
//! what is owed.
//!
//! The other public modules need no running daemon: they read a data folder, or run a single task.

mod blobs;
pub mod chain;
mod checks;
mod clock;
mod control;
pub mod credit;
mod detail;
mod device;
mod driver;
mod estimate;
mod followed;
mod gossip;
pub mod home;
mod housekeeping;
mod input_names;
mod job_blobs;
mod job_notes;
mod journal;
pub mod local;
pub mod loopback;
mod models;
mod owner_log;
mod parts;
mod peers;
mod pins;
mod promise;
pub mod proofs;
mod provisional;
pub mod reasons;
mod recover;
mod reduce;
mod report;
mod reputation;
mod results;
mod retention;
mod run;
mod runner;
pub mod sandbox;
mod settings;
pub mod space;
mod split;
mod trees;
pub mod upgrade;
pub mod wallet;
mod why;

pub use control::DEFAULT_CEILING;
pub use device::inspect_rules;
pub use driver::LoopError;
pub use home::Home;
pub use journal::{ReadError, read as read_journal};
pub use pocketmesh_blobs::WriteBack;
pub use pocketmesh_sandbox::{sabotage, sealed::executor_main};
pub use pocketmesh_store::{FolderLock, LockError, LogFile};
pub use run::{Options, Ready, RunError, WrapExecutor, lock_folder, run};
