//! The inputs, effects, timers and records of storage.

use crate::services::gauge::Gauge;
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{
    LockerId, PeerId, Prefix, UnixTime,
    factors::Requirements,
    rental::{Candidate, DAY, Depth, Head, Holding, Outline, Set, Visit, Visited},
};
use serde::{Deserialize, Serialize};

/// The terms on which this device keeps data for others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeepTerms {
    pub space: u64,
    /// Nano-credits for a GiB and an hour, at least 1. A rental keeps its first price.
    pub price: u64,
    /// Peers that may use all of the space.
    pub friends: BTreeSet<PeerId>,
    /// Whether all members of a closed mesh may.
    pub welcomes_members: bool,
    /// Friends whose lockers stay without pay, as long as this device has a place in them.
    pub forever: BTreeSet<PeerId>,
    pub refused: BTreeSet<LockerId>,
    pub is_leaving: bool,
    /// Whether the owner's rules forbid the traffic now.
    pub is_paused: bool,
}

/// The terms on which this device has others keep data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RentTerms {
    pub price_max: u64,
    /// A keeper that fails for this long is replaced.
    pub patience: Duration,
    /// What a stranger must meet to be hired.
    pub require: Requirements,
}

impl Default for RentTerms {
    fn default() -> Self {
        Self {
            // Ten times what a keeper asks by default. *Guess*.
            price_max: 500,
            patience: 7 * DAY,
            require: Requirements::default(),
        }
    }
}

/// What the driver reports about storage.
#[derive(Debug, Clone)]
pub enum Input {
    Terms(KeepTerms, RentTerms),
    /// This is on our disk for another's locker: at the start, and after each change.
    Held(LockerId, Holding),
    /// A peer has asked what we lack of a locker, as it does in each visit.
    Asked(LockerId, PeerId),
    /// Nothing of another's locker is on our disk any more.
    Dropped(LockerId),
    /// This device has a key of a locker: at the start, and after each change.
    Outlined(LockerId, Outline),
    /// Answers [`Effect::RequestQuotes`].
    Quotes(LockerId, Vec<Candidate>),
    /// Answers [`Effect::Visit`].
    Visited(LockerId, Visit, Visited),
    /// The owner wants all keepers visited now.
    Check {
        depth: Option<Depth>,
        /// Whether those that fail are replaced without patience.
        replaces: bool,
    },
}

/// What the driver is to do about storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Delete all that we keep of a locker.
    Drop(LockerId),
    /// Delete what no head has named for the time of retention, by this clock of seconds.
    Sweep {
        age: u64,
    },
    /// Ask other peers for newer papers of a locker, and for their quotes.
    RequestQuotes(LockerId),
    /// Sign and save the second list as the roster, if that still is the first.
    Enrol(LockerId, Vec<Set>, Vec<Set>),
    Visit(LockerId, Visit),
    /// A quorum of keepers has this head. The writer may delete its own copy of the data.
    Safe(LockerId, Head),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Keeper,
    Client(LockerId),
}

/// Each record replaces the one before it about the same thing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The keeper's clock, in seconds.
    Age(u64),
    Rental(LockerId, Option<Rental>),
    Tab(LockerId, PeerId, Option<Tab>),
}

nest!(Storage: Input, Timer, Record);

/// One locker at this keeper. Times are seconds of its age.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rental {
    /// The custodian, who pays.
    pub client: PeerId,
    /// The peer for whose sake the locker was admitted. That outlasts a restore on a new device.
    pub(super) sponsor: PeerId,
    pub(super) prefix: Option<Prefix>,
    /// 0 for the own fleet.
    pub price: u64,
    pub used: u64,
    pub(super) gauge: Gauge,
    pub(super) began: u64,
    pub(super) paid_until: u64,
    pub is_released: bool,
    /// Whether its last payment was a mere promise, for more than we would give it.
    pub(super) is_uncovered: bool,
    pub(super) leaves_at: Option<u64>,
}

/// One keeper of one locker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tab {
    /// Another custodian may have paid in any other term.
    pub(super) term: u64,
    /// `None` for an inherited keeper that has not answered yet.
    pub price: Option<u64>,
    /// Since the last challenge.
    pub(super) gauge: Gauge,
    pub(super) whole_at: u64,
    pub challenged: UnixTime,
    pub(super) has_failed_last: bool,
    pub(super) strikes: u8,
    pub failing_since: Option<UnixTime>,
}
