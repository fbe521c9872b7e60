//! The devices that may run our native tasks, and what keeps one from running those of a job.
//! specs/protocol/native.md §4.

use crate::{
    compute::dispatch::leases::lease::{Lessee, Relation},
    context::Context,
};
use alloc::{string::String, vec::Vec};
use pocketmesh_types::{Native, NativeNeeds, PeerId, Resources};
use pocketmesh_wire::message::NativeTerms;

/// A connected member or lender, as it has described itself.
#[derive(Debug, Clone)]
pub struct Device {
    pub peer: PeerId,
    pub relation: Relation,
    pub resources: Resources,
    pub speed: u32,
    terms: NativeTerms,
}

/// Why a device gets no task of a job, whatever its needs are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// It cannot show sent folders.
    NoMounts,
    /// The sent programs are not for this platform, which it has.
    Platform(String),
    /// The sent files do not fit into these bytes, which it gives.
    Disk(u64),
}

impl Device {
    /// The members that allow our native tasks, and the lenders that we trust.
    pub fn others(context: &Context) -> Vec<Self> {
        let consent = &context.consent;
        let members = context.mesh.members().keys();
        let members = members.filter(|peer| consent.is_given_by(peer));
        let members = members.filter_map(|peer| consent.offers().get_key_value(peer));
        let members = members.map(|(&peer, terms)| Self::new(peer, Relation::Member, terms));
        let lenders = consent.lenders().filter(|(_, terms)| terms.cores > 0);
        let lenders = lenders.map(|(&peer, terms)| Self::new(peer, Relation::Lender, terms));
        members.chain(lenders).collect()
    }

    fn new(peer: PeerId, relation: Relation, terms: &NativeTerms) -> Self {
        Self {
            peer,
            relation,
            resources: Resources {
                cores: terms.cores,
                memory: terms.memory,
                gpus: terms.gpus,
            },
            speed: terms.speed,
            terms: terms.clone(),
        }
    }

    pub fn obstacle(&self, native: &Native) -> Option<Obstacle> {
        let terms = &self.terms;
        let mut platforms = native.sent.iter().filter_map(|sent| sent.platform.as_ref());
        if !native.sent.is_empty() && !terms.can_mount {
            Some(Obstacle::NoMounts)
        } else if platforms.any(|platform| *platform != terms.platform) {
            Some(Obstacle::Platform(terms.platform.clone()))
        } else {
            let too_small = terms.disk.filter(|&disk| disk < native.sent_bytes());
            too_small.map(Obstacle::Disk)
        }
    }

    /// How many tasks of a job it runs at once, if it has no others.
    pub fn slots_for(&self, native: &Native) -> u16 {
        match self.obstacle(native) {
            None => native.needs.slots_in(self.resources, &self.terms.labels),
            Some(_) => 0,
        }
    }

    /// Whether it has the resources and the labels for one such task.
    pub fn meets(&self, needs: &NativeNeeds) -> bool {
        needs.slots_in(self.resources, &self.terms.labels) > 0
    }

    /// The device as the holder of a lease.
    pub(crate) fn lessee(&self, native: &Native) -> Lessee {
        Lessee {
            speed: self.speed,
            ..Lessee::unpaid(self.peer, self.relation, self.slots_for(native))
        }
    }
}
