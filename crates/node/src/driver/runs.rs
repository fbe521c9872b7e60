//! Starts executions, and passes their ends to the protocol. A task of our own whose output finds
//! no room has not failed: it runs again when there is room. specs/jobs.md §10.

use super::{Driver, LoopError};
use crate::{
    blobs::trees,
    compute::{pins, runner::Finished},
};
use pocketmesh_ledger::service::Unpaid;
use pocketmesh_protocol::{Executed, Item, NoOutcome, Run, RunId, compute::Input};
use pocketmesh_sandbox::{Failure, LoadError, Priority, Tap};
use pocketmesh_types::{JobId, Outcome, Output, limits};
use std::{io, num::NonZeroUsize};
use tokio::sync::mpsc;

/// Waits until an execution has ended, and returns all that have.
pub async fn next_finished(from: &mut mpsc::Receiver<Finished>) -> Option<Vec<Finished>> {
    let mut runs = Vec::new();
    let count = from
        .recv_many(&mut runs, limits::TASKS_PER_MESSAGE_MAX)
        .await;
    (count > 0).then_some(runs)
}

/// The run of a task of our own, until the protocol knows its end.
#[derive(Debug)]
pub struct OwnRun {
    run: Run,
    /// It waits until the store has more room than this, in bytes. `None` while it runs.
    needs_more_than: Option<u64>,
    has_waited: bool,
}

impl Driver {
    pub(super) fn execute(&mut self, run: Run) {
        if let Some((job, task)) = self.peer.jobs().task_of(&run.run) {
            if let Some(job) = self.peer.jobs().get(&job) {
                self.observer.seats.on_assigned(job, task, self.peer.me());
            }
            let own = OwnRun {
                run: run.clone(),
                needs_more_than: None,
                has_waited: false,
            };
            self.own_runs.insert(run.run, own);
        }
        let priority = self.priority_of(run.run);
        self.executor.set_cores(priority, self.cores_at(priority));
        let tap = run.stream.then(|| self.tap_of(run.run)).flatten();
        self.runner.execute(run, priority, tap);
    }

    /// Where the provisional output of a run goes.
    fn tap_of(&self, run: RunId) -> Option<Tap> {
        let jobs = self.peer.jobs();
        if let Some((job, _)) = jobs.task_of(&run) {
            return Some(self.transcripts.of(jobs.get(&job)?)?.into_tap());
        }
        // A requester could read the output and stop the job before it owes anything. That would
        // evade the owner's limit on unpaid work.
        if self.home.config().provide.unpaid != Unpaid::Idle && !self.peer.is_for_member(run) {
            return None;
        }
        Some(
            self.piece_sender
                .tap(self.peer.client_of(run)?, self.peer.lease_of(run)?),
        )
    }

    pub(super) fn cancel(&mut self, run: RunId) {
        self.own_runs.remove(&run);
        self.runner.cancel(run);
    }

    /// Our own jobs compete with the owner's other programs. So do those of our fleet, while we
    /// have none. The work of other peers waits for all of them, unless this device is dedicated to
    /// it.
    fn priority_of(&self, run: RunId) -> Priority {
        let jobs = self.peer.jobs();
        let is_ours = jobs.runs_here(&run) || (jobs.are_over() && self.peer.is_for_member(run));
        // The sandbox limits the share of a core only at idle priority.
        let is_limited = self.home.config().rules.cpu_usage_limit < 100;
        if is_ours || (self.dedicated && !is_limited) {
            Priority::Normal
        } else {
            Priority::Idle
        }
    }

    /// The number of tasks of a priority that may run at once. The protocol queues more than that,
    /// and the sandbox has executors for the larger of the owner's two limits.
    fn cores_at(&self, priority: Priority) -> NonZeroUsize {
        let for_others = self.peer.capacity().slots();
        let for_us = self.home.config().jobs.cores();
        let has_others = (self.dedicated && self.peer.load().0 > 0) || self.peer.serves_members();
        let cores = match priority {
            Priority::Idle => for_others,
            Priority::Normal if self.peer.jobs().own_runs() == 0 => for_others,
            Priority::Normal if has_others => for_us.max(for_others),
            Priority::Normal => for_us,
        };
        NonZeroUsize::new(cores.into()).unwrap_or(NonZeroUsize::MIN)
    }

    pub(super) async fn on_finished(&mut self, finished: Vec<Finished>) -> Result<(), LoopError> {
        let mut runs = Vec::with_capacity(finished.len());
        for (run, result) in finished {
            if let (Some(requester), Ok(executed)) = (self.peer.client_of(run), &result) {
                self.exchange.restrict(&executed.outcome, requester);
            }
            // On a full disk, a failed execution is not the task's fault: see `is_out_of_space`.
            let is_lost = result.is_err() && self.peer.jobs().runs_here(&run);
            if is_lost && self.is_out_of_space().await? {
                continue;
            }
            if let Some((job, task)) = self.peer.jobs().task_of(&run) {
                if !self.keep_result(&job, &result) {
                    self.wait_for_room(run);
                    continue;
                }
                let view = self.peer.jobs().get(&job);
                let is_check = view.is_some_and(|view| view.spec().checked_by(task).is_some());
                let seats = &mut self.observer.seats;
                match &result {
                    Ok(executed) => {
                        seats.on_claimed((task, job), self.peer.me(), &executed.outcome)
                    }
                    // The task itself runs next.
                    Err(_) if is_check => {}
                    Err(failure) => self.job_notes.of_mut(job).fail(task, explain(failure)),
                }
            }
            self.own_runs.remove(&run);
            runs.push((run, result.map_err(|failure| no_outcome(&failure))));
        }
        self.tell(Input::ExecutionsFinished(runs)).await
    }

    /// Pins what a task of our own has written. Returns whether the store had room for all of it.
    fn keep_result(&self, job: &JobId, result: &Result<Executed, Failure>) -> bool {
        let view = self.peer.jobs().get(job);
        match result {
            _ if !view.is_some_and(|view| view.is_running()) => true,
            Ok(executed) => self.keep_outputs(job, &executed.outcome),
            Err(Failure::NotStored(error)) => error.kind() != io::ErrorKind::QuotaExceeded,
            Err(_) => true,
        }
    }

    fn keep_outputs(&self, job: &JobId, outcome: &Outcome) -> bool {
        let streams = [outcome.stdout, outcome.stderr].into_iter();
        let mut blobs = streams.filter(|output| output.len > limits::INLINE_BYTES_MAX as u64);
        if blobs.clone().next().is_none() && outcome.files.is_empty() {
            return true;
        }
        // Until this pin, the output of another task could take their space.
        pins::pin_outcome(&self.store, outcome, job);
        blobs.all(|blob| self.store.contains(blob.id))
            && trees::is_whole(&self.store, outcome.files)
    }

    /// Gives up the input or an output of a task that ran for another peer.
    pub(super) fn discard(&self, item: Item, len: u64) {
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || {
            let discarded = match item {
                Item::Blob(id) => store.discard(id),
                Item::Tree(id) => {
                    let tree = trees::read(&store, Output { id, len }).unwrap_or_default();
                    let mut files = tree.files().iter();
                    files.try_for_each(|file| store.discard(file.content.id))
                }
            };
            if let Err(error) = discarded {
                tracing::warn!(%error, "failed to remove the data of a finished task");
            }
        });
    }

    fn wait_for_room(&mut self, run: RunId) {
        if let Some(own) = self.own_runs.get_mut(&run) {
            // The first time, the room may have been taken only for a moment.
            own.needs_more_than = Some(if own.has_waited { self.store.room() } else { 0 });
            own.has_waited = true;
        }
    }

    /// Continues the runs and the fetches for which the store may have room by now.
    pub(super) fn use_room(&mut self) {
        self.exchange.use_room();
        let room = self.store.room();
        for own in self.own_runs.values_mut() {
            if own.needs_more_than.take_if(|bytes| room > *bytes).is_some() {
                self.runner.execute(own.run.clone(), Priority::Normal, None);
            }
        }
    }

    /// Whether an output of this job waits for room in the store.
    pub fn lacks_room(&self, job: &JobId) -> bool {
        let jobs = self.peer.jobs();
        let is_its = |run| jobs.task_of(run).is_some_and(|(of, _)| of == *job);
        let is_fetching = jobs.get(job).is_some_and(|view| view.awaits_data());
        let mut runs = self.own_runs.iter();
        runs.any(|(run, own)| own.has_waited && is_its(run))
            || (is_fetching && self.exchange.lacking_bytes().is_some())
    }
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
        Failure::NotStored(error) => tracing::warn!(%error, "failed to store an output"),
        error => tracing::debug!(%error, "a task ended without an outcome"),
    }
    NoOutcome::HostFailed
}
