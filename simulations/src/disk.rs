//! Disks: how long records take, and what a crash loses.
//!
//! A journal is a sequence. A crash loses its newest records, never one from the middle.

use crate::{
    engine::{
        MS, SECOND,
        disk::{Disk, Entry, Write},
    },
    plant::Plant,
    seen::Observation,
    world::{Scheduled, World},
};
use pocketmesh_ledger::{self as ledger, record::Content};
use pocketmesh_protocol::{self as protocol, compute::Record, services::storage};

/// How long it takes to write a record, at least and at most.
const WRITE: (u64, u64) = (MS, 8 * MS);

impl Disk for World {
    /// The peer may crash before the entry is written, or after, but before the peer is informed.
    fn write(&mut self, at: u32, entry: Entry) {
        let rng = &mut self.rng.faults;
        let crashes = rng.chance(self.faults.crash_per_record);
        let before = crashes && rng.chance(0.5);
        let mut done = self.core.now;
        if !self.is_scripted {
            done += rng.between(WRITE.0, WRITE.1);
        }
        if before {
            return self.crash(at);
        }
        if self.plant == Some(Plant::StoredEarly) && matches!(entry, Entry::Record(..)) {
            return self.report_early(at, entry, self.core.now, done + SECOND);
        }
        let node = &mut self.nodes[at as usize];
        done = done.max(node.disk_idle_at);
        node.disk_idle_at = done;
        if self.plant == Some(Plant::WritesOvertake) && is_result(&entry) {
            self.report_early(at, entry, done, done + 5 * SECOND);
        } else {
            let is_end = matches!(entry.as_compute(), Some(Record::Closed { .. }));
            let is_withheld = is_end && self.plant == Some(Plant::NeverStored);
            let write = Write {
                is_kept: !self.is_lost(&entry),
                is_reported: !crashes && !is_withheld,
                entry,
            };
            self.core.write_at(at, done, write);
        }
        if crashes {
            let incarnation = self.core.host(at).incarnation;
            self.core
                .schedule_at(done, Scheduled::Crash { at, incarnation });
        }
    }

    fn on_written(&mut self, at: u32, entry: &mut Entry) {
        match entry {
            Entry::Credit(_, record) => self.observe(&Observation::CreditStored { at, record }),
            // Checkers judge services by what is served and paid.
            Entry::Record(
                _,
                protocol::Record::Storage(_)
                | protocol::Record::Sites(_)
                | protocol::Record::Studies(_)
                | protocol::Record::Membership(_),
            ) => {}
            Entry::Record(_, protocol::Record::Fleet(record)) => {
                self.observe(&Observation::FleetStored { at, record })
            }
            Entry::Record(_, protocol::Record::Compute(record)) => {
                self.rot(record);
                self.note_level(record);
                self.observe(&Observation::Stored { at, record });
                if let Some((job, tasks)) = self.journal.take(record) {
                    let tasks = &tasks;
                    self.observe(&Observation::Final { at, job, tasks });
                }
            }
        }
    }

    fn on_journal_refused(&mut self, _reason: &str) {
        self.meter.journals_refused += 1;
    }
}

impl World {
    /// A planted bug: the peer is informed before the entry is on disk.
    fn report_early(&mut self, at: u32, entry: Entry, reported_at: u64, kept_at: u64) {
        for (due, is_kept) in [(reported_at, false), (kept_at, true)] {
            let write = Write {
                entry: entry.clone(),
                is_kept,
                is_reported: !is_kept,
            };
            self.core.write_at(at, due, write);
        }
    }

    /// Whether a planted bug keeps an entry from the disk.
    fn is_lost(&self, entry: &Entry) -> bool {
        let Entry::Credit(_, record) = entry else {
            return false;
        };
        match record.content {
            Content::Paid(_) => self.plant == Some(Plant::PaymentsLost),
            Content::Received(_) => self.plant == Some(Plant::ReceiptsLost),
            Content::Forfeited { .. } => self.plant == Some(Plant::ForfeitsLost),
            _ => false,
        }
    }

    fn rot(&mut self, record: &mut Record) {
        if self.plant != Some(Plant::BitRot) {
            return;
        }
        if let Record::Final { tasks, .. } | Record::Delivered { tasks, .. } = record {
            for task in tasks {
                if self.rng.faults.chance(0.02)
                    && let Some(outcome) = &mut task.outcome
                {
                    outcome.fuel.0 ^= 1;
                }
            }
        }
    }

    /// The protocol records that a peer reads from its disk when it starts.
    pub(crate) fn journal_of(&self, at: u32) -> Vec<protocol::Record> {
        let disk = &self.core.host(at).disk;
        let mut records = disk.clone();
        match self.plant {
            Some(Plant::RecordLost) if disk.len() > 1 => drop(records.pop()),
            Some(Plant::OldJournal) => records.truncate(disk.len().div_ceil(2)),
            Some(Plant::OldJobDropped) => {
                let mut all = disk.iter().map(|record| record.as_compute());
                let oldest = all.position(|it| matches!(it, Some(Record::Submitted { .. })));
                if let Some(place) = oldest {
                    records.remove(place);
                }
            }
            Some(Plant::TabsForgotten) => {
                let newer = records.split_off(disk.len() / 2);
                records.extend(newer.into_iter().filter(|record| !is_tab(record)));
            }
            Some(Plant::DrawRepeated) => {
                records.retain(|record| !matches!(record.as_compute(), Some(Record::Drawn { .. })))
            }
            Some(Plant::ReductionForgotten) => records
                .retain(|record| !matches!(record.as_compute(), Some(Record::Reduced { .. }))),
            Some(Plant::OrderForgotten) => records.iter_mut().for_each(|record| {
                if let protocol::Record::Compute(Record::Drawn { level, .. }) = record {
                    *level = None;
                }
            }),
            Some(Plant::AuditsForgotten) => records.iter_mut().for_each(|record| {
                if let protocol::Record::Compute(Record::Drawn { audits, .. }) = record {
                    audits.clear();
                }
            }),
            _ => {}
        }
        records
    }

    /// The credit records that a peer reads from its disk when it starts.
    pub(crate) fn credit_of(&self, at: u32) -> Vec<ledger::Record> {
        let mut records = self.core.host(at).credit.clone();
        if self.plant == Some(Plant::PaymentsForgotten) {
            records.retain(|record| {
                !matches!(
                    record.content,
                    Content::Paid(_) | Content::Acknowledged(_) | Content::Closed(_)
                )
            });
        }
        records
    }
}

fn is_tab(record: &protocol::Record) -> bool {
    matches!(record, protocol::Record::Storage(storage::Record::Tab(..)))
}

fn is_result(entry: &Entry) -> bool {
    matches!(
        entry.as_compute(),
        Some(Record::Final { .. } | Record::WindowFinal { .. })
    )
}
