//! One peer of the mesh as a state machine: inputs go in, effects come out.
//!
//! A driver tells [`Peer::handle`] what happened and carries out the [`Effect`]s that it returns.
//! The daemon and the simulator are two drivers of the same code.
//!
//! A service, such as [`compute`], is one module with one machine. It has its own inputs, effects,
//! timers and records, which are one variant of each of the peer's enums.
//!
//! This crate has no sockets, clock, files, threads, async code or source of randomness.
//! `#![no_std]` lets the compiler enforce that, and the `clippy.toml` beside this crate bans what
//! `core`, `alloc` and the dependencies would still allow.
#![no_std]
extern crate alloc;

/// Lets a service's own enums stand for those of the peer: `nest!(Fleet: Timer)` converts the
/// `Timer` in scope to the peer's `Timer::Fleet`.
macro_rules! nest {
    ($service:ident: $($kind:ident),+) => {$(
        impl From<$kind> for crate::$kind {
            fn from(value: $kind) -> Self {
                Self::$service(value)
            }
        }
    )+};
}

pub mod admission;
pub mod capacity;
pub mod clocks;
pub mod compute;
pub mod consent;
pub mod context;
pub mod duplicate_identity;
pub mod effect;
pub mod fleet;
pub mod grants;
pub mod input;
pub mod measures;
pub mod membership;
pub mod mesh;
pub mod peer;
pub mod record;
pub mod reputation;
pub mod services;
pub mod settlement;
pub mod support;
pub mod timers;

pub use compute::{
    AnswerRisk, Check, End, Executed, FanIn, FinalTask, Gathered, Groups, Inputs, JobOptions,
    NoOutcome, ReduceError, ReduceSpec, Run, RunId, Submission, TrustOptions,
};
pub use context::Config;
pub use effect::{Effect, Event, Reply};
pub use fleet::Command as FleetCommand;
pub use input::{Command, CommandId, Input, Item, Terms, Transferred, Uploading};
pub use peer::Peer;
pub use record::{Record, RecordId};
pub use timers::Timer;
