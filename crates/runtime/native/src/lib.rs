//! Runs native tasks: ordinary commands, with the rights of the daemon's user
//! (specs/protocol/native.md) or confined (specs/protocol/confinement.md). It decides nothing: the
//! protocol says whose tasks may run.
//!
//! | file | owns |
//! | --- | --- |
//! | [`loans`], [`log`] | the files that say what is lent, and what has run |
//! | `runner` | the queue, the threads, and the workplaces that wait for a task |
//! | `workplace` | what consecutive tasks share: a `folder`, a `starter`, a resident process |
//! | `group`, `launcher` | processes that end together, and cannot open the data folder |
//! | `process` | the pipes of one process, and the limits of its task |
//! | `confinement` | processes that see little of the device |
//! | `family`, `watchdog` | all processes of a command, and their memory, disk and number |
//! | `files`, `checkpoints` | safe access to a task's files, and copies of its state |
//! | `outputs` | the files that a task returns |
//! | [`sent`] | the folders that a requester sends, on both sides |
//! | `mount` | those folders at their own paths in a cell, and a task's misses and changes there |
//! | `progress` | what a running task has written and used |
//! | `variables` | a task's environment, and the cards for `CUDA_VISIBLE_DEVICES` |
//! | `python` | the environments that `uv` makes |

mod checkpoints;
mod confinement;
mod family;
mod files;
mod folder;
mod group;
mod interpreters;
mod launcher;
pub mod loans;
pub mod log;
mod mount;
mod outputs;
mod process;
mod progress;
mod python;
mod runner;
pub mod sent;
mod starter;
mod task;
mod variables;
mod watchdog;
mod workplace;

pub use confinement::{
    bubblewrap, can_confine,
    init::{INIT_COMMAND, init_main},
    proxy::may_dial,
    view::has_gpu,
};
pub use launcher::{UNHIDDEN, can_hide_folder};
pub use mount::can_mount;
pub use outputs::{Changes, Seen};
pub use progress::Progress;
pub use runner::{Lane, Runner};
pub use task::{Blobs, Ended, OnCheckpoint, Setup, Tap, Task};
pub use variables::cards;

/// The part of a data folder that belongs to this crate. No backup contains it.
pub const FOLDER: &str = "native";
/// The part of a data folder that tasks can open.
const OPEN_FOLDER: &str = "native/tasks";

/// Whether this process has the rights of root. Then it runs no native task.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root() || rustix::process::getuid().is_root()
}
