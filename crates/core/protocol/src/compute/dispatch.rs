//! The second stage of a job: the requester hands its tasks to the workers that it has hired.
//!
//! [`assigning`] decides who runs which of the [`tasks`], and in which [`order`]. Their inputs are
//! [`parts`], whose [`upload`] takes time. [`own_tasks`] decides what this device runs, and
//! [`own_runs`] holds those tasks. [`leases`] follows the workers, and [`native`] places commands.

pub mod assigning;
pub mod durations;
pub mod leases;
pub mod native;
pub mod order;
pub mod own_runs;
pub mod own_tasks;
pub mod parts;
pub mod tasks;
pub mod upload;
