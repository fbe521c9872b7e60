//! The owner's rules, and the sensors of the device that they refer to. specs/protocol/device.md.
//!
//! [`sensors::read`] measures what the [`Rules`] ask about. [`State`] turns these [`Readings`] and
//! the time into a [`Verdict`], without any IO. This crate never acts on a verdict: the daemon
//! does.

mod ages;
pub mod log;
mod memory;
mod readings;
mod reason;
mod rules;
pub mod sensors;
mod speed;
mod state;
mod time_of_day;

pub use memory::total_memory;
pub use readings::{Battery, Due, Idle, Readings};
pub use reason::Reason;
pub use rules::{Hours, Rules, Weekday};
pub use speed::core_speed;
pub use state::{Saved, State, Verdict};
pub use time_of_day::TimeOfDay;
