//! The daemon: drives the protocol with a network, a sandbox, blobs, a disk and a clock.
//!
//! [`run()`] is a whole daemon. `pocketmesh-protocol` makes every decision; this crate carries out
//! its effects and reports their results. Nothing here decides who works, which result is right, or
//! what is owed.
//!
//! [`chain`] plugs into a running daemon. The other public modules need none: they read a data
//! folder, or run a single task.
//!
//! | folder | subject |
//! | --- | --- |
//! | `driver` | the event loop, which alone changes the protocol's state |
//! | `compute` | inputs, executions, results and proofs of tasks |
//! | `services` | what else is offered to peers, and the handlers of streams |
//! | `blobs` | fetching and serving blobs |
//! | `credit` | payments, their history and their audit |
//! | `disk` | the journal, recovery, free space, deletions and upgrades |
//! | `device` | the owner's rules, and changes of the settings |
//! | `measures` | the places of peers, and the time that this device gives |
//! | `home` | the data folder, its key and its configuration |
//! | `control` | the server of the control API |
//! | `views` | what the owner is shown |

mod blobs;
mod clock;
mod compute;
mod control;
pub mod credit;
mod device;
mod disk;
mod driver;
pub mod home;
mod measures;
mod run;
mod services;
mod views;

pub use compute::{local, proofs, sandbox, split::SEGMENT_BYTES};
pub use control::{DEFAULT_CEILING, loopback};
pub use device::inspect_rules;
pub use disk::journal::{ReadError, read as read_journal};
pub use disk::{set_aside::lost_journals, space, upgrade};
pub use driver::LoopError;
pub use home::Home;
pub use measures::atlas::open as open_address_file;
pub use pocketmesh_blobs::WriteBack;
pub use pocketmesh_exit as exit;
pub use pocketmesh_native as native;
pub use pocketmesh_sandbox::{sabotage, sealed::executor_main};
pub use pocketmesh_sites::saved_words as site_words;
pub use pocketmesh_storage::saved_words;
pub use pocketmesh_store::{FolderLock, LockError, LogFile};
pub use pocketmesh_study as study;
pub use run::{Options, Ready, RunError, WrapExecutor, lock_folder, run};
pub use services::{chain, exit::consent as exit_consent, studies::folder as study_folder};
pub use views::{reasons, wallet};
