//! What we have paid for our own jobs.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_ledger::record::{Content, Entry, Opened};
use pocketmesh_types::{Credits, JobId};

/// The sums paid for our own jobs, until they are forgotten.
#[derive(Debug, Default)]
pub(super) struct Spent {
    jobs: BTreeMap<JobId, Paid>,
}

/// What we have paid for one of our own jobs.
#[derive(Debug, Clone, Copy, Default)]
struct Paid {
    /// In atto-credits.
    amount: Credits,
    /// Whether nothing more will be paid.
    is_all: bool,
}

impl Spent {
    /// Replays one record of the journal.
    pub(super) fn restore(&mut self, entry: &Entry) {
        match entry {
            Entry::Paid(opened) => self.on_paid(opened),
            Entry::Closed(job) => self.on_closed(*job),
            Entry::Spent(job, amount) => self.jobs.entry(*job).or_default().amount = *amount,
            _ => {}
        }
    }

    /// Adds a payment to what its jobs have cost.
    pub(super) fn on_paid(&mut self, opened: &Opened) {
        for charge in opened.tasks() {
            let Paid { amount, .. } = self.jobs.entry(charge.job).or_default();
            *amount = charge
                .total()
                .and_then(|total| amount.checked_add(total))
                .unwrap_or(*amount);
        }
    }

    /// Nothing more will be paid for a job.
    pub(super) fn on_closed(&mut self, job: JobId) {
        self.jobs.entry(job).or_default().is_all = true;
    }

    pub(super) fn paid_for(&self, job: &JobId) -> Credits {
        let paid = self.jobs.get(job);
        paid.map(|paid| paid.amount).unwrap_or_default()
    }

    pub(super) fn is_settled(&self, job: &JobId) -> bool {
        self.jobs.get(job).is_some_and(|paid| paid.is_all)
    }

    pub(super) fn forget_job(&mut self, job: &JobId) {
        self.jobs.remove(job);
    }

    /// The records of a checkpoint about payments for `jobs`.
    pub(super) fn records(&self, jobs: &BTreeSet<JobId>) -> Vec<Content> {
        let mut records = Vec::new();
        for &job in jobs {
            let Paid { amount, is_all } = self.jobs.get(&job).copied().unwrap_or_default();
            if amount > Credits::default() {
                records.push(Content::Spent { job, amount });
            }
            if is_all {
                records.push(Content::Closed(job));
            }
        }
        records
    }
}
