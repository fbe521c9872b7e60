//! Backups: a peer's disk is copied at one moment, and put back at a later one.
//!
//! A backup outlasts its restore. So a peer may return to the same one twice, or to one from a
//! history that it has left.

use crate::{
    sealing,
    seen::Observation,
    world::{Scheduled, World},
};
use pocketmesh_ledger as ledger;
use pocketmesh_protocol::{Record, services::storage};
use pocketmesh_types::{PeerId, Statement};
use pocketmesh_wire::Message;
use std::collections::BTreeSet;

/// The backups that an owner keeps.
const KEPT_MAX: usize = 3;

/// What was on a disk at one moment.
#[derive(Debug, Clone, Default)]
pub struct Backup {
    disk: Vec<Record>,
    credit: Vec<ledger::Record>,
}

impl World {
    /// Backs a random peer up or restores it, and schedules the next time in this phase.
    pub(crate) fn back_up_or_restore(&mut self, phase: u32) {
        if phase != self.phase {
            return;
        }
        let at = self.rng.faults.index(self.nodes.len()) as u32;
        if self.rng.faults.chance(0.5) {
            self.back_up(at);
        } else {
            self.restore_some_backup(at);
        }
        self.schedule_random(
            2.0 * self.faults.restores_per_hour * self.nodes.len() as f64,
            Scheduled::BackUpOrRestore { phase },
        );
    }

    /// Copies a peer's disk.
    pub fn backup_of(&self, at: u32) -> Backup {
        let host = self.core.host(at);
        Backup {
            disk: host.disk.clone(),
            credit: host.credit.clone(),
        }
    }

    fn back_up(&mut self, at: u32) {
        let backup = self.backup_of(at);
        let backups = &mut self.nodes[at as usize].backups;
        backups.push(backup);
        if backups.len() > KEPT_MAX {
            backups.remove(0);
        }
    }

    /// Crashes a peer, and replaces its disk. Without a backup, only its key is left.
    fn restore_some_backup(&mut self, at: u32) {
        self.crash(at);
        let backups = &self.nodes[at as usize].backups;
        let chosen = backups.get(self.rng.faults.index(backups.len().max(1)));
        let mut backup = chosen.cloned().unwrap_or_default();
        // In half of the cases, the old journal is still there for `pocketmesh data-dir restore`.
        if !self.plan.services.is_empty() && self.rng.faults.chance(0.5) {
            let records = self.core.host(at).disk.iter();
            backup
                .disk
                .extend(records.filter(|record| is_carried_over(record)).cloned());
        }
        self.replace_disk(at, backup);
    }

    pub(crate) fn replace_disk(&mut self, at: u32, backup: Backup) {
        self.show_to_checkers(at, &backup);
        let host = self.core.host_mut(at);
        host.disk = backup.disk;
        host.credit = backup.credit;
    }

    fn show_to_checkers(&mut self, at: u32, backup: &Backup) {
        let own = self.truth.jobs.iter().filter(|facts| facts.requester == at);
        let jobs = &BTreeSet::from_iter(own.map(|facts| facts.id));
        let name = self.core.host(at).id;
        let now = self.core.now;
        let mut show = |seen: Observation<'_>| self.checkers.observe(&self.truth, now, &seen);
        show(Observation::Restored { at, name, jobs });
        self.journal.forget(jobs);
        for record in backup.disk.iter().filter_map(Record::as_compute) {
            show(Observation::Stored { at, record });
            if let Some((job, tasks)) = self.journal.take(record) {
                let tasks = &tasks;
                show(Observation::Final { at, job, tasks });
            }
        }
        for record in &backup.credit {
            show(Observation::CreditStored { at, record });
        }
    }
}

/// Whether a record is about a spent privacy budget, or about data that is kept for others.
fn is_carried_over(record: &Record) -> bool {
    matches!(
        record,
        Record::Studies(_) | Record::Storage(storage::Record::Age(_) | storage::Record::Rental(..))
    )
}

/// Whether a message shows its receiver a voucher of its own.
pub(crate) fn is_shown(to: &PeerId, message: &Message) -> bool {
    let Message::Payment(payment) = message else {
        return false;
    };
    let mut opened = payment
        .statements
        .iter()
        .flat_map(|sealed| sealing::open(sealed));
    opened.any(|signed| matches!(signed.statement, Statement::Voucher(of) if of.client == *to))
}
