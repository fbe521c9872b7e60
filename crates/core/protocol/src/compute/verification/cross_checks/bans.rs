//! The addresses at which workers of a job were refuted. specs/protocol/cross-checks.md §1.
//!
//! Keys are free, and each invalidation makes all further checks dearer. So a cheat could slow a
//! job down for ever from one address. But honest devices may share that address, and one refuted
//! key must not cost them their leases.

use crate::mesh::Mesh;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{PeerId, Prefix};

/// The invalidations that one group can cause before it is banned.
const VOIDS_MAX: u32 = 2;

/// The groups that are *closed* to new keys, and those of them that are *banned* altogether.
#[derive(Debug, Default)]
pub struct Bans {
    /// The group of each stranger's first lease. A key that moves cannot shed it.
    groups: BTreeMap<PeerId, Prefix>,
    closed: BTreeMap<Prefix, Closed>,
}

#[derive(Debug)]
struct Closed {
    /// The neighbours at this address when it was closed.
    known: BTreeSet<PeerId>,
    voids: u32,
}

impl Bans {
    /// A stranger has got a lease.
    pub fn on_hired(&mut self, worker: PeerId, prefix: Option<Prefix>) {
        // Unverified workers have no address in common, so one says nothing about the others.
        if let Some(prefix) = prefix.filter(|&prefix| prefix != Prefix::UNVERIFIED) {
            self.groups.entry(worker).or_insert(prefix);
        }
    }

    /// Closes the group of a refuted worker. If that `is_void` and bans the group, returns its
    /// other workers.
    pub fn on_refuted(&mut self, worker: &PeerId, is_void: bool, mesh: &Mesh) -> Vec<PeerId> {
        let Some(&prefix) = self.groups.get(worker) else {
            return Vec::new();
        };
        let closed = self.closed.entry(prefix).or_insert_with(|| {
            let neighbours = mesh.compatible().copied();
            let there = neighbours.filter(|peer| mesh.group_of(peer) == Some(prefix));
            Closed {
                known: there.collect(),
                voids: 0,
            }
        });
        closed.voids += u32::from(is_void);
        if !is_void || closed.voids < VOIDS_MAX {
            return Vec::new();
        }
        let others = self.groups.iter();
        others
            .filter(|&(other, &group)| group == prefix && other != worker)
            .map(|(&other, _)| other)
            .collect()
    }

    /// Whether a peer at this prefix may have a lease.
    pub fn admits(&self, peer: &PeerId, prefix: Prefix) -> bool {
        self.closed.get(&prefix).is_none_or(|closed| {
            let is_known = closed.known.contains(peer) || self.groups.get(peer) == Some(&prefix);
            is_known && closed.voids < VOIDS_MAX
        })
    }

    /// The groups that are banned.
    pub fn banned(&self) -> impl Iterator<Item = Prefix> {
        let closed = self.closed.iter();
        closed.filter_map(|(&prefix, closed)| (closed.voids >= VOIDS_MAX).then_some(prefix))
    }
}
