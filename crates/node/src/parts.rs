//! Reads the inputs of tasks. A job's table says which range of which blob is the input of which
//! task. specs/jobs.md §8.
//!
//! Only the inputs of tasks in progress are blobs of their own. All others are only ranges in the
//! blobs that the owner uploaded.

use parking_lot::Mutex;
use pocketmesh_blobs::{
    Durability, Store,
    store::{GetError, PutError},
};
use pocketmesh_types::parts::{HEAD_BYTES, InvalidTable, Part, ROW_BYTES, SOURCE_BYTES, Sources};
use pocketmesh_types::{BlobId, Bytes, Hash, JobId, JobSpec, Output, TaskIndex, TaskInput, limits};
use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    sync::Arc,
    time::Duration,
};

/// The size of the pieces in which a part is copied.
const PIECE_BYTES: usize = 64 << 10;
/// How often, and at which interval, a part is tried again if the store is full. Tasks that end
/// make room.
const ROOM_TRIES: u32 = 30;
const ROOM_WAIT: Duration = Duration::from_secs(1);

/// Each task with its input, or with `None` if the input is lost.
pub type Inputs = Vec<(TaskIndex, Option<TaskInput>)>;

/// A table's id, and its source blobs.
type Known = (BlobId, Arc<Sources>);

/// The result of reading some of a job's inputs.
#[derive(Debug, Default)]
pub struct InputsRead {
    pub parts: Inputs,
    /// Tasks for whose inputs the store has no room at the moment.
    pub no_room: Vec<TaskIndex>,
    /// Why an input could not be read, if one could not.
    pub problem: Option<String>,
}

/// Reads the inputs of tasks.
///
/// [`read`](Self::read) blocks on the disk. [`read_all`](Self::read_all) does not, and tries again
/// while the store is full.
#[derive(Debug, Clone)]
pub struct InputReader {
    store: Store,
    /// The sources of the last table.
    last: Arc<Mutex<Option<Known>>>,
    /// The pause between two attempts while the store is full.
    room_wait: Duration,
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
    /// The part cannot be stored as a blob for now: the store is full, or the disk refuses the
    /// write.
    #[error(transparent)]
    Put(#[from] PutError),
    #[error("failed to read the input: {0}")]
    Io(#[from] io::Error),
}

/// The owner under which a job pins the parts that are blobs of their own.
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
            blobs.all(|blob| store.contains(blob.id))
        })
}

impl InputReader {
    /// Creates a reader for this store. Parts that are too long for a message are stored in it as
    /// blobs.
    pub fn new(store: Store) -> Self {
        Self {
            store,
            last: Arc::default(),
            room_wait: ROOM_WAIT,
        }
    }

    /// Reads the inputs of these tasks without blocking, and passes them to `tell` as they become
    /// available. Parts that are blobs are pinned for `owner`. If the store is full, it waits for
    /// tasks that end and make room.
    pub async fn read_all(
        self,
        owner: Hash,
        table: Output,
        mut tasks: Vec<TaskIndex>,
        tell: impl AsyncFn(InputsRead),
    ) {
        for attempt in 1..=ROOM_TRIES {
            let this = self.clone();
            let read = tokio::task::spawn_blocking(move || this.read(owner, table, &tasks)).await;
            // This fails only when the daemon stops.
            let Ok(mut read) = read else { return };
            tasks = std::mem::take(&mut read.no_room);
            if attempt == ROOM_TRIES {
                read.parts.extend(tasks.iter().map(|&task| (task, None)));
            } else if !tasks.is_empty() {
                read.problem = None;
            }
            tell(read).await;
            if tasks.is_empty() {
                return;
            }
            tokio::time::sleep(self.room_wait).await;
        }
    }

    /// Reads the inputs of these tasks. Blocks on the disk.
    pub fn read(&self, owner: Hash, table: Output, tasks: &[TaskIndex]) -> InputsRead {
        let (mut file, sources) = match self.open(table) {
            Ok(opened) => opened,
            Err(error) => {
                let parts = tasks.iter().map(|&task| (task, None)).collect();
                return InputsRead {
                    parts,
                    problem: Some(error.to_string()),
                    ..InputsRead::default()
                };
            }
        };
        let mut read = InputsRead::default();
        for &task in tasks {
            match row(&mut file, &sources, task).and_then(|part| self.input(owner, &sources, part))
            {
                Ok(input) => read.parts.push((task, Some(input))),
                Err(error) => {
                    // A full store, or a disk that refuses a write, may recover soon. Lost bytes do
                    // not come back.
                    let may_pass = matches!(error, PartError::Put(_));
                    read.problem = Some(error.to_string());
                    if may_pass {
                        read.no_room.push(task)
                    } else {
                        read.parts.push((task, None))
                    }
                }
            }
        }
        read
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
        let (mut file, sources) = self.open(table)?;
        let part = row(&mut file, &sources, task)?;
        if part.len == 0 {
            return Ok(file.take(0));
        }
        let (source, inside) = sources.find(&part).ok_or(InvalidTable)?;
        self.range(source, inside, part.len)
    }

    fn input(&self, owner: Hash, sources: &Sources, part: Part) -> Result<TaskInput, PartError> {
        if part.len == 0 {
            return Ok(TaskInput::None);
        }
        let (source, inside) = sources.find(&part).ok_or(InvalidTable)?;
        // A short input travels in the message. It is checked here, because no worker could tell a
        // changed source from the true one.
        if part.len <= limits::INLINE_BYTES_MAX as u64 {
            let mut bytes = Vec::new();
            self.range(source, inside, part.len)?
                .read_to_end(&mut bytes)?;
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
        // Pinned first, so that the new blob cannot be evicted before its task has run.
        self.store.pin(part.id, owner);
        let copied = self.copy(source, inside, part);
        if copied.is_err() {
            self.store.unpin(part.id, owner);
        }
        copied.map(|()| input)
    }

    fn range(&self, source: Output, inside: u64, len: u64) -> Result<io::Take<File>, PartError> {
        let (mut file, _) = self.store.open_file(source.id)?;
        file.seek(SeekFrom::Start(inside))?;
        Ok(file.take(len))
    }

    /// Stores a part as a blob of its own, unless it is stored already.
    fn copy(&self, source: Output, inside: u64, part: Part) -> Result<(), PartError> {
        if self.store.len(part.id) == Some(part.len) {
            return Ok(());
        }
        let mut from = self.range(source, inside, part.len)?;
        let mut writer = self.store.writer(part.len)?;
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            match from.read(&mut piece)? {
                0 => break,
                read => writer.write(&piece[..read])?,
            }
        }
        writer
            .finish_as(part.id, Durability::Refetchable)
            .map_err(|error| match error {
                PutError::WrongHash { .. } => PartError::Changed(source.id),
                error => error.into(),
            })
    }
}

/// Reads the row of a task. The job was checked, so the table has a row for each of its tasks.
fn row(file: &mut File, sources: &Sources, task: TaskIndex) -> Result<Part, PartError> {
    let mut bytes = [0; ROW_BYTES as usize];
    file.seek(SeekFrom::Start(sources.row_at(task)))?;
    file.read_exact(&mut bytes)?;
    Ok(Part::from_bytes(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::split::split;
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
        }
    }

    #[test]
    fn a_part_takes_space_only_while_its_task_is_in_progress() {
        let (_folder, store) = store(1 << 30);
        let text: Vec<u8> = (0..1u32 << 18).flat_map(u32::to_le_bytes).collect();
        let text = source(&store, &text);
        let cut = split(&store, &[text], Split::Bytes(100_000)).expect("cut");
        let before = store.usage().blobs;
        let input_reader = InputReader::new(store.clone());
        let InputsRead {
            parts,
            no_room,
            problem,
        } = input_reader.read(Hash::default(), cut.table, &[3, 1]);
        assert_eq!(
            (no_room, problem, store.usage().blobs),
            (vec![], None, before + 2)
        );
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
        let cut = split(&store, &[one.clone(), two], Split::Bytes(8_000)).expect("cut");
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
        store.remove(cut.table.id).expect("removed");
        let InputsRead { parts, problem, .. } = input_reader.read(Hash::default(), cut.table, &[4]);
        assert!(parts[0].1.is_none() && problem.is_some());
    }

    #[test]
    fn the_sources_of_a_job_are_not_evicted() {
        let (_folder, store) = store(200_000);
        let text = source(&store, &[1; 100_000]);
        let cut = split(&store, std::slice::from_ref(&text), Split::Bytes(50_000)).expect("cut");
        let id = JobId::default();
        store.pin(cut.table.id, id.0);
        store.pin(text.blob, id.0);
        for fill in 2..20u8 {
            // Some of these blobs do not fit. None of them may evict a pinned one.
            drop(store.put(&[fill; 60_000]));
        }
        let InputsRead {
            parts,
            no_room,
            problem,
        } = InputReader::new(store.clone()).read(owner(&id), cut.table, &[0, 1]);
        assert!(
            no_room.is_empty() && parts.iter().all(|(_, input)| input.is_some()),
            "{problem:?}"
        );
    }

    #[tokio::test]
    async fn reading_waits_for_a_full_store_up_to_a_limit() {
        let (_folder, store) = store(300_000);
        let text = source(&store, &[[1; 70_000], [2; 70_000]].concat());
        let cut = split(&store, std::slice::from_ref(&text), Split::Bytes(70_000)).expect("cut");
        let filler = store.put(&[3; 140_000]).expect("stored");
        let id = JobId::default();
        [cut.table.id, text.blob, filler]
            .into_iter()
            .for_each(|blob| store.pin(blob, id.0));
        let input_reader = InputReader {
            room_wait: Duration::ZERO,
            ..InputReader::new(store.clone())
        };
        let told = Mutex::new(Vec::new());
        let hear = async |read: InputsRead| told.lock().push(read.parts);
        input_reader
            .clone()
            .read_all(owner(&id), cut.table, vec![0, 1], hear)
            .await;
        let heard = std::mem::take(&mut *told.lock());
        assert_eq!(heard.len(), ROOM_TRIES as usize);
        assert_eq!(heard.concat(), [(0, None), (1, None)]);
        let hear = async |read: InputsRead| {
            store.unpin(filler, id.0);
            told.lock().push(read.parts);
        };
        input_reader
            .read_all(owner(&id), cut.table, vec![0, 1], hear)
            .await;
        let heard = told.lock().concat();
        assert!(
            heard.len() == 2 && heard.iter().all(|(_, input)| input.is_some()),
            "{heard:?}"
        );
    }
}
