//! The host's state for a running task: input, files, output, clock and random numbers.

use super::Means;
use super::clock::Clocks;
use super::descriptors::Descriptors;
use super::lookups::Recorder;
use super::random::GuestRng;
use super::streams::{Input, Written as Streams};
use super::tree::{Flaw, Inputs, Nodes};
use crate::contents::Contents;
use crate::engine::LoadError;
use crate::limiter::Limiter;
use crate::mappings::Mappings;
use crate::program::ProgramError;
use crate::run::TimeLimit;
use crate::task::{CollectedFile, Failure, Stdin, Task, Written};
use pocketmesh_types::{Exit, Fuel, Lookups, folder::is_within, job};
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
    /// `None` if nobody judges what the program looks for.
    pub(crate) lookups: Option<Recorder>,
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

    /// The files of the result, unless they are too many or have more than `bytes_max`. A flaw
    /// counts only after an `exit` that is a success.
    fn collect(mut self, exit: Exit, bytes_max: u64) -> Option<(Vec<CollectedFile>, Option<Flaw>)> {
        let folder = self.inputs.folder.as_ref();
        if folder.is_some_and(|folder| !folder.returns.is_empty()) {
            self.nodes();
        }
        match (self.nodes, self.inputs.folder) {
            (None, _) => Some((Vec::new(), None)),
            (Some(nodes), None) => Some((nodes.collect(bytes_max)?, None)),
            (Some(nodes), Some(folder)) => {
                let (files, flaw) = nodes.collect_folder(&folder.returns, bytes_max)?;
                Some((
                    files,
                    flaw.filter(|_| job::is_success(exit, &folder.ok_codes)),
                ))
            }
        }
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
        let records = task.folder.as_ref().filter(|folder| folder.records_lookups);
        let lookups = records.map(|_| Recorder::default());
        let inputs = Inputs::new(&task.files, contents, &task.input_name, &stdin, task.folder)
            .ok_or_else(|| {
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
            lookups,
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

    /// The output of a task that has ended with `exit`, and why its files fail it, if they do.
    pub(crate) fn into_written(self, exit: Exit) -> (Written, Result<(), Unfit>) {
        let Streams {
            stdout,
            stderr,
            left,
            ..
        } = self.written;
        let (mut files, fit) = match self.files.collect(exit, left) {
            Some((files, None)) => (files, Ok(())),
            Some((files, Some(flaw))) => (files, Err(Unfit::Flawed(flaw))),
            None => (Vec::new(), Err(Unfit::TooLarge)),
        };
        if let Some(recorder) = self
            .lookups
            .filter(|_| !matches!(fit, Err(Unfit::TooLarge)))
        {
            add_lookups(&mut files, &recorder);
        }
        let written = Written {
            stdout,
            stderr,
            files,
        };
        (written, fit)
    }
}

/// Why the files of a task fail it.
pub(crate) enum Unfit {
    /// They exceed the output limit, so none of them is included.
    TooLarge,
    Flawed(Flaw),
}

/// The name is reserved, so that no program writes its own record.
fn add_lookups(files: &mut Vec<CollectedFile>, recorder: &Recorder) {
    files.retain(|file| !is_within(&file.path, Lookups::FILE));
    let text = recorder.to_text();
    if !text.is_empty() {
        let file = CollectedFile {
            path: Lookups::FILE.into(),
            bytes: text.into_bytes(),
        };
        let at = files.partition_point(|other| other.path < file.path);
        files.insert(at, file);
    }
}
