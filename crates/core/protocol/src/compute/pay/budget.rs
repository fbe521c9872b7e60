//! What a job may cost. specs/protocol/settlement.md §4.

use core::time::Duration;
use pocketmesh_ledger::payment_batches::Terms;
use pocketmesh_types::{
    Credits, Fuel, Instant, JobSpec, PerGib, Price, Work, credits::Tariff, limits,
};

/// The time between two payments of everything that is due, even if it is less than a payment
/// batch. Guess.
const PAY_AGAIN: Duration = Duration::from_secs(10);

/// The terms of payment in our leases.
pub fn terms() -> Terms {
    Terms::default()
}

/// What a job has paid for so far.
#[derive(Debug, Clone, Copy)]
pub struct Spending {
    pub spent: Credits,
    /// The part of that which is beyond the prices that workers asked.
    pub margins: Credits,
    /// The final results that workers have delivered.
    pub results: u32,
    pub mean_fuel: Option<Fuel>,
}

/// The budget of a job, and when its workers are paid.
///
/// A task is given out only if the budget covers the most that it and all tasks under way can cost.
#[derive(Debug)]
pub struct Budget {
    limit: Option<Credits>,
    per_gib: PerGib,
    /// The most that a task can take: all the fuel of its limit, the longest input, the longest
    /// output, and the longest list of files.
    most: Work,
    paid_at: Instant,
}

impl Budget {
    /// The budget of a job. `longest_input` is in bytes.
    pub fn new(job: &JobSpec, longest_input: u64) -> Self {
        // The input of a check also holds a claimed output, and a line with a length.
        let claimed = job
            .check
            .map_or(0, |_| job.limits.output.saturating_add(21));
        let bytes = longest_input
            .saturating_add(claimed)
            .saturating_add(job.limits.output)
            .saturating_add(limits::TREE_BYTES_MAX);
        Self {
            limit: job.budget,
            per_gib: job.per_gib,
            most: Work {
                fuel: job.limits.fuel,
                bytes,
            },
            paid_at: Instant::default(),
        }
    }

    /// The most that the job may cost.
    pub fn limit(&self) -> Option<Credits> {
        self.limit
    }

    /// The owner has changed that.
    pub fn set_limit(&mut self, limit: Option<Credits>) {
        self.limit = limit;
    }

    /// Whether there is a budget at all.
    pub fn is_limited(&self) -> bool {
        self.limit.is_some()
    }

    /// How many more tasks a worker with this price may be given, after what was `spent` and what
    /// the tasks `under_way` may cost. These are pairs of a price and the number of tasks at that
    /// price. Without a price, a task costs nothing.
    pub fn affords(
        &self,
        price: Option<Price>,
        spent: Credits,
        under_way: impl Iterator<Item = (Price, usize)>,
    ) -> usize {
        let Some(limit) = self.limit else {
            return usize::MAX;
        };
        let bound = under_way
            .map(|(price, tasks)| self.most_for(price).saturating_mul(tasks as u128))
            .fold(spent.0, u128::saturating_add);
        let left = limit.0.saturating_sub(bound);
        let each = price.map_or(0, |price| self.most_for(price));
        left.checked_div(each).map_or(usize::MAX, |count| {
            usize::try_from(count).unwrap_or(usize::MAX)
        })
    }

    /// How many more tasks with so many `seats` the budget would cover, if workers had always got
    /// what they `ask`.
    pub fn covers_at(&self, ask: Price, seats: usize, spending: Spending) -> u32 {
        let spent = spending.spent.0.saturating_sub(spending.margins.0);
        let reserved = self.most_for(ask).saturating_mul(seats as u128);
        let limit = self.limit.map_or(u128::MAX, |limit| limit.0);
        let Some(left) = limit.checked_sub(spent.saturating_add(reserved)) else {
            return 0;
        };
        let by_fuel = spending
            .mean_fuel
            .map(|fuel| ask.cost(fuel).0 * seats as u128);
        let each = spent.checked_div(spending.results.into()).max(by_fuel);
        // The first task shows what the others cost.
        let further = each.map_or(0, |each| left / each.max(1));
        u32::try_from(further).unwrap_or(u32::MAX).saturating_add(1)
    }

    /// Whether to pay workers now even for less than a payment batch. Otherwise a worker with long
    /// tasks would wait too long for its pay.
    pub fn is_pay_day(&mut self, now: Instant) -> bool {
        let is_due = now.since(self.paid_at) >= PAY_AGAIN;
        if is_due {
            self.paid_at = now;
        }
        is_due
    }

    /// The most that a task can cost at a price, in atto-credits.
    pub fn most_for(&self, price: Price) -> u128 {
        let tariff = Tariff {
            price,
            per_gib: self.per_gib,
        };
        tariff.bound(self.most).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_affordable_only_beside_all_that_are_under_way() {
        let most = Work {
            fuel: Fuel(1_000_000_000),
            bytes: 0,
        };
        let price = Price(5);
        let each = price.cost(most.fuel).0;
        let budget = Budget {
            limit: Some(Credits(10 * each)),
            per_gib: PerGib(0),
            most,
            paid_at: Instant::default(),
        };
        let affords = |spent, under_way: usize| {
            let under_way = [(price, under_way)].into_iter();
            budget.affords(Some(price), Credits(spent), under_way)
        };
        assert_eq!(affords(0, 0), 10);
        assert_eq!(affords(3 * each, 4), 3);
        assert_eq!(affords(3 * each + 1, 4), 2);
        assert_eq!(affords(11 * each, 0), 0);
    }
}
