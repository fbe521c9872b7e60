//! Sums up the recent payments for the dashboard. Neither the work nor the answer grows with the
//! age of the journal.

use super::{CreditRecord, ReadError, open_unchecked, owner, scan_last};
use crate::credit::sum;
use pocketmesh_api::{Balance, PaymentSum, RecentPayments};
use pocketmesh_home::Home;
use pocketmesh_ledger::{Accounts, Entry, record::Opened};
use pocketmesh_store::journal::BoxError;
use pocketmesh_types::{Credits, JobId, PeerId, Service, TaskCharge, UnixTime};
use std::{cmp::Reverse, collections::BTreeMap};

/// The newest segment may have just begun. The two before it have thousands of payments.
const SEGMENTS: usize = 3;
/// The most balances, and the most items. A chart has no room for more.
pub(super) const ROWS_MAX: usize = 500;

/// Reads the recent payments of a data folder. Blocks on the disk.
pub fn read(home: &Home) -> Result<RecentPayments, ReadError> {
    let mut reader = Reader {
        accounts: Accounts::for_audit(owner(home)?),
        segment: 0,
        changed: None,
        interval_ms: 1,
        balances: Vec::new(),
        items: BTreeMap::new(),
    };
    scan_last(home, SEGMENTS, |record| reader.on_record(&record))?;
    reader.note_balance();
    let mut items: Vec<_> = reader.items.into_values().collect();
    items.sort_by_key(|item| Reverse(item.time));
    items.truncate(ROWS_MAX);
    Ok(RecentPayments {
        balances: reader.balances,
        items,
    })
}

struct Reader {
    accounts: Accounts,
    segment: u64,
    /// The time of the last change, until its balance is noted.
    changed: Option<UnixTime>,
    /// Only the last balance of each interval is kept. The interval grows until they fit.
    interval_ms: u64,
    balances: Vec<Balance>,
    /// By job or service, client and payee.
    items: BTreeMap<(Option<JobId>, Option<Service>, PeerId, PeerId), PaymentSum>,
}

impl Reader {
    fn on_record(&mut self, record: &CreditRecord<'_>) -> Result<(), BoxError> {
        // Each segment begins with a checkpoint that repeats all balances.
        if record.segment != self.segment {
            self.note_balance();
            self.accounts = Accounts::for_audit(self.accounts.me());
            self.segment = record.segment;
        }
        // The daemon checked the signatures before it wrote the record.
        let entry = record.record.open(&open_unchecked)?;
        match &entry {
            Entry::Paid(payment) | Entry::Received(payment) | Entry::CaughtUp(payment) => {
                self.before_change(record.at);
                self.on_payment(record.at, payment);
            }
            Entry::WrittenOff(..) | Entry::Settled(..) | Entry::Gift(..) => {
                self.before_change(record.at)
            }
            _ => {}
        }
        self.accounts.apply(&entry)?;
        Ok(())
    }

    fn on_payment(&mut self, time: UnixTime, payment: &Opened) {
        let client = payment.voucher.client;
        let payee = payment.voucher.payee;
        let earned = payee == self.accounts.me();
        for (_, receipt) in &payment.receipts {
            let job = receipt.tasks().map(|charge| charge.job);
            let service = receipt.usage().map(|usage| usage.service);
            let item = self
                .items
                .entry((job, service, client, payee))
                .or_insert(PaymentSum {
                    time,
                    peer: if earned { client } else { payee },
                    job,
                    service,
                    earned,
                    tasks: 0,
                    amount: Credits::default(),
                });
            item.time = time;
            item.tasks = item
                .tasks
                .saturating_add(receipt.tasks().map_or(0, TaskCharge::count));
            item.amount = sum(receipt.total().into_iter().chain([item.amount]));
        }
    }

    /// A sum over all accounts is slow, so it is taken only when an interval has ended.
    fn before_change(&mut self, time: UnixTime) {
        if self.balances.is_empty() {
            self.balances.push(self.balance(time));
        }
        let interval = time.0 / self.interval_ms;
        if self
            .changed
            .is_some_and(|last| last.0 / self.interval_ms != interval)
        {
            self.note_balance();
        }
        self.changed = Some(time);
    }

    fn note_balance(&mut self) {
        let Some(time) = self.changed.take() else {
            return;
        };
        // The wall clock may have been set back, but a chart needs its times in order.
        let time = self
            .balances
            .last()
            .map_or(time, |last| last.time.max(time));
        self.balances.push(self.balance(time));
        while self.balances.len() > ROWS_MAX {
            self.interval_ms *= 2;
            let ms = self.interval_ms;
            let later = self.balances.split_off(1);
            let intervals = later.chunk_by(|a, b| a.time.0 / ms == b.time.0 / ms);
            self.balances.extend(intervals.filter_map(<[_]>::last));
        }
    }

    fn balance(&self, time: UnixTime) -> Balance {
        let peers = self.accounts.books().peers();
        let standings: Vec<_> = peers.map(|peer| self.accounts.standing(peer)).collect();
        Balance {
            time,
            owed_to_us: sum(standings.iter().map(|standing| standing.owes_us)),
            owed_by_us: sum(standings.iter().map(|standing| standing.owed_by_us)),
        }
    }
}
