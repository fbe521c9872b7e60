//! Runs the protocol's tasks on the executor, and stores their outputs.

use crate::{blobs::trees, compute::namer::Namer, shortage::Shortage};
use parking_lot::Mutex;
use pocketmesh_blobs::{Durability, Store, store::PutError};
use pocketmesh_io::spawn_blocking;
use pocketmesh_local::task_of;
use pocketmesh_protocol::{Executed, Run, RunId};
use pocketmesh_sandbox::{
    self as sandbox, Executor, Failure, LoadError, OutputData, Priority, ProgramError, Stdin,
    Submission, Tap, Task, Ticket,
};
use pocketmesh_types::{
    BlobId, Bytes, Output, TaskInput, Tree, limits, working_folder::ROW_BYTES_MAX,
};
use std::{
    collections::BTreeMap,
    io::{self, Read, Seek, SeekFrom},
    sync::Arc,
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::mpsc::{self, error::TrySendError},
};

/// Finished tasks that wait for the event loop: as many as may run or wait, so that an executor's
/// thread never blocks on this queue.
pub const QUEUE_LEN: usize = 4096;

/// Standard input up to this length is read here, so that an executor can get many tasks at once.
/// Longer input is streamed, one task at a time.
const STDIN_HELD_BYTES: u64 = 64 << 10;

/// The end of an execution.
pub type Finished = (RunId, Result<Executed, Fault>);

/// Why an execution has no outcome.
#[derive(Debug)]
pub enum Fault {
    Failed(Failure),
    /// This device lacks something that a native task needs.
    Unfit,
    /// This device has failed, and the task has had no part in that.
    Shortage(Shortage),
}

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Self {
        let shortage = match &failure {
            Failure::NotStored(error) | Failure::Load(LoadError::Read(error)) => {
                Shortage::of(error)
            }
            Failure::Load(LoadError::Program(ProgramError::Device(cause))) => {
                Some(Shortage::Device(cause.clone()))
            }
            _ => None,
        };
        shortage.map_or(Self::Failed(failure), Self::Shortage)
    }
}

/// A tree of files, and the id of its list.
type NamedTree = (BlobId, Arc<Tree>);

/// Runs tasks for the protocol.
///
/// [`execute`](Self::execute) starts a task. Its end arrives through the channel that
/// [`new`](Self::new) returned, exactly once for each task, also for a cancelled one. Clones share
/// all state, so that a task can take one along to other threads.
#[derive(Clone)]
pub struct TaskRunner {
    executor: Arc<dyn Executor>,
    store: Store,
    finished: mpsc::Sender<Finished>,
    /// The tasks that are still wanted. One whose input is being read has no ticket yet.
    tickets: Arc<Mutex<BTreeMap<RunId, Option<Ticket>>>>,
    last_tree: Arc<Mutex<Option<NamedTree>>>,
    namer: Arc<Namer>,
    runtime: Handle,
}

impl TaskRunner {
    /// Creates a runner on `executor`. Large outputs go to `store`.
    pub fn new(executor: Arc<dyn Executor>, store: Store) -> (Self, mpsc::Receiver<Finished>) {
        let (finished, receiver) = mpsc::channel(QUEUE_LEN);
        (
            Self {
                executor,
                store,
                finished,
                tickets: Arc::default(),
                last_tree: Arc::default(),
                namer: Arc::default(),
                runtime: Handle::current(),
            },
            receiver,
        )
    }

    /// The channel for the ends of executions.
    pub fn finished(&self) -> mpsc::Sender<Finished> {
        self.finished.clone()
    }

    /// Starts a task. Its end arrives through the channel.
    pub fn execute(&self, run: Run, priority: Priority, tap: Option<Tap>) {
        self.tickets.lock().insert(run.run, None);
        // A task that needs nothing from the disk starts at once. All others wait for it on another
        // thread.
        let files = self.known_tree(run.files);
        match (&run.stdin, files.filter(|_| run.named_input.is_none())) {
            (TaskInput::Inline(bytes), Some(files)) => {
                let stdin = bytes.to_vec().into();
                self.submit(run, priority, tap, stdin, files);
            }
            (TaskInput::None, Some(files)) => {
                self.submit(run, priority, tap, Stdin::default(), files)
            }
            _ => {
                let this = self.clone();
                spawn_blocking(move || this.read_and_submit(run, priority, tap));
            }
        }
    }

    fn read_and_submit(&self, mut run: Run, priority: Priority, tap: Option<Tap>) {
        match self.read_inputs(&mut run) {
            Ok((stdin, files)) => self.submit(run, priority, tap, stdin, files),
            Err(error) => {
                let gone = || Failure::Host(format!("its input is gone: {error}")).into();
                let fault = Shortage::of(&error).map_or_else(gone, Fault::Shortage);
                self.finish(run.run, Err(fault));
            }
        }
    }

    /// Completes the arguments of a run, and returns its standard input and its files.
    fn read_inputs(&self, run: &mut Run) -> io::Result<(Stdin, Arc<Tree>)> {
        let has_row = run.folder.as_ref().is_some_and(|plan| plan.has_row);
        let held_max = if has_row {
            ROW_BYTES_MAX
        } else {
            STDIN_HELD_BYTES
        };
        let stdin = match &run.stdin {
            TaskInput::None => Stdin::default(),
            TaskInput::Inline(bytes) => bytes.to_vec().into(),
            &TaskInput::Blob(blob, len) if len <= held_max => self.store.get(blob, len)?.into(),
            &TaskInput::Blob(id, len) => Stdin::Blob(Output { id, len }),
        };
        self.namer.complete(&self.store, run)?;
        Ok((stdin, self.read_tree(run.files)?))
    }

    /// Returns the tree of a list that is empty or was the last to be read. All tasks of a job have
    /// the same list.
    fn known_tree(&self, list: Output) -> Option<Arc<Tree>> {
        if list.len == 0 {
            return Some(Arc::default());
        }
        let last = self.last_tree.lock();
        last.as_ref()
            .filter(|(id, _)| *id == list.id)
            .map(|(_, tree)| Arc::clone(tree))
    }

    fn read_tree(&self, list: Output) -> io::Result<Arc<Tree>> {
        if let Some(tree) = self.known_tree(list) {
            return Ok(tree);
        }
        let tree = Arc::new(trees::read(&self.store, list)?);
        *self.last_tree.lock() = Some((list.id, Arc::clone(&tree)));
        Ok(tree)
    }

    /// Stops a task. Its end is still reported.
    pub fn cancel(&self, run: RunId) {
        let ticket = self.tickets.lock().remove(&run).flatten();
        if let Some(ticket) = ticket {
            ticket.stop();
        }
    }

    /// Suspends a running task, so that others can run in its place.
    pub fn suspend(&self, run: RunId) {
        self.with_ticket(run, Ticket::suspend);
    }

    /// Resumes a suspended task.
    pub fn resume(&self, run: RunId) {
        self.with_ticket(run, Ticket::resume);
    }

    /// The processor time that each running task has received so far.
    pub fn processor_times(&self) -> Vec<(RunId, Duration)> {
        let tickets = self.tickets.lock();
        let times = tickets.iter();
        times
            .filter_map(|(&run, ticket)| Some((run, ticket.as_ref()?.processor_time()?)))
            .collect()
    }

    fn with_ticket(&self, run: RunId, act: impl FnOnce(&Ticket)) {
        let ticket = self.tickets.lock().get(&run).cloned().flatten();
        if let Some(ticket) = &ticket {
            act(ticket);
        }
    }

    fn submit(
        &self,
        run: Run,
        priority: Priority,
        tap: Option<Tap>,
        stdin: Stdin,
        files: Arc<Tree>,
    ) {
        let id = run.run;
        // Syncing a large output would block the executor's thread for too long.
        let runtime = run.is_reduction.then(|| self.runtime.clone());
        let task = Task {
            tap,
            ..task_of(run, stdin, files)
        };
        let done = self.clone();
        let on_done = Box::new(move |result| match runtime {
            None => done.on_done(id, result, |executed| done.keep_outputs(executed)),
            Some(runtime) => drop(runtime.spawn_blocking(move || {
                done.on_done(id, result, |executed| keep_reduced(&done.store, executed));
            })),
        });
        // `on_done` takes the same lock. So the ticket of a task that ends at once cannot be
        // inserted after its removal.
        let mut tickets = self.tickets.lock();
        if !tickets.contains_key(&id) {
            drop(tickets);
            return self.finish(id, Err(Failure::Stopped.into()));
        }
        let submission = Submission {
            task,
            priority,
            on_done,
        };
        match self.executor.submit(submission) {
            Ok(ticket) => drop(tickets.insert(id, Some(ticket))),
            Err(_) => {
                drop(tickets);
                let shortage = Shortage::Device("too many tasks wait".into());
                self.finish(id, Err(Fault::Shortage(shortage)));
            }
        }
    }

    fn on_done(
        &self,
        run: RunId,
        result: Result<sandbox::Executed<OutputData>, Failure>,
        keep: impl FnOnce(sandbox::Executed<OutputData>) -> Result<Executed, PutError>,
    ) {
        let result = result
            .and_then(|executed| keep(executed).map_err(|error| Failure::NotStored(error.into())));
        self.finish(run, result.map_err(Fault::from));
    }

    /// Returns the short outputs, which travel in the claim. Long outputs, and files with their
    /// list, go to the store, from which others can fetch them.
    fn keep_outputs(&self, executed: sandbox::Executed<OutputData>) -> Result<Executed, PutError> {
        let sandbox::Executed {
            outcome,
            written,
            took,
        } = executed;
        keep_files(&self.store, &written)?;
        let mut inline = Vec::new();
        for kept in [written.stdout, written.stderr] {
            match kept {
                OutputData::Inline(bytes) if bytes.is_empty() => {}
                OutputData::Inline(bytes) if bytes.len() <= limits::INLINE_BYTES_MAX => {
                    inline.push(Bytes(bytes))
                }
                kept => keep(&self.store, &kept)?,
            }
        }
        Ok(Executed {
            outcome,
            inline,
            took,
        })
    }

    fn finish(&self, run: RunId, result: Result<Executed, Fault>) {
        self.tickets.lock().remove(&run);
        // The channel holds as many results as the executor accepts tasks, but those that it has
        // refused come on top. Its receiver lives as long as the daemon.
        if let Err(TrySendError::Full(end)) = self.finished.try_send((run, result)) {
            let finished = self.finished.clone();
            self.runtime
                .spawn(async move { finished.send(end).await.ok() });
        }
    }
}

/// Puts the files that a task has written into the store, with their list.
fn keep_files(store: &Store, written: &sandbox::Written<OutputData>) -> Result<(), PutError> {
    let list = written.tree().map(|tree| tree.to_text());
    let list = list.unwrap_or_default();
    if !list.is_empty() {
        store.put(list.as_bytes())?;
    }
    (written.files.iter()).try_for_each(|file| keep(store, &file.bytes))
}

fn keep(store: &Store, kept: &OutputData) -> Result<(), PutError> {
    match kept {
        OutputData::Inline(bytes) => store.put(bytes).map(drop),
        OutputData::Stored(_) => Ok(()),
    }
}

/// Keeps what is needed of a reduce program that ran on this device: its standard output, synced,
/// the end of its standard error, and its files, which may have lookups to judge.
fn keep_reduced(
    store: &Store,
    executed: sandbox::Executed<OutputData>,
) -> Result<Executed, PutError> {
    keep_files(store, &executed.written)?;
    make_durable(store, executed.written.stdout)?;
    Ok(Executed {
        outcome: executed.outcome,
        inline: vec![Bytes(end_of(store, executed.written.stderr)?)],
        took: executed.took,
    })
}

fn make_durable(store: &Store, kept: OutputData) -> Result<BlobId, PutError> {
    match kept {
        OutputData::Inline(bytes) => store.put_durable(&bytes),
        OutputData::Stored(output) => {
            let (mut file, len) = store.open_file(output.id).map_err(io::Error::other)?;
            store.put_reader(&mut file, len, Durability::Durable)
        }
    }
}

/// Reads the end of an output, or all of it if it is short.
fn end_of(store: &Store, kept: OutputData) -> io::Result<Vec<u8>> {
    match kept {
        OutputData::Inline(bytes) => Ok(bytes),
        OutputData::Stored(output) => {
            let (mut file, len) = store.open_file(output.id).map_err(io::Error::other)?;
            file.seek(SeekFrom::Start(
                len.saturating_sub(limits::INLINE_BYTES_MAX as u64),
            ))?;
            let mut end = Vec::new();
            file.read_to_end(&mut end)?;
            Ok(end)
        }
    }
}
