//! Reads the inputs of tasks. A job's table says which range of which blob is the input of which
//! task. specs/protocol/jobs.md §8.
//!
//! No task's input is a file of its own. A long one is an excerpt of its source blob.

use crate::{
    compute::results::{FilteredResults, stdout_of},
    shortage::Shortage,
};
use parking_lot::Mutex;
use pocketmesh_blobs::{
    Store,
    store::{Durability, GetError},
};
use pocketmesh_protocol::Check;
use pocketmesh_types::parts::{HEAD_BYTES, InvalidTable, Part, ROW_BYTES, SOURCE_BYTES, Sources};
use pocketmesh_types::{BlobId, Bytes, Hash, JobId, JobSpec, Output, TaskIndex, TaskInput, limits};
use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    sync::Arc,
};

/// Each task with its input, or with `None` if the input is lost.
pub type Inputs = Vec<(TaskIndex, Option<TaskInput>)>;

/// A table's id, and its source blobs.
type Known = (BlobId, Arc<Sources>);

/// The result of reading some of a job's inputs.
#[derive(Debug, Default)]
pub struct InputsRead {
    pub parts: Inputs,
    /// Why an input could not be read, if one could not.
    pub problem: Option<String>,
    /// Set if this device has failed. Then no input counts as lost.
    pub shortage: Option<Shortage>,
}

impl InputsRead {
    fn note(&mut self, error: PartError) {
        self.problem = Some(error.to_string());
        self.shortage = self.shortage.take().or(Shortage::of(&error.into()));
    }
}

/// Reads the inputs of tasks. All calls block on the disk.
#[derive(Debug, Clone)]
pub struct InputReader {
    store: Store,
    /// The sources of the last table.
    last: Arc<Mutex<Option<Known>>>,
}

/// Why an input cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum PartError {
    /// A source blob, or the table, is missing or damaged.
    #[error(transparent)]
    Blob(#[from] GetError),
    #[error("the table of inputs is damaged: {0}")]
    Table(#[from] InvalidTable),
    #[error("blob {0} no longer has the bytes that were cut from it")]
    Changed(BlobId),
    #[error("failed to read the input: {0}")]
    Io(#[from] io::Error),
}

impl From<PartError> for io::Error {
    fn from(error: PartError) -> Self {
        match error {
            PartError::Blob(error) => error.into(),
            PartError::Io(error) => error,
            PartError::Table(_) | PartError::Changed(_) => {
                Self::new(io::ErrorKind::InvalidData, error)
            }
        }
    }
}

/// The owner under which a job pins the parts that are excerpts.
pub fn owner(job: &JobId) -> Hash {
    Hash::of_parts("pocketmesh parts in work 1", &[job.as_bytes()])
}

/// Pins the table and the sources of a job's inputs for `owner`.
pub fn pin(store: &Store, job: &JobSpec, owner: Hash) {
    if job.has_inputs() {
        store.pin(job.inputs.id, owner);
        let sources = InputReader::new(store.clone())
            .open(job.inputs)
            .map(|(_, sources)| sources);
        for blob in sources.iter().flat_map(|sources| sources.blobs()) {
            store.pin(blob.id, owner);
        }
    }
}

/// Whether the table and the sources of a job's inputs are here, if it has inputs.
pub fn is_whole(store: &Store, job: &JobSpec) -> bool {
    let reader = InputReader::new(store.clone());
    !job.has_inputs()
        || reader.open(job.inputs).is_ok_and(|(_, sources)| {
            let mut blobs = sources.blobs().iter();
            blobs.all(|blob| store.readable_len(blob.id).is_some())
        })
}

impl InputReader {
    /// Creates a reader for this store.
    pub fn new(store: Store) -> Self {
        Self {
            store,
            last: Arc::default(),
        }
    }

    /// Reads the inputs of these tasks. Those that are too long for a message become excerpts,
    /// which are pinned for `owner`.
    pub fn read(&self, owner: Hash, table: Output, tasks: &[TaskIndex]) -> InputsRead {
        let mut read = InputsRead::default();
        let (file, sources) = match self.open(table) {
            Ok(opened) => opened,
            Err(error) => {
                read.parts = tasks.iter().map(|&task| (task, None)).collect();
                read.note(error);
                return read;
            }
        };
        let mut last_source = None;
        for &task in tasks {
            let input = row(&file, &sources, task)
                .and_then(|part| self.input(owner, &sources, part, &mut last_source))
                .map_err(|error| read.note(error));
            read.parts.push((task, input.ok()));
        }
        read
    }

    /// Builds the inputs of checks: specs/protocol/verification.md §11. A lost one is no problem
    /// for the job, because the task then runs again.
    pub fn read_checks(
        &self,
        job: &JobId,
        table: Output,
        results: &FilteredResults,
        checks: &[Check],
    ) -> InputsRead {
        let parts = checks.iter().map(|check| {
            let input = self
                .check_input(job, table, results, check)
                .inspect_err(|error| tracing::debug!(%error, "a check has no input"));
            (check.number, input.ok())
        });
        InputsRead {
            parts: parts.collect(),
            ..InputsRead::default()
        }
    }

    fn check_input(
        &self,
        job: &JobId,
        table: Output,
        results: &FilteredResults,
        check: &Check,
    ) -> Result<TaskInput, PartError> {
        let result = results.get(job, check.task)?;
        let result = result.ok_or(GetError::Missing(check.stdout.id))?;
        // The check must see exactly what was claimed. The result may have been replaced since, and
        // its worker may have lied about the length.
        let stored = match (&result.stdout, result.outcome) {
            (Some(bytes), _) => Output::of(bytes),
            (None, Some(outcome)) if !outcome.stdout.is_empty() => Output {
                len: self.store.len(outcome.stdout.id).unwrap_or(0),
                ..outcome.stdout
            },
            (None, _) => Output::of(&[]),
        };
        if stored != check.stdout {
            return Err(GetError::Missing(check.stdout.id).into());
        }
        let (input_len, input): (u64, Box<dyn Read>) = if table.is_empty() {
            (0, Box::new(io::empty()))
        } else {
            let input = self.open_input(table, check.task)?;
            (input.limit(), Box::new(input))
        };
        let head = format!("{input_len}\n");
        let len = head.len() as u64 + input_len + stored.len;
        let mut all = head
            .as_bytes()
            .chain(input)
            .chain(stdout_of(&result, &self.store)?);
        if len <= limits::INLINE_BYTES_MAX as u64 {
            let mut bytes = vec![0; len as usize];
            all.read_exact(&mut bytes)?;
            return Ok(TaskInput::Inline(Bytes(bytes)));
        }
        let id = self
            .store
            .put_reader(&mut all, len, Durability::Refetchable)
            .map_err(io::Error::other)?;
        self.store.pin(id, owner(job));
        Ok(TaskInput::Blob(id, len))
    }

    /// Opens a table, and returns its file and its sources.
    pub(crate) fn open(&self, table: Output) -> Result<(File, Arc<Sources>), PartError> {
        let (mut file, _) = self.store.open_file(table.id)?;
        let mut last = self.last.lock();
        if let Some((_, sources)) = last.as_ref().filter(|(id, _)| *id == table.id) {
            return Ok((file, Arc::clone(sources)));
        }
        let mut head = [0; HEAD_BYTES as usize];
        file.read_exact(&mut head)?;
        let mut list = vec![0; Sources::count(&head)? * SOURCE_BYTES as usize];
        file.read_exact(&mut list)?;
        let sources = Arc::new(Sources::from_list(&list)?);
        *last = Some((table.id, Arc::clone(&sources)));
        Ok((file, sources))
    }

    /// Opens the input of one task. It is read from its source, without a copy.
    pub(crate) fn open_input(
        &self,
        table: Output,
        task: TaskIndex,
    ) -> Result<io::Take<File>, PartError> {
        let (file, sources) = self.open(table)?;
        let part = row(&file, &sources, task)?;
        if part.len == 0 {
            return Ok(file.take(0));
        }
        let (source, inside) = sources.find(&part).ok_or(InvalidTable)?;
        Ok(self.store.open_range(source.id, inside, part.len)?)
    }

    /// `last_source` stays open between calls, because opening costs more than reading a short
    /// part.
    fn input(
        &self,
        owner: Hash,
        sources: &Sources,
        part: Part,
        last_source: &mut Option<(BlobId, File)>,
    ) -> Result<TaskInput, PartError> {
        if part.len == 0 {
            return Ok(TaskInput::None);
        }
        let (source, inside) = sources.find(&part).ok_or(InvalidTable)?;
        // A short input travels in the message. It is checked here, because no worker could tell a
        // changed source from the true one.
        if part.len <= limits::INLINE_BYTES_MAX as u64 {
            let (_, file) = match last_source {
                Some(open) if open.0 == source.id => open,
                _ => last_source.insert((source.id, self.store.open_file(source.id)?.0)),
            };
            let mut bytes = vec![0; part.len as usize];
            file.read_exact_at(&mut bytes, inside)?;
            if BlobId::of(&bytes) != part.id {
                return Err(PartError::Changed(source.id));
            }
            return Ok(TaskInput::Inline(Bytes(bytes)));
        }
        let input = TaskInput::Blob(part.id, part.len);
        // The part is the whole source, which is a blob already.
        if part.id == source.id {
            let is_here = self.store.contains(source.id);
            return is_here
                .then_some(input)
                .ok_or(GetError::Missing(source.id).into());
        }
        // Pinned first, so that the store cannot forget the excerpt before its task has run.
        self.store.pin(part.id, owner);
        if self.store.has_fresh_excerpt(part.id, source.id) {
            return Ok(input);
        }
        let error = match self.store.excerpt(source.id, inside, part.len) {
            Ok(id) if id == part.id => return Ok(input),
            Ok(_) => PartError::Changed(source.id),
            Err(error) => error.into(),
        };
        self.store.unpin(part.id, owner);
        Err(error)
    }
}

/// Reads the row of a task. The job was checked, so the table has a row for each of its tasks.
fn row(file: &File, sources: &Sources, task: TaskIndex) -> Result<Part, PartError> {
    let mut bytes = [0; ROW_BYTES as usize];
    file.read_exact_at(&mut bytes, sources.row_at(task))?;
    Ok(Part::from_bytes(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compute::split::split;
    use pocketmesh_api::{Source, Split};

    fn store(quota: u64) -> (tempfile::TempDir, Store) {
        let folder = tempfile::tempdir().expect("a folder");
        let store = Store::open(folder.path(), quota).expect("a store");
        (folder, store)
    }

    fn source(store: &Store, bytes: &[u8]) -> Source {
        Source {
            name: "text".into(),
            blob: store.put(bytes).expect("stored"),
            len: bytes.len() as u64,
            files: Vec::new(),
        }
    }

    #[test]
    fn a_part_takes_no_space() {
        let (_folder, store) = store(1 << 30);
        let text: Vec<u8> = (0..1u32 << 18).flat_map(u32::to_le_bytes).collect();
        let text = source(&store, &text);
        let cut = split(&store, &[text], Split::Bytes(100_000), false)
            .expect("cut")
            .input;
        let before = store.usage().blobs;
        let input_reader = InputReader::new(store.clone());
        let InputsRead { parts, problem, .. } =
            input_reader.read(Hash::default(), cut.table, &[3, 1]);
        assert_eq!((problem, store.usage().blobs), (None, before));
        for (task, input) in parts {
            let Some(TaskInput::Blob(id, len)) = input else {
                panic!("a blob")
            };
            let bytes = store.get(id, len).expect("it is here");
            assert_eq!(bytes[..4], (task * 25_000).to_le_bytes());
            assert_eq!(BlobId::of(&bytes), id);
        }
    }

    #[test]
    fn a_missing_blob_is_named() {
        let (_folder, store) = store(1 << 30);
        let one = source(&store, &[1; 20_000]);
        let two = source(&store, &[2; 20_000]);
        let cut = split(&store, &[one.clone(), two], Split::Bytes(8_000), false)
            .expect("cut")
            .input;
        store.remove(one.blob).expect("removed");
        let input_reader = InputReader::new(store.clone());
        let InputsRead { parts, problem, .. } =
            input_reader.read(Hash::default(), cut.table, &[0, 2, 3]);
        assert_eq!(
            parts
                .iter()
                .map(|(_, input)| input.is_some())
                .collect::<Vec<_>>(),
            [false, false, true]
        );
        assert!(problem.is_some_and(|problem| problem.contains(&one.blob.to_string())));
        let lost = Output::of(b"another table");
        let InputsRead { parts, problem, .. } = input_reader.read(Hash::default(), lost, &[4]);
        assert!(parts[0].1.is_none() && problem.is_some());
    }

    #[test]
    fn the_sources_of_a_job_are_not_evicted() {
        let (_folder, store) = store(200_000);
        let text = source(&store, &[1; 100_000]);
        let cut = split(
            &store,
            std::slice::from_ref(&text),
            Split::Bytes(50_000),
            false,
        )
        .expect("cut")
        .input;
        let id = JobId::default();
        store.pin(cut.table.id, id.0);
        store.pin(text.blob, id.0);
        for fill in 2..20u8 {
            // Some of these blobs do not fit. None of them may evict a pinned one.
            drop(store.put(&[fill; 60_000]));
        }
        let InputsRead { parts, problem, .. } =
            InputReader::new(store.clone()).read(owner(&id), cut.table, &[0, 1]);
        assert!(
            parts.iter().all(|(_, input)| input.is_some()),
            "{problem:?}"
        );
    }
}
