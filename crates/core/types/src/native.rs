//! Native jobs: their tasks are ordinary commands, which run outside the sandbox on the devices of
//! one owner, and on those that others lend. specs/protocol/native.md.

use crate::{
    BlobId, Exit, JobSpec, Output, PeerId, Policy, folder,
    job::{Invalid, TaskLimits},
    limits,
    placeholder::{Row, differs_by_task, fill_columns},
};
use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use core::time::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most labels of a device, and the most labels and commands that a job needs.
pub const NAMES_MAX: usize = 16;
/// The longest of these, in bytes. All of them fit into a small message.
pub const NAME_BYTES_MAX: usize = 64;
/// How a task ends that needs more than its lender gives. It is Linux's number for an exceeded
/// quota, which shells and common tools do not use as an exit code.
pub const TOO_LARGE: Exit = Exit::Code(122);
/// A task that needs this label, and states no number of cards, gets one where a device has some.
const GPU_LABEL: &str = "gpu";
/// The first process of a confined task runs from these before it gives up its rights, or the
/// task has folders of its own there. So nothing is sent to them, or to a folder above them.
const RESERVED: [&str; 16] = [
    "bin",
    "dev",
    "etc",
    "gnu",
    "lib",
    "lib32",
    "lib64",
    "nix",
    "pocketmesh",
    "proc",
    "sbin",
    "sys",
    "usr/bin",
    "usr/lib",
    "usr/lib64",
    "usr/sbin",
];

/// How the command of a native job runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Native {
    /// A Python environment that each device creates with `uv`. The environment's executables come
    /// first on `PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub python: Option<PythonEnvironment>,
    /// Whether one process serves many tasks. The process reads each input from standard input and
    /// writes each output to standard output, both with an 8-byte little-endian length prefix.
    pub resident: bool,
    /// Tasks run only on devices that meet all of these requirements.
    #[serde(skip_serializing_if = "NativeNeeds::is_empty")]
    pub needs: NativeNeeds,
    /// Whether the files that a task saves in `checkpoint/` are restored for the task's next run.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub checkpoints: bool,
    /// Whether each task's input is a row of a table: a JSON object whose values are strings. Then
    /// `{column}` becomes that cell in the arguments, the variables, `sent` and `returns`.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub rows: bool,
    /// The absolute path from which the relative paths in `sent` and `returns` start.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub working_folder: String,
    /// Files and folders of the requester, which tasks read under the same paths.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sent: Vec<Sent>,
    /// The list of the folders and links that lead to those paths. The daemon fills it in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout: Option<Output>,
    /// Relative paths of files and folders that each task must write. They are returned together
    /// with the files in `out/`. Here and in `sent`, `{index}` becomes the task's number.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub returns: Vec<String>,
}

/// Paths that travel under one list. specs/protocol/sent.md.
///
/// A request names only `paths` and `alias`. The daemon reads them, regroups them, and fills in the rest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Sent {
    pub paths: Vec<String>,
    /// The relative path under which tasks find the first of them, if that is not its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// The list of what is there, with paths that start at `/`.
    pub list: Output,
    /// The most that one task needs of it, in bytes.
    pub bytes: u64,
    /// The system and processor for which it has programs, such as `linux-x86_64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
    /// Set if its only path is a folder of software that tasks should find.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub software: Option<Software>,
    /// Set if its only path is a folder whose files tasks fetch when they read them: the real
    /// path of that, without the first `/`. It then has no list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_demand: Option<String>,
}

/// A kind of folder for which a task gets variables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Software {
    /// Sets `CONDA_PREFIX`, and comes first on `PATH`.
    CondaEnvironment,
    /// Sets `VIRTUAL_ENV`, and comes first on `PATH`.
    VirtualEnvironment,
    /// Is added to `R_LIBS`.
    RLibrary,
}

/// What a device has for native tasks, or what some tasks take of that.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Resources {
    pub cores: u16,
    /// In bytes.
    pub memory: u64,
    pub gpus: u16,
}

impl Resources {
    /// How many tasks fit that each take so much.
    pub fn slots_for(self, each: Self) -> u16 {
        let by_memory = self.memory.checked_div(each.memory);
        let by_memory = by_memory.and_then(|tasks| u16::try_from(tasks).ok());
        let bounds = [by_memory, self.gpus.checked_div(each.gpus)];
        let by_cores = self.cores / each.cores.max(1);
        bounds.into_iter().flatten().fold(by_cores, u16::min)
    }

    /// What is left beside `tasks` that each take so much.
    pub fn without(self, tasks: usize, each: Self) -> Self {
        let tasks = u16::try_from(tasks).unwrap_or(u16::MAX);
        Self {
            cores: self.cores.saturating_sub(each.cores.saturating_mul(tasks)),
            memory: (self.memory).saturating_sub(each.memory.saturating_mul(tasks.into())),
            gpus: self.gpus.saturating_sub(each.gpus.saturating_mul(tasks)),
        }
    }
}

/// A path without its empty names and `.`. `None` if it is empty then, or has `..`.
pub fn plain_path(path: &str) -> Option<String> {
    let names = path.split('/').filter(|name| !matches!(*name, "" | "."));
    Some(Vec::from_iter(names).join("/")).filter(|path| folder::is_path(path))
}

/// The paths of `returns` for the task with this row, in their plain form.
pub fn returned_paths(returns: &[String], row: &Row) -> Result<Vec<String>, InvalidNative> {
    let paths = returns.iter().map(|path| fill_columns(path, row));
    let plain = |path: String| {
        let plain = plain_path(&path).filter(|_| !path.starts_with('/'));
        plain.ok_or(InvalidNative::ReturnedPath(path))
    };
    paths.map(plain).collect()
}

/// What each task of a native job needs of its device.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NativeNeeds {
    /// The number of cores per task. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cores: Option<u16>,
    /// The memory limit in bytes. A task that exceeds the limit is terminated. By default, a task
    /// on a lent device gets memory in proportion to the task's cores, and other tasks have no
    /// limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<u64>,
    /// The number of NVIDIA cards that each task gets for itself, through `CUDA_VISIBLE_DEVICES`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpus: Option<u16>,
    /// Labels that the device's owner has set, such as `gpu`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<String>,
    /// Commands that must be on the task's `PATH`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<String>,
}

impl NativeNeeds {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn cores(&self) -> u16 {
        self.cores.unwrap_or(1).max(1)
    }

    /// What one task takes of a device with so many `cards`.
    pub fn each(&self, cards: u16) -> Resources {
        let has_label = self.labels.iter().any(|label| label == GPU_LABEL);
        Resources {
            cores: self.cores(),
            memory: self.memory.unwrap_or(0),
            gpus: self.gpus.unwrap_or((has_label && cards > 0).into()),
        }
    }

    /// How many such tasks a device runs at once. Only the device can look for the commands.
    pub fn slots_in(&self, device: Resources, labels: &BTreeSet<String>) -> u16 {
        if self.labels.iter().all(|label| labels.contains(label)) {
            device.slots_for(self.each(device.gpus))
        } else {
            0
        }
    }

    /// Fails if no device could have this.
    pub fn check(&self) -> Result<(), InvalidNative> {
        if self.cores == Some(0) || self.memory == Some(0) {
            return Err(InvalidNative::NeedsNothing);
        }
        check_names(&self.labels)?;
        check_names(&self.commands)
    }
}

/// Fails unless these are labels, or names of commands.
pub fn check_names<'a>(names: impl IntoIterator<Item = &'a String>) -> Result<(), InvalidNative> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._+-".contains(&byte);
    for (count, name) in names.into_iter().enumerate() {
        let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed);
        if !is_name || count == NAMES_MAX {
            return Err(InvalidNative::Names);
        }
    }
    Ok(())
}

/// What a task had saved in its folder `checkpoint/` at one moment. specs/protocol/native.md §5.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The list of the files.
    pub files: Output,
    /// Their size together.
    pub bytes: u64,
    /// How long the task had run by then, including the runs that it continued.
    pub progress_ms: u64,
    /// The last lender that has had a hand in it. Then every later run is confined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lender: Option<PeerId>,
}

impl Checkpoint {
    /// That of a task with this much `progress`.
    pub fn after(progress: Duration, files: Output, bytes: u64, lender: Option<PeerId>) -> Self {
        Self {
            files,
            bytes,
            progress_ms: u64::try_from(progress.as_millis()).unwrap_or(u64::MAX),
            lender,
        }
    }
}

/// A version of Python with packages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PythonEnvironment {
    /// The Python version, such as `3.12`.
    pub version: String,
    /// The lines of a `requirements.txt`.
    #[serde(default)]
    pub requirements: Vec<String>,
}

/// Why a native job was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidNative {
    #[error("a native job needs a command: give it as the arguments")]
    NoCommand,
    #[error("a native job has no program, and nothing checks its results: leave these out")]
    Sandboxed,
    #[error("the command or a variable has a NUL, or a variable's name has `=`: remove it")]
    Text,
    #[error("that is not a Python version: write one such as 3.12")]
    Version,
    #[error(
        "the requirements take {0} bytes; at most {max} are allowed: leave out their hashes",
        max = limits::REQUIREMENTS_BYTES_MAX
    )]
    Requirements(usize),
    #[error("a task needs at least one core, and some memory: raise the number, or leave it out")]
    NeedsNothing,
    #[error(
        "a label or a needed command has 1 to {NAME_BYTES_MAX} letters, digits or `._+-`: give at \
         most {NAMES_MAX} such names"
    )]
    Names,
    #[error(
        "a resident process serves many tasks, so it has no checkpoints: leave one of them out"
    )]
    ResidentCheckpoints,
    #[error(
        "a resident process serves many tasks, so it has no rows and returns no paths: leave one \
         of them out"
    )]
    ResidentRows,
    #[error("a job with rows needs an input with one line of JSON for each task")]
    NoRows,
    #[error("the working folder must be an absolute path without `..`")]
    WorkingFolder,
    #[error(
        "cannot send {0:?}: name an absolute path, or one below the working folder, without `..`"
    )]
    SentPath(String),
    #[error("cannot send {0:?}: it belongs to the system; copy it to another folder")]
    ReservedPath(String),
    #[error("cannot return {0:?}: name a path below the working folder, without `..`")]
    ReturnedPath(String),
    #[error(
        "the paths to send and to return take {0} bytes; at most {max} are allowed: name their \
         folders",
        max = limits::NATIVE_PATHS_BYTES_MAX
    )]
    Paths(usize),
}

impl Native {
    /// Each task runs once, and nobody checks it.
    pub const POLICY: Policy = Policy::Replicas(1);

    /// The limits of a job that names none. Memory bounds only the job's files.
    pub fn default_limits() -> TaskLimits {
        TaskLimits {
            memory: limits::WASM_MEMORY_BYTES_MAX,
            output: limits::TASK_OUTPUT_BYTES_MAX,
            wall_ms: limits::NATIVE_WALL_MS_MAX,
            ..TaskLimits::default()
        }
    }

    /// Fails if a limit is out of range. A command may take longer than a program.
    pub fn check_limits(limits: TaskLimits) -> Result<(), Invalid> {
        let longest = limits::NATIVE_WALL_MS_MAX;
        if !(1..=longest).contains(&limits.wall_ms) {
            return Err(Invalid::Limit("timeout", "a native task", 1, longest));
        }
        TaskLimits {
            wall_ms: 1,
            ..limits
        }
        .check()
    }

    /// Whether it has rows, or names paths of its owner's device.
    pub fn has_rows_or_paths(&self) -> bool {
        self.rows
            || !(self.working_folder.is_empty() && self.sent.is_empty() && self.returns.is_empty())
    }

    /// Whether a path that it sends or returns contains `{index}`, or a name of the task's input.
    pub fn has_indexed_paths(&self) -> bool {
        let sent = self.sent.iter().flat_map(|sent| &sent.paths);
        let mut paths = sent.chain(&self.returns);
        paths.any(|path| differs_by_task(path))
    }

    /// Whether its tasks see all of the working folder. Then their new files return to it.
    pub fn sends_working_folder(&self) -> bool {
        let working = self.working_folder.trim_start_matches('/');
        let mut folders = self.sent.iter().filter_map(|sent| sent.on_demand.as_ref());
        folders.any(|folder| folder::is_within(working, folder))
    }

    /// The bytes of the sent files that one task needs at most.
    pub fn sent_bytes(&self) -> u64 {
        let bytes = self.sent.iter().map(|sent| sent.bytes);
        bytes.fold(0, u64::saturating_add)
    }

    /// Where a sent path is in its list: its absolute path without the first `/`.
    pub fn place_of(&self, path: &str) -> Result<String, InvalidNative> {
        let absolute = match path {
            "" => None,
            _ if path.starts_with('/') => plain_path(path),
            _ => plain_path(&format!("{}/{path}", self.working_folder)),
        };
        let place = absolute.ok_or_else(|| InvalidNative::SentPath(path.into()))?;
        let overlaps =
            |other: &&str| folder::is_within(&place, other) || folder::is_within(other, &place);
        if place == "tmp" || RESERVED.iter().any(overlaps) {
            return Err(InvalidNative::ReservedPath(path.into()));
        }
        Ok(place)
    }

    /// The paths that the task with this row returns, in their plain form.
    pub fn returns_of(&self, row: &Row) -> Result<Vec<String>, InvalidNative> {
        returned_paths(&self.returns, row)
    }

    fn check_paths(&self) -> Result<(), InvalidNative> {
        let sent = self
            .sent
            .iter()
            .flat_map(|it| it.paths.iter().chain(&it.alias));
        let all = sent.chain(&self.returns).chain([&self.working_folder]);
        // Each list counts for its id and its sizes.
        let bytes = all.map(|path| path.len() + 2).sum::<usize>() + 128 * self.sent.len();
        if bytes > limits::NATIVE_PATHS_BYTES_MAX {
            return Err(InvalidNative::Paths(bytes));
        }
        let folder = &self.working_folder;
        let is_absolute =
            folder == "/" || (folder.starts_with('/') && plain_path(folder).is_some());
        if !(is_absolute || (self.sent.is_empty() && self.returns.is_empty())) {
            return Err(InvalidNative::WorkingFolder);
        }
        let mut aliases = self.sent.iter().filter_map(|sent| sent.alias.as_ref());
        if let Some(alias) = aliases.find(|alias| *alias != "." && !folder::is_path(alias)) {
            return Err(InvalidNative::SentPath(alias.clone()));
        }
        self.returns_of(&Row::new()).map(drop)
    }

    pub(crate) fn check(&self, job: &JobSpec) -> Result<(), InvalidNative> {
        let has_program = job.program != BlobId::default() || job.program_len > 0;
        if has_program || job.check.is_some() || job.policy != Self::POLICY {
            return Err(InvalidNative::Sandboxed);
        }
        if job.args.first().is_none_or(String::is_empty) {
            return Err(InvalidNative::NoCommand);
        }
        let mut texts = job.env.iter().map(|(_, value)| value).chain(&job.args);
        if texts.any(|text| text.contains('\0'))
            || job.env.iter().any(|(name, _)| name.contains(['\0', '=']))
        {
            return Err(InvalidNative::Text);
        }
        if self.resident && self.checkpoints {
            return Err(InvalidNative::ResidentCheckpoints);
        }
        if self.resident && (self.rows || !self.returns.is_empty()) {
            return Err(InvalidNative::ResidentRows);
        }
        if self.rows && !job.has_inputs() {
            return Err(InvalidNative::NoRows);
        }
        self.check_paths()?;
        self.needs.check()?;
        self.python.iter().try_for_each(PythonEnvironment::check)
    }
}

impl PythonEnvironment {
    /// Fails if the version is malformed, or the requirements are too long.
    pub fn check(&self) -> Result<(), InvalidNative> {
        let version = self.version.as_bytes();
        let is_version = matches!(version, [b'0'..=b'9', rest @ ..] if rest.len() < 16)
            && version
                .iter()
                .all(|&byte| byte == b'.' || byte.is_ascii_alphanumeric());
        if !is_version {
            return Err(InvalidNative::Version);
        }
        let bytes = self.requirements.iter().map(|line| line.len() + 1).sum();
        if bytes > limits::REQUIREMENTS_BYTES_MAX {
            return Err(InvalidNative::Requirements(bytes));
        }
        Ok(())
    }
}
