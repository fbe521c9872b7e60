//! Which part of which file each task of a job read, in the words of the job's owner.
//!
//! The table of a job's inputs knows only blobs (specs/protocol/jobs.md §8). The names of the files
//! are in a blob of their own, which never leaves this device.

use crate::compute::parts::InputReader;
use pocketmesh_api::{InputPart, Split};
use pocketmesh_blobs::{Store, store::PutError};
use pocketmesh_local::{input_paths::InputPaths, outlast};
use pocketmesh_types::{
    Output, TaskIndex,
    parts::{Part, ROW_BYTES},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom},
};

/// The longest list that is read. It came in a request of at most 4 MiB.
const NAMES_BYTES_MAX: u64 = 16 << 20;
/// The most tasks whose line is listed. They take up to 6 MiB.
pub const JUMPS_MAX: usize = 200_000;

/// The names of a job's input files, and how they were split.
#[derive(Debug, Serialize, Deserialize)]
pub struct Names {
    /// Records count as lines, and so does a repeated header.
    split: Split,
    /// One name for each stretch of the joined source blobs. Empty if the stretch continues the
    /// file of the one before.
    files: Vec<String>,
    /// The length of each stretch. Stored jobs may lack them: then each is one source blob.
    #[serde(default)]
    lens: Vec<u64>,
    /// For each stretch, the bytes of the line that all parts repeat. Empty without headers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    headers: Vec<u64>,
    /// The line of each task that does not begin where counting says, because lines were skipped or
    /// a record has several. If the list is full, the lines of later tasks are unknown.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    jumps: BTreeMap<TaskIndex, u64>,
}

impl Names {
    pub fn new(split: Split) -> Self {
        Self {
            split,
            files: Vec::new(),
            lens: Vec::new(),
            headers: Vec::new(),
            jumps: BTreeMap::new(),
        }
    }

    /// Adds a file that takes the next `len` bytes of the source blobs.
    pub fn add_file(&mut self, name: &str, len: u64, header_len: Option<u64>) {
        self.files.push(name.into());
        self.lens.push(len);
        self.headers.extend(header_len);
    }

    /// Says in which line of its file a task begins. Tasks must come in order.
    pub fn add_jump(&mut self, task: TaskIndex, line: u64) {
        if self.jumps.len() < JUMPS_MAX {
            self.jumps.insert(task, line);
        }
    }

    /// Stores the names. The caller has to pin the blob, and to make it durable.
    pub fn put(&self, store: &Store) -> Result<Output, PutError> {
        let text = serde_json::to_vec(self).map_err(io::Error::other)?;
        store.put_in_memory(&text)?;
        Ok(Output::of(&text))
    }

    /// The line in which a task begins, if `before` parts of its file precede it.
    fn line(&self, task: TaskIndex, before: u64, header_lines: u64) -> Option<u64> {
        let Split::Lines(lines) = self.split else {
            return None;
        };
        if self.jumps.len() == JUMPS_MAX && self.jumps.range(task..).next().is_none() {
            return None;
        }
        let jump = self
            .jumps
            .range(task - before as TaskIndex..=task)
            .next_back();
        let (parts, line) = jump.map_or((before, header_lines + 1), |(&from, &line)| {
            (u64::from(task - from), line)
        });
        Some(line + parts * (lines.max(1) - header_lines))
    }
}

/// Walks over the inputs of a job's tasks, in task order.
pub struct InputParts {
    names: Names,
    rows: BufReader<File>,
    /// The task whose row is next.
    next: TaskIndex,
    /// The number of the stretch that the last part is from, and its start in all source blobs
    /// joined.
    source: usize,
    source_start: u64,
    /// The same for the first stretch of the file to which it belongs.
    file: usize,
    file_start: u64,
    /// The parts of this file so far.
    parts: u64,
}

impl InputParts {
    /// Opens a job's table and the names that belong to it. `None` if it has no names, or if they
    /// are gone: a person can do without them.
    pub fn open(store: &Store, table: Output, names: Output) -> Option<Self> {
        if names.is_empty() || names.len > NAMES_BYTES_MAX {
            return None;
        }
        let text = outlast(|| store.get(names.id, names.len)).ok()?;
        let mut names: Names = serde_json::from_slice(&text).ok()?;
        let (mut rows, sources) = outlast(|| InputReader::new(store.clone()).open(table)).ok()?;
        rows.seek(SeekFrom::Start(sources.row_at(0))).ok()?;
        if names.lens.is_empty() {
            names.lens = sources.blobs().iter().map(|blob| blob.len).collect();
        }
        Some(Self {
            names,
            rows: BufReader::new(rows),
            next: 0,
            source: 0,
            source_start: 0,
            file: 0,
            file_start: 0,
            parts: 0,
        })
    }

    /// The input of a task. Each call has to ask for a later task than the one before.
    pub fn of(&mut self, task: TaskIndex) -> Option<InputPart> {
        let mut last = None;
        while self.next <= task {
            last = Some(self.step()?);
        }
        let part = last?;
        let before = self.parts - 1;
        let header = self.names.headers.get(self.file).copied().unwrap_or(0);
        let header_lines = u64::from(header > 0);
        // The owner's file has the header once, and not in each of the parts before this one.
        let start = (part.start - self.file_start).checked_sub(before * header)?;
        Some(InputPart {
            file: self.names.files.get(self.file)?.clone(),
            line: self.names.line(self.next - 1, before, header_lines),
            start: start + header,
            end: start + part.len,
        })
    }

    /// The files of all tasks. Call it instead of [`of`](Self::of).
    pub fn into_paths(mut self, tasks: TaskIndex) -> Option<InputPaths> {
        let mut paths = InputPaths::default();
        for _ in 0..tasks {
            self.step()?;
            paths.push(self.names.files.get(self.file)?, self.parts == 1);
        }
        Some(paths)
    }

    /// Reads the next row, and finds its source.
    fn step(&mut self) -> Option<Part> {
        let mut row = [0; ROW_BYTES as usize];
        self.rows.read_exact(&mut row).ok()?;
        let part = Part::from_bytes(&row);
        loop {
            let len = *self.names.lens.get(self.source)?;
            let is_here = match self.names.split {
                // An empty file is a part too, which has no position.
                Split::File => self.source == self.next as usize,
                _ => part.start < self.source_start + len,
            };
            if is_here {
                break;
            }
            self.source += 1;
            self.source_start += len;
            if !self.names.files.get(self.source)?.is_empty() {
                self.file = self.source;
                self.file_start = self.source_start;
                self.parts = 0;
            }
        }
        self.next += 1;
        self.parts += 1;
        Some(part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::split::split;
    use pocketmesh_api::Source;

    /// Splits files with these names and contents, and describes the input of each task.
    fn described(files: &[(&str, &str)], how: Split, has_header: bool) -> Vec<String> {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 30).expect("a store");
        let source = |(name, text): &(&str, &str)| Source {
            name: (*name).into(),
            blob: store.put(text.as_bytes()).expect("stored"),
            len: text.len() as u64,
            files: Vec::new(),
        };
        let sources: Vec<Source> = files.iter().map(source).collect();
        let cut = split(&store, &sources, how, has_header).expect("parts");
        let mut parts = InputParts::open(&store, cut.input.table, cut.names).expect("names");
        let describe = |task| {
            let InputPart {
                file,
                line,
                start,
                end,
            } = parts.of(task).expect("a part");
            let line = line
                .map(|line| format!("line {line}, "))
                .unwrap_or_default();
            format!("{file}: {line}{start}..{end}")
        };
        (0..cut.input.tasks).map(describe).collect()
    }

    #[test]
    fn each_task_knows_its_file_and_where_its_part_begins() {
        let files = [
            ("a", "1\n2\n3\n"),
            ("none", ""),
            ("b", "4\n5\n"),
            ("", "6\n"),
        ];
        assert_eq!(
            described(&files, Split::Lines(2), false),
            [
                "a: line 1, 0..4",
                "a: line 3, 4..6",
                "b: line 1, 0..4",
                "b: line 3, 4..6"
            ]
        );
        assert_eq!(
            described(&files[..3], Split::Bytes(5), false),
            ["a: 0..5", "a: 5..6", "b: 0..4"]
        );
        assert_eq!(
            described(&files[..3], Split::File, false),
            ["a: 0..6", "none: 0..0", "b: 0..4"]
        );
    }

    #[test]
    fn a_repeated_header_does_not_shift_lines_and_bytes() {
        let files = [
            ("a", "id\n1\n2\nid\n3\n4\n"),
            ("", "id\n5\n"),
            ("b", "name\n6\n"),
        ];
        assert_eq!(
            described(&files, Split::Lines(3), true),
            [
                "a: line 2, 3..7",
                "a: line 4, 7..11",
                "a: line 6, 11..13",
                "b: line 2, 5..7"
            ]
        );
    }

    #[test]
    fn lines_are_those_of_the_owners_file() {
        let table = "sep=;\r\nid\r\n1\r\n\"2\r\n\"\r\n\r\n3\r\n4\r\n";
        let parts = described(&[("a", table), ("b", "id\n5\n")], Split::Records(1), true);
        let lines: Vec<_> = parts.iter().map(|part| &part[..9]).collect();
        assert_eq!(
            lines,
            [
                "a: line 3",
                "a: line 4",
                "a: line 7",
                "a: line 8",
                "b: line 2"
            ]
        );
    }

    #[test]
    fn tasks_can_be_skipped_and_names_can_be_missing() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 30).expect("a store");
        let text = "x\n".repeat(100);
        let sources = [Source {
            name: "x".into(),
            blob: store.put(text.as_bytes()).expect("stored"),
            len: text.len() as u64,
            files: Vec::new(),
        }];
        let cut = split(&store, &sources, Split::Lines(1), false).expect("parts");
        let mut parts = InputParts::open(&store, cut.input.table, cut.names).expect("names");
        assert_eq!(parts.of(40).expect("a part").line, Some(41));
        assert_eq!(parts.of(99).expect("a part").start, 198);
        assert_eq!(parts.of(100), None);
        assert!(InputParts::open(&store, cut.input.table, Output::default()).is_none());
        assert!(InputParts::open(&store, cut.input.table, Output::of(b"lost")).is_none());
    }
}
