//! Native jobs: their tasks are ordinary commands, which run outside the sandbox on the devices of
//! one owner, and on those that others lend. specs/protocol/native.md.

use crate::{
    BlobId, JobSpec, Output, PeerId, Policy,
    job::{Invalid, TaskLimits},
    limits,
};
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use core::time::Duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most labels of a device, and the most labels and commands that a job needs.
pub const NAMES_MAX: usize = 16;
/// The longest of these, in bytes. All of them fit into a small message.
pub const NAME_BYTES_MAX: usize = 64;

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

    /// How many such tasks a device runs at once. Only the device can look for the commands.
    pub fn slots_in(&self, cores: u16, memory: u64, labels: &BTreeSet<String>) -> u16 {
        if !self.labels.iter().all(|label| labels.contains(label)) {
            return 0;
        }
        let by_memory = self.memory.and_then(|each| memory.checked_div(each));
        let by_memory = by_memory.and_then(|tasks| u16::try_from(tasks).ok());
        (cores / self.cores()).min(by_memory.unwrap_or(u16::MAX))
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

    /// Whether release df2e8502 can run it too.
    pub fn is_plain(&self) -> bool {
        self.needs.is_empty() && !self.checkpoints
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
