//! A runner thread: starts one runner, sends it tasks, enforces their deadlines, and ends it.
//!
//! Only one side talks at a time: the thread writes a whole batch before the runner answers its
//! first task. So neither side can block on a full pipe while the other does the same. A hostile
//! runner that does not keep to this hits a deadline.

use super::batch::Batch;
use super::cores::{Cores, Threads};
use super::holdings::{Handles, Holdings};
use super::link::{Link, LinkError, Wait, WaitEnd, wait_for};
use super::queue::{Entry, NextTask, Shared, Suspended};
use super::task_result::{self, Received};
use crate::Priority;
use crate::blob::Blob;
use crate::cache::Needs;
use crate::executor::catch_panic;
use crate::sealed::answer;
use crate::sealed::frame::Head;
use crate::sealed::request;
use crate::task::{Failure, Stdin, Task};
use crate::{LoadError, ProgramError, input_bytes};
use pocketmesh_types::Tree;
use rustix::process::Signal;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long sending a program, a batch or a GiB of files may take: seconds on a busy machine.
const SEND_WAIT: Duration = Duration::from_secs(60);
/// How much standard input may go into one batch.
const BATCH_BYTES: u64 = 4 << 20;
/// How many executors may die while a task runs alone before the task is abandoned.
const DEATHS_MAX: u8 = 2;
/// How many starts of a runner may fail in a row before tasks fail.
const FAILED_STARTS_MAX: u32 = 3;
/// The wait after the first failed start. It doubles with each further one, up to the maximum.
const BACKOFF: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// After a heavy task, a runner is kept this many times as long: for a pause in a chat. *Guess*.
const KEPT_LONGER: u32 = 15;

/// The main loop of a runner thread. It ends a runner that has had no task for `idle_time`.
pub(in crate::sealed) fn drive_runner(
    shared: &Shared,
    cores: &Cores,
    priority: Priority,
    number: usize,
    idle_time: Duration,
) {
    let mut thread = RunnerThread {
        shared,
        cores,
        priority,
        number,
        runner: None,
        spare: None,
        failed_starts: 0,
        sequence: 0,
        evictions: 0,
    };
    // The thread also wakes up for the tasks of other threads. That must not keep its runner alive.
    let mut keep_until = Instant::now();
    while !thread.should_exit() {
        thread.drop_unloaded();
        let mut kept = idle_time;
        match shared.next_task(number) {
            Some(NextTask::Start(entry)) => {
                if entry.is_heavy() {
                    kept *= KEPT_LONGER;
                }
                thread.start(entry);
            }
            Some(NextTask::Resume(suspended)) => thread.resume(*suspended),
            None => {
                thread.wait_for_work(keep_until);
                continue;
            }
        }
        keep_until = keep_until.max(Instant::now() + kept);
    }
}

/// A thread of the daemon, and the runner that it drives.
///
/// For each batch, it takes the next task from the queue, starts a runner if there is none, sends
/// it the program and files that it does not hold yet, then the tasks, and collects the results. A
/// runner that dies, lies or is late is killed. The next task gets a new one.
struct RunnerThread<'a> {
    shared: &'a Shared,
    cores: &'a Cores,
    priority: Priority,
    number: usize,
    runner: Option<Runner>,
    /// An idle runner that was replaced when a suspended task was resumed in its own runner.
    spare: Option<Runner>,
    failed_starts: u32,
    /// The sequence number of the next task.
    sequence: u64,
    /// [`Shared::evictions`] when its last task started.
    evictions: u64,
}

/// A runner process, and what it holds.
pub(super) struct Runner {
    link: Link,
    holdings: Holdings,
    threads: Option<Arc<Threads>>,
}

/// Why the thread stopped waiting for a batch without an error.
enum BatchEnd {
    Done,
    /// The running task is to be suspended.
    Paused,
}

/// Why a task could not be sent to a runner.
enum SendError {
    /// The task itself has failed.
    Failed(Failure),
    /// Its program has to be compiled again.
    NotCompiled,
    /// No runner could be started.
    NoRunner(String),
    /// The runner can no longer be used.
    Link(LinkError),
}

impl From<LinkError> for SendError {
    fn from(error: LinkError) -> Self {
        Self::Link(error)
    }
}

impl From<Failure> for SendError {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl<'a> RunnerThread<'a> {
    /// Whether the executor is closed. Also ends stopped tasks in the queue.
    fn should_exit(&self) -> bool {
        self.shared.finish_stopped();
        self.shared.is_closed()
    }

    /// Waits until there is work. Notices if the runner ends in the meantime, and ends it if there
    /// is no work by `keep_until`.
    fn wait_for_work(&mut self, keep_until: Instant) {
        if self.evictions != self.shared.evictions() {
            self.drop_runners();
        }
        let fd = self.runner.as_ref().map(|runner| runner.link.end_event());
        let has_runners = self.runner.is_some() || self.spare.is_some();
        let deadline = has_runners.then_some(keep_until);
        match wait_for(fd, Some(&self.shared.wakers[self.number]), deadline) {
            Ok(WaitEnd::Ready) => self.end_runner("it ended while idle"),
            Ok(WaitEnd::TimedOut) => self.drop_runners(),
            Ok(WaitEnd::Woken) | Err(_) => {}
        }
    }

    /// A runner's snapshots keep a file mapped, so only its end frees all of the memory.
    fn drop_unloaded(&mut self) {
        for file in self.shared.take_unloaded(self.number) {
            self.runner.take_if(|it| it.holdings.has_file(file));
            self.spare.take_if(|it| it.holdings.has_file(file));
        }
    }

    fn drop_runners(&mut self) {
        self.runner = None;
        self.spare = None;
    }

    /// The protocol counts only the files of running tasks. So the models of earlier jobs must go
    /// before the next one is loaded.
    fn make_room_for(&mut self, files: &Arc<Tree>) {
        let runner = self.runner.as_mut();
        let has_them = runner.is_some_and(|it| it.holdings.has_tree(files));
        if !has_them && self.shared.trees.lack_room_for(files) {
            self.drop_runners();
            self.shared.evict_idle_runners();
        }
        self.evictions = self.shared.evictions();
    }

    fn end_runner(&mut self, why: &str) {
        if let Some(runner) = self.runner.take() {
            let end = runner.link.terminate();
            tracing::warn!(why, end, "ended an executor");
        }
    }

    fn start(&mut self, mut entry: Box<Entry>) {
        if entry.stop.is_raised() {
            return entry.finish(Err(Failure::Stopped));
        }
        if !request::can_carry(&entry.task) {
            let why = "its arguments, environment or input are too large for an executor";
            return entry.finish(Err(Failure::Host(why.into())));
        }
        self.make_room_for(&entry.task.files);
        match self.prepare_runner(&entry) {
            Ok(handles) => self.run_batch(entry, handles),
            Err(error) => self.on_send_error(error, entry),
        }
    }

    fn on_send_error(&mut self, error: SendError, mut entry: Box<Entry>) {
        match error {
            SendError::Failed(failure) => entry.finish(Err(failure)),
            SendError::NotCompiled => self.shared.await_program(entry),
            SendError::NoRunner(why) => self.on_failed_start(&why, entry),
            SendError::Link(error) => {
                self.end_runner(&error.to_string());
                entry.suspect = true;
                self.on_death(entry);
            }
        }
    }

    fn on_failed_start(&mut self, why: &str, mut entry: Box<Entry>) {
        self.failed_starts += 1;
        tracing::warn!(
            why,
            times = self.failed_starts,
            "failed to start an executor"
        );
        if self.failed_starts >= FAILED_STARTS_MAX {
            let failure = format!("no executor could be started ({why})");
            entry.finish(Err(Failure::Load(ProgramError::Device(failure).into())));
        } else {
            self.shared.put_back([entry].into_iter());
        }
        let doublings = (self.failed_starts - 1).min(10);
        self.back_off((BACKOFF * 2u32.pow(doublings)).min(BACKOFF_MAX));
    }

    /// Sleeps, unless the executor is closed in the meantime.
    fn back_off(&self, time: Duration) {
        let deadline = Instant::now() + time;
        while !self.should_exit() {
            let waited = wait_for(None, Some(&self.shared.wakers[self.number]), Some(deadline));
            if !matches!(waited, Ok(WaitEnd::Woken)) {
                return;
            }
        }
    }

    /// Handles the death of an executor while this task ran alone. The task runs again, or fails if
    /// this has happened too often.
    fn on_death(&self, mut entry: Box<Entry>) {
        entry.deaths += 1;
        if entry.deaths >= DEATHS_MAX {
            let failure =
                format!("its executor died {DEATHS_MAX} times while nothing else ran in it");
            entry.finish(Err(Failure::Host(failure)));
        } else {
            self.shared.put_back([entry].into_iter());
        }
    }

    /// Makes sure that there is a runner, and that it holds the task's program and files.
    fn prepare_runner(&mut self, entry: &Entry) -> Result<Handles, SendError> {
        let shared = self.shared;
        let is_interrupted = || {
            shared.finish_stopped();
            shared.is_closed()
        };
        let gibibytes = (entry.task.files.bytes().min(entry.task.limits.memory) >> 30) as u32;
        let deadline = Instant::now() + SEND_WAIT * gibibytes.saturating_add(1);
        let wait = shared.wait(self.number, deadline, &is_interrupted);
        if self.runner.is_none() {
            let link = shared.programs.start_runner(&wait);
            let link = link.map_err(|error| SendError::NoRunner(error.to_string()))?;
            self.failed_starts = 0;
            self.runner = Some(Runner {
                link,
                holdings: Holdings::new(shared.tree_bytes),
                threads: None,
            });
        }
        let runner = self
            .runner
            .as_mut()
            .expect("a runner was started above if there was none");
        runner.send_program(shared, entry, &wait)?;
        runner.send_tree(shared, &entry.task, &wait)?;
        let handles = runner
            .holdings
            .handles(entry.task.program, &entry.task.files);
        handles.ok_or_else(|| {
            SendError::Failed(Failure::Host("the executor lost what it was sent".into()))
        })
    }

    /// Sends the task, together with others that fit, and collects the results. A task whose input
    /// is streamed from the store goes alone.
    fn run_batch(&mut self, mut entry: Box<Entry>, handles: Handles) {
        let input = match self.open_input(&entry.task) {
            Ok(input) => input,
            Err(failure) => return entry.finish(Err(failure)),
        };
        let Some(runner) = &mut self.runner else {
            return self.shared.put_back([entry].into_iter());
        };
        let mut tasks = vec![(entry, handles)];
        if !tasks[0].0.suspect && input.is_none() {
            let mut bytes = tasks[0].0.task.stdin.len();
            let mut count = 1;
            let mut fits = |entry: &Entry| {
                let handles = runner
                    .holdings
                    .handles(entry.task.program, &entry.task.files)?;
                let can_carry = request::can_carry(&entry.task);
                bytes += entry.task.stdin.len();
                count += 1;
                let is_inline = matches!(entry.task.stdin, Stdin::Inline(_));
                (can_carry && is_inline && count <= handles.batch_max && bytes <= BATCH_BYTES)
                    .then_some(handles)
            };
            tasks.extend(self.shared.take_batch(handles.batch_max - 1, &mut fits));
        }
        let mut batch = Batch::new(tasks, self.sequence);
        self.sequence += batch.tasks().count() as u64;
        let end = self
            .send_batch(&mut batch, input)
            .and_then(|()| self.collect_results(&mut batch));
        self.on_batch_end(end, batch);
    }

    fn on_batch_end(&mut self, end: Result<BatchEnd, LinkError>, batch: Batch) {
        match end {
            Ok(BatchEnd::Done) => self.adjust_batches(&batch),
            Ok(BatchEnd::Paused) => self.suspend(batch),
            Err(error) => self.on_link_error(&error, batch),
        }
    }

    /// Suspends the running task and its runner. The other tasks of the batch go back to the queue,
    /// so that they need not wait.
    fn suspend(&mut self, mut batch: Batch) {
        let Some(runner) = self.runner.take() else {
            return;
        };
        runner.link.signal(Signal::STOP);
        self.shared.put_back(batch.withdraw_waiting().into_iter());
        self.shared.suspend(Box::new(Suspended {
            runner,
            batch,
            suspended_at: Instant::now(),
        }));
        self.runner = self.spare.take();
    }

    /// Resumes a suspended task in the runner where it started.
    fn resume(
        &mut self,
        Suspended {
            runner,
            mut batch,
            suspended_at,
        }: Suspended,
    ) {
        runner.link.signal(Signal::CONT);
        batch.exclude_pause(suspended_at.elapsed());
        // The idle runner makes room. It takes over again when this task ends or is suspended.
        self.spare = self.runner.replace(runner).or(self.spare.take());
        let end = self.collect_results(&mut batch);
        self.on_batch_end(end, batch);
    }

    /// Opens the task's standard input, if it must be streamed from the store.
    fn open_input(&self, task: &Task) -> Result<Option<Blob>, Failure> {
        let Stdin::Blob(input) = task.stdin else {
            return Ok(None);
        };
        let blob = catch_panic(|| Ok((self.shared.loader)(input.id).map_err(LoadError::Read)?))?;
        if blob.len() == input.len {
            Ok(Some(blob))
        } else {
            Err(LoadError::WrongBytes(input.id).into())
        }
    }

    fn send_batch(&mut self, batch: &mut Batch, mut input: Option<Blob>) -> Result<(), LinkError> {
        let shared = self.shared;
        let Some(runner) = &mut self.runner else {
            return Err(LinkError::Died("there is no runner".into()));
        };
        let closed = || shared.is_closed();
        let wait = shared.wait(self.number, Instant::now() + SEND_WAIT, &closed);
        for (sequence, entry, handles) in batch.tasks() {
            let head = request::encode_task(sequence, handles.program, handles.tree, &entry.task);
            match (&entry.task.stdin, input.take()) {
                (Stdin::Inline(bytes), _) => {
                    runner.link.push(request::kind::TASK, &head, bytes, &wait)?
                }
                (Stdin::Blob(_), Some(blob)) => runner.push_with_blob(&head, blob, &wait)?,
                (Stdin::Blob(_), None) => {
                    return Err(LinkError::ReadFailed(io::ErrorKind::NotFound.into()));
                }
            }
        }
        runner
            .link
            .push(request::kind::RUN, &Head::default(), &[], &wait)?;
        runner.link.flush(&wait)?;
        batch.start(runner.link.clock());
        Ok(())
    }

    /// Collects results until the batch is done, or its running task is to be suspended.
    fn collect_results(&mut self, batch: &mut Batch) -> Result<BatchEnd, LinkError> {
        let shared = self.shared;
        let Some(runner) = &mut self.runner else {
            return Err(LinkError::Died("there is no runner".into()));
        };
        let _working = self.cores.work(self.priority, runner.threads.clone());
        while let Some(running) = batch.running() {
            let is_interrupted = || {
                shared.finish_stopped();
                shared.is_closed() || batch.has_stopped() || running.is_paused()
            };
            let deadline = batch.deadline();
            let held_up = batch.held_up_at().filter(|&at| at < deadline);
            let wait = shared.wait(self.number, held_up.unwrap_or(deadline), &is_interrupted);
            let stopped = || shared.is_closed() || running.stop.is_raised();
            // Once the answer has begun, it gets more time: the disk that stores the output may be
            // slow.
            let rest_wait = shared.wait(self.number, batch.last_deadline() + SEND_WAIT, &stopped);
            let result = task_result::receive(
                &mut runner.link,
                running,
                batch.running_sequence(),
                shared.outputs.as_ref(),
                &wait,
                &rest_wait,
            );
            let paused = wait.paused();
            batch.exclude_pause(paused);
            match result {
                Ok(Received::Piece(bytes)) => batch.tap_running(&bytes)?,
                Ok(Received::Stderr(bytes)) => batch.tap_stderr(&bytes)?,
                Ok(Received::End(result)) => batch.finish_running(result),
                Err(LinkError::Interrupted) if shared.is_closed() => {
                    return Err(LinkError::Interrupted);
                }
                Err(LinkError::Interrupted) if batch.has_stopped() => batch.finish_stopped(),
                Err(LinkError::Interrupted) => return Ok(BatchEnd::Paused),
                Err(LinkError::TimedOut) if held_up.is_some() => {
                    shared.put_back(batch.withdraw_waiting().into_iter());
                }
                Err(LinkError::TimedOut) if batch.extend_deadline() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(BatchEnd::Done)
    }

    /// Adjusts the batch sizes of the programs that have just run.
    fn adjust_batches(&mut self, batch: &Batch) {
        if let Some(runner) = &mut self.runner {
            let (task_time, programs) = batch.times();
            let mut programs: Vec<_> = programs.collect();
            programs.dedup();
            programs
                .into_iter()
                .for_each(|program| runner.holdings.adjust_batches(program, task_time));
        }
    }

    /// Ends the runner after an error. The running task gets the result that the error implies, or
    /// runs again alone. The others go back to the queue.
    fn on_link_error(&mut self, error: &LinkError, batch: Batch) {
        // Kill it now, so that it stops computing. Waiting for its end may take long on a busy
        // machine.
        self.runner.iter_mut().for_each(|runner| runner.link.kill());
        let is_single = batch.is_single();
        let mut rest = batch.into_unfinished();
        let running = rest.next();
        // Return the others first, so that the running task ends up before them.
        self.shared.put_back(rest);
        if let Some(mut running) = running {
            match error {
                LinkError::TimedOut => running.finish(Err(Failure::WallClock)),
                LinkError::Interrupted | LinkError::Abandoned => {
                    running.finish(Err(Failure::Stopped))
                }
                LinkError::StoreFailed(error) => {
                    let error = match error.raw_os_error() {
                        Some(code) => io::Error::from_raw_os_error(code),
                        None => io::Error::new(error.kind(), error.to_string()),
                    };
                    running.finish(Err(Failure::NotStored(error)));
                }
                // It was stopped earlier, and its callback has been called.
                LinkError::Died(_) | LinkError::ReadFailed(_) if running.is_finished() => {}
                LinkError::Died(_) | LinkError::ReadFailed(_) => {
                    running.suspect = true;
                    if is_single {
                        self.on_death(running)
                    } else {
                        self.shared.put_back([running].into_iter())
                    }
                }
            }
        }
        // A runner that has ended by itself keeps its own status, although we have killed it too.
        if matches!(error, LinkError::Died(_))
            && self.runner.as_mut().is_some_and(|it| it.link.was_killed())
        {
            self.shared.note_kill();
        }
        self.end_runner(&error.to_string());
    }
}

impl Runner {
    /// Queues a task with its standard input. The runner maps a file, and receives anything else.
    fn push_with_blob(
        &mut self,
        task: &Head,
        blob: Blob,
        wait: &Wait<'_>,
    ) -> Result<(), LinkError> {
        let len = blob.len();
        let file = match blob.into_file() {
            Ok(file) => file,
            Err(blob) => {
                return self
                    .link
                    .push_from(request::kind::TASK, task, len, blob, wait);
            }
        };
        self.link.attach(Some(file));
        self.link.push(request::kind::TASK, task, &[], wait)?;
        let input = request::encode_input(len);
        self.link.push(request::kind::INPUT, &input, &[], wait)
    }

    fn send_program(
        &mut self,
        shared: &Shared,
        entry: &Entry,
        wait: &Wait<'_>,
    ) -> Result<(), SendError> {
        let id = entry.task.program;
        let fits = |needs: Needs| needs.check(&entry.task.limits).map_err(LoadError::Program);
        if let Some(needs) = self.holdings.needs(id) {
            return Ok(fits(needs).map_err(Failure::from)?);
        }
        let stored = shared.programs.get(id).ok_or(SendError::NotCompiled)?;
        fits(stored.needs()).map_err(Failure::from)?;
        let (number, evicted) = self.holdings.add_program(id, stored.needs(), stored.len());
        self.forget(&evicted, wait)?;
        // Without the file, kernels are only slower.
        if stored.needs().kernels
            && self.threads.is_none()
            && let Ok((threads, file)) = Threads::new()
        {
            self.threads = Some(threads);
            self.link.attach(Some(file));
        }
        let head = request::encode_program(number, id, stored.needs());
        let sent = self.link.push_from(
            request::kind::PROGRAM,
            &head,
            stored.len(),
            stored.code(),
            wait,
        );
        if let Err(LinkError::ReadFailed(_)) = &sent {
            // The runner has received only a part and will be ended. The task runs again with a
            // program that is compiled again.
            shared.programs.forget(id);
        }
        sent?;
        self.receive_acknowledgement(number, wait)
    }

    fn send_tree(
        &mut self,
        shared: &Shared,
        task: &Task,
        wait: &Wait<'_>,
    ) -> Result<(), SendError> {
        let tree = &task.files;
        if self.holdings.has_tree(tree) {
            return Ok(());
        }
        // The daemon writes the file, so no limit of the runner bounds it.
        let files = input_bytes(tree, &task.input_name, task.stdin.len());
        let allowed = task.limits.memory;
        if files > allowed {
            return Err(Failure::Load(ProgramError::Files { files, allowed }.into()).into());
        }
        let kept = shared.trees.share(tree);
        let file = kept.clone().unwrap_or_default();
        let open = || Ok(file.open(tree, &*shared.loader).map_err(LoadError::Read)?);
        let file = (tree.bytes() > 0).then(|| catch_panic(open)).transpose()?;
        let (number, evicted) = self.holdings.add_tree(Arc::clone(tree), kept);
        self.forget(&evicted, wait)?;
        let head = request::encode_tree(number, tree);
        self.link.push(request::kind::TREE, &head, &[], wait)?;
        self.link.attach(file);
        self.receive_acknowledgement(number, wait)
    }

    fn forget(&mut self, numbers: &[u64], wait: &Wait<'_>) -> Result<(), LinkError> {
        for &number in numbers {
            let head = request::encode_forget(number);
            self.link.push(request::kind::FORGET, &head, &[], wait)?;
        }
        Ok(())
    }

    fn receive_acknowledgement(&mut self, number: u64, wait: &Wait<'_>) -> Result<(), SendError> {
        self.link.flush(wait)?;
        let frame = self.link.receive(wait)?;
        match frame.kind {
            answer::kind::HELD => Ok(()),
            answer::kind::REFUSED => {
                let why = answer::decode_refused(frame.fields());
                let why = why.map_err(LinkError::from)?;
                self.holdings.remove(number);
                let why = format!("the executor refused its program or files: {why}");
                Err(Failure::Host(why).into())
            }
            _ => Err(LinkError::Died("it sent an unexpected answer".into()).into()),
        }
    }
}
