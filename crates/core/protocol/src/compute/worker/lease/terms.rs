//! What a requester and this worker have agreed on when the lease began. It never changes.

use crate::compute::strategy::Strategy;
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_ledger::priority::Owner;
use pocketmesh_types::{Bytes, JobId, JobSpec, PeerId};
use pocketmesh_wire::{envelope, message::Lease};

/// The terms of a lease, and who granted it. [`Cost`](super::cost::Cost) has the price.
#[derive(Debug)]
pub struct LeaseTerms {
    requester: PeerId,
    owner: Owner,
    contacts: Vec<Bytes>,
    job: JobSpec,
    job_id: JobId,
    heartbeat: Duration,
    commit_first: bool,
    is_for_member: bool,
    is_gift: bool,
}

impl LeaseTerms {
    /// The terms of a lease that `requester` has granted.
    pub fn new(requester: PeerId, owner: Owner, contacts: Vec<Bytes>, lease: Lease) -> Self {
        Self {
            requester,
            owner,
            contacts,
            job_id: JobId(envelope::id(&lease.job.clone().into())),
            job: lease.job,
            heartbeat: Duration::from_millis(u64::from(lease.heartbeat_ms)),
            commit_first: lease.commit_first,
            is_for_member: false,
            is_gift: false,
        }
    }

    /// The same, but the requester is a member of our fleet, and pays nothing.
    pub fn for_member(self) -> Self {
        Self {
            is_for_member: true,
            ..self
        }
    }

    /// Whether the requester is a member of our fleet, and pays nothing.
    pub fn is_for_member(&self) -> bool {
        self.is_for_member
    }

    /// Whether the requester has borrowed this device.
    pub fn is_loan(&self) -> bool {
        self.strategy().needs_consent && !self.is_for_member
    }

    /// Whether the accounts know this lease.
    pub fn is_paid(&self) -> bool {
        !self.is_for_member && !self.is_loan()
    }

    /// The same, but the requester is a project, and has got the price of a gift.
    pub fn for_project(self) -> Self {
        Self {
            is_gift: true,
            ..self
        }
    }

    /// Whether the requester was a project when the lease began.
    pub fn is_gift(&self) -> bool {
        self.is_gift
    }

    /// The peer that granted the lease.
    pub fn requester(&self) -> PeerId {
        self.requester
    }

    /// The owner to whom the time of the tasks is attributed.
    pub fn owner(&self) -> Owner {
        self.owner
    }

    /// Addresses of the requester.
    pub fn contacts(&self) -> &[Bytes] {
        &self.contacts
    }

    /// The job that all tasks of the lease belong to.
    pub fn job(&self) -> &JobSpec {
        &self.job
    }

    /// How the job is placed and checked.
    pub fn strategy(&self) -> Strategy {
        Strategy::of(&self.job)
    }

    /// The hash of that job.
    pub fn job_id(&self) -> JobId {
        self.job_id
    }

    /// The interval between heartbeats.
    pub fn heartbeat(&self) -> Duration {
        self.heartbeat
    }

    /// Whether the requester wants a commitment to each result before its claim.
    pub fn commit_first(&self) -> bool {
        self.commit_first
    }
}
