//! Runs one task on this machine, without a daemon or a data folder. Authors use it to try a
//! program before they submit a job.
//!
//! The task runs under the profile of the mesh, within the limits of a job, on the executor that a
//! daemon would use: both start it through [`sandbox`]. Its epoch and its seed are fixed. So a task
//! has the same outcome at any time and on any machine. specs/protocol/local.md.

mod blobs;
pub mod checks;
pub mod code_files;
mod compile;
mod error;
pub mod input_paths;
pub mod last_words;
pub mod machine_code;
pub mod misses;
mod options;
mod run;
pub mod sandbox;
mod shortage;

pub use blobs::Blobs;
pub use compile::{compile, compile_builtin};
pub use error::LocalError;
pub use options::{Options, Step, plan};
pub use run::{
    EPOCH, LocalFile, LocalRun, LocalTask, Module, RepeatedTask, execute, job_of_one_task, prepare,
    repeat, run, seal, task_of, warm_up,
};
pub use shortage::outlast;
