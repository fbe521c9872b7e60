//! The outcome of a task: the part of an execution that is equal on every honest device.

use crate::{BlobId, Fuel, Hash, JobSpec, bytes, job::TaskLimits, limits};
use core::fmt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How an execution ended.
///
/// All variants are deterministic, so peers can claim and compare them. An execution that exhausted
/// the stack, reached the time limit or failed with its host has no outcome.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum Exit {
    /// The program ended with this exit code. 0 means success.
    Code(i32),
    /// The program did something forbidden, such as an invalid memory access or a division by zero.
    Trap,
    /// The program used all its fuel.
    OutOfFuel,
    /// The program wrote more than the output limit allows.
    OutputLimit,
}

impl Exit {
    /// The fixed encoding for the digest: a tag and the exit code.
    fn to_bytes(self) -> [u8; 5] {
        let (tag, code) = match self {
            Self::Code(code) => (0, code),
            Self::Trap => (1, 0),
            Self::OutOfFuel => (2, 0),
            Self::OutputLimit => (3, 0),
        };
        let mut bytes = [tag, 0, 0, 0, 0];
        bytes[1..].copy_from_slice(&code.to_le_bytes());
        bytes
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Trap => f.write_str("trapped"),
            Self::OutOfFuel => f.write_str("out of fuel"),
            Self::OutputLimit => f.write_str("wrote more than the output limit"),
        }
    }
}

/// The id and length of an output stream, a file or a list.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct Output {
    pub id: BlobId,
    pub len: u64,
}

impl Output {
    /// The id and length of `bytes`.
    pub fn of(bytes: &[u8]) -> Self {
        Self {
            id: BlobId::of(bytes),
            len: bytes.len() as u64,
        }
    }

    /// Whether the length is zero.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

/// The outcome of one task. Replicas are compared by its [`digest`](Self::digest).
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub struct Outcome {
    pub exit: Exit,
    /// The fuel used. Fuel is part of the outcome, so verifying a result also verifies its cost.
    pub fuel: Fuel,
    pub stdout: Output,
    pub stderr: Output,
    /// The [`Tree`](crate::Tree) of files under `/out`. Empty if there are none.
    pub files: Output,
    /// The total size of the files under `/out`, in bytes.
    #[serde(default, skip_serializing_if = "bytes::is_zero")]
    pub files_bytes: u64,
}

impl Outcome {
    /// Names the layout of the digest. It is part of the execution profile's id, so outcomes with
    /// different layouts are never compared.
    ///
    /// `files_bytes` was added later. It is left out if zero, so outcomes without files kept their
    /// digest.
    pub const LAYOUT: &str = "2, bytes of files";

    /// The hash of all fields, in a fixed layout.
    pub fn digest(&self) -> Hash {
        let mut hasher = blake3::Hasher::new_derive_key("pocketmesh outcome 2");
        hasher.update(&self.exit.to_bytes());
        hasher.update(&self.fuel.0.to_le_bytes());
        for output in [self.stdout, self.stderr, self.files] {
            hasher.update(output.id.as_bytes());
            hasher.update(&output.len.to_le_bytes());
        }
        if self.files_bytes > 0 {
            hasher.update(&self.files_bytes.to_le_bytes());
        }
        Hash(*hasher.finalize().as_bytes())
    }

    /// The number of bytes that the worker sends: both streams, the files and their list.
    pub fn bytes(&self) -> u64 {
        let outputs = [
            self.stdout.len,
            self.stderr.len,
            self.files.len,
            self.files_bytes,
        ];
        outputs.into_iter().fold(0, u64::saturating_add)
    }

    /// Whether any execution under these limits can have this outcome.
    ///
    /// A worker that claims an impossible outcome has not run the task. There is nothing to compare
    /// and nothing to pay.
    pub fn is_possible(&self, limits: &TaskLimits) -> bool {
        let fuel_fits = match self.exit {
            Exit::OutOfFuel => self.fuel == limits.fuel,
            _ => self.fuel <= limits.fuel,
        };
        // The real length of the files is checked later, when their list arrives or when the task
        // runs again.
        let written = self.bytes().saturating_sub(self.files.len);
        let is_written = written == 0 || self.fuel.0 > 0;
        let has_list = self.files_bytes == 0 || self.files.len > 0;
        fuel_fits
            && is_written
            && has_list
            && written <= limits.output
            && self.files.len <= limits::TREE_BYTES_MAX
    }

    /// The same for a task of this job. A native one has a [`Folder`](crate::Folder) of files.
    pub fn is_possible_in(&self, job: &JobSpec) -> bool {
        if !job.is_native() {
            return self.is_possible(&job.limits);
        }
        let streams = Self {
            files: Output::default(),
            files_bytes: 0,
            ..*self
        };
        streams.is_possible(&job.limits)
            && (self.files_bytes == 0 || self.files.len > 0)
            && self.files_bytes <= job.files_bytes_max()
            && self.files.len <= limits::FOLDER_LIST_BYTES_MAX
    }

    /// Whether the program ended with exit code 0, and wrote nothing but standard output.
    pub fn is_plain_success(&self) -> bool {
        let empty = Output::of(&[]);
        self.is_success() && self.stderr == empty && self.files == empty
    }

    /// Whether the program ended with exit code 0.
    pub fn is_success(&self) -> bool {
        self.exit == Exit::Code(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(mut outcome: Outcome, change: impl FnOnce(&mut Outcome)) -> Outcome {
        change(&mut outcome);
        outcome
    }

    #[test]
    fn impossible_outcomes_are_recognised() {
        let limits = TaskLimits {
            fuel: Fuel(100),
            output: 10,
            ..TaskLimits::default()
        };
        let empty = Output::default();
        let some = Output { len: 5, ..empty };
        let outcome = Outcome {
            exit: Exit::Code(0),
            fuel: Fuel(100),
            stdout: some,
            stderr: some,
            files: empty,
            files_bytes: 0,
        };
        let with = |change: fn(&mut Outcome)| changed(outcome, change);
        let out_of_fuel = with(|it| it.exit = Exit::OutOfFuel);
        let in_files = Outcome {
            stdout: empty,
            files: some,
            files_bytes: 5,
            ..outcome
        };
        let possible = [
            outcome,
            out_of_fuel,
            in_files,
            Outcome {
                fuel: Fuel(0),
                stdout: empty,
                stderr: empty,
                ..outcome
            },
        ];
        let impossible = [
            with(|it| it.fuel = Fuel(101)),
            with(|it| it.fuel = Fuel(1 << 50)),
            changed(out_of_fuel, |it| it.fuel = Fuel(99)),
            with(|it| it.fuel = Fuel(0)),
            with(|it| it.stdout.len = 6),
            changed(in_files, |it| it.files = empty),
            changed(in_files, |it| it.files_bytes = 6),
            with(|it| it.files.len = limits::TREE_BYTES_MAX + 1),
        ];
        assert!(possible.iter().all(|outcome| outcome.is_possible(&limits)));
        for outcome in impossible {
            assert!(!outcome.is_possible(&limits), "{outcome:?}");
        }
    }

    #[test]
    fn every_part_counts_in_the_digest() {
        let stdout = Output::of(b"a");
        let empty = Output::of(b"");
        let outcome = Outcome {
            exit: Exit::Code(0),
            fuel: Fuel(7),
            stdout,
            stderr: empty,
            files: empty,
            files_bytes: 0,
        };
        let others = [
            changed(outcome, |it| it.exit = Exit::Code(1)),
            changed(outcome, |it| it.exit = Exit::Trap),
            changed(outcome, |it| it.fuel = Fuel(8)),
            changed(outcome, |it| it.stdout = Output::of(b"b")),
            changed(outcome, |it| it.stderr = Output::of(b"b")),
            changed(outcome, |it| it.files = Output::of(b"b")),
            changed(outcome, |it| it.files_bytes = 1),
        ];
        for other in others {
            assert_ne!(other.digest(), outcome.digest(), "{other:?}");
        }
    }
}
