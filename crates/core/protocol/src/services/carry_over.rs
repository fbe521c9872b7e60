//! The records of services that a restored backup must not take back in time.

use super::{
    storage::{self, Rental},
    studies,
};
use crate::Record;
use alloc::{collections::BTreeMap, vec::Vec};
use pocketmesh_types::{DataId, LockerId, StudyId, study::Disclosure};

/// What the journal of a data folder, or of its backup, says about them.
#[derive(Debug, Default)]
pub struct CarryOver {
    disclosures: BTreeMap<(DataId, StudyId), Disclosure>,
    /// The keeper's clock, in seconds.
    age: u64,
    rentals: BTreeMap<LockerId, Option<Rental>>,
}

impl CarryOver {
    /// Takes the next record of the journal.
    pub fn take(&mut self, record: Record) {
        match record {
            Record::Studies(studies::Record(data, study, disclosure)) => {
                let known = self.disclosures.entry((data, study)).or_insert(disclosure);
                *known = larger(*known, disclosure);
            }
            Record::Storage(storage::Record::Age(age)) => self.age = age,
            Record::Storage(storage::Record::Rental(locker, rental)) => {
                self.rentals.insert(locker, rental);
            }
            // These go back with the credit that pays for them. specs/protocol/settlement.md §8.
            Record::Storage(storage::Record::Tab(..)) | Record::Sites(_) | Record::Compute(_) => {}
            // These belong to no service.
            Record::Fleet(_) | Record::Membership(_) => {}
        }
    }

    /// The records to append to the backup. A journal `is_ahead` if it is whole, and the longer one.
    pub fn news_for(&self, backup: &Self, is_ahead: bool) -> Vec<Record> {
        let mut news = Vec::new();
        for (&(data, study), &present) in &self.disclosures {
            let old = backup.disclosures.get(&(data, study)).copied();
            let new = old.map_or(present, |old| larger(old, present));
            if old != Some(new) {
                news.push(Record::Studies(studies::Record(data, study, new)));
            }
        }
        news.extend(
            self.newer_rentals(backup, is_ahead)
                .into_iter()
                .map(Record::Storage),
        );
        news
    }

    /// The kept lockers stay, so their rentals do. An old one could end although it was paid since.
    fn newer_rentals(&self, backup: &Self, is_ahead: bool) -> Vec<storage::Record> {
        if self.age < backup.age {
            return Vec::new();
        }
        let mut rentals = self.rentals.clone();
        if is_ahead {
            // A checkpoint drops the records of rentals that have ended.
            for &locker in backup.rentals.keys() {
                rentals.entry(locker).or_default();
            }
        } else if backup
            .rentals
            .keys()
            .any(|locker| !rentals.contains_key(locker))
        {
            // A newer clock would end the rentals whose newer records are lost.
            return Vec::new();
        }
        rentals.retain(|locker, rental| backup.rentals.get(locker) != Some(&*rental));
        let age = (self.age > backup.age).then_some(storage::Record::Age(self.age));
        let rentals = rentals
            .into_iter()
            .map(|(locker, rental)| storage::Record::Rental(locker, rental));
        age.into_iter().chain(rentals).collect()
    }
}

fn larger(one: Disclosure, other: Disclosure) -> Disclosure {
    Disclosure {
        researcher: other.researcher,
        answers: one.answers.max(other.answers),
        last_round: one.last_round.max(other.last_round),
        cost: one.cost.max(other.cost),
        at: one.at.max(other.at),
    }
}
