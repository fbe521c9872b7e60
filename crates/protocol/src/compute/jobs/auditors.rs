//! Who audits which result. specs/verification.md §4.
//!
//! The requester draws the auditor of a result among the workers that may audit it, and waits for
//! it. If the first worker with room took the audit, fast saboteurs would audit one another.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{LeaseId, TaskIndex};

/// The audits that want a worker, and the workers that were drawn for them.
///
/// An audit is [open](Self::open) until a lease is [assigned](Self::assign) to it. It keeps that
/// lease until the worker begins the audit, or leaves.
#[derive(Debug, Default)]
pub struct Auditors {
    /// Audits without a worker.
    open: BTreeSet<TaskIndex>,
    /// The other audits, by the lease that was drawn.
    of: BTreeMap<LeaseId, BTreeSet<TaskIndex>>,
    drawn: BTreeMap<TaskIndex, LeaseId>,
}

impl Auditors {
    /// An audit wants a worker. If one was drawn for it, it keeps that one.
    pub fn want(&mut self, task: TaskIndex) {
        if !self.drawn.contains_key(&task) {
            self.open.insert(task);
        }
    }

    /// An audit no longer wants a worker.
    pub fn remove(&mut self, task: TaskIndex) {
        self.open.remove(&task);
        if let Some(lease) = self.drawn.remove(&task)
            && let Some(tasks) = self.of.get_mut(&lease)
        {
            tasks.remove(&task);
        }
    }

    /// Draws a lease for an audit.
    pub fn assign(&mut self, task: TaskIndex, lease: LeaseId) {
        self.remove(task);
        self.drawn.insert(task, lease);
        self.of.entry(lease).or_default().insert(task);
    }

    /// A lease takes no more tasks, so that others are drawn for its audits.
    pub fn release(&mut self, lease: &LeaseId) {
        for task in self.of.remove(lease).unwrap_or_default() {
            self.drawn.remove(&task);
            self.open.insert(task);
        }
    }

    /// The audits without a worker.
    pub fn open(&self) -> Vec<TaskIndex> {
        self.open.iter().copied().collect()
    }

    /// The next audit of a lease.
    pub fn next_of(&self, lease: &LeaseId) -> Option<TaskIndex> {
        self.of.get(lease)?.first().copied()
    }

    /// The lease that was drawn for an audit.
    pub fn of(&self, task: TaskIndex) -> Option<LeaseId> {
        self.drawn.get(&task).copied()
    }

    /// The number of audits that want a worker.
    pub fn len(&self) -> usize {
        self.open.len() + self.drawn.len()
    }

    /// Whether no audit wants a worker.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Forgets every audit.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    #[test]
    fn an_audit_keeps_its_auditor_until_that_one_leaves() {
        let mut auditors = Auditors::default();
        let [one, other] = [1, 2].map(|name| LeaseId(Hash([name; 32])));
        [5, 6, 7].into_iter().for_each(|task| auditors.want(task));
        auditors.assign(5, one);
        auditors.assign(6, other);
        auditors.want(5);
        assert_eq!(
            (auditors.open(), auditors.next_of(&one), auditors.len()),
            (alloc::vec![7], Some(5), 3)
        );
        auditors.release(&one);
        assert_eq!(
            (auditors.open(), auditors.next_of(&one)),
            (alloc::vec![5, 7], None)
        );
        auditors.remove(6);
        assert_eq!((auditors.next_of(&other), auditors.len()), (None, 2));
    }
}
