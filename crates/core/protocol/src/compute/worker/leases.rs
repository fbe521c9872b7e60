//! All leases that this worker holds, and what they add up to for each requester.

use super::{
    lease::{WorkerLease, terms::LeaseTerms},
    slots::Slots,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use pocketmesh_ledger::priority::Owner;
use pocketmesh_types::{Instant, JobId, LeaseId, PeerId, TaskIndex};
use pocketmesh_wire::message::LeaseReport;

/// A lease without any request for this long is given up. The worker can bid for the job again.
/// Guess.
const IDLE_LEASE_MAX: Duration = Duration::from_secs(120);

/// The leases that this worker holds, by id.
#[derive(Debug, Default)]
pub struct Leases(BTreeMap<LeaseId, WorkerLease>);

impl Leases {
    /// The number of leases.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Adds a lease that this worker has accepted.
    pub fn insert(&mut self, id: LeaseId, lease: WorkerLease) {
        self.0.insert(id, lease);
    }

    /// Forgets a lease.
    pub fn remove(&mut self, id: &LeaseId) {
        self.0.remove(id);
    }

    /// One lease.
    pub fn get(&self, id: &LeaseId) -> Option<&WorkerLease> {
        self.0.get(id)
    }

    /// One lease, to change it.
    pub fn get_mut(&mut self, id: &LeaseId) -> Option<&mut WorkerLease> {
        self.0.get_mut(id)
    }

    /// One lease, if `requester` has granted it. Nobody else may say anything about it.
    pub fn granted_by(&mut self, requester: PeerId, id: &LeaseId) -> Option<&mut WorkerLease> {
        self.0
            .get_mut(id)
            .filter(|lease| lease.terms().requester() == requester)
    }

    /// A lease of this job that `requester` has granted: if possible, one under which we have
    /// claimed this task. There may be another one that we are leaving.
    pub fn of_claim(
        &self,
        requester: PeerId,
        job: &JobId,
        task: TaskIndex,
    ) -> Option<&WorkerLease> {
        let is_of_job = |lease: &&WorkerLease| {
            lease.terms().requester() == requester && lease.terms().job_id() == *job
        };
        let leases = self.0.values().filter(is_of_job);
        leases.max_by_key(|lease| lease.results().claimed(task).is_some())
    }

    /// All leases with their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&LeaseId, &WorkerLease)> {
        self.0.iter()
    }

    /// The same, to change them.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&LeaseId, &mut WorkerLease)> {
        self.0.iter_mut()
    }

    /// All leases.
    pub fn values(&self) -> impl Iterator<Item = &WorkerLease> {
        self.0.values()
    }

    /// All leases, to change them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut WorkerLease> {
        self.0.values_mut()
    }

    /// The ids of all leases for which `which` holds.
    pub fn ids_where(&self, which: impl Fn(&WorkerLease) -> bool) -> Vec<LeaseId> {
        self.0
            .iter()
            .filter(|(_, lease)| which(lease))
            .map(|(&id, _)| id)
            .collect()
    }

    /// Leases without tasks whose requesters have asked for nothing in a long time. They are given
    /// up, so that nobody can occupy a worker by granting leases alone.
    pub fn idle(&self, now: Instant) -> Vec<LeaseId> {
        self.ids_where(|lease| {
            lease.is_empty() && lease.waited(now, lease.last_request()) > IDLE_LEASE_MAX
        })
    }

    /// Whether we take tasks of this job. A lease that we are leaving does not count: its last
    /// results may wait for another worker, who may be leaving too.
    pub fn serves(&self, job: &JobId) -> bool {
        let mut leases = self.0.values();
        leases.any(|lease| lease.terms().job_id() == *job && lease.leaving().is_none())
    }

    /// The requesters whose leases we hold because they are members.
    pub fn members(&self) -> impl Iterator<Item = PeerId> {
        let leases = self.0.values().map(WorkerLease::terms);
        leases
            .filter(|terms| terms.is_for_member())
            .map(LeaseTerms::requester)
    }

    /// The requester of each lease, and the number of tasks that we have executed under it.
    pub fn done(&self) -> impl Iterator<Item = (PeerId, u64)> {
        self.0
            .values()
            .map(|lease| (lease.terms().requester(), lease.done()))
    }

    /// The number of leases with tasks, by owner. Kept leases yield to others, so they do not count.
    pub fn busy(&self) -> BTreeMap<Owner, usize> {
        count_by_owner(self.0.values().filter(|it| !it.is_empty() && !it.is_kept()))
    }

    /// The same with those that have no tasks.
    pub fn by_owner(&self) -> BTreeMap<Owner, usize> {
        count_by_owner(self.0.values().filter(|lease| !lease.is_kept()))
    }

    /// What a heartbeat says to each requester.
    pub fn reports(&self, slots: &Slots) -> BTreeMap<PeerId, Vec<LeaseReport>> {
        let mut by_requester: BTreeMap<PeerId, Vec<LeaseReport>> = BTreeMap::new();
        for (&id, lease) in &self.0 {
            by_requester
                .entry(lease.terms().requester())
                .or_default()
                .push(lease.report(id, slots.running(&id)));
        }
        by_requester
    }
}

fn count_by_owner<'a>(leases: impl Iterator<Item = &'a WorkerLease>) -> BTreeMap<Owner, usize> {
    let mut counts = BTreeMap::new();
    for lease in leases {
        *counts.entry(lease.terms().owner()).or_default() += 1;
    }
    counts
}
