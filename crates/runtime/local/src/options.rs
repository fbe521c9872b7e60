//! How a single task runs, and what its caller hears meanwhile.

use crate::sandbox::ExecutorOptions;
use pocketmesh_home::Sandbox;
use std::{num::NonZeroUsize, path::PathBuf};

/// What is being done for a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Check,
    /// Left out if the program is compiled already, and otherwise repeated as it advances.
    Compile {
        percent: u8,
    },
    Run,
}

/// How a task runs.
#[derive(Clone)]
pub struct Options<'a> {
    pub sandbox: Sandbox,
    /// The folder for compiled programs, if they are to be kept.
    pub cache_dir: Option<PathBuf>,
    /// The threads that kernels may use.
    pub cores: NonZeroUsize,
    /// Called at the beginning of each step.
    pub on_step: &'a dyn Fn(Step),
}

impl From<Sandbox> for Options<'_> {
    fn from(sandbox: Sandbox) -> Self {
        Self {
            sandbox,
            cache_dir: None,
            cores: NonZeroUsize::MIN,
            on_step: &|_| (),
        }
    }
}

/// Options for one task at a time, without a cache.
pub fn plan(settings: Sandbox, memory: u64) -> ExecutorOptions {
    let executors = NonZeroUsize::MIN;
    ExecutorOptions {
        settings,
        executors,
        queue: executors.get() + 1,
        cache_dir: None,
        memory,
        provided_memory: None,
        machine_code: None,
    }
}
