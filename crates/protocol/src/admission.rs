//! The peers and programs that the owner lets this device deal with. specs/admission.md.

use alloc::collections::BTreeSet;
use pocketmesh_types::{BlobId, JobSpec, PeerId};
use serde::{Deserialize, Serialize};

/// The owner's two lists. By default they are empty, and admit everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Admission {
    /// If it names any requester, no other is admitted. The same holds for programs.
    pub allow: List,
    /// These are never admitted, even if they are allowed. Its peers are not hired either.
    pub deny: List,
}

/// Requesters and programs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct List {
    pub requesters: BTreeSet<PeerId>,
    pub programs: BTreeSet<BlobId>,
}

impl Admission {
    /// Whether this device may do anything for this peer.
    pub fn admits_client(&self, peer: &PeerId) -> bool {
        passes(peer, &self.allow.requesters, &self.deny.requesters)
    }

    /// Whether this device may run this program for this requester.
    pub fn admits(&self, requester: &PeerId, program: &BlobId) -> bool {
        self.admits_client(requester) && passes(program, &self.allow.programs, &self.deny.programs)
    }

    /// The same for all programs of a job. Its offer has not named the checking program.
    pub fn admits_job(&self, requester: &PeerId, job: &JobSpec) -> bool {
        job.programs()
            .all(|program| self.admits(requester, &program.id))
    }
}

fn passes<T: Ord>(name: &T, allowed: &BTreeSet<T>, denied: &BTreeSet<T>) -> bool {
    !denied.contains(name) && (allowed.is_empty() || allowed.contains(name))
}
