//! Who audits which result. specs/protocol/verification.md §4.
//!
//! The requester draws the auditors of a result among the workers that may audit it, and waits for
//! them. If the first worker with room took the audit, fast saboteurs would audit one another.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{LeaseId, TaskIndex};

/// The assignments that an audit lacks.
#[derive(Debug)]
struct Wanted {
    /// Each worker begins the audits with the lowest rank first.
    rank: u32,
    seats: usize,
    drawn: Vec<LeaseId>,
}

/// The audits that want workers, and the workers that were drawn for them.
///
/// An audit is [open](Self::open) until a lease is [assigned](Self::assign) to each of its
/// assignments. It keeps a lease until the worker begins the audit, or leaves.
#[derive(Debug, Default)]
pub struct Auditors {
    wanted: BTreeMap<TaskIndex, Wanted>,
    open: BTreeSet<TaskIndex>,
    /// The audits that each lease was drawn for, by their rank.
    queues: BTreeMap<LeaseId, BTreeSet<(u32, TaskIndex)>>,
}

impl Auditors {
    /// An audit wants this many more assignments. It keeps the workers that were drawn for it.
    pub fn want(&mut self, task: TaskIndex, seats: usize, rank: u32) {
        let wanted = self.wanted.entry(task).or_insert_with(|| Wanted {
            rank,
            seats,
            drawn: Vec::new(),
        });
        wanted.seats = seats;
        self.update(task);
    }

    /// An audit no longer wants a worker.
    pub fn remove(&mut self, task: TaskIndex) {
        while let Some(&lease) = self.of(task).first() {
            self.unassign(task, &lease);
        }
        self.wanted.remove(&task);
        self.open.remove(&task);
    }

    /// Draws a lease for an audit.
    pub fn assign(&mut self, task: TaskIndex, lease: LeaseId) {
        if let Some(wanted) = self.wanted.get_mut(&task) {
            wanted.drawn.push(lease);
            let queue = self.queues.entry(lease).or_default();
            queue.insert((wanted.rank, task));
            self.update(task);
        }
    }

    /// An audit no longer waits for this lease.
    pub fn unassign(&mut self, task: TaskIndex, lease: &LeaseId) {
        if let Some(wanted) = self.wanted.get_mut(&task) {
            wanted.drawn.retain(|other| other != lease);
            if let Some(queue) = self.queues.get_mut(lease) {
                queue.remove(&(wanted.rank, task));
            }
            self.update(task);
        }
    }

    fn update(&mut self, task: TaskIndex) {
        let wanted = self.wanted.get(&task);
        if wanted.is_some_and(|wanted| wanted.drawn.len() < wanted.seats) {
            self.open.insert(task);
        } else {
            self.open.remove(&task);
        }
    }

    /// A lease takes no more tasks, so its audits are open again.
    pub fn release(&mut self, lease: &LeaseId) {
        for (_, task) in self.queues.remove(lease).unwrap_or_default() {
            self.unassign(task, lease);
        }
    }

    /// The audits that lack a worker.
    pub fn open(&self) -> Vec<TaskIndex> {
        self.open.iter().copied().collect()
    }

    /// Whether an audit is one of them.
    pub fn is_open(&self, task: TaskIndex) -> bool {
        self.open.contains(&task)
    }

    /// The audits that wait for a lease, the next one first.
    pub fn queue_of(&self, lease: &LeaseId) -> impl Iterator<Item = TaskIndex> {
        let queue = self.queues.get(lease).into_iter().flatten();
        queue.map(|&(_, task)| task)
    }

    /// The next audit of a lease.
    pub fn next_of(&self, lease: &LeaseId) -> Option<TaskIndex> {
        self.queue_of(lease).next()
    }

    /// The leases that were drawn for an audit, and have not begun it.
    pub fn of(&self, task: TaskIndex) -> &[LeaseId] {
        self.wanted.get(&task).map_or(&[], |wanted| &wanted.drawn)
    }

    /// The number of audits that want a worker.
    pub fn len(&self) -> usize {
        self.wanted.len()
    }

    /// Whether no audit wants a worker.
    pub fn is_empty(&self) -> bool {
        self.wanted.is_empty()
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

    const ONE: LeaseId = LeaseId(Hash([1; 32]));
    const OTHER: LeaseId = LeaseId(Hash([2; 32]));

    #[test]
    fn an_audit_keeps_its_auditor_until_that_one_leaves() {
        let mut auditors = Auditors::default();
        (5..8).for_each(|task| auditors.want(task, 1, 0));
        auditors.assign(5, ONE);
        auditors.assign(6, OTHER);
        auditors.want(5, 1, 0);
        assert_eq!(
            (auditors.open(), auditors.next_of(&ONE), auditors.len()),
            (alloc::vec![7], Some(5), 3)
        );
        auditors.release(&ONE);
        assert_eq!(
            (auditors.open(), auditors.next_of(&ONE)),
            (alloc::vec![5, 7], None)
        );
        auditors.remove(6);
        assert_eq!((auditors.next_of(&OTHER), auditors.len()), (None, 2));
    }

    #[test]
    fn a_checker_that_leaves_frees_only_its_own_seat() {
        let mut auditors = Auditors::default();
        auditors.want(5, 2, 0);
        auditors.assign(5, ONE);
        auditors.assign(5, OTHER);
        assert!(!auditors.is_open(5));
        auditors.release(&ONE);
        assert!(auditors.is_open(5));
        assert_eq!(auditors.of(5), [OTHER]);
    }
}
