//! The inputs of the tasks under way. specs/protocol/jobs.md §8.
//!
//! A requester never holds all inputs of a job. The driver reads an input from the job's table when
//! somebody needs it. Until the task is forgotten, the requester keeps the input's name, which
//! claims state, and its length, which receipts count. It keeps the input itself only if the task
//! runs here.

use crate::compute::Check;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{BlobId, LeaseId, TaskIndex, TaskInput};

/// What is known about the inputs of the tasks under way.
///
/// Someone [requests](Self::request) the input of a task; the caller has the driver read those that
/// are not being read yet. When it is read, [`take_request`](Self::take_request) returns who waits
/// for it.
#[derive(Debug)]
pub struct Parts {
    has_inputs: bool,
    /// The length of all inputs together.
    total_bytes: u64,
    requested: BTreeMap<TaskIndex, Request>,
    names: BTreeMap<TaskIndex, Name>,
    /// The inputs of tasks that run here.
    here: BTreeMap<TaskIndex, TaskInput>,
    /// Blobs that the driver may drop.
    released: Vec<BlobId>,
    /// The checks under way, by their numbers.
    checks: BTreeMap<TaskIndex, Check>,
    /// The numbers of all checks so far.
    checked: BTreeSet<TaskIndex>,
}

/// Who waits for an input.
#[derive(Debug, Default)]
pub struct Request {
    pub(crate) leases: BTreeSet<LeaseId>,
    /// Whether we need it for a run of our own.
    pub(crate) is_own: bool,
}

#[derive(Debug, Clone, Copy)]
struct Name {
    id: Option<BlobId>,
    len: u64,
    is_blob: bool,
}

impl Parts {
    /// The inputs of a job, with `total_bytes` in total. Without `has_inputs`, its tasks differ
    /// only in their index.
    pub fn new(has_inputs: bool, total_bytes: u64) -> Self {
        Self {
            has_inputs,
            total_bytes,
            requested: BTreeMap::new(),
            names: BTreeMap::new(),
            here: BTreeMap::new(),
            released: Vec::new(),
            checks: BTreeMap::new(),
            checked: BTreeSet::new(),
        }
    }

    /// The length of all inputs together, in bytes.
    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    /// The average length of an input, if the job has this many tasks.
    pub fn mean_bytes(&self, tasks: TaskIndex) -> u64 {
        self.total_bytes() / u64::from(tasks.max(1))
    }

    /// Defines the input of a check, unless its number had one before. Returns whether it did.
    ///
    /// With a second input, a late run or claim about an invalidated result could confirm the next
    /// one.
    pub fn add_check(&mut self, check: Check) -> bool {
        let is_new = self.checked.insert(check.number);
        if is_new {
            self.checks.insert(check.number, check);
        }
        is_new
    }

    /// What the check with this number is about, while it is under way.
    pub fn check(&self, number: TaskIndex) -> Option<Check> {
        self.checks.get(&number).copied()
    }

    /// Whether a task has an input. A check always has one.
    pub fn has_input(&self, task: TaskIndex) -> bool {
        self.has_inputs || self.checked.contains(&task)
    }

    /// A worker needs the inputs of these tasks. Returns the tasks whose inputs the driver must
    /// read.
    pub fn request(&mut self, tasks: &[TaskIndex], lease: LeaseId) -> Vec<TaskIndex> {
        self.add(tasks, |request| {
            request.leases.insert(lease);
        })
    }

    /// We need the inputs of these tasks for our own runs. Returns the tasks whose inputs the
    /// driver must read.
    pub fn request_here(&mut self, tasks: impl Iterator<Item = TaskIndex>) -> Vec<TaskIndex> {
        let is_new = |task: &TaskIndex| {
            !self.is_here(*task) && self.requested.get(task).is_none_or(|asked| !asked.is_own)
        };
        let tasks: Vec<TaskIndex> = tasks.filter(is_new).collect();
        self.add(&tasks, |request| request.is_own = true)
    }

    fn add(&mut self, tasks: &[TaskIndex], note: impl Fn(&mut Request)) -> Vec<TaskIndex> {
        let mut unread = Vec::new();
        for &task in tasks {
            if !self.requested.contains_key(&task) {
                unread.push(task);
            }
            note(self.requested.entry(task).or_default());
        }
        unread
    }

    /// Whether somebody waits for an input.
    pub fn is_reading(&self) -> bool {
        !self.requested.is_empty()
    }

    /// An input was read, or is gone. Returns who waits for it.
    pub fn take_request(&mut self, task: TaskIndex) -> Option<Request> {
        self.requested.remove(&task)
    }

    /// Keeps what is needed of an input that was read, as long as the task `is_under_way`.
    pub fn keep(&mut self, task: TaskIndex, input: TaskInput, is_own: bool, is_under_way: bool) {
        let name = Name {
            id: input.id(),
            len: input.len(),
            is_blob: matches!(input, TaskInput::Blob(..)),
        };
        if !is_under_way {
            self.released.extend(name.id.filter(|_| name.is_blob));
            return;
        }
        self.names.insert(task, name);
        if is_own {
            self.here.insert(task, input);
        }
    }

    /// Whether a task can run here: it has no input, or its input was read.
    pub fn is_here(&self, task: TaskIndex) -> bool {
        !self.has_input(task) || self.here.contains_key(&task)
    }

    /// The input of a task that runs here, or has just done so.
    pub fn input(&self, task: TaskIndex) -> TaskInput {
        self.here.get(&task).cloned().unwrap_or_default()
    }

    /// The input that a claim about this task has to name. `None` if no worker was given the task,
    /// so that none can claim it.
    pub fn name(&self, task: TaskIndex) -> Option<Option<BlobId>> {
        if !self.has_input(task) {
            return Some(None);
        }
        self.names.get(&task).map(|name| name.id)
    }

    /// The length of a task's input, in bytes, as its workers are paid for it.
    pub fn len(&self, task: TaskIndex) -> u64 {
        self.names.get(&task).map_or(0, |name| name.len)
    }

    /// Forgets the input of a task.
    pub fn forget(&mut self, task: TaskIndex) {
        self.here.remove(&task);
        self.checks.remove(&task);
        if let Some(name) = self.names.remove(&task) {
            self.released.extend(name.id.filter(|_| name.is_blob));
        }
    }

    /// Takes the blobs that the driver may drop.
    pub fn take_released(&mut self) -> Vec<BlobId> {
        core::mem::take(&mut self.released)
    }

    /// Forgets everything: the job has ended.
    pub fn clear(&mut self) {
        *self = Self::new(self.has_inputs, self.total_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    #[test]
    fn an_input_is_read_once_for_all_who_wait() {
        let mut parts = Parts::new(true, 0);
        let [one, other] = [1, 2].map(|name| LeaseId(Hash([name; 32])));
        assert_eq!(parts.request(&[7, 8], one), [7, 8]);
        assert_eq!(parts.request(&[8, 9], other), [9]);
        assert_eq!(parts.request_here([8, 10].into_iter()), [10]);
        let request = parts.take_request(8).expect("requested");
        assert_eq!((request.leases.len(), request.is_own), (2, true));
    }

    #[test]
    fn a_blob_is_released_with_its_task() {
        let mut parts = Parts::new(true, 0);
        let blob = BlobId(Hash([3; 32]));
        parts.keep(1, TaskInput::Blob(blob, 5), false, true);
        assert_eq!((parts.name(1), parts.len(1)), (Some(Some(blob)), 5));
        parts.forget(1);
        assert_eq!(parts.take_released(), [blob]);
        assert_eq!(parts.name(1), None, "nobody can claim it any more");
    }
}
