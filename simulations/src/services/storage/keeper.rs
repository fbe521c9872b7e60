//! What one keeper really has of a locker, and what a challenge finds there.

use crate::{
    rng::SimRng,
    services::{CLOCK_ERROR_MAX, byte_hours},
};
use pocketmesh_types::{
    limits,
    rental::{Challenge, Depth, Head, Holding, SAMPLE_GROUPS},
};
use std::collections::BTreeMap;

/// The size of every shard.
pub const SHARD_BYTES: u64 = limits::SHARD_BYTES_MAX;

/// A shard, by the serial of its pack and its place.
pub type Shard = (u64, usize);

/// A peer that keeps a locker, or would.
#[derive(Debug, Default)]
pub struct Keeper {
    /// Whether it answers no visit, although its peer runs.
    pub is_away: bool,
    /// Whether it may damage shards, and claims any arrears.
    pub cheats: bool,
    pub head: Option<Head>,
    /// The shards that it has acknowledged, and whether each is intact.
    pub shards: BTreeMap<Shard, bool>,
    /// What its peer was told last.
    pub(super) holding: Option<Holding>,
    /// The byte-hours since its last challenge.
    unchallenged: u64,
}

/// The result of a challenge.
pub(super) struct Challenged {
    /// The byte-hours that the keeper has proved; `None` if it has failed.
    pub earned: Option<u64>,
    /// The number of damaged shards that were found, and are deleted.
    pub damaged: u64,
}

impl Keeper {
    pub fn damage_a_tenth(&mut self) {
        for is_intact in self.shards.values_mut().step_by(10) {
            *is_intact = false;
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.shards.len() as u64 * SHARD_BYTES
    }

    pub(super) fn has_intact(&self, shard: &Shard) -> bool {
        self.shards.get(shard) == Some(&true)
    }

    /// It has kept its shards for `span` microseconds more.
    pub(super) fn keep_for(&mut self, span: u64) {
        self.unchallenged += byte_hours(self.bytes(), span + CLOCK_ERROR_MAX);
    }

    /// Reads some or all of the shards that it should have.
    pub(super) fn challenge(&mut self, challenge: Challenge, owed: &[Shard]) -> Challenged {
        let mut drawn = owed.to_vec();
        if challenge.depth == Depth::Sample && !owed.is_empty() {
            let mut rng = SimRng::new(challenge.seed.to_u64(), "challenge");
            drawn = (0..SAMPLE_GROUPS)
                .map(|_| owed[rng.index(owed.len())])
                .collect();
        }
        drawn.retain(|shard| !self.has_intact(shard));
        let units = std::mem::take(&mut self.unchallenged);
        Challenged {
            earned: drawn.is_empty().then_some(units),
            damaged: drawn
                .iter()
                .filter_map(|shard| self.shards.remove(shard))
                .count() as u64,
        }
    }
}
