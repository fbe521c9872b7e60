//! Splits an input into parts, one for each task. No bytes are copied: a table lists the range of
//! each part. specs/jobs.md §8.

use pocketmesh_api::{Source, Split};
use pocketmesh_blobs::{
    Durability, Store,
    store::{GetError, PutError, Writer, read_up_to},
};
use pocketmesh_types::parts::{InvalidTable, Part, ROW_BYTES, SOURCE_BYTES, Sources};
use pocketmesh_types::{BlobId, Hash, Output, TaskIndex, limits};
use std::{
    io::{self, Read},
    thread,
};

/// The size of the pieces in which an input is read and hashed.
const PIECE_BYTES: usize = 256 << 10;
/// The most threads that hash one input. *Guess*: more would wait for the disk.
const THREADS_MAX: usize = 4;
/// The size of the batches in which rows are written.
const ROWS_BYTES: usize = 64 << 10;
/// The largest table, with as many tasks and source blobs as there can be.
const TABLE_BYTES_MAX: u64 = limits::TASKS_PER_JOB_MAX as u64 * ROW_BYTES
    + limits::SOURCES_PER_JOB_MAX as u64 * SOURCE_BYTES
    + 16;

/// The inputs of a job's tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitInput {
    /// The table of all parts, a blob in the store.
    pub table: Output,
    /// The blobs from which the parts are cut.
    pub sources: Sources,
    pub tasks: TaskIndex,
    /// The longest part, in bytes.
    pub longest: u64,
}

/// Why an input could not be split.
#[derive(Debug, thiserror::Error)]
pub enum SplitError {
    #[error("the input is empty: there is nothing to split into tasks")]
    Empty,
    #[error(
        "the job would have more than {max} tasks: use larger parts",
        max = limits::TASKS_PER_JOB_MAX
    )]
    TooMany,
    #[error(
        "the input has more than {max} files: put several into one",
        max = limits::SOURCES_PER_JOB_MAX
    )]
    TooManySources(#[from] InvalidTable),
    #[error(
        "a part of the input has more than {max} bytes: split it more finely",
        max = limits::BLOB_BYTES_MAX
    )]
    TooLarge,
    #[error("the blob {0} is not on this peer: upload it first")]
    NoBlob(BlobId),
    #[error("failed to store the table of the tasks' inputs: {0}")]
    Store(#[from] PutError),
    #[error("failed to read the input: {0}")]
    Read(#[from] io::Error),
}

impl From<GetError> for SplitError {
    fn from(error: GetError) -> Self {
        match error {
            GetError::Missing(blob) => Self::NoBlob(blob),
            error => Self::Read(io::Error::other(error)),
        }
    }
}

/// Splits all sources, in order. Memory use hardly depends on their size. The table is not synced:
/// see [`crate::compute::job_blobs`].
pub fn split(store: &Store, sources: &[Source], how: Split) -> Result<SplitInput, SplitError> {
    let blob = |source: &Source| {
        let len = store
            .len(source.blob)
            .ok_or(SplitError::NoBlob(source.blob))?;
        Ok(Output {
            id: source.blob,
            len,
        })
    };
    let sources = Sources::new(
        sources
            .iter()
            .map(blob)
            .collect::<Result<_, SplitError>>()?,
    )?;
    if sources.bytes() == 0 {
        return Err(SplitError::Empty);
    }
    let mut table = Table::new(store, sources.clone())?;
    for blob in sources.blobs() {
        match how {
            // The part is the whole blob, whose hash is known.
            Split::File => table.add(blob.id, blob.len)?,
            Split::Bytes(size) if (PIECE_BYTES as u64..blob.len).contains(&size) => {
                for part in cut_in_parallel(store, *blob, size)? {
                    table.add(part.id, part.len)?;
                }
            }
            Split::Lines(_) | Split::Bytes(_) => {
                let (mut file, _) = store.open_file(blob.id)?;
                cut(&mut file, how, &mut table)?;
            }
        }
    }
    table.finish(Durability::Refetchable)
}

/// Writes a table of consecutive parts with these hashes and lengths. Each part begins where the
/// previous one ends.
pub fn tabulate(
    store: &Store,
    sources: Sources,
    parts: impl Iterator<Item = (BlobId, u64)>,
) -> Result<SplitInput, SplitError> {
    let mut table = Table::new(store, sources)?;
    for (id, len) in parts {
        table.add(id, len)?;
    }
    table.finish(Durability::Durable)
}

/// A table that is being written.
struct Table {
    writer: Writer,
    rows: Vec<u8>,
    sources: Sources,
    tasks: TaskIndex,
    longest: u64,
    /// The offset of the next part.
    next: u64,
}

impl Table {
    fn new(store: &Store, sources: Sources) -> Result<Self, SplitError> {
        let mut writer = store.writer(TABLE_BYTES_MAX)?;
        writer.write(&sources.to_bytes())?;
        Ok(Self {
            writer,
            rows: Vec::with_capacity(ROWS_BYTES),
            sources,
            tasks: 0,
            longest: 0,
            next: 0,
        })
    }

    /// Adds the part that follows the last one.
    fn add(&mut self, id: BlobId, len: u64) -> Result<(), SplitError> {
        if self.tasks == limits::TASKS_PER_JOB_MAX {
            return Err(SplitError::TooMany);
        }
        if len > limits::BLOB_BYTES_MAX {
            return Err(SplitError::TooLarge);
        }
        let start = self.next;
        self.rows.extend(Part { id, start, len }.to_bytes());
        if self.rows.len() >= ROWS_BYTES {
            self.writer.write(&self.rows)?;
            self.rows.clear();
        }
        self.tasks += 1;
        self.longest = self.longest.max(len);
        self.next += len;
        Ok(())
    }

    fn finish(mut self, durability: Durability) -> Result<SplitInput, SplitError> {
        self.writer.write(&self.rows)?;
        let len = self.writer.len();
        let table = Output {
            id: self.writer.finish(durability)?,
            len,
        };
        Ok(SplitInput {
            table,
            sources: self.sources,
            tasks: self.tasks,
            longest: self.longest,
        })
    }
}

/// The part that is being read.
struct PartBuilder {
    hasher: blake3::Hasher,
    len: u64,
    lines: u64,
}

impl PartBuilder {
    fn new() -> Self {
        Self {
            hasher: blake3::Hasher::new(),
            len: 0,
            lines: 0,
        }
    }

    fn take(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
        self.len += bytes.len() as u64;
    }

    fn end(&mut self, table: &mut Table) -> Result<(), SplitError> {
        let id = BlobId(Hash(*self.hasher.finalize().as_bytes()));
        table.add(id, self.len)?;
        self.hasher.reset();
        self.len = 0;
        self.lines = 0;
        Ok(())
    }
}

/// Splits one source into long parts of `size` bytes, which become excerpts. Their places are known
/// in advance, so each thread can take a run of them. No task starts until all are hashed.
fn cut_in_parallel(store: &Store, source: Output, size: u64) -> Result<Vec<Output>, SplitError> {
    let part = |number: &u64| {
        let start = number * size;
        let len = size.min(source.len - start);
        let id = store.excerpt(source.id, start, len)?;
        Ok(Output { id, len })
    };
    let numbers: Vec<u64> = (0..source.len.div_ceil(size)).collect();
    let threads = thread::available_parallelism().map_or(1, |cores| cores.get().min(THREADS_MAX));
    thread::scope(|scope| {
        let mut runs = Vec::new();
        for run in numbers.chunks(numbers.len().div_ceil(threads)) {
            let cut = move || run.iter().map(part).collect::<Result<Vec<_>, SplitError>>();
            runs.push(thread::Builder::new().spawn_scoped(scope, cut)?);
        }
        let mut parts = Vec::new();
        for run in runs {
            parts.extend(run.join().expect("hashing does not panic")?);
        }
        Ok(parts)
    })
}

/// Splits one source. A part of lines includes their line ends; the last line may have none.
fn cut(from: &mut impl Read, how: Split, table: &mut Table) -> Result<(), SplitError> {
    let mut piece = vec![0; PIECE_BYTES];
    let mut part = PartBuilder::new();
    while let read @ 1.. = read_up_to(from, &mut piece)? {
        let mut rest = &piece[..read];
        while !rest.is_empty() {
            let (taken, is_whole) = next(rest, how, &mut part);
            part.take(&rest[..taken]);
            rest = &rest[taken..];
            if part.len > limits::BLOB_BYTES_MAX {
                return Err(SplitError::TooLarge);
            }
            if is_whole {
                part.end(table)?;
            }
        }
    }
    if part.len > 0 {
        part.end(table)
    } else {
        Ok(())
    }
}

/// Returns how many of these bytes belong to the current part, and whether they complete it.
fn next(bytes: &[u8], how: Split, part: &mut PartBuilder) -> (usize, bool) {
    match how {
        Split::File => (bytes.len(), false),
        Split::Bytes(most) => {
            let missing = usize::try_from(most.max(1) - part.len).unwrap_or(usize::MAX);
            (missing.min(bytes.len()), missing <= bytes.len())
        }
        Split::Lines(lines) => {
            let mut ends = memchr::memchr_iter(b'\n', bytes);
            let missing = lines.max(1) - part.lines;
            match usize::try_from(missing - 1)
                .ok()
                .and_then(|before| ends.nth(before))
            {
                Some(end) => (end + 1, true),
                None => {
                    part.lines += memchr::memchr_iter(b'\n', bytes).count() as u64;
                    (bytes.len(), false)
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::parts::InputReader;

    fn parts_of(texts: &[&[u8]], how: Split) -> Result<Vec<Vec<u8>>, SplitError> {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), 1 << 30).expect("a store");
        let source = |text: &&[u8]| Source {
            name: "text".into(),
            blob: store.put(text).expect("stored"),
            len: 0,
        };
        let sources: Vec<Source> = texts.iter().map(source).collect();
        let cut = split(&store, &sources, how)?;
        let input_reader = InputReader::new(store.clone());
        let tasks: Vec<TaskIndex> = (0..cut.tasks).collect();
        let crate::compute::parts::InputsRead { parts, problem } =
            input_reader.read(Hash::default(), cut.table, &tasks);
        assert_eq!(problem, None);
        let bytes_of = |input| match input {
            pocketmesh_types::TaskInput::None => Vec::new(),
            pocketmesh_types::TaskInput::Inline(bytes) => bytes.0,
            pocketmesh_types::TaskInput::Blob(id, len) => store.get(id, len).expect("the part"),
        };
        let parts: Vec<Vec<u8>> = parts
            .into_iter()
            .map(|(_, input)| bytes_of(input.expect("it is here")))
            .collect();
        assert_eq!(
            parts.iter().map(|part| part.len() as u64).max(),
            Some(cut.longest)
        );
        Ok(parts)
    }

    #[test]
    fn lines_stay_whole_and_nothing_is_lost() {
        let parts = parts_of(&[b"one\ntwo\n\nfour\nfive"], Split::Lines(2)).expect("parts");
        assert_eq!(parts, [&b"one\ntwo\n"[..], b"\nfour\n", b"five"]);
    }

    #[test]
    fn lines_that_span_two_reads_stay_whole() {
        let text: Vec<u8> = (0..300_000u32)
            .flat_map(|n| format!("{n:x}\n").into_bytes())
            .collect();
        assert!(text.len() > 4 * PIECE_BYTES);
        for lines in [1_000, 77_777] {
            let parts = parts_of(&[&text], Split::Lines(lines)).expect("parts");
            let ends = |part: &Vec<u8>| part.iter().filter(|&&byte| byte == b'\n').count() as u64;
            let last = parts.len() - 1;
            assert!(
                parts[..last]
                    .iter()
                    .all(|part| ends(part) == lines && part.ends_with(b"\n"))
            );
            assert_eq!(parts.concat(), text);
        }
    }

    #[test]
    fn bytes_are_cut_evenly_and_large_parts_become_blobs() {
        let text: Vec<u8> = (0..600_000u32).map(|n| (n % 251) as u8).collect();
        for size in [
            10_000,
            PIECE_BYTES,
            PIECE_BYTES + 1,
            300_000,
            599_999,
            usize::MAX,
        ] {
            let parts = parts_of(&[&text], Split::Bytes(size as u64)).expect("parts");
            assert!(
                parts[..parts.len() - 1]
                    .iter()
                    .all(|part| part.len() == size)
            );
            assert_eq!(parts.concat(), text);
        }
    }

    #[test]
    fn no_part_spans_two_sources_and_a_file_is_one_part() {
        let texts: [&[u8]; 4] = [b"a\nb", b"", b"c\n", &[7; 10_000]];
        assert_eq!(
            parts_of(&texts, Split::Lines(2)).expect("parts"),
            [&b"a\nb"[..], b"c\n", texts[3]]
        );
        assert_eq!(parts_of(&texts, Split::File).expect("parts"), texts);
    }

    #[test]
    fn an_empty_input_is_refused() {
        for how in [Split::Lines(1), Split::Bytes(1), Split::File] {
            assert!(matches!(parts_of(&[b""], how), Err(SplitError::Empty)));
        }
    }
}
