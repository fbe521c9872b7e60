//! The workers of a job, as its requester follows them. specs/protocol/leases.md §2.
//!
//! The [`roster`] has each [`lease`]. `dismissing` ends those with `faults`, and `pacing` finds the
//! slow ones. While this device is offline, `watching` lets all of them wait: an [`absence`].

pub mod absence;
pub(crate) mod dismissing;
pub(crate) mod faults;
pub(crate) mod first_tasks;
pub mod heartbeats;
pub mod lease;
pub(crate) mod pacing;
pub(crate) mod relation;
pub mod roster;
pub(crate) mod speed;
pub(crate) mod watching;
