//! Native jobs: their tasks are ordinary commands, which run outside the sandbox on the devices of
//! one owner. specs/native.md.

use crate::{
    BlobId, JobSpec, Policy,
    job::{Invalid, TaskLimits},
    limits,
};
use alloc::{string::String, vec::Vec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How the command of a native job runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Native {
    /// An environment that each device makes with `uv`. Its programs come first on `PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub python: Option<PythonEnvironment>,
    /// Whether one process serves many tasks. It reads each input from standard input, and writes
    /// each output to standard output, both after their length as 8 bytes, little-endian.
    pub resident: bool,
}

/// A version of Python with packages.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PythonEnvironment {
    /// Such as `3.12`.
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
    #[error("that is no version of Python: write one such as 3.12")]
    Version,
    #[error(
        "the requirements take {0} bytes; at most {max} are allowed: leave out their hashes",
        max = limits::REQUIREMENTS_BYTES_MAX
    )]
    Requirements(usize),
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
