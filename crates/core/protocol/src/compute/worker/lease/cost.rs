//! What the tasks of a lease cost this worker, in fuel and in time, and whether the offer pays for
//! that. specs/protocol/leases.md §3.

use crate::compute::{
    Executed,
    market::fuel_mean::FuelMean,
    worker::programs::{Pace, Programs},
};
use core::time::Duration;
use pocketmesh_types::{BlobId, Fuel, JobId, Price};

/// The cost of the tasks that have run, and what the requester pays for.
#[derive(Debug)]
pub struct Cost {
    /// The mean fuel of a task, as the offer stated it.
    expected_fuel: Option<Fuel>,
    /// The price of the lease, as a multiple of our usual price.
    paid: u64,
    fuel_mean: FuelMean,
    pace: Pace,
    /// The processor time of all tasks, as far as the sandbox has reported it while they ran.
    received: Duration,
}

impl Cost {
    /// No task has run yet. `ask` is our usual price, and `price` that of the lease.
    pub fn new(ask: Price, price: Price, expected_fuel: Option<Fuel>) -> Self {
        Self {
            expected_fuel,
            // A worker that asks nothing has no price to compare with, and runs slow programs too.
            paid: price.0.checked_div(ask.0).unwrap_or(u64::MAX),
            fuel_mean: FuelMean::default(),
            pace: Pace::default(),
            received: Duration::ZERO,
        }
    }

    /// Adds processor time that a running task has received.
    pub fn add_processor_time(&mut self, more: Duration) {
        self.received = self.received.saturating_add(more);
    }

    /// The processor time of tasks that take longer than a few seconds. It never decreases.
    pub fn processor_time(&self) -> Duration {
        self.received
    }

    /// Adds a task that has run.
    pub fn add(&mut self, executed: &Executed) {
        self.fuel_mean.add(executed.outcome.fuel);
        self.pace.add(executed.outcome.fuel, executed.took);
    }

    /// The number of tasks that have run.
    pub fn tasks(&self) -> u64 {
        self.fuel_mean.tasks()
    }

    /// Whether the tasks burn far more fuel than the offer said, or take far longer for it than the
    /// price covers. `programs` learns the pace of `program` in any case.
    pub fn is_dearer_than_offered(
        &self,
        programs: &mut Programs,
        job: JobId,
        program: BlobId,
    ) -> bool {
        let is_slow = programs.is_slow(job, program, self.pace, self.paid);
        let burns_more = self
            .expected_fuel
            .is_some_and(|expected| self.fuel_mean.is_far_beyond(expected));
        is_slow || burns_more
    }
}
