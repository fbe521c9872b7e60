//! Payments in a real journal: read back, audited, and tampered with.

use crate::{index, journal::close};
use pocketmesh_ledger::{
    Accounts, Audit, Entry, Record,
    audit::Report,
    record::{Content, Opened, Payment},
};
use pocketmesh_store::{FolderLock, Index, Journal, journal::OpenError};
use pocketmesh_types::{
    Bytes, Charge, Credits, Fuel, Hash, JobId, Lane, LeaseId, PaymentAck, Price, Receipt,
    ReceiptId, Signed, Statement, TaskCharge, Voucher, VoucherId,
};
use pocketmesh_wire::{Key, Signer, Strict, cbor, statement};
use std::path::Path;

fn client() -> Key {
    Key::from_seed(&[1; 32])
}

fn worker() -> Key {
    Key::from_seed(&[2; 32])
}

fn open_sealed(sealed: &[u8]) -> Result<Signed, String> {
    statement::open(sealed, &Strict).map_err(|error| error.to_string())
}

/// The client's next payment, for ten tasks from `start` on.
fn payment(payer: &Accounts, start: u32) -> Payment {
    let client = client().peer();
    let payee = worker().peer();
    let receipt = Receipt {
        client,
        payee,
        lane: Lane(0),
        charge: Charge::Tasks(TaskCharge {
            job: JobId(Hash::of(b"job")),
            lease: LeaseId(Hash::of(b"lease")),
            tasks: vec![(start, start + 10)],
            fuel: Fuel(1_000),
            price: Price(5),
            results: Hash::of(b"results"),
            ..TaskCharge::default()
        }),
    };
    let id = ReceiptId(statement::id(&Statement::Receipt(receipt.clone())));
    let (given, _) = payer.given(&payee, Lane(0));
    let next = given.with([(id, receipt.total().unwrap())]).unwrap();
    let voucher = Voucher {
        client,
        payee,
        lane: Lane(0),
        cumulative: next.cumulative(),
        receipts_root: next.root(),
    };
    Payment {
        receipts: vec![statement::seal(
            &Statement::Receipt(receipt),
            &self::client(),
        )],
        voucher: statement::seal(&Statement::Voucher(voucher), &self::client()),
    }
}

fn ack(cumulative: u128, by: &Key) -> Bytes {
    let ack = PaymentAck {
        voucher: VoucherId(Hash::of(b"voucher")),
        client: client().peer(),
        payee: worker().peer(),
        lane: Lane(0),
        cumulative: Credits(cumulative),
    };
    statement::seal(&Statement::PaymentAck(ack), by)
}

/// Five records of the client: three payments, an acknowledgement, and forfeited seats.
fn records() -> Vec<Record> {
    let mut accounts = Accounts::new(client().peer());
    let mut records = Vec::new();
    for start in [0, 10, 20] {
        let record = Record::new(Content::Paid(payment(&accounts, start)));
        accounts.apply(&record.open(&open_sealed).unwrap()).unwrap();
        records.push(record);
    }
    records.push(Record::new(Content::Acknowledged(ack(15_000, &worker()))));
    records.push(Record::new(Content::Forfeited {
        job: JobId(Hash::of(b"job")),
        client: client().peer(),
        payee: worker().peer(),
        tasks: vec![(30, 40)],
    }));
    records
}

fn write(folder: &Path, payloads: impl IntoIterator<Item = Vec<u8>>) {
    let lock = FolderLock::acquire(folder).unwrap();
    let mut opened = Journal::open(&lock, Hash::of(b"network"), |_, _| Ok(())).unwrap();
    for payload in payloads {
        crate::journal::append(&mut opened, &payload);
    }
    close(opened);
}

/// Audits the journal of a folder.
fn audit(folder: &Path) -> Result<Report, OpenError> {
    let mut audit = Audit::new(client().peer());
    let lock = FolderLock::acquire(folder).unwrap();
    let opened = Journal::open(&lock, Hash::of(b"network"), |sequence, payload| {
        let record: Record = cbor::decode(payload, 1 << 20)?;
        Ok(audit.take(sequence, &record, &open_sealed)?)
    })?;
    close(opened);
    Ok(audit.finish())
}

fn complaint_about(records: Vec<Record>) -> String {
    let home = tempfile::tempdir().unwrap();
    write(home.path(), records.iter().map(cbor::encode));
    match audit(home.path()) {
        Err(OpenError::Rejected { source, .. }) => source.to_string(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_audit_of_an_honest_journal_yields_the_balances_of_its_accounts() {
    let home = tempfile::tempdir().unwrap();
    write(home.path(), records().iter().map(cbor::encode));
    let report = audit(home.path()).unwrap();
    let mut accounts = Accounts::new(client().peer());
    for record in records() {
        accounts.apply(&record.open(&open_sealed).unwrap()).unwrap();
    }
    let standings = [(worker().peer(), accounts.standing(&worker().peer()))];
    assert_eq!(report.records, 5);
    assert_eq!(report.standings, standings);
    assert_eq!(report.standings[0].1.owed_by_us, Credits(15_000));
}

fn paid(record: &mut Record) -> &mut Payment {
    let Content::Paid(payment) = &mut record.content else {
        panic!("no payment")
    };
    payment
}

/// The owner of a journal can compute a valid chain for any records, but not a valid history.
#[test]
fn the_audit_names_the_first_bad_record_and_its_fault() {
    let is_bad = |number: u64, fault: &str, change: &dyn Fn(&mut Vec<Record>)| {
        let mut records = records();
        change(&mut records);
        let complaint = complaint_about(records);
        let expected = format!("record {number} of the journal is bad: {fault}");
        assert!(
            complaint.contains(&expected),
            "{complaint}\nnot: {expected}"
        );
    };
    let fault = "its voucher 0 cannot be relied upon: its signature is wrong";
    is_bad(1, fault, &|records| {
        *paid(&mut records[1]).voucher.0.last_mut().unwrap() ^= 1
    });
    let fault = "the voucher does not follow: its sum is 15000 atto-credits, but with its receipts \
                 it should be 10000";
    is_bad(1, fault, &|records| drop(records.remove(1)));
    let fault = "it repeats an earlier one";
    is_bad(1, fault, &|records| records[1] = records[0].clone());
    let fault = "the voucher does not follow";
    is_bad(0, fault, &|records| records.swap(0, 1));
    let fault = "it has version 2, and this release reads version 1";
    is_bad(2, fault, &|records| records[2].v = 2);
    let fault =
        "its acknowledgement 0 cannot be relied upon: its signer is not allowed to issue it";
    is_bad(3, fault, &|records| {
        records[3].content = Content::Acknowledged(ack(15_000, &client()))
    });
    is_bad(3, "it acknowledges", &|records| {
        records[3].content = Content::Acknowledged(ack(15_001, &worker()))
    });
    let fault = "the voucher does not follow: its root does not cover the receipts of its lane";
    is_bad(0, fault, &|records| {
        paid(&mut records[0]).receipts[0] = paid(&mut records[1].clone()).receipts[0].clone()
    });
    let fault = "its voucher 0 cannot be relied upon: it is a statement of another kind";
    is_bad(0, fault, &|records| {
        paid(&mut records[0]).voucher = ack(1, &worker())
    });
}

#[test]
fn a_seat_that_is_paid_twice_is_detected_despite_valid_signatures() {
    let mut accounts = Accounts::new(client().peer());
    let first = Record::new(Content::Paid(payment(&accounts, 0)));
    accounts.apply(&first.open(&open_sealed).unwrap()).unwrap();
    let second = Record::new(Content::Paid(payment(&accounts, 5)));
    let complaint = complaint_about(vec![first, second]);
    let fault = "record 1 of the journal is bad: receipt 0 cannot be paid: tasks 5 to 15 of job";
    assert!(complaint.contains(fault), "{complaint}");
}

#[test]
fn both_sides_of_a_payment_arrive_at_the_same_balance() {
    let mut payer = Accounts::new(client().peer());
    let mut payee = Accounts::new(worker().peer());
    let sent: Opened = payment(&payer, 0).open(&open_sealed).unwrap();
    payer.apply(&Entry::Paid(sent.clone())).unwrap();
    payee.apply(&Entry::Received(sent)).unwrap();
    assert_eq!(payer.standing(&worker().peer()).owed_by_us, Credits(5_000));
    assert_eq!(payee.standing(&client().peer()).owes_us, Credits(5_000));
}

fn tree_of(report: &Report, index: &Index) -> Vec<(Vec<u8>, Vec<u8>)> {
    let tree = index.tree("balances").unwrap();
    tree.clear().unwrap();
    for (peer, standing) in &report.standings {
        let row: (Credits, Credits) = (standing.owes_us, standing.owed_by_us);
        tree.put(&peer.0, &cbor::encode(&row)).unwrap();
    }
    index.flush().unwrap();
    tree.scan_prefix(b"").map(Result::unwrap).collect()
}

#[test]
fn a_lost_index_of_balances_can_be_rebuilt_from_the_journal() {
    let home = tempfile::tempdir().unwrap();
    write(home.path(), records().iter().map(cbor::encode));
    let index = || index::open(home.path()).0;
    let report = audit(home.path()).unwrap();
    let before = tree_of(&report, &index());
    std::fs::write(home.path().join("index/db"), b"junk").unwrap();
    std::fs::write(home.path().join("index/conf"), b"junk").unwrap();
    let fresh = index();
    assert_eq!(fresh.tree("balances").unwrap().scan_prefix(b"").count(), 0);
    drop(fresh);
    let report = audit(home.path()).unwrap();
    let again = tree_of(&report, &index());
    assert_eq!(again, before);
    assert_eq!(before[0].0, worker().peer().0);
}
