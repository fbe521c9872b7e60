//! What a command prints: text for people, JSON for scripts, and the bytes of results.
//!
//! Everything is escaped here, so no caller can send a control character to a terminal by mistake.

use crate::{
    format::{
        fold, names,
        terminal::{self, Sanitiser},
    },
    outcome::Error,
};
use console::Style;
use futures::{StreamExt, stream};
use pocketmesh_api::{Chunk, Chunks};
use serde::Serialize;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;

/// Prints text, with a line break at the end if it has none.
pub fn text(text: impl AsRef<str>) -> Result<(), Error> {
    write_lines(&readable(text.as_ref()))
}

fn readable(text: &str) -> String {
    terminal::escaped(&names::put_in(text))
}

fn write_lines(text: &str) -> Result<(), Error> {
    let ending = if text.is_empty() || text.ends_with('\n') {
        ""
    } else {
        "\n"
    };
    write(text.as_bytes()).and_then(|()| write(ending.as_bytes()))
}

/// Prints sentences and tables for people, folded to the width of their terminal.
pub fn page(page: impl AsRef<str>) -> Result<(), Error> {
    write_lines(&fold::for_stream(io::stdout(), &readable(page.as_ref())))
}

/// The same, with a style for each of these words where it begins a line.
pub fn styled_page(page: &str, styles: &[(&str, Style)]) -> Result<(), Error> {
    let folded = fold::for_stream(io::stdout(), &readable(page));
    let styled = folded.split_inclusive('\n').map(|line| {
        let (first, rest) = line.split_at(line.find(' ').unwrap_or(0));
        match styles.iter().find(|(word, _)| *word == first) {
            Some((word, style)) => format!("{}{rest}", style.apply_to(word)),
            None => line.into(),
        }
    });
    write_lines(&styled.collect::<String>())
}

/// Prints a value as indented JSON.
pub fn json(value: &impl Serialize) -> Result<(), Error> {
    let line = serde_json::to_string_pretty(value)
        .map_err(|error| Error::failed(format!("cannot write the answer as JSON: {error}")))?;
    write_lines(&terminal::escaped(&terminal::json(&line)))
}

/// Prints a value as JSON on one line.
pub fn json_line(value: &impl Serialize) -> Result<(), Error> {
    write_lines(&to_json_line(value)?)
}

/// The text that [`json_line`] prints, with its line break.
pub fn to_json_line(value: &impl Serialize) -> Result<String, Error> {
    let line = serde_json::to_string(value)
        .map_err(|error| Error::failed(format!("cannot write the answer as JSON: {error}")))?;
    Ok(terminal::escaped(&terminal::json(&line)) + "\n")
}

/// Prints a note for people to standard error. Lost if that is closed.
pub fn note(text: impl AsRef<str>) {
    let folded = fold::for_stream(io::stderr(), &readable(text.as_ref()));
    // Standard error has no buffer, and each write wakes its reader.
    let _ = io::stderr().write_all(format!("{folded}\n").as_bytes());
}

/// Prints a job's output. A file or pipe gets the exact bytes; on a terminal, control characters
/// are shown instead of obeyed.
pub async fn bytes(mut chunks: Chunks) -> Result<(), Error> {
    let mut sink = Sink::stdout();
    while let Some(chunk) = chunks.next().await {
        let chunk =
            chunk.map_err(|error| Error::failed(format!("the output ended early: {error}")))?;
        sink.write(&chunk)?;
    }
    sink.finish()
}

/// Prints one chunk after another, like [`bytes`].
pub struct Sink {
    sanitiser: Option<Sanitiser>,
    is_stderr: bool,
}

impl Sink {
    pub fn stdout() -> Self {
        Self {
            sanitiser: io::stdout().is_terminal().then(Sanitiser::default),
            is_stderr: false,
        }
    }

    /// What it gets is lost if standard error is closed.
    pub fn stderr() -> Self {
        Self {
            sanitiser: io::stderr().is_terminal().then(Sanitiser::default),
            is_stderr: true,
        }
    }

    pub fn is_terminal(&self) -> bool {
        self.sanitiser.is_some()
    }

    pub fn is_stderr(&self) -> bool {
        self.is_stderr
    }

    pub fn write(&mut self, chunk: &[u8]) -> Result<(), Error> {
        let shown = self.sanitiser.as_mut().map(|it| it.push(chunk));
        self.pass(shown.as_ref().map_or(chunk, String::as_bytes))
    }

    pub fn finish(mut self) -> Result<(), Error> {
        let rest = self.sanitiser.take().map(Sanitiser::finish);
        rest.map_or(Ok(()), |rest| self.pass(rest.as_bytes()))
    }

    fn pass(&self, bytes: &[u8]) -> Result<(), Error> {
        if self.is_stderr {
            let _ = io::stderr().write_all(bytes);
            return Ok(());
        }
        write(bytes)
    }
}

/// Whether standard output and standard error are one terminal, pipe or file.
pub fn are_streams_joined() -> bool {
    let id_of = |stream: BorrowedFd<'_>| {
        let about = File::from(stream.try_clone_to_owned().ok()?)
            .metadata()
            .ok()?;
        Some((about.dev(), about.ino()))
    };
    id_of(io::stdout().as_fd()).is_some_and(|id| id_of(io::stderr().as_fd()) == Some(id))
}

/// Prints output that is already in memory, like `bytes`.
pub async fn in_memory(output: &[u8]) -> Result<(), Error> {
    bytes(stream::iter([Ok(Chunk::copy_from_slice(output))]).boxed()).await
}

/// Passes a program's standard error on to ours. Lost if that is closed.
pub fn foreign_note(output: &[u8]) {
    let mut sink = Sink::stderr();
    let _ = sink.write(output).and_then(|()| sink.finish());
}

fn write(bytes: &[u8]) -> Result<(), Error> {
    let mut stdout = io::stdout().lock();
    stdout
        .write_all(bytes)
        .and_then(|()| stdout.flush())
        .map_err(|error| Error::output(&error))
}
