//! The daemon's side: one thread drives each runner, and one more has programs compiled.

pub(super) mod cores;
pub(super) mod group;
pub(super) mod launch;
pub(super) mod link;
pub(super) mod tree_files;

mod batch;
mod compiler_thread;
mod holdings;
mod program_store;
mod queue;
mod runner_thread;
mod task_clock;
mod task_result;
mod throttle;
mod waker;

use compiler_thread::compile_programs;
use runner_thread::drive_runner;
