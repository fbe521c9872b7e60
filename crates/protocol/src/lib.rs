//! One peer of the mesh as a state machine: inputs go in, effects come out.
//!
//! A driver tells [`Peer::handle`] what happened and carries out the [`Effect`]s that it returns.
//! The daemon and the simulator are two drivers of the same code.
//!
//! This crate has no sockets, clock, files, threads, async code or source of randomness.
//! `#![no_std]` lets the compiler enforce that, and the `clippy.toml` beside this crate bans what
//! `core`, `alloc` and the dependencies would still allow.
#![no_std]
extern crate alloc;

pub mod admission;
pub mod auction;
pub mod bidding;
pub mod capacity;
pub mod clocks;
pub mod context;
mod deliveries;
pub mod double;
pub mod effect;
pub mod execution;
pub mod fleet;
mod fuel_clock;
pub mod fuel_mean;
pub mod input;
pub mod jobs;
pub mod lottery;
pub mod mesh;
pub mod offers;
pub mod options;
pub mod peer;
pub mod programs;
pub mod queue_depth;
pub mod record;
pub mod reputation;
pub mod settlement;
pub mod standing;
pub mod status;
pub mod timers;
pub mod turns;
pub mod verification;

pub use context::{Config, Terms};
pub use effect::{Check, Effect, Event, Reply, Run};
pub use input::{
    Command, CommandId, Executed, FleetCommand, Gathered, Groups, Input, Item, NoOutcome, RecordId,
    RunId, Submission,
};
pub use options::{FanIn, Inputs, JobOptions, ReduceSpec};
pub use peer::Peer;
pub use record::{End, FinalTask, Record, ReduceError};
