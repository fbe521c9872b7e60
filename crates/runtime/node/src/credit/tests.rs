//! Audits and lists the journals of data folders.

use super::{
    audit::{AuditError, audit},
    history::{Row, RowKind, visit},
    recent, retention_notice,
    rig::{Books, job, other, spoil},
};
use crate::journal::{
    Entry,
    condense::{Condenser, condense},
};
use pocketmesh_store::{
    FolderLock, Journal,
    journal::{BoxError, Condense, REPLACED_MAX, Records, Visitor, segments},
};
use pocketmesh_types::{Credits, Hash};
use pocketmesh_wire::Signer;
use std::fs;

const GIGAFUEL: u128 = 100_000_000_000;

#[test]
fn a_folder_without_a_journal_has_no_faults() {
    let books = Books::new();
    let report = audit(&books.home).expect("good");
    assert_eq!(report.records, 0);
    assert_eq!(report.signatures, 0);
    assert_eq!(report.standings.len(), 0);
}

#[test]
fn an_audit_reports_its_checks_and_all_balances() {
    let mut books = Books::new();
    books.pay(&other(1), &[(job("a"), (0, 10)), (job("b"), (0, 5))], true);
    books.earn(&other(1), &[(job("c"), (0, 4))]);
    books.earn(&other(2), &[(job("d"), (0, 1))]);
    books.write();
    let report = audit(&books.home).expect("good");
    assert_eq!(report.records, 8);
    assert_eq!(report.credit, 4);
    assert_eq!(report.signatures, 8);
    let of = |peer: &pocketmesh_wire::Key| {
        let found = report.standings.iter().find(|(of, _)| *of == peer.peer());
        found.map(|(_, standing)| (standing.owes_us, standing.owed_by_us))
    };
    assert_eq!(of(&other(1)), Some((Credits(0), Credits(11 * GIGAFUEL))));
    assert_eq!(of(&other(2)), Some((Credits(GIGAFUEL), Credits(0))));
}

#[test]
fn the_first_bad_record_is_named_by_its_number_in_the_journal() {
    let mut books = Books::new();
    books.pay(&other(1), &[(job("a"), (0, 10))], true);
    books.pay(&other(1), &[(job("a"), (10, 20))], false);
    books.tamper(|payment| spoil(&mut payment.receipts[0]));
    books.write();
    let error = audit(&books.home).expect_err("bad");
    assert!(
        matches!(&error, AuditError::Bad(bad) if bad.sequence == 5),
        "{error}"
    );
    assert_eq!(
        error.to_string(),
        "record 5 of the journal is bad: its receipt 0 cannot be relied upon: its signature is \
         wrong"
    );
}

#[test]
fn a_changed_byte_anywhere_in_the_journal_is_found() {
    let mut books = Books::new();
    books.pay(&other(1), &[(job("a"), (0, 10))], true);
    books.write();
    let path = books.home.journal();
    let bytes = fs::read(&path).expect("read");
    let before = audit(&books.home).expect("good");
    let mut torn = 0;
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 0x10;
        fs::write(&path, changed).expect("written");
        match audit(&books.home) {
            Err(AuditError::Read(_)) => {}
            // The closing seal contains no data, so a change in it loses nothing. Every other
            // change is found.
            Ok(report) => {
                torn += 1;
                assert!(report.torn_bytes > 0, "byte {at}");
                assert_eq!(report.records, before.records, "byte {at}");
                assert_eq!(report.credit, before.credit, "byte {at}");
            }
            Err(other) => panic!("byte {at}: {other}"),
        }
    }
    assert_eq!(torn, pocketmesh_ledger::journal::FRAME_OVERHEAD_BYTES);
}

#[test]
fn history_has_a_row_for_each_receipt_and_the_balance_after_it() {
    let mut books = Books::new();
    books.pay(&other(1), &[(job("a"), (0, 10)), (job("b"), (0, 5))], true);
    books.earn(&other(1), &[(job("c"), (0, 20))]);
    books.write();
    let mut rows: Vec<Row> = Vec::new();
    visit(&books.home, |row| rows.push(row)).expect("read");
    let shown: Vec<_> = rows
        .iter()
        .map(|row| (row.record, row.what, row.job, row.amount.0 / GIGAFUEL))
        .collect();
    let expected = [
        (1, RowKind::Paid, Some(job("a")), 10),
        (1, RowKind::Paid, Some(job("b")), 5),
        (3, RowKind::Acknowledged, None, 15),
        (5, RowKind::Received, Some(job("c")), 20),
    ];
    assert_eq!(shown, expected);
    assert_eq!(rows[1].owes_us, Credits(0));
    assert_eq!(rows[1].owed_by_us, Credits(15 * GIGAFUEL));
    assert_eq!(rows[3].owes_us, Credits(5 * GIGAFUEL));
    assert_eq!(rows[3].owed_by_us, Credits(0));
    assert_eq!((rows[3].at.0, rows[3].tasks), (3000, Some(20)));
}

/// The payments of a long history in each direction: enough for one checkpoint, and for more than
/// a batch after it, since a checkpoint waits for the end of a batch.
const PAYMENTS: u64 = REPLACED_MAX / 2 + 1000;

/// A folder with more payments than a start reads.
fn long_history() -> Books {
    let mut books = Books::new();
    let worker = other(1);
    let client = other(2);
    for task in 0..PAYMENTS as u32 {
        books.pay(&worker, &[(job("a"), (task, task + 1))], task % 100 == 0);
        books.earn(&client, &[(job("b"), (task, task + 1))]);
    }
    books
}

#[test]
fn recent_payments_are_bounded_and_lose_nothing_at_a_checkpoint() {
    let mut books = long_history();
    books.earn(&other(2), &[(job("b"), (100_000, 100_007))]);
    books.write_with(books.condenser());
    let recent = recent::read(&books.home).expect("read");

    let paid = PAYMENTS;
    let earned = paid + 7;
    let worth = |tasks: u64| Credits(u128::from(tasks) * GIGAFUEL);
    let items = recent.items.iter();
    let items: Vec<_> = items
        .map(|item| (item.peer, item.earned, item.tasks, item.amount))
        .collect();
    assert_eq!(
        items,
        [
            (other(2).peer(), true, earned, worth(earned)),
            (other(1).peer(), false, paid, worth(paid))
        ]
    );

    let balances = recent.balances.iter();
    let sums: Vec<_> = balances
        .map(|balance| (balance.owed_to_us, balance.owed_by_us))
        .collect();
    assert!((recent::ROWS_MAX / 2..=recent::ROWS_MAX).contains(&sums.len()));
    assert!(sums.is_sorted());
    assert_eq!(sums.first(), Some(&(worth(0), worth(0))));
    assert_eq!(sums.last(), Some(&(worth(earned), worth(paid))));
}

#[test]
fn a_checkpoint_follows_from_the_records_before_it_and_says_the_same() {
    let books = long_history();
    books.write_with(books.condenser());
    let mut kept = segments(books.home.dir(), books.context()).expect("a journal");
    assert_eq!(kept.len(), 2, "a checkpoint was taken");
    let report = audit(&books.home).expect("good");
    let paid = u128::from(PAYMENTS) * GIGAFUEL;
    let owed = |report: &super::audit::Report| {
        let sums = report
            .standings
            .iter()
            .map(|(_, standing)| (standing.owes_us.0, standing.owed_by_us.0));
        sums.fold((0, 0), |sum, standing| {
            (sum.0 + standing.0, sum.1 + standing.1)
        })
    };
    assert_eq!((report.begins, owed(&report)), (0, (paid, paid)));
    let mut rows = Vec::new();
    let begins = visit(&books.home, |row| rows.push(row)).expect("read");
    let listed = |what| rows.iter().filter(|row: &&Row| row.what == what).count() as u64;
    assert_eq!(listed(RowKind::Paid), PAYMENTS);
    assert_eq!(listed(RowKind::Received), PAYMENTS);
    assert_eq!((begins, retention_notice(begins)), (0, None));

    // A checkpoint of a checkpoint says the same.
    let mut again = Vec::new();
    let mut read = |look: &mut Visitor<'_>| -> Result<(), BoxError> {
        Ok(kept[0].scan(books.context(), look).map(drop)?)
    };
    let (first, _) = condense(books.me(), &mut read, &mut |payload| {
        again.push(payload.to_vec());
        Ok(())
    })
    .expect("condensed");
    let mut read = |look: &mut Visitor<'_>| -> Result<(), BoxError> {
        again.iter().try_for_each(|payload| look(0, payload))
    };
    let (second, _) = condense(books.me(), &mut read, &mut |_| Ok(())).expect("condensed");
    assert_eq!(first, second);

    // Dropped records are missing in the list, but their amounts are in all sums.
    let archived = fs::read_dir(books.home.dir())
        .expect("a folder")
        .map(|entry| entry.expect("an entry").path());
    let is_archived = |path: &std::path::PathBuf| path.to_string_lossy().contains("journal.0");
    archived
        .filter(is_archived)
        .for_each(|path| fs::remove_file(path).expect("removed"));
    let left = audit(&books.home).expect("good");
    assert_eq!((left.begins > 0, owed(&left)), (true, (paid, paid)));
    let mut count = 0;
    let begins = visit(&books.home, |_| count += 1).expect("read");
    assert!(count < rows.len() && begins == left.begins);
    assert!(rows.last().is_some_and(|row| row.record > begins));
    assert!(retention_notice(begins).is_some_and(|text| text.contains("no longer kept")));
}

/// Signs a checkpoint that leaves out the last credit record.
struct Liar(Condenser);

impl Condense for Liar {
    fn obsoletes(&self, payload: &[u8]) -> u64 {
        self.0.obsoletes(payload)
    }

    fn condense(
        &mut self,
        follows: Hash,
        records: &mut Records<'_>,
        put: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        // A batch may end at any record, and a checkpoint is the same without one of another kind.
        let mut last = 0;
        records(&mut |sequence, payload| {
            if Entry::is_credit(payload) {
                last = sequence;
            }
            Ok(())
        })?;
        let mut others = |look: &mut Visitor<'_>| -> Result<(), BoxError> {
            records(&mut |sequence, payload| {
                if sequence < last {
                    look(sequence, payload)
                } else {
                    Ok(())
                }
            })
        };
        self.0.condense(follows, &mut others, put)
    }
}

#[test]
fn a_signed_checkpoint_that_does_not_follow_is_found() {
    let books = long_history();
    books.write_with(Liar(books.condenser()));
    let error = audit(&books.home).expect_err("bad").to_string();
    assert!(
        error.contains("the checkpoint does not follow from the records before it"),
        "{error}"
    );
}

/// `cargo test --release --lib a_start_after_a_million -- --ignored --nocapture`
#[test]
#[ignore = "takes minutes: it signs half a million payments, to measure how long a start takes \
            after them"]
fn a_start_after_a_million_records_reads_a_few_thousand() {
    let mut books = Books::new();
    let client = other(2);
    // There is a record of another kind beside each payment.
    for part in 0..50 {
        for task in 0..10_000 {
            let task = part * 10_000 + task;
            books.earn(&client, &[(job("b"), (task, task + 1))]);
        }
        books.write_with(books.condenser());
        books.forget_written();
    }
    let started = std::time::Instant::now();
    let mut accounts = pocketmesh_ledger::Accounts::new(books.me());
    let lock = FolderLock::acquire(books.home.dir()).expect("a lock");
    let opened = Journal::open(&lock, books.context(), |_, payload| {
        if let Entry::Credit { record, .. } = Entry::decode(payload)? {
            accounts.apply(&record.open(&super::open_sealed)?)?;
        }
        Ok(())
    });
    let took = started.elapsed();
    let records = opened.expect("a journal").recovered.records;
    let len = fs::metadata(books.home.journal()).expect("a journal").len();
    println!("{records} records, {len} bytes read and verified in {took:?}");
    assert_eq!(
        accounts.standing(&client.peer()).owes_us,
        Credits(500_000 * GIGAFUEL)
    );
    assert!(records <= 2 * REPLACED_MAX + 100, "{records}");
}
