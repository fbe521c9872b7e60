//! Splits an input into parts, one for each task. A table lists the range of each part, so bytes are
//! copied only if tasks are to read other bytes than were uploaded. specs/protocol/jobs.md §8.

mod blobs;
mod bundles;
mod error;
mod lines;
mod sources;
mod table;
#[cfg(test)]
mod tests;

use crate::compute::input_names::Names;
use blobs::{Joined, PIECE_BYTES};
pub use error::{Problem, SplitError};
use lines::{Item, Rule};
use pocketmesh_api::{Source, Split};
use pocketmesh_blobs::{Durability, Store, store::read_up_to};
use pocketmesh_text::Format;
use pocketmesh_types::parts::Sources;
use pocketmesh_types::{BlobId, Hash, Output, TaskIndex, limits};
use sources::{File, Upload, blobs_of, uploads};
use std::{io, iter, slice, thread};
pub use table::SplitInput;
use table::Table;

/// The most notes of a job. Thousands of files may have the same flaw.
const NOTES_MAX: usize = 3;
/// The most threads that hash one input. *Guess*: more would wait for the disk.
const THREADS_MAX: usize = 4;

/// An input that is split, and what there is to say about it.
#[derive(Debug)]
pub struct Described {
    pub input: SplitInput,
    /// The blob of its [`Names`]. The caller has to pin it.
    pub names: Output,
    /// Sentences for the owner about files that may not be what they expect.
    pub notes: Vec<String>,
}

/// Splits all sources, in order. Memory use hardly depends on their size. The table is not synced:
/// see [`crate::compute::job_blobs`]. `header` is that of [`pocketmesh_api::Input::Split`].
pub fn split(
    store: &Store,
    sources: &[Source],
    how: Split,
    header: bool,
) -> Result<Described, SplitError> {
    if let Some(source) = sources
        .iter()
        .find(|source| store.len(source.blob) > Some(limits::BLOB_BYTES_MAX))
    {
        return Err(SplitError::LargeBlob(source.blob));
    }
    let (item, per_part) = match how {
        Split::File => return split_bytes(store, sources, None),
        Split::Bytes(size) => return split_bytes(store, sources, Some(size.max(1))),
        // The client has formed these parts already, and a line less would shift all that follow.
        Split::Lines(count) if header => (Item::RawLine, count),
        Split::Lines(count) => (Item::Line, count),
        Split::Records(count) => (Item::Record, count),
        Split::RawLines(count) => (Item::RawLine, count),
        Split::Block(_) | Split::Files(_) if header => (Item::Record, u64::MAX),
        Split::Block(_) | Split::Files(_) | Split::Tar(_) => (Item::Line, u64::MAX),
    };
    let rule = Rule {
        item,
        per_part: per_part.max(1),
        bytes: match how {
            Split::Block(size) => size,
            _ => u64::MAX,
        },
        repeats_header: header && !matches!(how, Split::Lines(_)),
    };
    // The copy of one file must not evict the files that are still to be read.
    let mut owner = Hash::default();
    getrandom::fill(&mut owner.0).map_err(io::Error::other)?;
    for source in sources {
        store.pin(source.blob, owner);
    }
    let whole = |parts: Vec<Source>| split_bytes(store, &parts, None);
    let described = match how {
        Split::Files(count) => bundles::texts(store, owner, sources, rule, count).and_then(whole),
        Split::Tar(count) => bundles::archives(store, owner, sources, count).and_then(whole),
        _ => split_lines(store, owner, sources, rule, header),
    };
    if let Ok(Described { input, .. }) = &described {
        // The pin has ended their grace, and the job pins them only when it is accepted.
        for blob in input.sources.blobs() {
            store.spare(blob.id);
        }
    }
    store.unpin_all(owner);
    described
}

fn split_lines(
    store: &Store,
    owner: Hash,
    sources: &[Source],
    rule: Rule,
    has_header: bool,
) -> Result<Described, SplitError> {
    let lines = rule.per_part.saturating_add(rule.repeats_header.into());
    let mut names = Names::new(Split::Lines(lines));
    let mut blobs = Vec::new();
    let mut lens = Vec::new();
    let mut tasks = 0;
    let mut without_rows = None;
    for sources in uploads(sources) {
        let upload = Upload::of(store, sources)?;
        let divided = lines::divide(store, owner, &upload, rule)?;
        blobs.extend(divided.blobs);
        for (file, layout) in upload.files.iter().zip(divided.layouts) {
            if !layout.lens.is_empty() {
                let header_len = has_header.then_some(layout.header_len);
                names.add_file(file.name, layout.bytes(), header_len);
            } else if layout.header_len > 0 {
                without_rows = Some(SplitError::File(file.shown(), Problem::OnlyHeader));
            }
            for (part, line) in layout.jumps {
                names.add_jump(tasks + part, line);
            }
            tasks += layout.lens.len() as TaskIndex;
            lens.push(layout.lens);
            if tasks > limits::TASKS_PER_JOB_MAX {
                return Err(SplitError::File(file.shown(), Problem::TooMany));
            }
        }
    }
    if tasks == 0 {
        return Err(without_rows.unwrap_or(SplitError::Empty));
    }
    let mut table = Table::new(store, Sources::new(blobs.clone())?);
    let lens = lens.into_iter().flatten().map(u64::from);
    table.add_read(Joined::open(store, &blobs), lens)?;
    describe(store, table, &names, Vec::new())
}

/// Splits into parts of `size` bytes, or into whole sources. No byte changes.
fn split_bytes(
    store: &Store,
    sources: &[Source],
    size: Option<u64>,
) -> Result<Described, SplitError> {
    let blobs = Sources::new(blobs_of(store, sources)?)?;
    if blobs.bytes() == 0 {
        return Err(SplitError::Empty);
    }
    let mut table = Table::new(store, blobs);
    let mut names = Names::new(size.map_or(Split::File, Split::Bytes));
    let mut notes = Vec::new();
    for source in sources {
        let upload = Upload::of(store, slice::from_ref(source))?;
        let blob = upload.blobs[0];
        let mut bytes = Joined::open(store, &upload.blobs);
        let mut start = 0;
        for file in &upload.files {
            names.add_file(file.name, file.len, None);
            let is_whole_blob = file.len == blob.len;
            match size {
                Some(_) if file.len == 0 => {}
                Some(size) if size < file.len => {
                    notes.extend(note_if_packed(store, file, start)?);
                    if is_whole_blob && size >= PIECE_BYTES as u64 {
                        let mut parts = cut_in_parallel(store, blob, size)?.into_iter();
                        parts.try_for_each(|part| table.add(part.id, part.len))?;
                    } else {
                        table.add_read(&mut bytes, lens_of_pieces(file.len, size))?;
                    }
                }
                // Its hash is known.
                _ if is_whole_blob => table.add(blob.id, blob.len)?,
                _ => table.add_read(&mut bytes, iter::once(file.len))?,
            }
            start += file.len;
        }
    }
    describe(store, table, &names, notes)
}

fn lens_of_pieces(len: u64, size: u64) -> impl Iterator<Item = u64> {
    let rest = Some(len % size).filter(|&rest| rest > 0);
    iter::repeat_n(size, (len / size) as usize).chain(rest)
}

/// Pieces of a packed file suit a checksum, but no program that expects its content. The file is at
/// `start` in its blob.
fn note_if_packed(
    store: &Store,
    file: &File<'_>,
    start: u64,
) -> Result<Option<String>, SplitError> {
    let mut head = [0; Format::HEAD_BYTES];
    let mut bytes = store.open_range(file.blob, start, file.len)?;
    let len = read_up_to(&mut bytes, &mut head)?;
    let Some(format) = Format::of(&head[..len]) else {
        return Ok(None);
    };
    Ok(Some(format!(
        "{} is {}, and tasks get pieces of it as it is: if they need its content, {}",
        file.shown(),
        format.name,
        format.remedy
    )))
}

fn describe(
    store: &Store,
    table: Table,
    names: &Names,
    mut notes: Vec<String>,
) -> Result<Described, SplitError> {
    if notes.len() > NOTES_MAX + 1 {
        let more = notes.drain(NOTES_MAX..).len();
        notes.push(format!("{more} more notes like these are left out"));
    }
    Ok(Described {
        input: table.finish(Durability::Refetchable)?,
        names: names.put(store)?,
        notes,
    })
}

/// Writes a table of consecutive parts with these hashes and lengths. Each part begins where the
/// previous one ends.
pub fn tabulate(
    store: &Store,
    sources: Sources,
    parts: impl Iterator<Item = (BlobId, u64)>,
) -> Result<SplitInput, SplitError> {
    let mut table = Table::new(store, sources);
    for (id, len) in parts {
        table.add(id, len)?;
    }
    table.finish(Durability::Durable)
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
