//! How a job goes through its stages. specs/protocol/jobs.md §1, §6, §11, §12.
//!
//! Its [`life`] says how far it is, and `steering` pauses and ends it. The other modules only read
//! the job: for its [`estimate`], for what it is `waiting` for, and for its `summary`.

pub mod estimate;
pub(crate) mod estimating;
pub mod life;
pub(crate) mod steering;
pub(crate) mod summary;
pub(crate) mod waiting;
