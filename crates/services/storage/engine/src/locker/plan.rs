//! Decides what the next head says: its changes, and which packs it drops or revives.

use super::{retention::retained_packs, spool::Batch};
use crate::{
    client::State,
    format::{
        commit::Change,
        pack::{Pack, PackId},
    },
};
use pocketmesh_types::rental::{Head, RETENTION};

/// A chain begins anew when it costs this much more than twice its content.
const CHAIN_SLACK: u64 = 4 << 20;

/// What a head will say, besides the packs of its batch.
pub struct Plan {
    pub batch: Batch,
    pub follows: Option<Head>,
    pub serial: u64,
    pub begins_chain: bool,
    pub packs: Vec<Pack>,
    pub changes: Vec<Change>,
    /// The packs of the batch that nothing uses any more.
    pub dead: Vec<PackId>,
    /// Whether the batch has all changes that wait. Only then may packs be dropped: a later batch
    /// may hold the deletion that made them dead.
    pub is_last: bool,
}

impl Plan {
    pub fn new(state: &mut State, batch: Batch, is_last: bool) -> Self {
        let now = state.index.clock.confirmed();
        // If the retention is unknown, neither a new chain nor a dropped pack may end a version.
        let retained = retained_packs(&state.index, now);
        let knows_retention = retained.is_ok();
        state.index.retained = retained.unwrap_or_else(|error| {
            tracing::warn!("{error}");
            let rented = state.packs.values().filter(|pack| pack.dropped.is_none());
            rented
                .map(|pack| pack.id)
                .chain(batch.packs.iter().copied())
                .collect()
        });
        let index = &state.index;
        let mut changes: Vec<_> = index.pending.iter().take(batch.changes).cloned().collect();
        let cost = state.chain_cost;
        let begins_chain = is_last
            && knows_retention
            && cost > CHAIN_SLACK
            && cost > 2 * content_bytes(state) + CHAIN_SLACK;
        if begins_chain {
            changes = index.lasting(now);
        }
        let serial = state.head.map_or(1, |head| head.serial + 1);
        let revised = |pack: &Pack| match (pack.dropped, index.is_used(pack.id)) {
            (None, false) => Some(Pack {
                dropped: Some(index.clock.latest()),
                ..pack.clone()
            }),
            (Some(_), true) => Some(Pack {
                dropped: None,
                serial,
                ..pack.clone()
            }),
            (Some(at), false) if at + RETENTION < now => None,
            _ => begins_chain.then(|| pack.clone()),
        };
        Self {
            follows: state.head,
            serial,
            begins_chain,
            packs: state
                .packs
                .values()
                .filter(|_| is_last)
                .filter_map(revised)
                .collect(),
            changes,
            dead: batch
                .packs
                .iter()
                .copied()
                .filter(|&pack| !index.is_used(pack))
                .collect(),
            batch,
            is_last,
        }
    }
}

/// About the length of a new chain.
fn content_bytes(state: &State) -> u64 {
    let now = state.index.clock.confirmed();
    let packs = state
        .packs
        .values()
        .filter(|it| it.dropped.is_none_or(|at| at + RETENTION >= now));
    let packs: usize = packs.map(|pack| 100 + 34 * pack.shards.len()).sum();
    (packs + state.index.lasting_bytes(now)) as u64
}
