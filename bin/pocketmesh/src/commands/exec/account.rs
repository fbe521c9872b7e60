//! What `exec` reports besides the program's output, as text and as JSON.

use pocketmesh_cli::format::{quantity, terminal::one_line};
use pocketmesh_home::Size;
use pocketmesh_local::{LocalFile, LocalRun};
use pocketmesh_types::job::TaskLimits;
use pocketmesh_types::{BlobId, Hash, Outcome, Output, ProfileId};
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// How many files the text lists by name.
const FILES_NAMED_MAX: usize = 20;

/// The report on one task. Its field names are those of the JSON.
#[derive(Debug, Serialize)]
pub struct Account {
    /// How the task ended, as one line.
    exit: String,
    /// Whether the exit code counts as success.
    success: bool,
    /// How the task ended in its job, if it is from one. Empty if it has no outcome there.
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_in_job: Option<String>,
    /// Whether the whole outcome is the one that the task has in its job.
    #[serde(skip_serializing_if = "Option::is_none")]
    same_as_in_job: Option<bool>,
    /// The digest by which peers compare the task's outcomes.
    digest: Hash,
    fuel: u64,
    fuel_limit: u64,
    /// How long the task took on this machine, in milliseconds. Not part of the outcome.
    wall_ms: f64,
    /// Nanoseconds per unit of fuel; `None` if no fuel was used.
    ns_per_fuel: Option<f64>,
    /// How long it took from the start of the command until the task began, in milliseconds. Most
    /// of it is for compiling the program, unless that was done earlier.
    prepare_ms: f64,
    /// The execution profile that this outcome is valid for.
    profile: ProfileId,
    /// The memory limit, in bytes.
    memory: u64,
    stdout: Stream,
    stderr: Stream,
    /// The files that the task left under `/out`.
    files: Vec<Named>,
}

/// An output stream, with its content if that is UTF-8.
#[derive(Debug, Serialize)]
struct Stream {
    #[serde(flatten)]
    output: Output,
    text: Option<String>,
}

#[derive(Debug, Serialize)]
struct Named {
    path: String,
    blob: BlobId,
    len: u64,
}

impl Account {
    /// The report on a task that ran under `limits`, `prepared_in` after the start of the command.
    pub fn new(ran: &LocalRun, limits: &TaskLimits, prepared_in: Duration) -> Self {
        let fuel = ran.outcome.fuel.0;
        let named = |file: &LocalFile| {
            let Output { id, len } = Output::of(&file.bytes);
            Named {
                path: file.path.clone(),
                blob: id,
                len,
            }
        };
        Self {
            exit: ran.outcome.exit.to_string(),
            success: ran.has_succeeded,
            exit_in_job: None,
            same_as_in_job: None,
            digest: ran.outcome.digest(),
            fuel,
            fuel_limit: limits.fuel.0,
            wall_ms: millis(ran.ran_in),
            ns_per_fuel: (fuel > 0).then(|| ran.ran_in.as_secs_f64() * 1e9 / fuel as f64),
            prepare_ms: millis(prepared_in),
            profile: ran.profile,
            memory: limits.memory,
            stdout: Stream::new(ran.outcome.stdout, &ran.stdout),
            stderr: Stream::new(ran.outcome.stderr, &ran.stderr),
            files: ran.files.iter().map(named).collect(),
        }
    }

    /// Adds how the task ended in its job, if it has an outcome there.
    pub fn compared(self, ran: &LocalRun, in_job: Option<Outcome>) -> Self {
        Self {
            exit_in_job: in_job.map(|outcome| outcome.exit.to_string()),
            same_as_in_job: in_job.map(|outcome| outcome == ran.outcome),
            ..self
        }
    }

    /// The report as text. `folder` is where the files were written, if anywhere.
    pub fn text(&self, folder: Option<&Path>) -> String {
        let pace = self
            .ns_per_fuel
            .map(|pace| format!(", {pace:.2} ns per unit of fuel"))
            .unwrap_or_default();
        format!(
            "ended    {}{}\n\
             digest   {}\n\
             fuel     {}\n\
             time     {}{pace}; {} to prepare the program\n\
             memory   {} allowed\n\
             profile  {}\n\
             files    {}",
            self.exit,
            self.comparison(),
            self.digest,
            quantity::grouped(self.fuel),
            quantity::millis(self.wall_ms),
            quantity::millis(self.prepare_ms),
            Size(self.memory),
            self.profile,
            self.files_text(folder),
        )
    }

    fn comparison(&self) -> String {
        match (&self.exit_in_job, self.same_as_in_job) {
            (Some(_), Some(true)) => ", the same outcome as in the job".into(),
            (Some(exit), _) if *exit == self.exit => {
                ", as in the job, but with other output or fuel".into()
            }
            (Some(exit), _) => format!("; the outcome in the job was another one: {exit}"),
            (None, _) => String::new(),
        }
    }

    fn files_text(&self, folder: Option<&Path>) -> String {
        let bytes = Size(self.files.iter().map(|file| file.len).sum());
        let count = quantity::count(self.files.len() as u64, "file");
        match (self.files.is_empty(), folder) {
            (true, _) => "none under /out".into(),
            (false, Some(dir)) => format!("{count}, {bytes}, in {}", dir.display()),
            (false, None) => {
                let names = self.files.iter().take(FILES_NAMED_MAX);
                let names: String = names
                    .map(|file| format!("\n           {}", one_line(&file.path)))
                    .collect();
                let more = self.files.len().saturating_sub(FILES_NAMED_MAX);
                let more = if more > 0 {
                    format!("\n           and {more} more")
                } else {
                    String::new()
                };
                format!("{count}, {bytes}, under /out and not kept: -o DIR keeps them{names}{more}")
            }
        }
    }
}

impl Stream {
    fn new(output: Output, bytes: &[u8]) -> Self {
        Self {
            output,
            text: std::str::from_utf8(bytes).ok().map(Into::into),
        }
    }
}

fn millis(span: Duration) -> f64 {
    span.as_secs_f64() * 1e3
}
