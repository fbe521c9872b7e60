//! The nouns of storage at other peers: who keeps which shard, and what a visit to a keeper finds.
//! specs/protocol/storage.md.

use crate::{Hash, PeerId};
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use core::time::Duration;
use serde::{Deserialize, Serialize};

pub const HOUR: Duration = Duration::from_secs(3600);
pub const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long keepers hold what a head no longer names.
pub const RETENTION: Duration = DAY.saturating_mul(7);
/// How long an unpaid rental lasts: this, plus the time that was paid.
pub const GRACE_MIN: Duration = DAY.saturating_mul(30);
pub const GRACE_MAX: Duration = DAY.saturating_mul(90);
/// The longest time for which a keeper that leaves waits for its successor.
pub const NOTICE: Duration = DAY.saturating_mul(14);
/// A pack has this many shards for each that is needed to read it.
pub const EXPANSION: usize = 3;

/// The newest commit of a locker. Of two heads, the greater one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Head {
    /// That of the deed under which it was written.
    pub term: u64,
    pub serial: u64,
    pub commit: Hash,
}

/// Keepers that hold the same packs. The one at place i has shard i of each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Set {
    /// Any this many shards give the pack.
    pub needed: usize,
    pub places: Vec<Place>,
}

/// One place of a [`Set`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    pub keeper: PeerId,
    /// The keeper that it replaces, until it has proved that it has all shards.
    pub before: Option<PeerId>,
}

impl Place {
    /// The peers that may have its shards.
    pub fn holders(&self) -> impl Iterator<Item = PeerId> + use<> {
        [self.keeper].into_iter().chain(self.before)
    }
}

impl Set {
    /// The keepers that must have a commit before it is safe. Any two such groups overlap.
    pub fn quorum(&self) -> usize {
        (2 * self.places.len()).div_ceil(3)
    }

    /// In the order of their places.
    pub fn keepers(&self) -> impl Iterator<Item = PeerId> {
        self.places.iter().map(|place| place.keeper)
    }

    /// The place of which `peer` is a holder.
    pub fn place_of(&self, peer: PeerId) -> Option<usize> {
        let has_peer = |place: &Place| place.holders().any(|holder| holder == peer);
        self.places.iter().position(has_peer)
    }
}

/// All peers that may have shards of these sets.
pub fn holders(sets: &[Set]) -> BTreeSet<PeerId> {
    let places = sets.iter().flat_map(|set| &set.places);
    places.flat_map(Place::holders).collect()
}

/// All that decisions about a locker need to know of it. It is on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outline {
    /// It rises whenever the writer or the custodian changes.
    pub term: u64,
    pub writer: PeerId,
    pub custodian: PeerId,
    /// Keepers that the owner has named.
    pub chosen: Vec<PeerId>,
    pub head: Option<Head>,
    /// New packs go to the last one.
    pub sets: Vec<Set>,
    /// The term in which the sets were signed.
    pub roster_term: u64,
    /// For each set, the bytes at one of its places.
    pub bytes: Vec<u64>,
}

/// What a keeper offers for one locker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    /// Nano-credits for a GiB and an hour. 0 within a fleet.
    pub price: u64,
    /// Further bytes that it takes.
    pub room: u64,
    /// Byte-hours that are unpaid, by its own account.
    pub arrears: u64,
    /// Seconds for which it holds the data without a further payment. `None` is without an end.
    pub keeps_for: Option<u64>,
    pub is_leaving: bool,
}

/// Why a keeper does not do what it is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    #[error("it keeps nothing for others")]
    Off,
    #[error("its owner does not admit this device or this locker")]
    NotAdmitted,
    #[error("it has no more room for this locker")]
    NoRoom,
    #[error("its owner's rules pause it")]
    Paused,
    #[error("it does not have the data")]
    Missing,
    #[error("it takes the request for invalid")]
    Invalid,
    #[error("its disk has failed")]
    Disk,
}

/// A peer that would keep a locker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidate {
    pub peer: PeerId,
    pub quote: Quote,
    pub is_relayed: bool,
}

/// What to do at a keeper, besides bringing its head up to date and asking what it lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Visit {
    pub keeper: PeerId,
    /// It once had all packs up to this serial. Those that it lacks now are *lost*.
    pub whole_at: u64,
    pub challenge: Option<Challenge>,
    /// Whether to send it shards that it lacks, after the challenge.
    pub supplies: bool,
}

/// A read of random groups, among the shards that a keeper has or has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Challenge {
    pub seed: Hash,
    pub depth: Depth,
}

/// How much a [`Challenge`] reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// [`SAMPLE_GROUPS`] groups.
    Sample,
    /// One group of each shard.
    EveryShard,
    EveryByte,
}

/// A keeper without a tenth of the data fails 57 % of such challenges.
pub const SAMPLE_GROUPS: usize = 8;

/// What a [`Visit`] has found. Bytes are counted by the visitor, before it supplied any.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Report {
    pub quote: Quote,
    /// The head that the keeper has on its disk.
    pub head: Option<Head>,
    pub held: u64,
    pub lacking: u64,
    /// The part of `lacking` that it once had.
    pub lost: u64,
    /// Whether it got nothing because the shards that it lacks could not be rebuilt.
    pub is_starved: bool,
    /// `None` without a challenge.
    pub has_passed: Option<bool>,
}

/// How a [`Visit`] ends. The error is a sentence for people.
pub type Visited = Result<Report, String>;

/// What a keeper has on its disk for one locker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holding {
    /// The writer or custodian that was here last.
    pub visitor: PeerId,
    pub custodian: PeerId,
    /// The shards that the head names. Only these can be challenged, so only these cost rent.
    pub rented: u64,
    /// All bytes, with the commits and with what waits for its deletion.
    pub used: u64,
    /// Whether the roster no longer has a place for this keeper.
    pub is_released: bool,
}
