//! Which part of which file each task of a job read, in the words of the job's owner.
//!
//! The table of a job's inputs knows only blobs (specs/jobs.md §8). The names of the files are in a
//! blob of their own, which never leaves this device.

use crate::compute::parts::InputReader;
use pocketmesh_api::{InputPart, Source, Split};
use pocketmesh_blobs::{Store, store::PutError};
use pocketmesh_types::{
    Output, TaskIndex,
    parts::{Part, ROW_BYTES, Sources},
};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom},
    sync::Arc,
};

/// The longest list that is read. It came in a request of at most 4 MiB.
const NAMES_BYTES_MAX: u64 = 16 << 20;

/// The names of a job's input files, and how they were split.
#[derive(Debug, Serialize, Deserialize)]
struct Names {
    split: Split,
    /// One name for each source blob. Empty if the blob continues the file of the one before.
    files: Vec<String>,
    /// For each source blob, the bytes of the line that all parts repeat. Empty without headers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    headers: Vec<u64>,
}

/// Stores the names of a job's sources. With `has_header`, each part begins with the first line of
/// its file. The caller has to pin the blob.
pub fn put(
    store: &Store,
    sources: &[Source],
    split: Split,
    has_header: bool,
) -> Result<Output, PutError> {
    let with_header = sources.iter().filter(|_| has_header);
    let names = Names {
        split,
        files: sources.iter().map(|source| source.name.clone()).collect(),
        headers: with_header
            .map(|source| first_line_len(store, source))
            .collect::<io::Result<_>>()?,
    };
    let text = serde_json::to_vec(&names).map_err(io::Error::other)?;
    store.put_durable(&text)?;
    Ok(Output::of(&text))
}

fn first_line_len(store: &Store, source: &Source) -> io::Result<u64> {
    let (file, _) = store.open_file(source.blob).map_err(io::Error::other)?;
    Ok(BufReader::new(file).skip_until(b'\n')? as u64)
}

/// Walks over the inputs of a job's tasks, in task order.
pub struct InputParts {
    names: Names,
    sources: Arc<Sources>,
    rows: BufReader<File>,
    /// The task whose row is next.
    next: TaskIndex,
    /// The number of the source blob that the last part is from, and its start in all of them
    /// joined.
    source: usize,
    source_start: u64,
    /// The same for the first blob of the file to which it belongs.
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
        let text = store.get(names.id, names.len).ok()?;
        let names: Names = serde_json::from_slice(&text).ok()?;
        let (mut rows, sources) = InputReader::new(store.clone()).open(table).ok()?;
        rows.seek(SeekFrom::Start(sources.row_at(0))).ok()?;
        Some(Self {
            names,
            sources,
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
            line: match self.names.split {
                Split::Lines(lines) => {
                    Some(before * (lines.max(1) - header_lines) + header_lines + 1)
                }
                Split::Bytes(_) | Split::File => None,
            },
            start: start + header,
            end: start + part.len,
        })
    }

    /// Reads the next row, and finds its source.
    fn step(&mut self) -> Option<Part> {
        let mut row = [0; ROW_BYTES as usize];
        self.rows.read_exact(&mut row).ok()?;
        let part = Part::from_bytes(&row);
        loop {
            let len = self.sources.blobs().get(self.source)?.len;
            let is_here = match self.names.split {
                // An empty file is a part too, which has no position.
                Split::File => self.source == self.next as usize,
                Split::Lines(_) | Split::Bytes(_) => part.start < self.source_start + len,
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

    /// Splits files with these names and contents, and describes the input of each task.
    fn described(files: &[(&str, &str)], how: Split, has_header: bool) -> Vec<String> {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 30).expect("a store");
        let source = |(name, text): &(&str, &str)| Source {
            name: (*name).into(),
            blob: store.put(text.as_bytes()).expect("stored"),
            len: text.len() as u64,
        };
        let sources: Vec<Source> = files.iter().map(source).collect();
        let cut = split(&store, &sources, how).expect("parts");
        let names = put(&store, &sources, how, has_header).expect("stored");
        let mut parts = InputParts::open(&store, cut.table, names).expect("names");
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
        (0..cut.tasks).map(describe).collect()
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
    fn tasks_can_be_skipped_and_names_can_be_missing() {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 30).expect("a store");
        let text = "x\n".repeat(100);
        let sources = [Source {
            name: "x".into(),
            blob: store.put(text.as_bytes()).expect("stored"),
            len: text.len() as u64,
        }];
        let cut = split(&store, &sources, Split::Lines(1)).expect("parts");
        let names = put(&store, &sources, Split::Lines(1), false).expect("stored");
        let mut parts = InputParts::open(&store, cut.table, names).expect("names");
        assert_eq!(parts.of(40).expect("a part").line, Some(41));
        assert_eq!(parts.of(99).expect("a part").start, 198);
        assert_eq!(parts.of(100), None);
        assert!(InputParts::open(&store, cut.table, Output::default()).is_none());
        assert!(InputParts::open(&store, cut.table, Output::of(b"lost")).is_none());
    }
}
