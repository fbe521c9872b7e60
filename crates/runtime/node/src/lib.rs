//! The daemon: drives the protocol with a network, a sandbox, blobs, a disk and a clock.
//!
//! [`run()`] is a whole daemon. `pocketmesh-protocol` makes every decision; this crate carries out
//! its effects and reports their results. Nothing here decides who works, which result is right, or
//! what is owed.
//!
//! The public modules need no daemon: they read a data folder.
//!
//! A module imports only those below it in this table. `crates/checks/tidy` reads it, and checks that.
//!
//! | module | subject |
//! | --- | --- |
//! | `run` | the start and the end of a daemon |
//! | `control` | the server of the control API |
//! | `driver` | the event loop, which alone changes the protocol's state |
//! | `folder` | the whole data folder: its check, its backup and its restore |
//! | `services` | what else the daemon does with peers, with a folder for each service |
//! | `views` | what the owner is shown of jobs and credit |
//! | `device` | the owner's rules, and changes of the settings |
//! | `measures` | the places of peers, and the time that this device gives |
//! | `disk` | recovery, free space, deletions and upgrades |
//! | `credit` | payments, their history and their audit |
//! | `journal` | the entries and checkpoints of the journal |
//! | `compute` | inputs, executions, results and proofs of tasks |
//! | `grants` | the table of who may do what on this device |
//! | `blobs` | fetching and serving blobs |
//! | `shortage` | which failures are this device's own, and so mean waiting |
//! | `statements` | opens sealed receipts and vouchers |
//! | `clock` | the monotonic clock |

mod blobs;
mod clock;
mod compute;
mod control;
pub mod credit;
mod device;
mod disk;
mod driver;
pub mod folder;
pub mod grants;
mod journal;
mod measures;
mod run;
mod services;
mod shortage;
mod statements;
mod views;

pub use compute::proofs;
pub use control::DEFAULT_CEILING;
pub use device::{inspect_rules, read_device_log, words::of_rule as pause_of};
pub use disk::{network::open_in_network, set_aside::lost_journals, upgrade};
pub use driver::LoopError;
pub use journal::{ReadError, read as read_journal};
pub use measures::atlas::unknown_factors;
pub use run::{Options, Ready, RunError, WrapExecutor, lock_folder, run};
pub use services::{custody::Custody, relay::Relay};
pub use views::{reasons, support, wallet};
