//! One job of ours, from its first task to its end. specs/protocol/jobs.md.
//!
//! A job has three layers:
//!
//! 1. *Machines* hold its state, in private fields. Each is a file beside this one, and
//!    [`jobs`](super) lists them.
//! 2. *Parts* decide. A part is a struct that borrows some of the machines for one step. It can read
//!    only what its fields list, and change only those that it borrows with `&mut`.
//! 3. [`Job`], in `whole.rs`, owns the machines and lends them. It takes each input, and calls the
//!    parts in order. `whole/judging.rs` does so for claims and for our own runs.
//!
//! | part | decides |
//! | --- | --- |
//! | [`hiring`] | who gets a lease, and at which price; it alone changes its [`hiring::State`] |
//! | [`seating`] | which worker runs or checks which task, and in [`own_tasks`] what this device runs |
//! | `placing` | which native task a free core gets, and which has had its last attempt |
//! | `pacing` | which workers are too slow to help |
//! | `watching` | whether all leases wait, because this device has lost its line |
//! | `dismissing` | which leases end before the job, and which of their seats remain |
//! | `resuming` | which native tasks go on where they are, after a break |
//! | [`auditing`] | which tasks run once more, and in [`checking`] which are checked by a program |
//! | `cross_checking` | when the results of a middle job are drawn, on behalf of [`auditing`] |
//! | [`spot_checking`] | which results of trusted workers run here again |
//! | [`finals`] | which results are final, and who is paid for them |
//! | `steering` | when the job rests, and when it ends |
//!
//! Four more parts only read:
//!
//! | part | says |
//! | --- | --- |
//! | `estimating` | how long the job takes, and whether strangers would end it sooner |
//! | `waiting` | what it waits for |
//! | `summary` | how it was checked, and what that took |
//! | `late` | what it may still cost after its end |
//!
//! No part gets the job: it returns what the job has to do next. The parts lie beside `whole`, and
//! not below it, because Rust would let them use the private fields of [`Job`] there. All other code
//! reads a job through its [`view`].

pub mod auditing;
pub mod checking;
mod cross_checking;
mod dismissing;
mod estimating;
pub mod finals;
pub mod hiring;
mod late;
pub mod own_tasks;
mod pacing;
mod placing;
mod resuming;
pub mod seating;
pub mod spot_checking;
mod steering;
mod summary;
mod waiting;
mod watching;
mod whole;

pub use whole::{Job, view};
