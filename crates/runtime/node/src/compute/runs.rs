//! Starts executions, and judges how they ended. A run that a shortage has failed has not ended:
//! it is repeated. specs/protocol/journal.md §7.

use super::{
    native::{NativeRuns, is_lent},
    provisional::{PieceSender, Transcripts},
    runner::{Fault, Finished, TaskRunner},
};
use crate::{blobs::trees, shortage::Shortage};
use pocketmesh_blobs::{Store, store::Hold};
use pocketmesh_home::Config;
use pocketmesh_ledger::priority::Unpaid;
use pocketmesh_local::last_words::LastWords;
use pocketmesh_native::{Lane, loans::Loan};
use pocketmesh_protocol::{
    Peer,
    compute::{Executed, NativeRun, NoOutcome, Run, RunId, jobs::Jobs},
};
use pocketmesh_sandbox::{Executor, Failure, LoadError, Priority, Tap};
use pocketmesh_types::{JobId, Outcome, Output, limits};
use std::{collections::BTreeMap, num::NonZeroUsize, sync::Arc, time::Duration};
use tokio::sync::mpsc;
use tracing::Span;

/// Waits until an execution has ended, and returns all that have.
pub async fn next_finished(from: &mut mpsc::Receiver<Finished>) -> Option<Vec<Finished>> {
    let mut runs = Vec::new();
    let count = from
        .recv_many(&mut runs, limits::TASKS_PER_MESSAGE_MAX)
        .await;
    (count > 0).then_some(runs)
}

/// The work of other peers waits for the owner's programs, unless this device is dedicated to it.
pub(super) fn priority(is_ours: bool, is_dedicated: bool, cpu_percent: u8) -> Priority {
    // The sandbox limits the share of a core only at idle priority.
    if is_ours || (is_dedicated && cpu_percent >= 100) {
        Priority::Normal
    } else {
        Priority::Idle
    }
}

/// A run, until the protocol knows its end.
#[derive(Debug)]
struct Begun {
    execution: Execution,
    is_own: bool,
    /// `None` while it runs.
    waits_for: Option<Shortage>,
    shortages: u32,
    /// Its job stops, so it is not repeated.
    is_terminated: bool,
    span: Span,
}

#[derive(Debug, Clone)]
enum Execution {
    Sandboxed(Box<Run>, Priority),
    Native(Box<NativeRun>, Option<Loan>),
}

/// The outcome of a run, and the hold on its outputs if any are in the store.
pub type Kept = (Executed, Option<Hold>);

/// The executions on this device, for its owner and for other peers.
pub struct Runs {
    runner: TaskRunner,
    native: NativeRuns,
    /// Shares the cores out. The executor of `runner` may wrap it.
    executor: Arc<dyn Executor>,
    store: Store,
    piece_sender: Arc<PieceSender>,
    begun: BTreeMap<RunId, Begun>,
    /// Of our own runs that may be the last attempt.
    last_words: BTreeMap<RunId, LastWords>,
    /// Whether the work of others need not wait for the owner's programs.
    dedicated: bool,
}

impl Runs {
    pub fn new(
        runner: TaskRunner,
        native: NativeRuns,
        executor: Arc<dyn Executor>,
        store: Store,
        piece_sender: Arc<PieceSender>,
        dedicated: bool,
    ) -> Self {
        Self {
            runner,
            native,
            executor,
            store,
            piece_sender,
            begun: BTreeMap::new(),
            last_words: BTreeMap::new(),
            dedicated,
        }
    }

    /// Starts an execution. If it is of our own job, its provisional output goes to `transcripts`.
    pub fn execute(&mut self, run: Run, peer: &Peer, config: &Config, transcripts: &Transcripts) {
        let priority = self.priority_of(run.run, peer, config);
        let execution = Execution::Sandboxed(run.clone().into(), priority);
        self.remember(run.run, execution, peer);
        self.executor
            .set_cores(priority, self.cores_at(priority, peer, config));
        let tap = self.listen(&run, peer, config, transcripts);
        self.runner.execute(run, priority, tap);
    }

    /// The same for a command.
    pub fn execute_native(
        &mut self,
        execution: NativeRun,
        loan: Option<&Loan>,
        peer: &Peer,
        config: &Config,
        transcripts: &Transcripts,
    ) {
        let copy = Execution::Native(execution.clone().into(), loan.cloned());
        self.remember(execution.run.run, copy, peer);
        self.native.set_quota(config.storage.quota);
        let runner = self.native.runner();
        runner.set_cores(Lane::Own, config.jobs.cores().max(1).into());
        runner.set_cores(Lane::Members, peer.capacity().slots().into());
        let tap = self.listen(&execution.run, peer, config, transcripts);
        self.native.execute(execution, loan, tap);
    }

    pub fn native(&self) -> &NativeRuns {
        &self.native
    }

    fn remember(&mut self, run: RunId, execution: Execution, peer: &Peer) {
        let begun = Begun {
            execution,
            is_own: peer.lease_of(run).is_none(),
            waits_for: None,
            shortages: 0,
            is_terminated: false,
            span: Span::current(),
        };
        tracing::debug!(is_own = begun.is_own, "a task begins");
        self.begun.insert(run, begun);
    }

    fn repeat(&self, execution: Execution) {
        match execution {
            Execution::Sandboxed(run, priority) => self.runner.execute(*run, priority, None),
            Execution::Native(run, loan) => self.native.execute(*run, loan.as_ref(), None),
        }
    }

    /// What sees the streams of a run before its end.
    fn listen(
        &mut self,
        run: &Run,
        peer: &Peer,
        config: &Config,
        transcripts: &Transcripts,
    ) -> Option<Tap> {
        let mut tap = run
            .stream
            .then(|| self.tap_of(run.run, peer, config, transcripts))
            .flatten();
        // A task is given up only after a second failure, so first attempts spare the cost.
        if run.is_reduction || has_failed_here(peer.jobs(), &run.run) {
            tap = Some(self.last_words.entry(run.run).or_default().listen(tap));
        }
        tap
    }

    /// Where the provisional output of a run goes.
    fn tap_of(
        &self,
        run: RunId,
        peer: &Peer,
        config: &Config,
        transcripts: &Transcripts,
    ) -> Option<Tap> {
        let jobs = peer.jobs();
        if let Some((job, _)) = jobs.task_of(&run) {
            return Some(transcripts.of(jobs.get(&job)?)?.into_tap());
        }
        // A requester could read the output and stop the job before it owes anything. That would
        // evade the owner's limit on unpaid work.
        if config.provide.unpaid != Unpaid::Idle && !peer.is_for_member(run) && !is_lent(peer, run)
        {
            return None;
        }
        Some(
            self.piece_sender
                .tap(peer.client_of(run)?, peer.lease_of(run)?),
        )
    }

    fn span_of(&self, run: RunId) -> Span {
        let begun = self.begun.get(&run);
        begun.map_or_else(Span::none, |begun| begun.span.clone())
    }

    pub fn cancel(&mut self, run: RunId) {
        tracing::debug!(parent: &self.span_of(run), "a task is cancelled");
        self.begun.remove(&run);
        self.last_words.remove(&run);
        self.runner.cancel(run);
        self.native.runner().cancel(run.0);
    }

    /// Asks a command to end. One that waits runs once more, and ends at once.
    pub fn terminate(&mut self, run: RunId) {
        if let Some(begun) = self.begun.get_mut(&run) {
            begun.is_terminated = true;
            if begun.waits_for.take().is_some() {
                let execution = begun.execution.clone();
                self.repeat(execution);
            }
        }
        self.native.runner().terminate(run.0);
    }

    pub fn suspend(&self, run: RunId) {
        tracing::debug!(parent: &self.span_of(run), "a task is suspended");
        self.runner.suspend(run);
        self.native.runner().set_suspended(run.0, true);
    }

    pub fn resume(&self, run: RunId) {
        tracing::debug!(parent: &self.span_of(run), "a task continues");
        self.runner.resume(run);
        self.native.runner().set_suspended(run.0, false);
    }

    /// The processor time that each execution has used so far.
    pub fn processor_times(&self) -> Vec<(RunId, Duration)> {
        // A command that waits for a GPU or a network makes progress too, so its clock counts.
        let native = self.native.runner().times().into_iter();
        native
            .map(|(id, time)| (RunId(id), time))
            .chain(self.runner.processor_times())
            .collect()
    }

    /// Our own jobs compete with the owner's other programs. So do those of our fleet, while we
    /// have none.
    fn priority_of(&self, run: RunId, peer: &Peer, config: &Config) -> Priority {
        let jobs = peer.jobs();
        let is_ours = jobs.runs_here(&run) || (jobs.are_over() && peer.is_for_member(run));
        priority(is_ours, self.dedicated, config.rules.cpu_usage_limit)
    }

    /// The number of tasks of a priority that may run at once. The protocol queues more than that,
    /// and the sandbox has executors for the larger of the owner's two limits.
    fn cores_at(&self, priority: Priority, peer: &Peer, config: &Config) -> NonZeroUsize {
        let for_others = peer.capacity().slots();
        let for_us = config.jobs.cores();
        let has_others = (self.dedicated && peer.load().0 > 0) || peer.serves_members();
        let cores = match priority {
            Priority::Idle => for_others,
            Priority::Normal if peer.jobs().own_runs() == 0 => for_others,
            Priority::Normal if has_others => for_us.max(for_others),
            Priority::Normal => for_us,
        };
        NonZeroUsize::new(cores.into()).unwrap_or(NonZeroUsize::MIN)
    }

    /// Whether a full disk could explain how a run has ended. A command writes to the disk itself,
    /// and reports that like any other failure.
    pub fn may_lack_room(&self, (run, result): &Finished) -> bool {
        match result {
            Ok(executed) => {
                !executed.outcome.is_success() && self.begun.get(run).is_some_and(Begun::is_native)
            }
            Err(fault) => matches!(fault, Fault::Shortage(_)),
        }
    }

    /// Returns what the protocol needs to know about the end of an execution. `None` if it has to
    /// run again.
    pub fn end(&mut self, finished: Finished, peer: &Peer) -> Option<Result<Kept, NoOutcome>> {
        let is_suspect = peer.capacity().is_disk_full() && self.may_lack_room(&finished);
        let (run, result) = finished;
        let _task = self.span_of(run).entered();
        if let Ok(Executed { outcome, took, .. }) = &result {
            tracing::debug!(exit = ?outcome.exit, ?took, "a task has ended");
        }
        let may_wait = self.may_wait(run, peer.jobs());
        let result = match result {
            Ok(_) if is_suspect && may_wait => {
                let cause = "a command has failed during a shortage";
                Err(Fault::Shortage(Shortage::Device(cause.into())))
            }
            Ok(executed) => self
                .hold_outputs(run, &executed.outcome)
                .map(|hold| (executed, hold))
                .map_err(Fault::Shortage),
            Err(fault) => Err(fault),
        };
        if let Err(Fault::Shortage(shortage)) = &result
            && let Some(begun) = self.begun.get_mut(&run).filter(|_| may_wait)
            && begun.wait(shortage.clone(), self.store.room())
        {
            return None;
        }
        self.begun.remove(&run);
        let last_words = self.last_words.remove(&run);
        Some(result.map_err(|fault| match fault {
            Fault::Failed(failure) => {
                let unexplained = no_outcome(&failure);
                last_words.map_or(unexplained, |words| {
                    NoOutcome::Explained(words.explained(&explain(&failure)))
                })
            }
            Fault::Shortage(_) => NoOutcome::HostFailed,
            // An explanation would end the task, which another device may be able to run.
            Fault::Unfit => NoOutcome::ProgramRefused,
        }))
    }

    /// Whether anybody would use the outcome of a later attempt.
    fn may_wait(&self, run: RunId, jobs: &Jobs) -> bool {
        let job = jobs.task_of(&run).and_then(|(job, _)| jobs.get(&job));
        let is_wanted = |begun: &Begun| !begun.is_terminated;
        job.is_none_or(|job| job.is_running()) && self.begun.get(&run).is_some_and(is_wanted)
    }

    /// Fails if an output has been evicted or collected since it was written.
    fn hold_outputs(&self, run: RunId, outcome: &Outcome) -> Result<Option<Hold>, Shortage> {
        let is_long = |output: &Output| output.len > limits::INLINE_BYTES_MAX as u64;
        let mut blobs =
            Vec::from_iter([outcome.stdout, outcome.stderr].into_iter().filter(is_long));
        let lost = || {
            let bytes = outcome.stdout.len + outcome.stderr.len + outcome.files_bytes;
            if bytes > self.store.room() {
                Shortage::Room(bytes)
            } else {
                Shortage::Device("an output was removed right after its task".into())
            }
        };
        if self.begun.get(&run).is_some_and(Begun::is_reduction) {
            blobs = vec![outcome.stdout];
        } else if !outcome.files.is_empty() {
            let folder = trees::read_folder(&self.store, outcome.files)
                .map_err(|error| Shortage::of(&error.into()).unwrap_or_else(lost))?;
            blobs.extend(folder.contents().chain([outcome.files]));
        }
        if blobs.is_empty() {
            return Ok(None);
        }
        let hold = Hold::new(&self.store);
        blobs.iter().for_each(|blob| hold.add(blob.id));
        if !blobs.iter().all(|blob| self.store.contains(blob.id)) {
            drop(hold);
            return Err(lost());
        }
        Ok(Some(hold))
    }

    /// Repeats the runs whose shortage may be over, if the store has this `room`.
    pub fn try_again(&mut self, room: u64) {
        let due = self.begun.values_mut().filter_map(|begun| {
            begun
                .waits_for
                .take_if(|shortage| shortage.bytes() <= room)?;
            Some(begun.execution.clone())
        });
        for execution in Vec::from_iter(due) {
            self.repeat(execution);
        }
    }

    /// What a run of this job waits for, if one does.
    pub fn shortage_of(&self, job: &JobId, jobs: &Jobs) -> Option<Shortage> {
        self.shortage_where(|run, begun| match jobs.task_of(run) {
            Some((of, _)) => of == *job,
            None => begun.is_reduction() && jobs.is_reducing(job),
        })
    }

    /// What has failed the run of another peer twice.
    pub fn shortage_for_others(&self) -> Option<Shortage> {
        self.shortage_where(|_, begun| !begun.is_own && begun.shortages > 1)
    }

    fn shortage_where(&self, is_meant: impl Fn(&RunId, &Begun) -> bool) -> Option<Shortage> {
        self.begun.iter().find_map(|(run, begun)| {
            let shortage = begun.waits_for.as_ref()?;
            is_meant(run, begun).then(|| shortage.clone())
        })
    }
}

impl Begun {
    fn is_native(&self) -> bool {
        matches!(self.execution, Execution::Native(..))
    }

    fn is_reduction(&self) -> bool {
        matches!(&self.execution, Execution::Sandboxed(run, _) if run.is_reduction)
    }

    /// Returns whether the run waits for the end of a shortage.
    fn wait(&mut self, shortage: Shortage, room: u64) -> bool {
        self.shortages += 1;
        let shortage = match shortage {
            _ if self.shortages == 1 => shortage,
            // Its output may never fit here, and its requester can run it elsewhere.
            Shortage::Room(_) if !self.is_own && !self.is_native() => return false,
            _ => shortage.beyond(room),
        };
        tracing::debug!(%shortage, "a run waits");
        self.waits_for = Some(shortage);
        true
    }
}

/// Whether this run repeats one that had no outcome on this device.
fn has_failed_here(jobs: &Jobs, run: &RunId) -> bool {
    let task = jobs.task_of(run);
    let ballot = task.and_then(|(job, task)| jobs.get(&job)?.task_states().get(&task));
    ballot.is_some_and(|ballot| ballot.own_failures() > 0)
}

/// Tells the owner of a job why one of its tasks has no outcome.
fn explain(failure: &Failure) -> String {
    match failure {
        Failure::WallClock => "it took longer than its time limit: raise `--timeout`".into(),
        other => other.to_string(),
    }
}

/// Logs a failure, and returns what the protocol needs to know about it.
fn no_outcome(failure: &Failure) -> NoOutcome {
    match failure {
        Failure::Load(LoadError::Program(error)) => {
            tracing::warn!(%error, "the sandbox refused a program");
            return NoOutcome::ProgramRefused;
        }
        error => tracing::debug!(%error, "a task ended without an outcome"),
    }
    NoOutcome::HostFailed
}
