//! How much of the spool has reached the keepers, and how much more they would take.

use super::Locker;
use crate::{
    client::links::SPARE_BYTES,
    format::{
        block,
        pack::{Pack, PackId},
    },
};
use parking_lot::Mutex;
use pocketmesh_io::Activity;
use pocketmesh_types::{Hash, PeerId, rental::Set};
use std::collections::HashMap;

/// What has been sent since the spool was last empty.
#[derive(Default)]
pub struct Progress(Mutex<Sent>);

#[derive(Default)]
struct Sent {
    /// The bytes of the batches that are safe.
    retired: u64,
    /// The shards of the oldest batch that were begun, by pack and place.
    shards: HashMap<(PackId, usize), SentShard>,
    /// Stored bytes for each plain one, in the last batch of which any were sent.
    compression: Option<f64>,
}

struct SentShard {
    hash: Hash,
    offset: u64,
    /// The same before compression, as the spool counts.
    plain: u64,
}

impl Progress {
    pub(super) fn note(&self, pack: &Pack, place: usize, offset: u64) {
        let mut sent = self.0.lock();
        let hash = pack.shards[place];
        let shard = sent.shards.entry((pack.id, place));
        let shard = shard.or_insert(SentShard {
            hash,
            offset,
            plain: 0,
        });
        shard.offset = shard.offset.max(offset);
        shard.plain = shard.offset * u64::from(pack.plain_len()) / u64::from(pack.len);
        let stored: u64 = sent.shards.values().map(|it| it.offset).sum();
        let plain: u64 = sent.shards.values().map(|it| it.plain).sum();
        if plain > 0 {
            sent.compression = Some(stored as f64 / plain as f64);
        }
    }

    /// The plain bytes of the oldest batch that keepers have. Those sent twice count once.
    pub(super) fn bytes(&self) -> u64 {
        self.0.lock().shards.values().map(|it| it.plain).sum()
    }

    /// The shards of these packs that were begun at a place.
    pub(super) fn begun(&self, packs: &[PackId], place: usize) -> Vec<Hash> {
        let sent = self.0.lock();
        let shards = packs.iter().filter_map(|&id| sent.shards.get(&(id, place)));
        shards.map(|shard| shard.hash).collect()
    }

    pub(super) fn on_retired(&self, bytes: u64, is_spool_empty: bool) {
        let mut sent = self.0.lock();
        sent.shards.clear();
        sent.retired = if is_spool_empty {
            0
        } else {
            sent.retired + bytes
        };
    }
}

/// The traffic between a locker and its keepers. It counts the bytes for every keeper.
pub struct Traffic {
    /// Stored bytes, with those that keepers pass on.
    pub uploads: Activity,
    pub downloads: Activity,
    /// The part of `to_send` that keepers have.
    pub sent: u64,
    /// What the spool holds, or has held since it was last empty.
    pub to_send: u64,
    /// Those that take new packs.
    pub keepers: Vec<PeerId>,
    /// The bytes of `uploads` for each of `sent`, lately. It is above 0.
    pub compression: f64,
    needed: usize,
}

impl Traffic {
    /// The bytes of files whose shards for all keepers have this many.
    pub fn of_files(&self, bytes: u64) -> u64 {
        bytes * self.needed as u64 / self.keepers.len().max(1) as u64
    }
}

impl Locker {
    /// The set that takes new packs.
    pub(super) fn last_set(&self) -> Option<Set> {
        self.tenancy.state().papers.sets().last().cloned()
    }

    pub fn traffic(&self) -> Traffic {
        let set = self.last_set();
        let coded = |bytes: u64| match &set {
            Some(set) => bytes * set.places.len() as u64 / set.needed as u64,
            None => bytes,
        };
        let retired = self.progress.0.lock().retired;
        let compression = self.progress.0.lock().compression.unwrap_or(1.0);
        let to_send = coded(retired + self.backlog.borrow().bytes);
        Traffic {
            uploads: self.tenancy.links.uploads.clone(),
            downloads: self.tenancy.links.downloads.clone(),
            sent: to_send.min(coded(retired) + self.progress.bytes()),
            to_send,
            compression,
            keepers: set.iter().flat_map(Set::keepers).collect(),
            needed: set.as_ref().map_or(1, |set| set.needed),
        }
    }

    /// The bytes of further files that a quorum of the present keepers takes, after the spool, if
    /// none compress. `None` until so many have answered.
    pub fn room(&self) -> Option<u64> {
        let set = self.last_set()?;
        let links = &self.tenancy.links;
        let mut rooms = Vec::from_iter(set.keepers().filter_map(|it| links.link(it).room()));
        rooms.sort_unstable();
        let room = rooms.into_iter().nth_back(set.quorum() - 1)?;
        let sent = self.progress.bytes() / set.places.len() as u64;
        let of_place = block::len_in(room.saturating_sub(SPARE_BYTES)).saturating_add(sent);
        let waiting = self.backlog.borrow().bytes;
        Some(
            of_place
                .saturating_mul(set.needed as u64)
                .saturating_sub(waiting),
        )
    }
}
