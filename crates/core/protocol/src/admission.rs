//! The peers and programs that the owner lets this device deal with. specs/protocol/admission.md.

use crate::support::Support;
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_types::{BlobId, JobSpec, PeerId};
use serde::{Deserialize, Serialize};

/// The owner's lists. By default they are empty, and admit everything.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Admission {
    /// If it names any requester, no other is admitted. The same holds for programs.
    pub allow: List,
    /// These are never admitted, even if they are allowed. Its peers are not hired either.
    pub deny: List,
    /// Projects, at most one entry for each. They need not be allowed to be computed for.
    pub support: Vec<Support>,
    /// Whether the members of a closed mesh may send long tasks.
    pub welcomes_members: bool,
    /// Whether the owner has set no price, and has joined no chain, which would cash a gift.
    pub has_no_price: bool,
    /// Whether the owner has chosen no mesh. Neighbours then get none of the owner's data, unless
    /// the owner has named them.
    pub lacks_mesh: bool,
}

/// Requesters and programs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct List {
    pub requesters: BTreeSet<PeerId>,
    pub programs: BTreeSet<BlobId>,
}

impl Admission {
    /// Whether this device may sell a service to this peer.
    pub fn admits_client(&self, peer: &PeerId) -> bool {
        passes(peer, &self.allow.requesters, &self.deny.requesters)
    }

    /// Whether this device may run this program for this requester.
    pub fn admits(&self, requester: &PeerId, program: &BlobId) -> bool {
        (self.admits_client(requester) || self.support_of(requester).is_some())
            && passes(program, &self.allow.programs, &self.deny.programs)
    }

    /// The support that is in force. A denial wins over it.
    pub fn supported(&self) -> impl Iterator<Item = &Support> {
        let support = self.support.iter();
        support.filter(|support| !self.deny.requesters.contains(&support.project))
    }

    /// What this device gives to a requester, if that is a project.
    pub fn support_of(&self, requester: &PeerId) -> Option<&Support> {
        self.supported()
            .find(|support| support.project == *requester)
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
