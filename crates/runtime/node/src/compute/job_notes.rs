//! The daemon's notes on its jobs, beside the protocol's state: refuted claims, and stories.

use super::{
    names::{device_name, set_aside},
    story::Stories,
};
use pocketmesh_io::now;
use pocketmesh_protocol::{
    End, Inputs, Peer, ReduceError,
    compute::{Event, LeaseEnded, Retry},
};
use pocketmesh_types::{
    JobId, Output, PeerId, Price, TaskIndex,
    text::{count, span},
};
use pocketmesh_wire::message::{DeclineReason, EndReason};
use std::{collections::BTreeMap, path::PathBuf};

/// The most refuted claims kept for a job.
const REFUTED_MAX: usize = 1024;

/// The notes on all jobs.
#[derive(Debug, Default)]
pub struct NotesTable {
    jobs: BTreeMap<JobId, JobNotes>,
    pub stories: Stories,
}

/// The notes on one job.
#[derive(Debug, Default)]
pub struct JobNotes {
    /// The job's inputs, as they were submitted.
    pub inputs: Inputs,
    /// The blob that says where the owner has its program and files.
    pub origins: Output,
    /// Refuted claims, oldest first, up to a limit.
    pub refuted: Vec<Refuted>,
}

/// A claim that our own execution refuted.
#[derive(Debug)]
pub struct Refuted {
    pub worker: PeerId,
    pub task: TaskIndex,
    /// The path of its proof, if one is written.
    pub proof: Option<PathBuf>,
}

impl JobNotes {
    /// Notes a refuted claim. Only the first one of each worker gets a proof, because further
    /// proofs would add nothing. Returns the proof's path if there is one.
    pub fn refute(&mut self, worker: PeerId, task: TaskIndex, place: PathBuf) -> Option<&PathBuf> {
        let is_first = !self.refuted.iter().any(|refuted| refuted.worker == worker);
        if self.refuted.len() >= REFUTED_MAX {
            return None;
        }
        self.refuted.push(Refuted {
            worker,
            task,
            proof: is_first.then_some(place),
        });
        self.refuted.last()?.proof.as_ref()
    }
}

impl NotesTable {
    /// The notes on a job.
    pub fn of(&self, job: &JobId) -> Option<&JobNotes> {
        self.jobs.get(job)
    }

    /// Forgets a job.
    pub fn forget(&mut self, job: &JobId) {
        self.jobs.remove(job);
        self.stories.forget(job);
    }

    /// The notes on a job, which are created if there are none.
    pub fn of_mut(&mut self, job: JobId) -> &mut JobNotes {
        self.jobs.entry(job).or_default()
    }

    /// Notes an event, unless the last one has the same text.
    pub fn note_once(&mut self, job: JobId, text: String) {
        let last = self
            .stories
            .of(&job)
            .and_then(|story| story.events().back());
        if last.is_none_or(|(_, last)| *last != text) {
            self.note(job, text);
        }
    }

    /// Notes an event, and logs it.
    pub fn note(&mut self, job: JobId, text: String) {
        tracing::info!(job = %job.short(), "{text}");
        self.stories.on_event(job, now(), text);
    }
}

/// Describes an event of the protocol for the owner of the job, if it concerns a job of ours.
pub fn describe(event: &Event, peer: &Peer) -> Option<(JobId, String)> {
    let (job, text) = match event {
        Event::Offered {
            job, seats, peers, ..
        } => (
            job,
            format!(
                "offered to {} to find up to {}",
                count(*peers as u64, "neighbour"),
                count((*seats).into(), "worker")
            ),
        ),
        Event::AuctionClosed { job, bids, leases } => (
            job,
            format!(
                "auction closed: {}, {}",
                count(*bids as u64, "bid"),
                count(*leases as u64, "lease")
            ),
        ),
        Event::Leased {
            job,
            worker,
            price: Price(0),
        } => (job, format!("{} works for free", worker.short())),
        Event::Leased { job, worker, .. } => (job, format!("{} is hired", worker.short())),
        Event::HiredDear { job, worker, price } => (
            job,
            format!(
                "nobody else takes the job, so {} gets {} nano-credits per gigafuel, more than \
                 other prices justify",
                worker.short(),
                price.0
            ),
        ),
        Event::Reopened { job, worker, tasks } => (
            job,
            format!(
                "tasks run again for {} of {}, which only refuted workers had computed",
                count((*tasks).into(), "final result"),
                worker.short()
            ),
        ),
        Event::LeaseEnded {
            job,
            worker,
            reason,
        } => (job, format!("{} {}", worker.short(), of_end(*reason))),
        Event::Disputed { .. }
        | Event::Refuted { .. }
        | Event::CheckpointLost { .. }
        | Event::Retried { .. }
        | Event::NotDeterministic { .. } => return describe_task(event, peer),
        Event::SetAside { job, device } => (job, set_aside(peer, device)),
        Event::WorkersVanished { job } => (
            job,
            "no worker answers, so this device may be offline; they keep their tasks".into(),
        ),
        Event::BudgetSpent { job } => (
            job,
            "the rest of the budget may not cover another task".into(),
        ),
        Event::LevelSubmitted { .. } | Event::Reduced { .. } => return describe_reduction(event),
        Event::JobClosed { job, end } => (job, describe_end(*end)),
        _ => return None,
    };
    Some((*job, text))
}

fn describe_end(end: End) -> String {
    match end {
        End::Expired => {
            "the deadline has passed: the job ends with the results that are final".into()
        }
        End::Complete => "all tasks have ended".into(),
        End::Partial => "the job ends, and some tasks have no result".into(),
        End::FailedTooOften => "too many tasks have failed: the job ends".into(),
        End::Stopped => "the job is stopped".into(),
    }
}

/// The same for events about one task. It has the number that its program sees.
fn describe_task(event: &Event, peer: &Peer) -> Option<(JobId, String)> {
    let (job, task, text) = match event {
        Event::Disputed { job, task } => {
            let text = "claims differ, so it is executed here".to_owned();
            (job, task, text)
        }
        Event::Refuted { job, task, worker } => {
            let worker = worker.short();
            let text = format!("the claim of {worker} is refuted and void");
            (job, task, text)
        }
        Event::NotDeterministic { job, task } => {
            let text = "two executions here had different outcomes, so neither counts".to_owned();
            (job, task, text)
        }
        Event::CheckpointLost {
            job,
            task,
            progress,
        } => {
            let text = format!(
                "no worker could continue from its checkpoint, so it begins anew and loses {}",
                span(*progress)
            );
            (job, task, text)
        }
        Event::Retried {
            job,
            task,
            device,
            why,
        } => {
            let why = match why {
                Retry::NotStarted => "its command could not start",
                Retry::TooLarge => "it has needed more than its device lends",
                Retry::DeviceInDoubt => {
                    "it has failed on a device that fails one task after another"
                }
                Retry::Asked => "it has failed, and has a retry left",
            };
            (
                job,
                task,
                format!("{why}, so it runs again on {}", device_name(peer, device)),
            )
        }
        _ => return None,
    };
    let number = peer.jobs().get(job)?.spec().index_of(*task);
    Some((*job, format!("task {number}: {text}")))
}

/// The same for the events of reductions.
fn describe_reduction(event: &Event) -> Option<(JobId, String)> {
    match event {
        Event::LevelSubmitted {
            job,
            level,
            number,
            tasks,
        } => {
            let level = level.short();
            let text = format!("level {number} of the reduce tree, {tasks} runs, is job {level}");
            Some((*job, text))
        }
        Event::Reduced { job, failure } => {
            let text = match failure {
                None => "the reduce program is done".to_owned(),
                Some(error @ ReduceError::TasksFailed(_)) => {
                    format!("the outputs are not merged: {error}")
                }
                Some(error) => format!("the reduce program failed: {error}"),
            };
            Some((*job, text))
        }
        _ => None,
    }
}

/// How a worker's lease ended, after the worker's name.
pub fn of_end(reason: LeaseEnded) -> &'static str {
    match reason {
        LeaseEnded::Ended(EndReason::JobDone) => "worked until the job was done",
        LeaseEnded::Ended(EndReason::JobStopped) => "was told that the job is stopped",
        LeaseEnded::Ended(EndReason::Silent) => "did not answer in time: its tasks go to others",
        LeaseEnded::Ended(EndReason::Refuted) => "is excluded: all its open claims are void",
        LeaseEnded::Ended(EndReason::Unknown) => "no longer has a lease",
        LeaseEnded::Disconnected => "disconnected: its tasks go to others",
        LeaseEnded::Declined(reason) => match reason {
            DeclineReason::Busy => "gave up its lease for other work",
            DeclineReason::DevicePaused => "stopped: its device may not work now",
            DeclineReason::NotAsOffered => "declined its lease: it differs from the offer",
            DeclineReason::ProgramUnavailable => {
                "could not fetch the program or its files from this device"
            }
            DeclineReason::NoRoom => "has no room for the program or its files in its quota",
            DeclineReason::ProgramRefused => "cannot run the program",
            DeclineReason::NoCredit => "has no trust left for this device, or was not paid in time",
            DeclineReason::Denied => "stopped: its owner does not admit this device or the program",
            DeclineReason::Unjust => "stopped, because this device has refuted one of its results",
            DeclineReason::DearerThanOffered => {
                "gave up its lease: the tasks need far more fuel than the offer said, or it runs \
                 them far more slowly than others"
            }
            DeclineReason::Unknown => {
                "no longer has its lease: it was restarted, or its owner took it back"
            }
        },
    }
}
