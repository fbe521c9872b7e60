//! Carries over the records that must not go back in time with the rest of the journal.

use crate::journal::{Entry, replay};
use pocketmesh_home::layout;
use pocketmesh_protocol::{Record, fleet, membership, services::CarryOver};
use pocketmesh_store::{
    FolderLock, Journal,
    journal::{self, BoxError, Event, Segment},
};
use pocketmesh_types::Hash;
use pocketmesh_wire::{Strict, fleet::SignedList};
use std::path::{Path, PathBuf};

/// What the journals of a folder say about these things.
#[derive(Debug, Default)]
struct Summary {
    fleet: Option<fleet::Record>,
    roll: Vec<membership::Record>,
    services: CarryOver,
    /// The number of the next record. `None` if any records are lost.
    end: Option<u64>,
}

/// Appends to the journal in `copy` what the data folder `dir` knows better. Returns whether the
/// journal of `dir` was sound.
pub fn carry_over(dir: &Path, copy: &Path, context: Hash) -> Result<bool, BoxError> {
    let present = Summary::salvage(dir, context);
    let mut backup = Summary::default();
    if layout::JOURNAL.path(copy).exists() {
        backup.end = Some(backup.read(layout::JOURNAL.path(copy), context)?);
    }
    let news = present.news_for(&backup);
    if !news.is_empty() {
        append(copy, context, news)?;
    }
    Ok(present.end.is_some())
}

impl Summary {
    /// Reads as much as can be read.
    fn salvage(dir: &Path, context: Hash) -> Self {
        let mut folders = layout::LOST_JOURNALS.find(dir);
        let mut sound = Self::default();
        sound.end = sound.read(layout::JOURNAL.path(dir), context).ok();
        if sound.end.is_some() && folders.is_empty() {
            return sound;
        }
        folders.push(dir.into());
        let segments = folders
            .iter()
            .flat_map(|folder| layout::SEGMENTS.find(folder));
        let mut salvaged = Self::default();
        for path in segments.chain([layout::JOURNAL.path(dir)]) {
            if let Err(error) = salvaged.read(path, context) {
                tracing::debug!(%error, "only the records before the damage are carried over");
            }
        }
        salvaged
    }

    /// Takes the records of one segment. Returns the number of the next one.
    fn read(&mut self, path: PathBuf, context: Hash) -> Result<u64, journal::OpenError> {
        let mut segment = Segment::open(path, context)?;
        let scanned = replay::segment(&mut segment, context, |_, payload| {
            match Entry::decode(payload)? {
                Entry::Protocol(record) => self.take(*record),
                // A checkpoint drops the record of leaving a fleet.
                Entry::Checkpoint(_) => {
                    self.fleet.get_or_insert(fleet::Record { list: None });
                }
                Entry::Credit { .. } | Entry::Noted { .. } | Entry::Story { .. } => {}
            }
            Ok(())
        })?;
        Ok(scanned.next_sequence)
    }

    fn take(&mut self, record: Record) {
        match record {
            Record::Fleet(record) => self.fleet = Some(record),
            Record::Membership(record) => self.roll.push(record),
            other => self.services.take(other),
        }
    }

    fn news_for(&self, backup: &Self) -> Vec<Record> {
        let mut news = Vec::from_iter(self.newer_fleet(backup).map(Record::Fleet));
        // A replay skips what the backup has too. A removed member must not return.
        news.extend(self.roll.iter().cloned().map(Record::Membership));
        news.extend(
            self.services
                .news_for(&backup.services, self.end > backup.end),
        );
        news
    }

    /// A member that was removed must not return, nor this device to a fleet that it has left.
    fn newer_fleet(&self, backup: &Self) -> Option<fleet::Record> {
        let old = backup
            .fleet
            .as_ref()
            .and_then(|record| record.list.as_ref());
        let list = self.fleet.as_ref()?.list.clone();
        let serial = |signed: &SignedList| signed.open(&Strict).map(|list| list.serial);
        let is_newer = match (&list, old) {
            (Some(list), Some(old)) if list.owner == old.owner => serial(list) > serial(old),
            (list, old) => list.as_ref() != old,
        };
        is_newer.then_some(fleet::Record { list })
    }
}

fn append(copy: &Path, context: Hash, records: Vec<Record>) -> Result<(), BoxError> {
    let mut opened = Journal::open(&FolderLock::acquire(copy)?, context, |_, _| Ok(()))?;
    for record in records {
        opened
            .journal
            .append(Entry::Protocol(Box::new(record)).encode(), 0)?;
        match opened.events.blocking_recv() {
            Some(Event::Stored(_)) => {}
            Some(Event::Failed(failure)) => return Err(failure.reason.into()),
            Some(Event::Checkpoint(_)) | None => return Err("a record was not stored".into()),
        }
    }
    opened.journal.close();
    // The events end when the writer has released the files.
    while opened.events.blocking_recv().is_some() {}
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_protocol::services::studies;
    use pocketmesh_types::{
        DataId, PeerId, StudyId, UnixTime,
        study::{Disclosure, Rho},
    };
    use std::fs;
    use tempfile::TempDir;

    const CONTEXT: Hash = Hash([1; 32]);

    /// A folder whose journal has this cost for each study.
    fn folder(costs: &[u64]) -> TempDir {
        let record = |(&cost, study): (&u64, u8)| {
            let disclosure = Disclosure {
                researcher: PeerId([2; 32]),
                answers: 1,
                last_round: 1,
                cost: Rho(cost),
                at: UnixTime(0),
            };
            Record::Studies(studies::Record(
                DataId(CONTEXT),
                StudyId(Hash([study; 32])),
                disclosure,
            ))
        };
        let folder = tempfile::tempdir().expect("a folder");
        append(
            folder.path(),
            CONTEXT,
            costs.iter().zip(0..).map(record).collect(),
        )
        .expect("stored");
        folder
    }

    #[test]
    fn the_larger_cost_counts_in_whichever_segment_it_is() {
        for name in ["journal", "journal.0", "journal-lost-1/journal.0"] {
            let present = folder(&[5, 1, 7]);
            let moved = present.path().join(name);
            fs::create_dir_all(moved.parent().expect("a folder")).expect("made");
            fs::rename(present.path().join("journal"), moved).expect("moved");
            let copy = folder(&[2, 3]);
            let was_sound = carry_over(present.path(), copy.path(), CONTEXT).expect("carried");
            assert_eq!(was_sound, name == "journal");
            let restored = Summary::salvage(copy.path(), CONTEXT);
            let records = restored.services.news_for(&CarryOver::default(), true);
            let costs = Vec::from_iter(records.iter().filter_map(|record| match record {
                Record::Studies(studies::Record(.., spent)) => Some(spent.cost.0),
                _ => None,
            }));
            assert_eq!(costs, [5, 3, 7], "{name}");
            let scanned = journal::scan(copy.path(), CONTEXT, |_, _| Ok(())).expect("sound");
            assert_eq!(scanned.records, 4, "the smaller cost is not appended");
        }
    }
}
