//! Reads a whole text up to a stated limit. A longer one is refused, never cut.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::{Fault, clean};

/// The most that one kind of input may have, and the words for its refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// Counted as the input is stored, before it is decoded.
    pub bytes: u64,
    /// The kind of input, such as "a job file".
    pub of: &'static str,
    /// What to do with a larger one, as an imperative.
    pub remedy: &'static str,
}

/// A text that was not read. The message names it, the cause and the remedy.
#[derive(Debug)]
pub struct Error {
    pub name: String,
    pub problem: Problem,
}

/// The cause of an [`Error`].
#[derive(Debug)]
pub enum Problem {
    Io(io::Error),
    TooLarge(Limit),
    /// The line with this number is too large.
    LongLine(u64, Limit),
    NotText(Fault),
}

/// Reads the file at `path`. A regular file above the limit is refused before any of it is read.
pub fn read_file(path: &Path, limit: Limit) -> Result<String, Error> {
    text_of_file(path, limit).map_err(|problem| Error::new(path.display(), problem))
}

fn text_of_file(path: &Path, limit: Limit) -> Result<String, Problem> {
    let file = File::open(path).map_err(Problem::Io)?;
    let metadata = file.metadata().map_err(Problem::Io)?;
    if metadata.is_file() && metadata.len() > limit.bytes {
        return Err(Problem::TooLarge(limit));
    }
    // A pipe or a device states no length.
    let mut bytes = Vec::new();
    let mut source = file.take(limit.bytes.saturating_add(1));
    source.read_to_end(&mut bytes).map_err(Problem::Io)?;
    if bytes.len() as u64 > limit.bytes {
        return Err(Problem::TooLarge(limit));
    }
    clean(&bytes).map_err(Problem::NotText)
}

impl Error {
    pub(crate) fn new(name: impl fmt::Display, problem: Problem) -> Self {
        let name = name.to_string();
        Self { name, problem }
    }

    /// Whether there is no such file.
    pub fn is_not_found(&self) -> bool {
        matches!(&self.problem, Problem::Io(error) if error.kind() == io::ErrorKind::NotFound)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot read {}: {}", self.name, self.problem)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::NotText(fault) => fault.fmt(f),
            Self::TooLarge(limit) => write!(f, "it is larger than {limit}"),
            Self::LongLine(line, limit) => write!(f, "line {line} is longer than {limit}"),
        }
    }
}

impl fmt::Display for Limit {
    /// Completes "it is larger than …".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bytes, of, remedy } = self;
        let (shift, unit) = [(30, "GiB"), (20, "MiB"), (10, "KiB")]
            .into_iter()
            .find(|(shift, _)| bytes.trailing_zeros() >= *shift)
            .unwrap_or((0, "bytes"));
        write!(f, "{} {unit}, the limit for {of}: {remedy}", bytes >> shift)
    }
}

impl std::error::Error for Error {}
