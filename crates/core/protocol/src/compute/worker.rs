//! The worker's side of a job: it runs the tasks of other peers. specs/protocol/leases.md §3, §4.
//!
//! [`execution`] handles the messages of each [`lease`]. The [`scheduler`] decides which tasks run
//! in the [`slots`], by their requesters' [`shares`] and their [`memory`].

mod absence;
pub mod defence;
pub mod earning;
pub mod execution;
pub mod lease;
pub mod leases;
pub mod memory;
pub mod programs;
pub mod queue_depth;
pub mod scheduler;
pub mod shares;
pub mod slots;
mod spent;
mod stopping;
