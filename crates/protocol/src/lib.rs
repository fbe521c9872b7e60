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
pub mod capacity;
pub mod clocks;
pub mod compute;
pub mod context;
pub mod double;
pub mod effect;
pub mod fleet;
pub mod input;
pub mod mesh;
pub mod peer;
pub mod record;
pub mod reputation;
pub mod settlement;
pub mod timers;

pub use compute::options::{FanIn, Inputs, JobOptions, ReduceSpec};
pub use context::{Config, Terms};
pub use effect::{Check, Effect, Event, Reply, Run};
pub use input::{
    Command, CommandId, Executed, FleetCommand, Gathered, Groups, Input, Item, NoOutcome, RecordId,
    RunId, Submission,
};
pub use peer::Peer;
pub use record::{End, FinalTask, Record, ReduceError};
