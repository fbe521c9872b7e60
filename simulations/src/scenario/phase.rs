//! The phases of a scenario, and what goes wrong in them.

use serde::{Deserialize, Serialize};

/// A part of the run, with its faults.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Phase {
    pub name: String,
    pub seconds: u64,
    pub faults: Faults,
}

/// What goes wrong during a phase.
#[derive(Debug, Clone, Copy, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Faults {
    /// The share of transmissions that are lost. A lost one is sent again. After six losses the
    /// connection breaks, and everything on its way over it is lost.
    pub loss: f64,
    /// The share of messages that are lost together with their connection.
    pub cut: f64,
    /// The share of messages that arrive a second time, up to ten seconds later, over whatever
    /// connection there is by then.
    pub replay: f64,
    /// The share of messages that are delivered out of order.
    pub reorder: f64,
    /// How many times per hour the mesh splits into two halves, and how long that lasts.
    pub partitions_per_hour: f64,
    pub partition_s: u64,
    /// The chance of a crash at each record: half of them before the record is on disk, half after,
    /// but before the peer is informed.
    pub crash_per_record: f64,
    /// How many times per hour each peer crashes at other moments.
    pub crashes_per_hour: f64,
    /// How many times per hour each peer is backed up, and as often restored from some backup.
    pub restores_per_hour: f64,
    /// The longest time that a crashed peer is down.
    pub down_s: u64,
    /// How many times per hour each peer's wall clock jumps, and by how much at most in either
    /// direction.
    pub clock_jumps_per_hour: f64,
    pub clock_jump_s: u64,
    /// How many times per hour the owner's rules pause each peer, and for how long at most.
    pub pauses_per_hour: f64,
    pub pause_s: u64,
    /// Switches churn off.
    pub no_churn: bool,
}
