//! Which tasks of a native job run again after a failure, and where. specs/protocol/native.md §6.
//!
//! An exit code does not say whether the task or its device is at fault. Only a run of the same
//! task on another device does.

use crate::{
    compute::{Event, FinalTask, Placement, Retry},
    context::Context,
};
use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{Exit, Instant, JobId, PeerId, TaskIndex, native::TOO_LARGE};

/// After so many failures in a row, a device that has finished no task of the job is in doubt.
const FAILURES_AT_FIRST: u32 = 3;
/// The same for one that has. Neighbours in a sweep often fail together. *Guess*.
const FAILURES_LATER: u32 = 24;
/// How a shell says that it cannot start a command, or cannot find it.
const NOT_STARTED: [Exit; 2] = [Exit::Code(126), Exit::Code(127)];

/// The failures of a job's tasks, and what they say about its devices.
#[derive(Debug)]
pub struct Attempts {
    job: JobId,
    placement: Placement,
    devices: BTreeMap<PeerId, Standing>,
    /// The tasks that have failed, and have no final result.
    failed: BTreeMap<TaskIndex, Failed>,
    /// The last worker that has returned each task without an outcome.
    returned_by: BTreeMap<TaskIndex, PeerId>,
    last_turn: Instant,
}

#[derive(Debug, Default)]
struct Standing {
    has_succeeded: bool,
    failures_in_a_row: u32,
    /// How often a doubt has proved wrong. Each time, the next one needs twice as many failures.
    cleared: u32,
    is_set_aside: bool,
}

#[derive(Debug)]
struct Failed {
    on: BTreeSet<PeerId>,
    retries_left: u16,
    /// That of the last attempt. It becomes final if no further one can follow.
    result: FinalTask,
    why: Retry,
}

impl Standing {
    fn is_in_doubt(&self) -> bool {
        let limit = if self.has_succeeded {
            FAILURES_LATER
        } else {
            FAILURES_AT_FIRST
        };
        self.is_set_aside || self.failures_in_a_row.checked_shr(self.cleared) >= Some(limit)
    }

    fn clear(&mut self) {
        if self.is_in_doubt() && !self.is_set_aside {
            self.cleared += 1;
            self.failures_in_a_row = 0;
        }
    }
}

impl Attempts {
    pub fn new(job: JobId, placement: Placement) -> Self {
        Self {
            job,
            placement,
            devices: BTreeMap::new(),
            failed: BTreeMap::new(),
            returned_by: BTreeMap::new(),
            last_turn: Instant::default(),
        }
    }

    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// When the job began, or when one of its attempts last began or ended.
    pub fn last_turn(&self) -> Instant {
        self.last_turn
    }

    /// The job goes to the end of the line for cores.
    pub fn on_turn(&mut self, now: Instant) {
        self.last_turn = now;
    }

    /// The devices that fail what others finish.
    pub fn set_aside(&self) -> impl Iterator<Item = PeerId> {
        let devices = self.devices.iter();
        devices.filter_map(|(&peer, standing)| standing.is_set_aside.then_some(peer))
    }

    /// Whether a device may get any task.
    pub fn admits(&self, device: &PeerId) -> bool {
        !self.placement.excluded.contains(device)
            && self.devices.get(device).is_none_or(|it| !it.is_set_aside)
    }

    /// Whether it gets tasks that have not failed. One in doubt waits until that is settled,
    /// because a device that fails at once would otherwise take nearly all of them.
    pub fn takes_new(&self, device: &PeerId) -> bool {
        !self.is_in_doubt(device) || self.failed.values().all(|it| !it.on.contains(device))
    }

    /// Whether the last attempt on a device has succeeded.
    pub fn has_last_succeeded(&self, device: &PeerId) -> bool {
        let standing = self.devices.get(device);
        standing.is_some_and(|it| it.has_succeeded && it.failures_in_a_row == 0)
    }

    /// Whether a task goes to this device, which is one of the `usable` ones.
    pub fn suits(&self, task: TaskIndex, device: &PeerId, usable: &[PeerId]) -> bool {
        let Some(failed) = self.failed.get(&task) else {
            return self.takes_new(device);
        };
        let rank = |device: &PeerId| (failed.on.contains(device), self.is_in_doubt(device));
        let best = usable.iter().map(rank).min();
        best == Some(rank(device)) && (failed.why == Retry::Asked || !failed.on.contains(device))
    }

    /// The tasks that wait for another attempt, or are in one.
    pub fn repeated(&self) -> impl Iterator<Item = TaskIndex> {
        self.failed.keys().copied()
    }

    /// A worker has returned a task without an outcome.
    pub fn on_returned(&mut self, task: TaskIndex, worker: PeerId) {
        self.returned_by.insert(task, worker);
    }

    /// Whether this device was the last to do so.
    pub fn has_returned(&self, task: TaskIndex, device: &PeerId) -> bool {
        self.returned_by.get(&task) == Some(device)
    }

    pub fn on_success(&mut self, context: &mut Context, task: TaskIndex, device: PeerId) {
        self.returned_by.remove(&task);
        let standing = self.devices.entry(device).or_default();
        *standing = Standing {
            has_succeeded: true,
            cleared: standing.cleared,
            ..Standing::default()
        };
        for device in self.failed.remove(&task).into_iter().flat_map(|it| it.on) {
            let standing = self.devices.entry(device).or_default();
            if standing.is_in_doubt() && !standing.is_set_aside {
                standing.is_set_aside = true;
                let job = self.job;
                context.notify(Event::SetAside { job, device });
            }
        }
    }

    /// An attempt has failed. Returns its result if that is final.
    pub fn on_failure(&mut self, device: PeerId, result: FinalTask) -> Option<FinalTask> {
        let standing = self.devices.entry(device).or_default();
        standing.failures_in_a_row += 1;
        let is_sound = standing.has_succeeded && !standing.is_in_doubt();
        let (mut on, retries_left) = match self.failed.remove(&result.task) {
            Some(earlier) => (earlier.on, earlier.retries_left),
            None => (BTreeSet::new(), self.placement.retries),
        };
        if is_sound {
            self.clear(&on);
        }
        on.insert(device);
        let exit = result.outcome.map(|outcome| outcome.exit);
        let why = if exit.is_some_and(|exit| NOT_STARTED.contains(&exit)) {
            Retry::NotStarted
        } else if exit == Some(TOO_LARGE) {
            Retry::TooLarge
        } else if !is_sound && on.iter().any(|device| self.is_in_doubt(device)) {
            Retry::DeviceInDoubt
        } else {
            Retry::Asked
        };
        let failed = Failed {
            on,
            retries_left,
            result,
            why,
        };
        self.repeat(failed)
    }

    /// A task that has failed waits for a device. Returns its result if none of the `usable` ones
    /// could end it otherwise.
    pub fn unless_placeable(&mut self, task: TaskIndex, usable: &[PeerId]) -> Option<FinalTask> {
        let failed = self.failed.get(&task)?;
        if failed.why == Retry::Asked || usable.iter().any(|device| !failed.on.contains(device)) {
            return None;
        }
        let failed = self.failed.remove(&task)?;
        self.clear(&failed.on);
        self.repeat(Failed {
            why: Retry::Asked,
            ..failed
        })
    }

    /// No further attempt at a task follows. Returns the result of its last one, if that failed.
    pub fn give_up(&mut self, task: TaskIndex) -> Option<FinalTask> {
        self.failed.remove(&task).map(|failed| failed.result)
    }

    /// A task is given to a device. Says why, if it has failed before.
    pub fn on_placed(&mut self, context: &mut Context, task: TaskIndex, device: PeerId) {
        self.on_turn(context.now);
        if let Some(&Failed { why, .. }) = self.failed.get(&task) {
            context.notify(Event::Retried {
                job: self.job,
                task,
                device,
                why,
            });
        }
    }

    /// The job has ended.
    pub fn on_finished(&mut self) {
        self.failed.clear();
        self.returned_by.clear();
        self.devices.retain(|_, standing| standing.is_set_aside);
    }

    fn repeat(&mut self, mut failed: Failed) -> Option<FinalTask> {
        if failed.why == Retry::Asked {
            let Some(left) = failed.retries_left.checked_sub(1) else {
                return Some(failed.result);
            };
            failed.retries_left = left;
        }
        self.failed.insert(failed.result.task, failed);
        None
    }

    fn is_in_doubt(&self, device: &PeerId) -> bool {
        self.devices.get(device).is_some_and(Standing::is_in_doubt)
    }

    /// A task that has failed on these devices would have failed on any.
    fn clear(&mut self, devices: &BTreeSet<PeerId>) {
        for device in devices {
            self.devices.entry(*device).or_default().clear();
        }
    }
}
