//! The history of all accounts, row by row, for `wallet history`, `wallet export` and
//! `receipts list`.

use super::{CreditRecord, ReadError, open_sealed, scan};
use pocketmesh_home::Home;
use pocketmesh_ledger::{
    Accounts, Entry,
    accounts::Standing,
    record::{Debtor, Opened},
};
use pocketmesh_types::{
    Charge, Credits, Fuel, JobId, Lane, PeerId, PerGib, Price, Receipt, ReceiptId, Service,
    UnixTime,
};
use serde::Serialize;

/// The kind of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RowKind {
    /// We paid a slice.
    Paid,
    /// A client paid us for a slice.
    Received,
    /// A payee acknowledged our voucher.
    Acknowledged,
    /// A debt was written off.
    WrittenOff,
    /// A debt was settled outside the mesh.
    Settled,
    /// Results were voided, and will never be paid.
    Forfeited,
    /// Payments whose receipts are lost, because one side was restored from a backup.
    CaughtUp,
    /// We gave a project back what it had promised.
    GiftGiven,
    /// A volunteer gave us back what we had promised.
    GiftReceived,
}

/// One row of the history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Row {
    /// The number of its record in the journal.
    pub record: u64,
    /// The wall-clock time at which the record was written.
    pub at: UnixTime,
    pub what: RowKind,
    pub peer: PeerId,
    /// The amount in atto-credits. For an acknowledgement, the sum of all payments on the lane.
    pub amount: Credits,
    /// A receipt has either a job, or a service and a number of its units.
    pub job: Option<JobId>,
    pub service: Option<Service>,
    pub units: Option<u64>,
    pub receipt: Option<ReceiptId>,
    pub lane: Option<Lane>,
    pub tasks: Option<u64>,
    /// The fuel that the tasks took.
    pub fuel: Option<Fuel>,
    /// The bytes that were moved for the tasks, or by a service that counts bytes.
    pub bytes: Option<u64>,
    /// The price of the fuel.
    pub price: Option<Price>,
    /// The price of the moved bytes.
    pub per_gib: Option<PerGib>,
    /// What the peer owes us after this record.
    pub owes_us: Credits,
    /// What we owe the peer after this record.
    pub owed_by_us: Credits,
}

impl Row {
    /// Creates a row without a receipt.
    pub fn new(
        record: u64,
        at: UnixTime,
        what: RowKind,
        peer: PeerId,
        amount: Credits,
        owes_us: Credits,
        owed_by_us: Credits,
    ) -> Self {
        Self {
            record,
            at,
            what,
            peer,
            amount,
            job: None,
            service: None,
            units: None,
            receipt: None,
            lane: None,
            tasks: None,
            fuel: None,
            bytes: None,
            price: None,
            per_gib: None,
            owes_us,
            owed_by_us,
        }
    }
}

/// Calls `show` with every row of a data folder's history, oldest first. Returns the number of the
/// first record that the journal still has. Each record is checked as it is when the daemon starts.
pub fn visit(home: &Home, mut show: impl FnMut(Row)) -> Result<u64, ReadError> {
    let me = super::owner(home)?;
    let mut accounts = Accounts::for_audit(me);
    let mut newest = 0;
    scan(
        home,
        |CreditRecord {
             segment,
             sequence,
             at,
             record,
         }| {
            // Each segment begins with a checkpoint that repeats all balances.
            if segment != newest {
                accounts = Accounts::for_audit(me);
                newest = segment;
            }
            let entry = record.open(&open_sealed)?;
            let added = match &entry {
                Entry::CaughtUp(payment) => accounts.check_catch_up(payment)?,
                Entry::Gift(peer, debtor, total) => {
                    let before = accounts.gift(peer, *debtor).amount;
                    total.amount.checked_sub(before).unwrap_or_default()
                }
                _ => Credits::default(),
            };
            accounts.apply(&entry)?;
            rows(sequence, at, &entry, added, &accounts)
                .into_iter()
                .for_each(&mut show);
            Ok(())
        },
    )
}

/// Adds what a receipt pays for to its row.
fn with_charge(row: Row, charge: &Charge) -> Row {
    match charge {
        Charge::Tasks(charge) => Row {
            job: Some(charge.job),
            tasks: Some(charge.count()),
            fuel: Some(charge.fuel),
            bytes: Some(charge.bytes),
            price: Some(charge.price),
            per_gib: Some(charge.per_gib),
            ..row
        },
        // Programs expect a fuel and a price in the row of every receipt.
        Charge::Usage { usage, .. } => Row {
            service: Some(usage.service),
            units: Some(usage.count()),
            fuel: Some(Fuel(0)),
            bytes: super::bytes_of(usage),
            price: Some(Price(0)),
            per_gib: usage.price.per_gib(),
            ..row
        },
    }
}

/// The rows of an entry that was applied. If it states a total, `added` is the new part of that.
fn rows(record: u64, at: UnixTime, entry: &Entry, added: Credits, accounts: &Accounts) -> Vec<Row> {
    let row = |what, peer, amount| {
        let Standing {
            owes_us,
            owed_by_us,
            ..
        } = accounts.standing(&peer);
        Row::new(record, at, what, peer, amount, owes_us, owed_by_us)
    };
    let of_payment = |what, peer, payment: &Opened| -> Vec<Row> {
        let slice = |(id, receipt): &(ReceiptId, Receipt)| {
            let row = Row {
                receipt: Some(*id),
                lane: Some(receipt.lane),
                ..row(what, peer, receipt.total().unwrap_or_default())
            };
            with_charge(row, &receipt.charge)
        };
        payment.receipts.iter().map(slice).collect()
    };
    match entry {
        Entry::Paid(payment) => of_payment(RowKind::Paid, payment.voucher.payee, payment),
        Entry::Received(payment) => of_payment(RowKind::Received, payment.voucher.client, payment),
        Entry::CaughtUp(payment) => {
            let voucher = payment.voucher;
            let is_ours = voucher.client == accounts.me();
            let peer = if is_ours {
                voucher.payee
            } else {
                voucher.client
            };
            let missing = added.checked_sub(payment.total()).unwrap_or_default();
            let lost = Row {
                lane: Some(voucher.lane),
                ..row(RowKind::CaughtUp, peer, missing)
            };
            let lost = (missing.0 > 0).then_some(lost).into_iter();
            lost.chain(of_payment(RowKind::Received, peer, payment))
                .collect()
        }
        Entry::Acknowledged(ack) => {
            let lane = Some(ack.lane);
            vec![Row {
                lane,
                ..row(RowKind::Acknowledged, ack.payee, ack.cumulative)
            }]
        }
        &Entry::WrittenOff(peer, amount) => vec![row(RowKind::WrittenOff, peer, amount)],
        &Entry::Gift(peer, Debtor::Them, _) => vec![row(RowKind::GiftGiven, peer, added)],
        &Entry::Gift(peer, Debtor::Us, _) => vec![row(RowKind::GiftReceived, peer, added)],
        // The balances after the record show whose debt it was.
        &Entry::Settled(peer, Debtor::Us | Debtor::Them, amount) => {
            vec![row(RowKind::Settled, peer, amount)]
        }
        Entry::Forfeited {
            job,
            client,
            payee,
            tasks,
        } => {
            let peer = if *client == accounts.me() {
                *payee
            } else {
                *client
            };
            let count = tasks
                .iter()
                .map(|&(start, end)| u64::from(end.saturating_sub(start)))
                .sum();
            vec![Row {
                job: Some(*job),
                tasks: Some(count),
                ..row(RowKind::Forfeited, peer, Credits::default())
            }]
        }
        Entry::Closed(_)
        | Entry::Opening(_)
        | Entry::Taken { .. }
        | Entry::Spent(..)
        | Entry::Forgotten(_) => Vec::new(),
    }
}
