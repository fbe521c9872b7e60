//! The dispatch of native tasks, which are commands. specs/protocol/native.md §5, §6.
//!
//! The tasks of all native jobs wait in one [`queue`] for the free cores of all [`devices`]. The
//! [`line`](mod@line) orders the jobs, and `placing` chooses among their tasks. These have
//! [`attempts`] and [`checkpoints`], and `resuming` takes them up after a break.

pub mod attempts;
pub mod checkpoints;
pub mod devices;
pub mod line;
pub(crate) mod placing;
pub mod queue;
pub(crate) mod resuming;
