//! The mean fuel of a job's tasks. Requesters state it in their offers, and workers compare their
//! own measurement with it.

use pocketmesh_types::Fuel;

/// A worker accepts tasks that burn, on average, up to this many times the fuel stated in their
/// offer. Guess.
const OVERRUN_MAX: u128 = 8;
/// The number of tasks of a lease after which a worker compares them with the offer. Guess.
const TASKS_MIN: u64 = 3;

/// The number of some tasks, and their total fuel.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FuelMean {
    tasks: u64,
    fuel: u128,
}

impl FuelMean {
    /// Adds a task. The sum cannot overflow: the counter would overflow first.
    pub fn add(&mut self, fuel: Fuel) {
        self.tasks += 1;
        self.fuel += u128::from(fuel.0);
    }

    /// The number of tasks.
    pub fn tasks(&self) -> u64 {
        self.tasks
    }

    /// The mean fuel of a task. `None` if there is no task yet.
    pub fn mean(&self) -> Option<Fuel> {
        let mean = self.fuel.checked_div(u128::from(self.tasks))?;
        Some(Fuel(u64::try_from(mean).unwrap_or(u64::MAX)))
    }

    /// Whether the tasks burn far more than an offer stated.
    pub fn is_far_beyond(&self, expected: Fuel) -> bool {
        let accepted_each = u128::from(expected.0) * OVERRUN_MAX;
        let accepted = accepted_each.saturating_mul(u128::from(self.tasks));
        self.tasks >= TASKS_MIN && self.fuel > accepted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(each: &[u64]) -> FuelMean {
        let mut fuel_mean = FuelMean::default();
        each.iter().for_each(|&fuel| fuel_mean.add(Fuel(fuel)));
        fuel_mean
    }

    #[test]
    fn the_mean_counts_and_not_one_expensive_task() {
        assert_eq!(
            (of(&[]).mean(), of(&[1, 2, 6]).mean()),
            (None, Some(Fuel(3)))
        );
        assert!(
            !of(&[1_000, 1_000]).is_far_beyond(Fuel(10)),
            "two are too few"
        );
        assert!(
            !of(&[80, 80, 80]).is_far_beyond(Fuel(10)) && of(&[80, 80, 81]).is_far_beyond(Fuel(10))
        );
        assert!(
            !of(&[1, 1, 200]).is_far_beyond(Fuel(10))
                && !of(&[u64::MAX; 3]).is_far_beyond(Fuel(u64::MAX))
        );
        assert_eq!(of(&[u64::MAX; 3]).mean(), Some(Fuel(u64::MAX)));
    }
}
