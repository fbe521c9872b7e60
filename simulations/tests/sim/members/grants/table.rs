//! The giver's table, which changes as a daemon's does.

use super::{GIVER, OldRule};
use crate::members::world::{World, id};
use pocketmesh_protocol::grants::{self, Change, Grant, Kind, Known};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Table {
    pub grants: BTreeSet<Grant>,
    /// With the ids of their owners.
    suspended: BTreeMap<Grant, String>,
    known: Known,
    old_rule: Option<OldRule>,
}

impl Table {
    pub fn new(old_rule: Option<OldRule>) -> Self {
        Self {
            old_rule,
            ..Self::default()
        }
    }

    pub fn review(&mut self, world: &World) {
        let mesh = world.peer(GIVER).membership().expect("it is closed");
        let review = grants::review(id(GIVER), &self.grants, &self.known, mesh);
        self.known = review.known;
        review.changes.into_iter().for_each(|it| self.apply(it));
    }

    fn apply(&mut self, change: Change) {
        match (change, self.old_rule) {
            (Change::Deny(_), Some(OldRule::DenialsStay)) => {}
            (Change::Suspend(grant, _), Some(OldRule::NativeStays))
                if grant.kind == Kind::Native => {}
            (Change::Deny(device), _) => _ = self.grants.insert(Grant::new(device, Kind::Deny)),
            (Change::End(grant), _) => _ = self.grants.remove(&grant),
            (Change::Pass(grant, heir), _) => {
                self.grants.remove(&grant);
                self.grants.insert(grant.to(heir));
            }
            (Change::Suspend(grant, owner), _) => {
                self.grants.remove(&grant);
                self.suspended.insert(grant, owner);
            }
        }
    }

    /// The grants that await a confirmation.
    pub fn offers(&self, world: &World) -> Vec<Grant> {
        let offers = self.suspended.iter().filter_map(|(grant, owner)| {
            grants::successor(world.list(GIVER), grant.device, owner).map(|it| grant.to(it))
        });
        offers.filter(|it| !self.grants.contains(it)).collect()
    }
}
