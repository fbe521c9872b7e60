//! Disks: how long records take, and what a crash loses.
//!
//! A journal is a sequence. A crash loses its newest records, never one from the middle.

use crate::{
    plant::Plant,
    seen::Observation,
    world::{MS, SECOND, Scheduled, World},
};
use pocketmesh_protocol::{Input, Record, RecordId, compute};

/// How long it takes to write a record, at least and at most.
const WRITE: (u64, u64) = (MS, 8 * MS);

impl World {
    /// Stores a record. The peer may crash before it is written, or after, but before the peer is
    /// informed.
    pub(crate) fn store(&mut self, at: u32, id: RecordId, record: Record) {
        let rng = &mut self.rng.faults;
        let crashes = rng.chance(self.faults.crash_per_record);
        let before = crashes && rng.chance(0.5);
        let took = rng.between(WRITE.0, WRITE.1);
        let incarnation = self.nodes[at as usize].incarnation;
        if before {
            return self.crash(at);
        }
        let overtakes = self.plant == Some(Plant::WritesOvertake) && is_result(&record);
        // Planted: the peer is informed before the record is on disk.
        if self.plant == Some(Plant::StoredEarly) {
            self.schedule(
                0,
                Scheduled::RecordWritten {
                    at,
                    incarnation,
                    id,
                    record: Box::new(record.clone()),
                    notify: true,
                },
            );
            self.schedule(
                took + SECOND,
                Scheduled::RecordWritten {
                    at,
                    incarnation,
                    id,
                    record: Box::new(record),
                    notify: false,
                },
            );
            return;
        }
        let node = &mut self.nodes[at as usize];
        let done = (self.now + took).max(node.disk_idle_at);
        node.disk_idle_at = done;
        let late = if overtakes { 5 * SECOND } else { 0 };
        // Planted: the peer is informed in time, but a result reaches the disk after later records.
        if overtakes {
            self.queue.push(
                done,
                Scheduled::RecordWritten {
                    at,
                    incarnation,
                    id,
                    record: Box::new(record.clone()),
                    notify: true,
                },
            );
        }
        let notify = !crashes && !overtakes;
        self.queue.push(
            done + late,
            Scheduled::RecordWritten {
                at,
                incarnation,
                id,
                record: Box::new(record),
                notify,
            },
        );
        if crashes {
            // The record is on disk, but the peer crashes before it learns of it.
            self.queue.push(done, Scheduled::Crash { at, incarnation });
        }
    }

    /// A record has reached the disk, unless its peer has crashed meanwhile.
    pub(crate) fn record_written(
        &mut self,
        at: u32,
        incarnation: u32,
        id: RecordId,
        mut record: Record,
        notify: bool,
    ) {
        if !self.is_current(at, incarnation) {
            return;
        }
        let is_end = matches!(record.as_compute(), Some(compute::Record::Closed { .. }));
        let notify_only = notify && matches!(self.plant, Some(Plant::StoredEarly))
            || notify && self.plant == Some(Plant::WritesOvertake) && is_result(&record);
        if !notify_only {
            match &mut record {
                Record::Compute(record) => self.on_written(at, record),
                Record::Fleet(record) => self.observe(&Observation::FleetStored { at, record }),
            }
            self.nodes[at as usize].disk.push(record);
        }
        if notify && !(is_end && self.plant == Some(Plant::NeverStored)) {
            self.handle_input(at, Input::Stored { record: id });
        }
    }

    fn on_written(&mut self, at: u32, record: &mut compute::Record) {
        self.rot(record);
        self.note_level(record);
        self.observe(&Observation::Stored { at, record });
        if let Some((job, tasks)) = self.journal.take(record) {
            self.observe(&Observation::Final {
                at,
                job,
                tasks: &tasks,
            });
        }
    }

    fn rot(&mut self, record: &mut compute::Record) {
        if self.plant != Some(Plant::BitRot) {
            return;
        }
        if let compute::Record::Final { tasks, .. } | compute::Record::Delivered { tasks, .. } =
            record
        {
            for task in tasks {
                if self.rng.faults.chance(0.02)
                    && let Some(outcome) = &mut task.outcome
                {
                    outcome.fuel.0 ^= 1;
                }
            }
        }
    }

    /// What a peer reads from its disk when it starts.
    pub(crate) fn journal_of(&self, at: u32) -> Vec<Record> {
        let disk = &self.nodes[at as usize].disk;
        let mut records = disk.clone();
        match self.plant {
            Some(Plant::RecordLost) if disk.len() > 1 => drop(records.pop()),
            Some(Plant::OldJournal) => records.truncate(disk.len().div_ceil(2)),
            Some(Plant::DrawRepeated) => records.retain(|record| {
                !matches!(record.as_compute(), Some(compute::Record::Drawn { .. }))
            }),
            Some(Plant::ReductionForgotten) => records.retain(|record| {
                !matches!(record.as_compute(), Some(compute::Record::Reduced { .. }))
            }),
            Some(Plant::AuditsForgotten) => records.iter_mut().for_each(|record| {
                if let Record::Compute(compute::Record::Drawn { audits, .. }) = record {
                    audits.clear();
                }
            }),
            _ => {}
        }
        records
    }
}

fn is_result(record: &Record) -> bool {
    matches!(
        record.as_compute(),
        Some(compute::Record::Final { .. } | compute::Record::WindowFinal { .. })
    )
}
