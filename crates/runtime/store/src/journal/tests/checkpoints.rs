//! Checkpoints in a real folder: the time to start does not grow with the length of the history.

use super::crashes::credit::{ME, RecordGenerator, Summary, TestCondenser, balances, fold};
use crate::{
    FolderLock,
    journal::{
        Event, Journal, Opened, REPLACED_MAX, Segment,
        segments::{archive, segments},
    },
};
use pocketmesh_ledger::Accounts;
use pocketmesh_types::Hash;
use std::path::Path;

fn context() -> Hash {
    Hash::of(b"test")
}

/// Opens the journal of a folder, and returns it with the accounts built from its records.
fn open(folder: &Path) -> (Opened, Accounts) {
    let mut accounts = Accounts::new(ME);
    let mut summary = Summary::default();
    let lock = FolderLock::acquire(folder).unwrap();
    let visit = |_, payload: &[u8]| {
        let is_marker =
            payload.starts_with(b"checkpoint of ") || payload == b"end of the checkpoint";
        summary.take(payload);
        if is_marker {
            Ok(())
        } else {
            Ok(fold(&mut accounts, payload)?)
        }
    };
    let replayed = Journal::replay(&lock, context(), visit, TestCondenser);
    (replayed.unwrap().start().unwrap(), accounts)
}

/// Appends `count` records, and returns how many checkpoints were taken in the meantime.
fn append(opened: Opened, generator: &mut RecordGenerator, count: u64) -> u64 {
    let journal = opened.journal;
    let mut events = opened.events;
    let mut checkpoints = 0;
    let mut stored = 0;
    for token in 0..count {
        let mut payload = generator.next();
        while let Err(crate::journal::AppendError::Full { payload: back }) =
            journal.append(payload, token)
        {
            payload = back;
            match events.blocking_recv() {
                Some(Event::Stored(tokens)) => stored += tokens.len() as u64,
                Some(Event::Checkpoint(_)) => checkpoints += 1,
                other => panic!("{other:?}"),
            }
        }
    }
    journal.close();
    while let Some(event) = events.blocking_recv() {
        match event {
            Event::Stored(tokens) => stored += tokens.len() as u64,
            Event::Checkpoint(_) => checkpoints += 1,
            Event::Failed(failure) => panic!("{failure}"),
        }
    }
    assert_eq!(stored, count, "all records are acknowledged");
    checkpoints
}

#[test]
fn a_start_reads_only_the_last_checkpoint_and_the_records_after_it() {
    let home = tempfile::tempdir().unwrap();
    let mut generator = RecordGenerator::new();
    let mut checkpoints = 0;
    for _ in 0..3 {
        let (opened, accounts) = open(home.path());
        assert_eq!(balances(&accounts), balances(&generator.accounts));
        checkpoints += append(opened, &mut generator, 3 * REPLACED_MAX);
    }
    assert!(checkpoints >= 4, "{checkpoints}");
    let (opened, accounts) = open(home.path());
    assert_eq!(balances(&accounts), balances(&generator.accounts));
    // A checkpoint is taken between batches, so the records of one batch may exceed the limit. The
    // checkpoint itself has about ten records.
    let most = REPLACED_MAX + 4_096 + 20;
    let read = opened.recovered.records;
    assert!(read <= most, "{read} records were read");
    assert!(
        opened.recovered.next_sequence > 9 * REPLACED_MAX,
        "the numbers continue"
    );
}

#[test]
fn archived_segments_are_complete_and_the_oldest_are_removed_first() {
    let home = tempfile::tempdir().unwrap();
    let mut generator = RecordGenerator::new();
    let (opened, _) = open(home.path());
    let checkpoints = append(opened, &mut generator, 4 * REPLACED_MAX);
    let mut kept = segments(home.path(), context()).unwrap();
    assert_eq!(kept.len() as u64, checkpoints + 1);
    let mut next = 0;
    for segment in &mut kept {
        assert_eq!(segment.first_sequence, next, "no segment is missing");
        let scanned = segment.scan(context(), |_, _| Ok(())).unwrap();
        next = scanned.next_sequence;
    }
    let first = |segment: &Segment| segment.first_sequence;
    for (path, _) in archive(home.path()).unwrap() {
        std::fs::remove_file(path).unwrap();
    }
    let left = segments(home.path(), context()).unwrap();
    let left: Vec<u64> = left.iter().map(first).collect();
    let newest = first(kept.last().unwrap());
    assert_eq!(left, [newest], "the journal itself stays");
}
