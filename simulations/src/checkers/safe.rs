//! A safe commit of a locker is readable while enough of its keepers live.
//! specs/protocol/storage.md §4.

use super::{Checker, Violations};
use crate::{
    seen::Observation,
    services::storage::{Change, Locker},
    truth::Truth,
};
use pocketmesh_types::rental::{Head, Set};

/// Judges lockers by the shards that their keepers really have.
#[derive(Debug)]
pub struct Safe;

fn check_pack(locker: &Locker, serial: u64, violations: &mut Violations) {
    let promised = locker.places_with(serial, |keeper, _| !keeper.cheats);
    let readable = locker.places_with(serial, |_, is_intact| is_intact);
    if readable < promised.min(locker.set_of(serial).needed) {
        violations.add(|| format!("the safe pack {serial} is unreadable"));
    }
}

fn check_head(locker: &Locker, head: Head, violations: &mut Violations) {
    let set = locker.outline.sets.last().expect("a head has a set");
    let with_head = set.keepers().filter(|peer| {
        let keeper = locker.keepers.get(peer);
        keeper.is_none_or(|keeper| keeper.head >= Some(head))
    });
    if 3 * with_head.count() < 2 * set.places.len() {
        violations.add(|| format!("too few keepers have the safe head {}", head.serial));
    }
    check_pack(locker, head.serial, violations);
}

fn check_roster(locker: &Locker, sets: &[Set], serial: u64, violations: &mut Violations) {
    let before = &locker.set_of(serial).places;
    let after = &sets[locker.set_index(serial)].places;
    for (at, (old, new)) in before.iter().zip(after).enumerate() {
        let has_shard = |peer| {
            let keeper = locker.keepers.get(&peer);
            keeper.is_some_and(|keeper| keeper.shards.contains_key(&(serial, at)))
        };
        if old.holders().last().is_some_and(has_shard) && !new.holders().any(has_shard) {
            violations
                .add(|| format!("a keeper is released before its successor has pack {serial}"));
        }
    }
}

impl Checker for Safe {
    fn name(&self) -> &'static str {
        "safe"
    }

    fn observe(&mut self, _: &Truth, observation: &Observation<'_>, violations: &mut Violations) {
        let Observation::Locker { locker, change } = *observation else {
            return;
        };
        let packs = 1..=locker.safe;
        match change {
            Change::Kept { .. } => packs.for_each(|pack| check_pack(locker, pack, violations)),
            Change::Enrolled(sets) => {
                packs.for_each(|pack| check_roster(locker, sets, pack, violations))
            }
            Change::Safe(head) => check_head(locker, head, violations),
            Change::Dropped { .. } => {}
        }
    }
}
