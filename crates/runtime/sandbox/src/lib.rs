//! Deterministic, metered execution of one task in WebAssembly.
//!
//! A task is a WASI preview 1 command with its arguments, environment, standard input and files.
//! Every peer that runs it under the same [profile](Engine::profile) gets the same outcome, down to
//! the fuel. That is how peers who do not trust one another can check each other's work.
//!
//! The program sees nothing of the host. Its clock counts fuel, its random numbers come from the
//! task's seed, and its files are in memory. There are no sockets.
//!
//! Some ends depend on the machine: a call stack that is too deep, the time limit, a fault of the
//! host. These are reported as a [`Failure`], never as an outcome. See
//! `specs/protocol/execution.md`.
//!
//! An [`Executor`] runs many tasks. There are two: `sealed::Sealed` runs them in processes that
//! have given up their rights, and [`Pool`] in threads of this process. [`self_test`] wraps either
//! of them in one that first proves its outcomes, and [`sabotage`] in one that returns wrong ones.

mod blob;
mod cache;
mod code_file;
#[cfg(test)]
mod conformance;
mod contents;
mod deadline;
mod engine;
mod executor;
mod limiter;
mod mappings;
#[cfg(unix)]
pub mod platform;
mod pool;
mod precompiled;
mod profile;
mod program;
mod proposal;
mod run;
pub mod sabotage;
#[cfg(unix)]
pub mod sealed;
pub mod self_test;
mod shape;
mod shared_bytes;
mod snapshot;
mod tap;
mod task;
mod trap;
mod wasi;

pub use blob::Blob;
pub use contents::Contents;
pub use deadline::StopFlag;
pub use engine::{Config, Deadline, Engine, EngineError, LoadError};
pub use executor::{
    Compiling, Executor, Loader, OnDone, OnPrepared, OutputStore, Priority, QueueFull, Submission,
    Ticket,
};
pub use pocketmesh_kernels::Form;
pub use pool::{Pool, PoolConfig};
pub use precompiled::{CodeSource, Target};
pub use profile::{Backend, ENGINE_VERSION, id as profile_id};
pub use program::{Program, ProgramError};
pub use proposal::Proposal;
pub use run::processor_time;
pub use shared_bytes::SharedBytes;
pub use tap::Tap;
pub use task::{CollectedFile, Content, Executed, Failure, OutputData, Stdin, Task, Written};
pub use wasi::input_bytes;
