//! Opening and closing a journal, with and without a torn tail or damage.

use pocketmesh_store::{
    FolderLock, Journal,
    journal::{Event, FILE_NAME, OpenError, Opened, scan},
};
use pocketmesh_types::Hash;
use std::{fs, path::Path};
use tempfile::TempDir;

fn context() -> Hash {
    Hash::of(b"test network")
}

/// Opens the journal in `folder`, and returns it with its payloads.
fn open(folder: &Path) -> Result<(Opened, Vec<Vec<u8>>), OpenError> {
    let lock = FolderLock::acquire(folder).unwrap();
    let mut payloads = Vec::new();
    let opened = Journal::open(&lock, context(), |sequence, payload| {
        assert!(payloads.is_empty() || sequence > 0);
        payloads.push(payload.to_vec());
        Ok(())
    })?;
    Ok((opened, payloads))
}

pub fn append(opened: &mut Opened, payload: &[u8]) {
    opened.journal.append(payload.to_vec(), 1).unwrap();
    assert_eq!(opened.events.blocking_recv(), Some(Event::Stored(vec![1])));
}

pub fn close(mut opened: Opened) {
    opened.journal.close();
    while opened.events.blocking_recv().is_some() {}
}

/// A journal of three batches, closed in order (`sealed`) or left as after a crash.
fn written(sealed: bool) -> TempDir {
    let home = tempfile::tempdir().unwrap();
    let (mut opened, _) = open(home.path()).unwrap();
    assert!(opened.recovered.created);
    for payload in [b"first", b"again", b"third"] {
        append(&mut opened, payload);
    }
    let path = home.path().join(FILE_NAME);
    let crashed = fs::read(&path).unwrap();
    close(opened);
    if !sealed {
        fs::write(path, crashed).unwrap();
    }
    home
}

#[test]
fn records_are_read_back_in_order_and_more_can_be_appended() {
    let home = written(true);
    let (mut opened, payloads) = open(home.path()).unwrap();
    assert_eq!(payloads, [b"first", b"again", b"third"]);
    assert!(!opened.recovered.created);
    assert_eq!(
        (opened.recovered.records, opened.recovered.truncated_bytes),
        (3, 0)
    );
    append(&mut opened, b"later");
    close(opened);
    assert_eq!(open(home.path()).unwrap().1.len(), 4);
}

#[test]
fn records_that_are_appended_together_share_a_sync() {
    let home = tempfile::tempdir().unwrap();
    let (mut opened, _) = open(home.path()).unwrap();
    let together = opened.journal.together();
    for token in 1..=3 {
        opened.journal.append(b"record".to_vec(), token).unwrap();
        #[expect(
            clippy::disallowed_methods,
            reason = "a writer that does not wait needs time"
        )]
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    drop(together);
    let stored = opened.events.blocking_recv();
    assert_eq!(stored, Some(Event::Stored(vec![1, 2, 3])));
}

#[test]
fn a_torn_tail_is_cut_off_once_and_more_can_be_appended() {
    let home = written(false);
    let path = home.path().join(FILE_NAME);
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() - 10]).unwrap();
    let (mut opened, payloads) = open(home.path()).unwrap();
    assert_eq!(payloads, [b"first", b"again"]);
    assert_eq!(opened.recovered.truncated_bytes, 59);
    append(&mut opened, b"later");
    close(opened);
    let (opened, payloads) = open(home.path()).unwrap();
    assert_eq!(payloads, [b"first", b"again", b"later"]);
    assert_eq!(opened.recovered.truncated_bytes, 0);
}

#[test]
fn damage_names_the_record_and_changes_nothing() {
    let home = written(true);
    let path = home.path().join(FILE_NAME);
    let mut bytes = fs::read(&path).unwrap();
    bytes[120 + 69 + 40] ^= 1;
    fs::write(&path, &bytes).unwrap();
    for _ in 0..2 {
        let error = open(home.path()).unwrap_err().to_string();
        assert!(
            error.contains("journal record 1 at byte 189 is damaged (its hash does not match)"),
            "{error}"
        );
    }
    assert_eq!(fs::read(&path).unwrap(), bytes);
}

#[test]
fn another_networks_journal_is_refused() {
    let home = written(true);
    let lock = FolderLock::acquire(home.path()).unwrap();
    let error = Journal::open(&lock, Hash::of(b"other"), |_, _| Ok(())).unwrap_err();
    assert!(error.to_string().contains("another network"), "{error}");
}

#[test]
fn opening_fails_if_the_caller_rejects_a_record() {
    let home = written(true);
    let lock = FolderLock::acquire(home.path()).unwrap();
    let error = Journal::open(&lock, context(), |sequence, _| match sequence {
        0 => Ok(()),
        _ => Err("of a later release".into()),
    });
    let Err(error @ OpenError::Rejected { sequence: 1, .. }) = error else {
        panic!("the record was accepted")
    };
    let hint = "another version of the program may have written it";
    assert!(error.to_string().contains(hint), "{error}");
}

#[test]
fn the_folder_is_unlocked_as_soon_as_the_events_end() {
    let home = tempfile::tempdir().unwrap();
    for _ in 0..20 {
        let (opened, _) = open(home.path()).unwrap();
        let error = FolderLock::acquire(home.path()).unwrap_err().to_string();
        assert!(error.starts_with("another pocketmesh daemon"), "{error}");
        opened.journal.append(vec![1], 1).unwrap();
        close(opened);
    }
    assert_eq!(open(home.path()).unwrap().1.len(), 20);
}

#[test]
fn the_chain_value_reveals_a_restored_older_copy() {
    let home = written(true);
    let path = home.path().join(FILE_NAME);
    let copy = fs::read(&path).unwrap();
    let (mut opened, _) = open(home.path()).unwrap();
    let old = opened.recovered;
    append(&mut opened, b"newer");
    close(opened);
    let (opened, _) = open(home.path()).unwrap();
    let newer = opened.recovered;
    close(opened);
    fs::write(path, copy).unwrap();
    let restored = open(home.path()).unwrap().0.recovered;
    assert_eq!(
        (restored.chain, restored.next_sequence),
        (old.chain, old.next_sequence)
    );
    assert!(newer.chain != old.chain && newer.next_sequence > old.next_sequence);
}

#[test]
fn a_journal_can_be_scanned_while_it_is_written_and_is_not_changed() {
    let home = written(true);
    let (mut opened, _) = open(home.path()).unwrap();
    append(&mut opened, b"fourth");
    let path = home.path().join(FILE_NAME);
    let before = fs::read(&path).unwrap();
    let mut seen = Vec::new();
    let scan_into = |home: &Path, seen: &mut Vec<Vec<u8>>| {
        scan(home, context(), |_, payload| {
            seen.push(payload.to_vec());
            Ok(())
        })
    };
    let scanned = scan_into(home.path(), &mut seen).unwrap();
    assert_eq!(seen, [&b"first"[..], b"again", b"third", b"fourth"]);
    assert_eq!((scanned.records, scanned.torn_bytes), (4, 0));
    // Half a record, as a scan may find it while the writer is at work.
    close(opened);
    let torn = [&before[..], &before[before.len() - 30..]].concat();
    fs::write(&path, &torn).unwrap();
    let scanned = scan_into(home.path(), &mut seen).unwrap();
    assert_eq!((scanned.records, scanned.torn_bytes), (4, 30));
    assert_eq!(fs::read(&path).unwrap(), torn);
    // A changed byte in synced data counts as damage here, too.
    let mut damaged = before;
    damaged[200] ^= 1;
    fs::write(&path, &damaged).unwrap();
    assert!(matches!(
        scan_into(home.path(), &mut seen),
        Err(OpenError::Unreadable { .. })
    ));
    fs::remove_file(&path).unwrap();
    assert!(matches!(
        scan_into(home.path(), &mut seen),
        Err(OpenError::Io { .. })
    ));
}
