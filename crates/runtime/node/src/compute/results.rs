//! Results by job and task, in memory or in a folder of their job. specs/protocol/housekeeping.md §1.
//!
//! There are final and held results. Each reader says which of them it accepts. Until a job is
//! compacted, the journal has them too, and a start restores what a crash has lost here.

pub mod batch;
mod block;
pub mod expected;
pub mod inherited;
pub mod loss;
pub mod retractions;
mod salvage;

use crate::blobs::trees;
use block::{BLOCK_TASKS, Block};
use inherited::{INHERITED, Inheritances};
use loss::Losses;
use parking_lot::Mutex;
use pocketmesh_blobs::{Store, store::GetError};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_local::outlast;
use pocketmesh_protocol::{FinalTask, compute::Record};
use pocketmesh_store::batches::{Batches, Found};
use pocketmesh_types::{BlobId, JobId, Outcome, RangeSet, TaskIndex};
use pocketmesh_wire::cbor;
use retractions::{HANDED_OUT, RETRACTED, Retractions};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque, btree_map::Entry},
    fs,
    io::{self, BufRead, BufReader, Cursor, Read, Seek as _, SeekFrom},
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The results of all jobs.
#[derive(Debug, Clone)]
pub struct Results {
    folder: Arc<Path>,
    /// The batches of a job stay here while they are short, unless it is compacted. Creating the
    /// files would take longer than a small job. So do all batches that could not be written, the
    /// oldest first. Locked before `writers`.
    unwritten: Arc<Mutex<BTreeMap<JobId, VecDeque<Batch>>>>,
    /// The open files of jobs that have added results lately.
    writers: Arc<Mutex<BTreeMap<JobId, Batches>>>,
    /// The jobs whose folders have changed since their space was counted.
    written: Arc<Mutex<BTreeSet<JobId>>>,
    losses: Losses,
    retractions: Retractions,
    inheritances: Inheritances,
    is_for_downloads: bool,
}

/// Encoded results, and the range in which their tasks lie.
#[derive(Debug)]
struct Batch {
    tasks: Range<TaskIndex>,
    bytes: Vec<u8>,
    has_blobs: bool,
}

/// Selects the results of a job that a reader accepts.
#[derive(Debug, Clone)]
pub struct ResultFilter(Option<Arc<RangeSet>>);

impl ResultFilter {
    /// Final results only.
    pub fn finals(finals: &RangeSet) -> Self {
        Self(Some(Arc::new(finals.clone())))
    }

    /// All results, including those that are held until their audits agree. The reader has to mark
    /// them as provisional.
    pub fn all() -> Self {
        Self(None)
    }

    /// Whether it selects the result of this task, if there is one.
    pub fn has(&self, task: TaskIndex) -> bool {
        self.0.as_ref().is_none_or(|finals| finals.contains(task))
    }

    /// No task before this one is selected.
    fn start(&self) -> TaskIndex {
        let first = self.0.as_ref().and_then(|finals| finals.iter().next());
        first.unwrap_or(0)
    }

    /// One more than the last final task. `None` if it selects whatever results there are.
    fn end(&self) -> Option<TaskIndex> {
        self.0.as_deref().map(RangeSet::end)
    }
}

/// The results of all jobs, as far as a reader accepts them.
#[derive(Debug, Clone)]
pub struct FilteredResults {
    results: Results,
    filter: ResultFilter,
}

/// The size of the pieces in which a long output is read. BLAKE3 is slower on short ones.
const PIECE_BYTES: usize = 64 << 10;
/// The most jobs whose files stay open. *Guess*: few owners run more at once.
const WRITERS_MAX: usize = 8;
/// The most bytes of one job's batches that stay in memory. The job itself takes more than that.
const UNWRITTEN_BYTES_MAX: usize = 4 << 10;
/// The file with the batches of a job.
const BATCHES: &str = "batches";
/// The file whose presence says that a job's outputs need not be kept.
const RELEASED: &str = "released";
/// The file with the receipts of a large job.
const RECEIPTS: &str = "receipts";
/// The file with the job's [`Manifest`].
const MANIFEST: &str = "manifest";
/// The file with the outcome of the job's reduction.
const MERGED: &str = "merged";
/// The file whose presence makes each start look for damage in the job's results.
const SUSPECT: &str = "suspect";
/// The file with the attempts that have ended.
pub const ATTEMPTS: &str = "attempts";
/// The files that hold results, with the two of version 3. No file of another name is removed.
const CONTENTS: [&str; 9] = [
    MANIFEST, BATCHES, "ranges", RECEIPTS, MERGED, SUSPECT, RETRACTED, "slots", "rows",
];
/// The files that no start can write again from the journal. They stay until the job is forgotten.
pub const NOTES: [&str; 3] = [HANDED_OUT, INHERITED, ATTEMPTS];

/// Written when all results of a job are on disk. It spares a start from reading them.
#[derive(Debug, Serialize, Deserialize)]
struct Manifest {
    /// The size of the batches. If it has changed since, the manifest does not count.
    bytes: u64,
    /// The tasks that have outputs in the blob store.
    with_blobs: Vec<TaskIndex>,
}

impl Results {
    /// The results in this folder, which need not exist.
    pub fn new(folder: PathBuf) -> Self {
        let folder = Arc::from(folder);
        Self {
            retractions: Retractions::new(Arc::clone(&folder)),
            inheritances: Inheritances::new(Arc::clone(&folder)),
            folder,
            unwritten: Arc::default(),
            writers: Arc::default(),
            written: Arc::default(),
            losses: Losses::default(),
            is_for_downloads: false,
        }
    }

    /// The same results, whose readers [outlast] a shortage.
    pub fn for_downloads(&self) -> Self {
        Self {
            is_for_downloads: true,
            ..self.clone()
        }
    }

    /// What the disk has lost of finished jobs.
    pub fn losses(&self) -> &Losses {
        &self.losses
    }

    /// The results that had been final, and proved wrong.
    pub fn retractions(&self) -> &Retractions {
        &self.retractions
    }

    /// What holds for the results that jobs have taken over.
    pub fn inheritances(&self) -> &Inheritances {
        &self.inheritances
    }

    /// Remembers the final results that a record takes back or replaces. Call this before its own
    /// results are put, and before they count among the job's `finals`.
    pub fn doubt<'a>(&self, record: &Record, finals: impl FnOnce(&JobId) -> Option<&'a RangeSet>) {
        let (job, tasks) = match record {
            Record::Reopened { job, tasks, .. } => (job, RangeSet::from_ranges(tasks)),
            Record::Final { job, tasks } => {
                let finals = finals(job);
                let is_final = |&task: &TaskIndex| finals.is_some_and(|it| it.contains(task));
                (
                    job,
                    tasks.iter().map(|it| it.task).filter(is_final).collect(),
                )
            }
            _ => return,
        };
        if !tasks.is_empty() {
            let former = self.filtered(ResultFilter::finals(&tasks)).of_job(job);
            self.retractions.doubt(job, &tasks, former.flatten());
        }
    }

    /// Where the files of a job are.
    pub fn folder_of(&self, job: &JobId) -> PathBuf {
        self.folder.join(job.to_string())
    }

    /// Call this after a change to the folder of a job, so that the quota counts it soon.
    pub fn on_written(&self, job: &JobId) {
        self.written.lock().insert(*job);
    }

    /// Returns the folders that have changed since the last call.
    pub fn take_written(&self) -> Vec<PathBuf> {
        let jobs = std::mem::take(&mut *self.written.lock());
        jobs.iter().map(|job| self.folder_of(job)).collect()
    }

    /// Adds results, or replaces them. If they cannot be written, readers find them in memory, and
    /// the job's next results or its [`sync`](Self::sync) try again.
    pub fn put(&self, job: &JobId, tasks: &[FinalTask]) -> io::Result<()> {
        self.retractions.compare(job, tasks);
        let numbers = tasks.iter().map(|result| result.task);
        let Some((first, last)) = numbers.clone().min().zip(numbers.max()) else {
            return Ok(());
        };
        let batch = Batch {
            tasks: first..last + 1,
            bytes: batch::encode(tasks),
            has_blobs: tasks.iter().any(has_blobs),
        };
        let mut unwritten = self.unwritten.lock();
        let batches = unwritten.entry(*job).or_default();
        batches.push_back(batch);
        let may_wait = are_short(batches)
            && matches!(self.folder_of(job).join(BATCHES).try_exists(), Ok(false));
        drop(unwritten);
        if may_wait { Ok(()) } else { self.flush(job) }
    }

    /// Whether the results of a job are short, and in memory with all their outputs.
    pub fn are_in_memory(&self, job: &JobId) -> bool {
        let unwritten = self.unwritten.lock();
        unwritten.get(job).is_some_and(|batches| {
            are_short(batches) && !batches.iter().any(|batch| batch.has_blobs)
        })
    }

    /// Writes the batches of a job that wait in memory.
    fn flush(&self, job: &JobId) -> io::Result<()> {
        if let Entry::Occupied(mut waiting) = self.unwritten.lock().entry(*job) {
            while let Some(batch) = waiting.get().front() {
                self.write_batch(job, batch)?;
                waiting.get_mut().pop_front();
            }
            waiting.remove();
        }
        Ok(())
    }

    fn write_batch(&self, job: &JobId, batch: &Batch) -> io::Result<()> {
        let mut writers = self.writers.lock();
        if writers.len() == WRITERS_MAX && !writers.contains_key(job) {
            writers.clear();
        }
        let writer = match writers.entry(*job) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(free) => free.insert(Batches::create(&self.folder_of(job))?),
        };
        writer.append(batch.tasks.clone(), &batch.bytes)?;
        self.on_written(job);
        Ok(())
    }

    /// Opens the files of a job for reading. `None` if it has none.
    fn open(&self, job: &JobId) -> io::Result<Option<Batches>> {
        let open = || Batches::open(&self.folder_of(job));
        if self.is_for_downloads {
            outlast(open)
        } else {
            open()
        }
    }

    /// Makes the results of an ended job durable, and returns their size in bytes. Reads each of
    /// `finals` back, and fails if one is missing: the journal is about to drop its own copy.
    pub fn sync(&self, job: &JobId, finals: &RangeSet) -> io::Result<u64> {
        self.flush(job)?;
        let batches = Batches::create(&self.folder_of(job))?;
        let mut with_blobs = Vec::new();
        for result in self.filtered(ResultFilter::finals(finals)).of_job(job) {
            let result = result?;
            if has_blobs(&result) {
                with_blobs.push(result.task);
            }
        }
        batches.sync()?;
        self.retractions.sync(job, finals)?;
        let bytes = batches.bytes()?;
        self.write(
            job,
            MANIFEST,
            &cbor::encode(&Manifest { bytes, with_blobs }),
        )?;
        Ok(bytes)
    }

    /// Whether a job's results were synced, and are undamaged. Reads all of them.
    pub fn is_intact(&self, job: &JobId) -> bool {
        let Ok(Some(mut batches)) = self.open(job) else {
            return false;
        };
        self.with_blobs(job).is_some() && batches.scan(0..TaskIndex::MAX, |_, _| Ok(())).is_ok()
    }

    /// The tasks that have outputs in the blob store. `None` unless the job's results are as
    /// [`sync`](Self::sync) has left them.
    pub fn with_blobs(&self, job: &JobId) -> Option<Vec<TaskIndex>> {
        let manifest = fs::read(self.folder_of(job).join(MANIFEST)).ok()?;
        let manifest: Manifest = cbor::decode(&manifest, manifest.len()).ok()?;
        (self.bytes(job)? == manifest.bytes).then_some(manifest.with_blobs)
    }

    /// The size of a job's batches and ranges, if it has both.
    pub fn bytes(&self, job: &JobId) -> Option<u64> {
        Batches::open(&self.folder_of(job)).ok()??.bytes().ok()
    }

    /// Pins the outputs of all results of a job that can be read, final or not.
    pub fn pin_readable(&self, store: &Store, job: &JobId) {
        if self.with_blobs(job).is_none_or(|tasks| !tasks.is_empty()) {
            let damaged = self.survey(job).ok().filter(|it| it.damage.is_some());
            let filter = damaged.map_or(ResultFilter::all(), |it| ResultFilter::finals(&it.sound));
            for result in self.filtered(filter).of_job(job).flatten() {
                pin_outputs(store, job, &[result]);
            }
        }
    }

    /// Keeps the receipts of a paid job for as long as its results.
    pub fn save_receipts(&self, job: &JobId, file: &[u8]) -> io::Result<()> {
        self.write(job, RECEIPTS, file)
    }

    /// The receipts of a job, if they were saved.
    pub fn receipts(&self, job: &JobId) -> Option<Vec<u8>> {
        fs::read(self.folder_of(job).join(RECEIPTS)).ok()
    }

    /// Notes on disk that the outputs of a job need not be kept any more.
    ///
    /// The journal says the same, but only behind the results. A start has to know it before it
    /// reads them: it would take missing outputs for lost ones. So call this before any output
    /// goes.
    pub fn release(&self, job: &JobId) -> io::Result<()> {
        if self.is_released(job) {
            return Ok(());
        }
        self.write(job, RELEASED, &[])
    }

    /// The same, unless all outputs are part of their results and so cannot go missing. That spares
    /// a small job four syncs.
    pub fn release_blobs(&self, job: &JobId) -> io::Result<()> {
        let is_inline = match self.with_blobs(job) {
            Some(tasks) => tasks.is_empty(),
            None => (self.filtered(ResultFilter::all()).of_job(job))
                .all(|result| result.is_ok_and(|result| !has_blobs(&result))),
        };
        if is_inline { Ok(()) } else { self.release(job) }
    }

    /// Whether the outputs of a job need not be kept any more.
    pub fn is_released(&self, job: &JobId) -> bool {
        self.folder_of(job).join(RELEASED).exists()
    }

    /// Writes a file of a job durably, with the folders that lead to it.
    fn write(&self, job: &JobId, name: &str, bytes: &[u8]) -> io::Result<()> {
        let folder = self.folder_of(job);
        fs::create_dir_all(&folder)?;
        atomic_file::replace(&folder.join(name), bytes, Access::Owner)?;
        self.on_written(job);
        self.folder
            .ancestors()
            .take(2)
            .try_for_each(atomic_file::sync_folder)
    }

    /// The jobs that have a folder here.
    pub fn jobs(&self) -> impl Iterator<Item = JobId> {
        let folders = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        folders.filter_map(|folder| job_of_folder(&folder))
    }

    /// The same, or an error if one may be missing.
    pub fn all_jobs(&self) -> io::Result<BTreeSet<JobId>> {
        let folders = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
            folders => folders?.collect::<io::Result<Vec<_>>>()?,
        };
        Ok(folders.iter().filter_map(job_of_folder).collect())
    }

    /// Whether the folder of a job has any results.
    pub fn has_files(&self, job: &JobId) -> bool {
        let folder = self.folder_of(job);
        CONTENTS.iter().any(|name| folder.join(name).exists())
    }

    /// Notes the outcome of a job's reduction, in case the journal is lost. It is not synced.
    pub fn note_merged(&self, job: &JobId, outcome: &Outcome) {
        if self.merged(job).is_none() {
            self.hint(job, MERGED, &cbor::encode(outcome));
        }
    }

    /// That outcome, if it was noted.
    pub fn merged(&self, job: &JobId) -> Option<Outcome> {
        let bytes = fs::read(self.folder_of(job).join(MERGED)).ok()?;
        cbor::decode(&bytes, bytes.len()).ok()
    }

    /// Writes a file on which nothing relies.
    fn hint(&self, job: &JobId, name: &str, bytes: &[u8]) {
        let folder = self.folder_of(job);
        let written =
            fs::create_dir_all(&folder).and_then(|()| fs::write(folder.join(name), bytes));
        if let Err(error) = written {
            tracing::warn!(%error, "failed to write `{name}` in {}", folder.display());
        }
        self.on_written(job);
    }

    /// Removes everything about a job. Its folder stays if it has files of somebody else.
    pub fn forget(&self, job: &JobId) -> io::Result<()> {
        self.clear(job)?;
        self.inheritances.forget(job);
        let folder = self.folder_of(job);
        for name in NOTES.into_iter().chain([RELEASED]) {
            unless_absent(fs::remove_file(folder.join(name)))?;
        }
        let removed = fs::remove_dir(folder);
        self.on_written(job);
        match removed {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => unless_absent(removed),
        }
    }

    /// Removes the results of a job. Its [`NOTES`] remain, and so does that on its release.
    pub fn clear(&self, job: &JobId) -> io::Result<()> {
        self.close(job);
        let folder = self.folder_of(job);
        if matches!(folder.try_exists(), Ok(false)) {
            return Ok(());
        }
        for name in CONTENTS {
            unless_absent(fs::remove_file(folder.join(name)))?;
        }
        self.on_written(job);
        Ok(())
    }

    /// Drops what is in memory of a job.
    fn close(&self, job: &JobId) {
        self.unwritten.lock().remove(job);
        self.writers.lock().remove(job);
        self.losses.all().remove(job);
        self.retractions.close(job);
    }

    /// Hides the results that `filter` does not accept.
    pub fn filtered(&self, filter: ResultFilter) -> FilteredResults {
        FilteredResults {
            results: self.clone(),
            filter,
        }
    }
}

fn are_short(batches: &VecDeque<Batch>) -> bool {
    batches.iter().map(|batch| batch.bytes.len()).sum::<usize>() <= UNWRITTEN_BYTES_MAX
}

fn unless_absent(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Ok(()),
        _ => Err(error),
    })
}

impl FilteredResults {
    /// Returns the result of one task, if it is accepted. This searches the batches, so do not call
    /// it for each task of a job.
    pub fn get(&self, job: &JobId, task: TaskIndex) -> io::Result<Option<FinalTask>> {
        self.of_tasks(job, task..task.saturating_add(1))
            .next()
            .transpose()
    }

    /// Returns the accepted results of a job, in task order.
    pub fn of_job(&self, job: &JobId) -> Reader {
        self.of_tasks(job, self.filter.start()..TaskIndex::MAX)
    }

    fn of_tasks(&self, job: &JobId, tasks: Range<TaskIndex>) -> Reader {
        Reader::new(self.results.clone(), *job, self.filter.clone(), tasks)
    }

    /// Reads the standard output of these results, one after the other.
    pub fn stdout(&self, job: &JobId, store: Store) -> impl Read + Send + use<> {
        join(self.of_job(job), store)
    }
}

/// Iterates over results, and ends after the first error. It blocks on the disk.
#[derive(Debug)]
pub struct Reader {
    results: Results,
    job: JobId,
    filter: ResultFilter,
    /// The tasks that are still to be read.
    tasks: Range<TaskIndex>,
    block: Block,
}

impl Reader {
    fn new(results: Results, job: JobId, filter: ResultFilter, tasks: Range<TaskIndex>) -> Self {
        Self {
            results,
            job,
            tasks: tasks.start..tasks.end.min(filter.end().unwrap_or(TaskIndex::MAX)),
            filter,
            block: Block::default(),
        }
    }

    fn read(&mut self, task: TaskIndex) -> io::Result<Option<FinalTask>> {
        if !self.filter.has(task) {
            return Ok(None);
        }
        if !self.block.tasks.contains(&task) {
            self.locate(task)?;
        }
        match self.block.read(task)? {
            // An output with a gap must not pass for a whole one.
            None if self.filter.end().is_some() => {
                let folder = self.results.folder_of(&self.job);
                let message = format!("a result is missing in {}", folder.display());
                let missing = io::Error::new(io::ErrorKind::InvalidData, message);
                Err(self.block.damage.take().unwrap_or(missing))
            }
            result => Ok(result),
        }
    }

    /// Finds the rows from `first` to the end of its block.
    fn locate(&mut self, first: TaskIndex) -> io::Result<()> {
        let end = first.saturating_add(BLOCK_TASKS - first % BLOCK_TASKS);
        self.block = Block::new(first..end.min(self.tasks.end));
        let mut written_end = 0;
        // This may wait, so it comes before the lock.
        let mut files = self.results.open(&self.job)?;
        // Batches in memory replace rows in the files, so they must not move there meanwhile.
        let unwritten = Some(self.results.unwritten.lock());
        let unwritten = unwritten.filter(|all| all.contains_key(&self.job));
        if files.is_none() {
            // Some may have done so just now.
            files = Batches::open(&self.results.folder_of(&self.job))?;
        }
        if let Some(mut batches) = files {
            let tasks = self.block.tasks.clone();
            written_end = batches.scan_past_damage(tasks, |found| match found {
                Found::Intact(offset, batch) => self.block.add(Some(offset), batch),
                // Without a list of tasks, nobody would notice the gap.
                Found::Damaged(_, error) if self.filter.end().is_none() => Err(error),
                Found::Damaged(tasks, error) => {
                    self.block.void(&tasks, error);
                    Ok(())
                }
            })?;
            self.block.batches = Some(batches);
        }
        for batch in unwritten.iter().flat_map(|all| &all[&self.job]) {
            self.block.add(None, &batch.bytes)?;
            written_end = written_end.max(batch.tasks.end);
        }
        self.tasks.end = self.tasks.end.min(self.filter.end().unwrap_or(written_end));
        Ok(())
    }
}

impl Iterator for Reader {
    type Item = io::Result<FinalTask>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let task = self.tasks.next()?;
            let read = self.read(task).inspect_err(|_| self.tasks.end = 0);
            if let Some(result) = read.transpose() {
                return Some(result);
            }
        }
    }
}

/// Reads the standard output of these results, one after the other.
pub fn join(results: impl Iterator<Item = io::Result<FinalTask>>, store: Store) -> impl Read {
    chain(results.map(move |task| stdout_of(&task?, &store)))
}

/// Many readers as one. Each is opened when the one before has ended.
pub fn chain(rest: impl Iterator<Item = io::Result<Box<dyn BufRead + Send>>>) -> impl Read {
    Joined {
        current: Box::new(io::empty()),
        rest,
    }
}

struct Joined<I> {
    current: Box<dyn BufRead + Send>,
    rest: I,
}

impl<I: Iterator<Item = io::Result<Box<dyn BufRead + Send>>>> Read for Joined<I> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            let len = self.current.read(bytes)?;
            if len > 0 || bytes.is_empty() {
                return Ok(len);
            }
            match self.rest.next() {
                Some(next) => self.current = next?,
                None => return Ok(0),
            }
        }
    }
}

fn job_of_folder(folder: &fs::DirEntry) -> Option<JobId> {
    Some(JobId(folder.file_name().to_str()?.parse().ok()?))
}

/// Whether any output of a task is in the blob store.
pub fn has_blobs(task: &FinalTask) -> bool {
    let has_files = task.outcome.is_some_and(|outcome| outcome.files.len > 0);
    has_files || stream_blobs(task).next().is_some()
}

/// The standard streams of a task that are too long to be part of its result.
pub fn stream_blobs(task: &FinalTask) -> impl Iterator<Item = BlobId> {
    let streams = task.outcome.map(|outcome| {
        [
            (outcome.stdout, &task.stdout),
            (outcome.stderr, &task.stderr),
        ]
    });
    streams
        .into_iter()
        .flatten()
        .filter(|(output, inline)| output.len > 0 && inline.is_none())
        .map(|(output, _)| output.id)
}

/// All outputs of a task that are blobs. If the list of its files is lost, they are left out.
pub fn output_blobs(task: &FinalTask, store: &Store) -> Vec<BlobId> {
    let mut blobs: Vec<BlobId> = stream_blobs(task).collect();
    if let Some(outcome) = task.outcome.filter(|outcome| outcome.files.len > 0) {
        blobs.push(outcome.files.id);
        blobs.extend(trees::contents(store, outcome.files).iter().map(|it| it.id));
    }
    blobs
}

/// Opens the standard output of a task. It is empty if the task has none. [Outlasts](outlast) a
/// shortage.
pub fn stdout_of(task: &FinalTask, store: &Store) -> io::Result<Box<dyn BufRead + Send>> {
    Ok(match (&task.stdout, task.outcome) {
        (Some(bytes), _) => Box::new(Cursor::new(bytes.to_vec())),
        (None, Some(outcome)) if outcome.stdout.len > 0 => {
            let (file, _) = outlast(|| store.open_file(outcome.stdout.id))?;
            Box::new(BufReader::with_capacity(PIECE_BYTES, file))
        }
        _ => Box::new(io::empty()),
    })
}

/// The last `max` bytes that a task wrote to standard error.
pub fn stderr_end(task: &FinalTask, store: &Store, max: u64) -> Result<Vec<u8>, GetError> {
    match (&task.stderr, task.outcome) {
        (Some(bytes), _) => {
            let max = usize::try_from(max).unwrap_or(usize::MAX);
            Ok(bytes[bytes.len().saturating_sub(max)..].to_vec())
        }
        (None, Some(outcome)) if outcome.stderr.len > 0 => {
            let (mut file, len) = outlast(|| store.open_file(outcome.stderr.id))?;
            file.seek(SeekFrom::Start(len.saturating_sub(max)))?;
            let mut end = Vec::new();
            file.read_to_end(&mut end)?;
            Ok(end)
        }
        _ => Ok(Vec::new()),
    }
}

/// Whether everything that a task wrote is here.
pub fn has_outputs(task: &FinalTask, store: &Store) -> bool {
    stream_blobs(task).all(|blob| store.contains(blob))
        && task
            .outcome
            .is_none_or(|outcome| trees::is_whole(store, outcome.files))
}

/// Pins the outputs of these tasks for as long as their job is known.
pub fn pin_outputs(store: &Store, job: &JobId, tasks: &[FinalTask]) {
    for blob in tasks.iter().flat_map(stream_blobs) {
        store.pin(blob, job.0);
    }
    for outcome in tasks.iter().filter_map(|task| task.outcome) {
        trees::pin(store, outcome.files, job.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    #[test]
    fn a_correction_that_cannot_be_written_is_read_from_memory_and_synced_later() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().into());
        let job = JobId::default();
        let put = |stdout| results.put(&job, &[batch::tests::printed(0, stdout)]);
        put(b"wrong").expect("put");
        results.flush(&job).expect("written");
        let read_only = results.open(&job).expect("opened").expect("files");
        results.writers.lock().insert(job, read_only);
        put(b"right").expect_err("not written");
        let right = Some(batch::tests::printed(0, b"right"));
        let read = |from: &Results| from.filtered(ResultFilter::all()).get(&job, 0);
        assert_eq!(read(&results).expect("read"), right);
        let sync = || results.sync(&job, &RangeSet::from_iter([0]));
        sync().expect_err("not written");
        results.writers.lock().clear();
        sync().expect("synced");
        let restarted = Results::new(folder.path().into());
        assert_eq!(read(&restarted).expect("read"), right);
    }

    #[test]
    fn short_batches_stay_in_memory_until_they_are_long_together_or_synced() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().into());
        let [corrected, synced, removed] = [1, 2, 3].map(|byte| JobId(Hash([byte; 32])));
        let [first, second] = [b"one", b"two"].map(|stdout| batch::tests::printed(0, stdout));
        let read = |from: &Results, job| from.filtered(ResultFilter::all()).get(&job, 0).ok()?;
        for job in [corrected, synced, removed] {
            results
                .put(&job, std::slice::from_ref(&first))
                .expect("put");
            assert_eq!(read(&results, job).as_ref(), Some(&first));
        }
        results
            .put(&corrected, std::slice::from_ref(&second))
            .expect("put");
        assert_eq!(read(&results, corrected).as_ref(), Some(&second));
        assert!(results.are_in_memory(&corrected));
        assert_eq!(results.jobs().count(), 0);

        for task in [1, 2] {
            let half = batch::tests::printed(task, &[b'x'; UNWRITTEN_BYTES_MAX / 2]);
            results.put(&corrected, &[half]).expect("put");
        }
        assert!(!results.are_in_memory(&corrected));
        results
            .sync(&synced, &RangeSet::from_iter([0]))
            .expect("synced");
        results.clear(&removed).expect("removed");
        for from in [&results, &Results::new(folder.path().into())] {
            assert_eq!(read(from, corrected).as_ref(), Some(&second));
            assert_eq!(read(from, synced).as_ref(), Some(&first));
            assert_eq!(read(from, removed), None);
        }
    }

    #[test]
    fn a_release_is_noted_only_if_outputs_can_go_missing() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().into());
        let job = JobId::default();
        let short = batch::tests::printed(0, b"short");
        let long = FinalTask {
            task: 1,
            stdout: None,
            ..short.clone()
        };
        for (task, is_noted) in [(short, false), (long, true)] {
            results.put(&job, &[task]).expect("put");
            results.release_blobs(&job).expect("released");
            assert_eq!(results.is_released(&job), is_noted);
        }
    }

    #[test]
    fn held_results_are_hidden_from_readers_of_final_ones() {
        let folder = tempfile::tempdir().expect("a folder");
        let results = Results::new(folder.path().join("results"));
        let job = JobId::default();
        let task = |task| FinalTask {
            task,
            outcome: None,
            stdout: None,
            stderr: None,
            workers: vec![],
            input_len: 0,
            trusted: None,
            miss: None,
        };
        results
            .put(&job, &[task(0), task(1), task(2)])
            .expect("put");
        let mut finals = RangeSet::default();
        finals.insert(1);
        let finals = results.filtered(ResultFilter::finals(&finals));
        let all = results.filtered(ResultFilter::all());
        let tasks = |results: &FilteredResults| -> Vec<TaskIndex> {
            results
                .of_job(&job)
                .map(|task| task.expect("a result").task)
                .collect()
        };
        assert_eq!(tasks(&finals), [1]);
        assert_eq!(tasks(&all), [0, 1, 2]);
        assert_eq!(finals.get(&job, 0).expect("read"), None);
        assert_eq!(all.get(&job, 0).expect("read"), Some(task(0)));

        let mut ended = RangeSet::default();
        ended.insert_range(0..4);
        assert!(
            results.sync(&job, &ended).is_err(),
            "the last result is missing"
        );
        results.put(&job, &[task(3)]).expect("put");
        results.sync(&job, &ended).expect("synced");
        assert!(results.is_intact(&job));
        assert_eq!(results.with_blobs(&job), Some(vec![]));
        results.put(&job, &[task(3)]).expect("put");
        assert_eq!(results.with_blobs(&job), None, "a row is not synced");

        assert!(!all.results.is_released(&job));
        all.results.release(&job).expect("noted");
        assert_eq!(tasks(&all), [0, 1, 2, 3]);
        all.results.clear(&job).expect("removed");
        assert!(tasks(&all).is_empty() && all.results.is_released(&job));
        all.results.forget(&job).expect("forgotten");
        assert!(!all.results.is_released(&job));
    }
}
