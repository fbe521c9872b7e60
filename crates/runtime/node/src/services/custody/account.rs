//! What the jobs under one consent have cost, and what they still may. specs/protocol/custody.md §2.
//!
//! The protocol keeps each job within its budget. An account keeps the sum of these budgets within
//! the owner's terms. It does no IO.

use crate::credit::sum;
use pocketmesh_api::{Input, Spending, SubmitJob, custody::Terms};
use pocketmesh_home::Size;
use pocketmesh_types::{Credits, JobId, PeerId, UnixTime};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The jobs of an account, ended ones included. Each takes memory, and room in the journal. *Guess*.
pub const JOBS_MAX: usize = 256;

/// Why a custodian takes no job of a guest.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the custodian's time for your jobs has run out: ask its owner for more")]
    Expired,
    #[error(
        "the custodian has {0} nano-credits left for your jobs: lower --budget, let other jobs \
         end, or ask its owner for more"
    )]
    Budget(u128),
    #[error("the custodian keeps at most {0} for your jobs: remove some with `job rm`")]
    Disk(Size),
    #[error("the custodian keeps at most {JOBS_MAX} of your jobs: remove some with `job rm`")]
    Jobs,
}

/// The accounts of all guests, by the device of their consent.
pub type Accounts = BTreeMap<PeerId, Account>;

/// The spending of one guest, or of all guests without a consent of their own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Names the consent whose budget is being spent.
    since: UnixTime,
    /// The cost of the jobs that are gone.
    spent: Credits,
    charges: BTreeMap<JobId, Charge>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Charge {
    /// The job's budget, until its cost is known.
    amount: Credits,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Stage {
    /// A refusal or a crash may still keep the job from the journal.
    Reserved,
    Open,
    Settled,
}

impl Account {
    /// The part of the budget that is neither spent nor reserved.
    pub fn left(&self, terms: &Terms) -> Credits {
        let charges = self.charges.values().map(|charge| charge.amount);
        let used = sum(charges.chain([self.spent]));
        terms.budget.checked_sub(used).unwrap_or_default()
    }

    pub fn has(&self, job: &JobId) -> bool {
        self.charges.contains_key(job)
    }

    /// The jobs whose cost may still change.
    pub fn unsettled(&self) -> impl Iterator<Item = JobId> {
        let charges = self.charges.iter();
        charges
            .filter(|(_, charge)| charge.stage != Stage::Settled)
            .map(|(job, _)| *job)
    }

    /// Fails unless the account has time, and room for `bytes` on disk in all.
    pub fn check(&self, terms: &Terms, bytes: u64, now: UnixTime) -> Result<(), Refusal> {
        if now >= terms.until {
            Err(Refusal::Expired)
        } else if bytes > terms.disk {
            Err(Refusal::Disk(Size(terms.disk)))
        } else if self.charges.len() >= JOBS_MAX {
            Err(Refusal::Jobs)
        } else {
            Ok(())
        }
    }

    /// Gives a new job a budget and a deadline within the terms, and returns that budget. The other
    /// jobs take `bytes` on disk.
    pub fn fit(
        &self,
        job: &mut SubmitJob,
        terms: &Terms,
        bytes: u64,
        now: UnixTime,
    ) -> Result<Credits, Refusal> {
        let mut lens = Vec::from_iter(job.files.iter().map(|file| file.len));
        if let Input::Split { sources, .. } = &job.input {
            lens.extend(sources.iter().map(|source| source.len));
        }
        self.check(
            terms,
            lens.into_iter().fold(bytes, u64::saturating_add),
            now,
        )?;
        let left = self.left(terms);
        // With all that is left, one job would shut the next one out.
        let budget = *job.budget.get_or_insert(Credits(left.0 / 2));
        if budget > left {
            return Err(Refusal::Budget(left.0 / Credits::NANO.0));
        }
        let time_left = terms.until.0 - now.0;
        job.deadline_ms = Some(job.deadline_ms.unwrap_or(u64::MAX).min(time_left));
        Ok(budget)
    }

    /// Call this, and save the account, before the job is submitted.
    pub fn reserve(&mut self, job: JobId, amount: Credits) {
        let stage = Stage::Reserved;
        self.charges.insert(job, Charge { amount, stage });
    }

    /// Takes in which jobs exist. No job may be on its way to the journal.
    pub fn follow(&mut self, exists: impl Fn(&JobId) -> bool) {
        for (_, gone) in self.charges.extract_if(.., |job, _| !exists(job)) {
            // If a job went before it was settled, it may have used its whole budget.
            if gone.stage != Stage::Reserved {
                self.spent = sum([self.spent, gone.amount].into_iter());
            }
        }
        for charge in self.charges.values_mut() {
            if charge.stage == Stage::Reserved {
                charge.stage = Stage::Open;
            }
        }
    }

    /// Frees what a job that has ended cannot spend any more.
    pub fn settle(&mut self, job: JobId, spending: &Spending) {
        let Some(may_follow) = spending.may_follow else {
            return;
        };
        let amount = sum([spending.owed, spending.levels, may_follow].into_iter());
        let stage = match may_follow {
            Credits(0) => Stage::Settled,
            _ => Stage::Open,
        };
        self.charges.insert(job, Charge { amount, stage });
    }

    /// A new consent has a new budget, of which only the jobs that still run take a part.
    pub fn renew(&mut self, terms: &Terms) {
        if self.since == terms.since {
            return;
        }
        self.since = terms.since;
        self.spent = Credits(0);
        for charge in self.charges.values_mut() {
            if charge.stage == Stage::Settled {
                charge.amount = Credits(0);
            }
        }
    }
}
