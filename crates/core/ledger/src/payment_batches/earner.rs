//! The worker's side: what it has at stake, and whether a receipt matches its results.

use super::{Row, Terms, largest};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{Credits, Fuel, PerGib, Price, Tariff, TaskCharge, TaskIndex, Work, merkle};

/// What one lease owes its worker.
///
/// The worker asks [`begin`](Self::begin) before each execution and reports the result with
/// [`deliver`](Self::deliver). It compares each receipt by [`check`](Self::check) and, once the
/// voucher is stored, calls [`on_paid`](Self::on_paid).
#[derive(Debug, Clone)]
pub struct Earner {
    terms: Terms,
    tariff: Tariff,
    begun: BTreeSet<TaskIndex>,
    /// Delivered and not paid.
    unpaid: BTreeMap<TaskIndex, Row>,
    /// The sum of the unpaid results.
    at_stake: Credits,
    /// The most that one result has taken so far.
    costliest: Option<Work>,
}

/// Why a receipt does not match the work under its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Dispute {
    #[error(
        "it says price {found}, and the lease says {leased}",
        found = .found.0,
        leased = .leased.0
    )]
    Price { found: Price, leased: Price },
    #[error(
        "it says {found} nano-credits a GiB, and the lease says {leased}",
        found = .found.0,
        leased = .leased.0
    )]
    PerGib { found: PerGib, leased: PerGib },
    #[error("task {0} was not delivered, or is paid already")]
    Task(TaskIndex),
    #[error(
        "it says fuel {found}, and its tasks took {delivered}",
        found = .found.0,
        delivered = .delivered.0
    )]
    Fuel { found: Fuel, delivered: Fuel },
    #[error("it says {found} bytes, and {moved} were moved for its tasks")]
    Bytes { found: u64, moved: u64 },
    #[error("its results are not those that were delivered")]
    Results,
}

impl Earner {
    /// A lease with these terms, before its first execution.
    pub fn new(terms: Terms, tariff: Tariff) -> Self {
        Self {
            terms,
            tariff,
            begun: BTreeSet::new(),
            unpaid: BTreeMap::new(),
            at_stake: Credits::default(),
            costliest: None,
        }
    }

    /// Whether another execution may begin: not while one payment batch and the reserve are unpaid.
    pub fn may_begin(&self) -> bool {
        let costliest = self.costliest.map(|work| self.tariff.in_fuel(work));
        self.exposed_tasks() < self.terms.exposure_tasks(costliest)
    }

    /// Begins an execution. Returns `false` if it may not begin, or if the task was begun or
    /// delivered before.
    pub fn begin(&mut self, task: TaskIndex) -> bool {
        self.may_begin() && !self.unpaid.contains_key(&task) && self.begun.insert(task)
    }

    /// Forgets an execution that failed or was returned to the requester.
    pub fn abandon(&mut self, task: TaskIndex) {
        self.begun.remove(&task);
    }

    /// Records a delivered result.
    pub fn deliver(&mut self, row: Row) {
        if self.begun.remove(&row.task) {
            self.costliest = largest(self.costliest, &row);
            self.unpaid.insert(row.task, row);
            self.at_stake = Credits(
                self.at_stake
                    .0
                    .saturating_add(self.tariff.cost(row.work()).0),
            );
        }
    }

    /// Checks that a receipt matches results that were delivered and are not paid.
    pub fn check(&self, charge: &TaskCharge) -> Result<(), Dispute> {
        let Tariff { price, per_gib } = self.tariff;
        if charge.price != price {
            return Err(Dispute::Price {
                found: charge.price,
                leased: price,
            });
        }
        if charge.per_gib != per_gib {
            return Err(Dispute::PerGib {
                found: charge.per_gib,
                leased: per_gib,
            });
        }
        let mut rows = Vec::new();
        for task in charge.tasks.iter().flat_map(|&(start, end)| start..end) {
            rows.push(self.unpaid.get(&task).ok_or(Dispute::Task(task))?);
        }
        let delivered = Fuel(
            rows.iter()
                .fold(0, |sum: u64, row| sum.saturating_add(row.fuel.0)),
        );
        if delivered != charge.fuel {
            return Err(Dispute::Fuel {
                found: charge.fuel,
                delivered,
            });
        }
        let moved = rows
            .iter()
            .fold(0, |sum: u64, row| sum.saturating_add(row.bytes));
        if moved != charge.bytes {
            return Err(Dispute::Bytes {
                found: charge.bytes,
                moved,
            });
        }
        let results = merkle::results_root(rows.iter().map(|row| (row.task, row.digest)));
        if results == charge.results {
            Ok(())
        } else {
            Err(Dispute::Results)
        }
    }

    /// Records that a checked receipt is paid. Call this once its voucher is stored.
    pub fn on_paid(&mut self, charge: &TaskCharge) {
        for task in charge.tasks.iter().flat_map(|&(start, end)| start..end) {
            if let Some(row) = self.unpaid.remove(&task) {
                self.at_stake = self
                    .at_stake
                    .checked_sub(self.tariff.cost(row.work()))
                    .unwrap_or_default();
            }
        }
    }

    /// The number of delivered, unpaid results.
    pub fn unpaid_tasks(&self) -> usize {
        self.unpaid.len()
    }

    /// The value of the delivered, unpaid results, in atto-credits.
    pub fn at_stake(&self) -> Credits {
        self.at_stake
    }

    /// The most that one delivered result has taken.
    pub fn costliest(&self) -> Option<Work> {
        self.costliest
    }

    /// The number of executions in progress.
    pub fn begun(&self) -> usize {
        self.begun.len()
    }

    /// The rates of the lease.
    pub fn tariff(&self) -> Tariff {
        self.tariff
    }

    /// The number of executions in progress and of delivered, unpaid results.
    pub fn exposed_tasks(&self) -> usize {
        self.begun.len() + self.unpaid.len()
    }
}
