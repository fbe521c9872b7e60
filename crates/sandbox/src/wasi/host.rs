//! The host's state for a running task: input, files, output, clock and random numbers.

use super::Means;
use super::clock::Clocks;
use super::descriptors::Descriptors;
use super::random::GuestRng;
use super::streams::{Input, Written as Streams};
use super::tree::{Inputs, Nodes};
use crate::contents::Contents;
use crate::engine::LoadError;
use crate::limiter::Limiter;
use crate::mappings::Mappings;
use crate::program::ProgramError;
use crate::run::TimeLimit;
use crate::task::{Failure, Stdin, Task, Written};
use pocketmesh_types::Fuel;
use wasmtime::{Instance, Memory, Store};

/// The state of the host for one task.
pub(crate) struct Host {
    /// The program's name, then its arguments.
    pub(super) args: Vec<String>,
    /// The environment, as `key=value`.
    pub(super) env: Vec<String>,
    pub(super) stdin: Input,
    pub(super) written: Streams,
    pub(super) descriptors: Descriptors,
    pub(super) files: Files,
    pub(super) rng: GuestRng,
    pub(crate) clocks: Clocks,
    pub(super) fuel_limit: Fuel,
    /// The program's memory, once it has been looked up.
    pub(super) memory: Option<Memory>,
    pub(super) mappings: Mappings,
    pub(super) limiter: Limiter,
    /// `None` if the program imports none.
    pub(crate) kernels: Option<Means>,
    /// `None` if the parent process watches it.
    pub(crate) time_limit: Option<TimeLimit>,
}

/// The task's files. They are laid out when the program first uses one, which most tasks never do.
#[derive(Debug)]
pub(super) struct Files {
    inputs: Inputs,
    nodes: Option<Nodes>,
}

impl Files {
    pub(super) fn nodes(&mut self) -> &mut Nodes {
        self.nodes.get_or_insert_with(|| Nodes::new(&self.inputs))
    }
}

impl Host {
    /// Prepares the host for a task. `contents` are the files of its tree, which count towards the
    /// memory limit from the start. `initial` is the size of the initial memory, in bytes.
    pub(crate) fn new(task: Task, contents: &Contents, initial: u64) -> Result<Self, Failure> {
        let Stdin::Inline(stdin) = task.stdin else {
            return Err(Failure::Host(
                "the task's standard input has not been loaded".into(),
            ));
        };
        let inputs =
            Inputs::new(&task.files, contents, &task.input_name, &stdin).ok_or_else(|| {
                Failure::Host("the loaded files are not those of the task's tree".into())
            })?;
        let files = inputs.bytes();
        let allowed = task.limits.memory;
        let mut limiter = Limiter::new(allowed, task.limits.fuel);
        if !limiter.take(files) {
            return Err(LoadError::Program(ProgramError::Files { files, allowed }).into());
        }
        let mut args = task.args;
        args.insert(0, task.name);
        Ok(Self {
            args,
            env: task
                .env
                .into_iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect(),
            stdin: Input::new(stdin),
            written: Streams::new(task.limits.output, task.tap),
            descriptors: Descriptors::default(),
            files: Files {
                inputs,
                nodes: None,
            },
            rng: GuestRng::new(task.seed),
            clocks: Clocks::new(task.epoch, task.clock_offset),
            fuel_limit: task.limits.fuel,
            memory: None,
            mappings: Mappings::new(initial),
            limiter,
            kernels: None,
            time_limit: None,
        })
    }

    pub(crate) fn limiter(&mut self) -> &mut Limiter {
        &mut self.limiter
    }

    pub(crate) fn mappings(&mut self) -> &mut Mappings {
        &mut self.mappings
    }

    /// Looks the program's memory up, so that [`unmap`](Self::unmap) finds it.
    pub(crate) fn memory_of(
        store: &mut Store<Self>,
        instance: Instance,
    ) -> wasmtime::Result<Memory> {
        let memory = instance.get_memory(&mut *store, "memory");
        store.data_mut().memory = memory;
        memory.ok_or_else(|| wasmtime::Error::msg("the program exports no memory"))
    }

    /// Removes all mappings from the memory of a program that has ended.
    pub(crate) fn unmap(store: &mut Store<Self>) {
        if let Some(memory) = store.data().memory {
            let (bytes, host) = memory.data_and_store_mut(store);
            host.mappings.clear(bytes);
        }
    }

    /// The task's output, and whether its files fit the output limit. If they do not, none of them
    /// is included.
    pub(crate) fn into_written(self) -> (Written, bool) {
        let Streams {
            stdout,
            stderr,
            left,
            ..
        } = self.written;
        let files = self
            .files
            .nodes
            .map_or(Some(Vec::new()), |nodes| nodes.collect(left));
        let fits = files.is_some();
        (
            Written {
                stdout,
                stderr,
                files: files.unwrap_or_default(),
            },
            fits,
        )
    }
}
