//! A simulator that runs thousands of peers in virtual time.
//!
//! Each peer is the real state machine of `pocketmesh-protocol`. Everything around it is a model:
//! links, gossip, disks, sandboxes and clocks. One seed decides all that is random, so the same
//! scenario and seed repeat a run to the last message. The [`engine`] drives the peers, here and in
//! the protocol's tests; the [`World`] is its model of a scenario.
//!
//! Nothing here reads a clock, a socket or the machine's randomness. Only the command line measures
//! how long a run took.

pub mod addresses;
pub mod attack;
pub mod backups;
pub mod blobs;
pub mod checkers;
pub mod churn;
pub mod cliques;
pub mod closed;
pub mod compare;
pub mod disk;
pub mod engine;
pub mod favours;
pub mod fleet;
pub mod gossip;
mod grants;
pub mod grid;
pub mod journal;
pub mod life;
pub mod links;
pub mod meter;
pub mod node;
pub mod overlay;
pub mod plant;
pub mod plot;
pub mod relays;
pub mod report;
pub mod rng;
pub mod sandbox;
pub mod scenario;
pub mod script;
pub mod sealing;
pub mod seen;
pub mod services;
pub mod setup;
pub mod speedup;
pub mod support;
pub mod svg;
pub mod trace;
pub mod truth;
pub mod uplinks;
pub mod world;

pub use plant::Plant;
pub use report::Report;
pub use scenario::Scenario;
pub use world::World;
