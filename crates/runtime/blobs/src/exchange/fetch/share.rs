//! Spares the one source of a blob that several peers need. specs/protocol/blobs.md §4.
//!
//! The source hands each part to the first fetcher that asks, its *taker*, and refers all others to
//! that one. So it sends each part once, whenever the fetchers begin and however slow its line is.
//! We insist on the source only if a taker fails, or if the takers are the bottleneck.

use super::lock;
use crate::{PART_BYTES, exchange::frames::Mode};
use pocketmesh_types::{Output, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, RandomState},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::time::Instant;

/// A shorter delay is not worth a second copy, and may be that of a busy processor.
const DELAY_MIN: Duration = Duration::from_secs(15);
/// The source has to be asked before the whole fetch counts as stalled.
const DELAY_MAX: Duration = Duration::from_secs(45);
/// A taker may still have to receive this many parts before it has one for us.
const PARTS_AHEAD: f64 = 3.0;
/// We do not rely on a peer if the source is this many times faster.
const FAR_SLOWER: f64 = 8.0;
/// Bytes a second of a source that has sent us nothing yet.
const ASSUMED_RATE: f64 = 16_384.0;

/// Each of these files once, in an order that differs between fetchers. In the same order, all but
/// one of them would wait for each file.
pub fn own_order(files: impl IntoIterator<Item = Output>) -> Vec<Output> {
    let salt = RandomState::new();
    let mut files = Vec::from_iter(BTreeSet::from_iter(files));
    files.sort_by_cached_key(|file| salt.hash_one(file.id.as_bytes()));
    files
}

/// What we know of the peers that need the same files from one source. Clones share it, so that a
/// peer that has failed with one file does not delay the next.
#[derive(Debug, Clone)]
pub struct Sharing {
    me: PeerId,
    source: PeerId,
    peers: Arc<Mutex<BTreeMap<PeerId, Record>>>,
}

#[derive(Debug, Default)]
struct Record {
    bytes: u64,
    /// The time that these bytes took.
    span: Duration,
    has_failed: bool,
}

impl Record {
    fn rate(&self) -> f64 {
        self.bytes as f64 / self.span.as_secs_f64().max(1e-6)
    }
}

impl Sharing {
    /// `source` has all files. The caller must serve them to others while it fetches them.
    pub fn new(me: PeerId, source: PeerId) -> Self {
        Self {
            me,
            source,
            peers: Arc::default(),
        }
    }

    fn source_rate(&self) -> Option<f64> {
        let peers = lock(&self.peers);
        peers
            .get(&self.source)
            .filter(|record| record.bytes > 0)
            .map(Record::rate)
    }

    pub(super) fn on_received(&self, peer: PeerId, bytes: usize, span: Duration) {
        let mut peers = lock(&self.peers);
        let record = peers.entry(peer).or_default();
        record.bytes += bytes as u64;
        record.span += span;
    }

    pub(super) fn on_failed(&self, peer: PeerId) {
        lock(&self.peers).entry(peer).or_default().has_failed = true;
    }

    /// The peers that are of no use as takers.
    pub(super) fn unreliable(&self) -> BTreeSet<PeerId> {
        let rate_min = self.source_rate().unwrap_or(0.0) / FAR_SLOWER;
        let peers = lock(&self.peers);
        let bad = peers.iter().filter(|(_, record)| {
            record.has_failed || (record.span >= DELAY_MIN && record.rate() < rate_min)
        });
        bad.map(|(&peer, _)| peer)
            .chain([self.me, self.source])
            .collect()
    }
}

/// Decides for one blob what may be requested from the source.
#[derive(Debug)]
pub struct Share {
    sharing: Sharing,
    /// The taker of each missing part that the source has refused us.
    referrals: BTreeMap<u32, PeerId>,
    takers: BTreeSet<PeerId>,
    /// The parts that only the source can help with.
    insisted: BTreeSet<u32>,
    /// As of the last review.
    unreliable: BTreeSet<PeerId>,
    /// When we last asked the source for a part, or were referred by it.
    since: Instant,
    is_given_up: bool,
}

impl Share {
    pub fn new(sharing: Sharing) -> Self {
        Self {
            unreliable: sharing.unreliable(),
            sharing,
            referrals: BTreeMap::new(),
            takers: BTreeSet::new(),
            insisted: BTreeSet::new(),
            since: Instant::now(),
            is_given_up: false,
        }
    }

    /// The peers for whose parts we wait.
    pub fn takers(&self) -> Vec<PeerId> {
        self.takers.iter().copied().collect()
    }

    /// Whether we request as little as possible from `peer`, however fast it is.
    pub fn spares(&self, peer: PeerId) -> bool {
        peer == self.sharing.source && !self.is_given_up
    }

    /// Whether a peer has failed, or is far slower than the source.
    pub fn distrusts(&self, peer: PeerId) -> bool {
        peer != self.sharing.source && self.unreliable.contains(&peer)
    }

    /// Whether `part` may be requested from `peer`. The `holders` are known to have it.
    pub fn allows(&self, peer: PeerId, part: u32, holders: impl Iterator<Item = PeerId>) -> bool {
        let mut others = holders.chain(self.referrals.get(&part).copied());
        !self.spares(peer)
            || self.insisted.contains(&part)
            || others.all(|other| self.unreliable.contains(&other))
    }

    /// How to ask `peer` for a part, or for the list of its parts.
    pub fn mode(&self, peer: PeerId, part: Option<u32>) -> Mode {
        let is_first_try = part.is_some_and(|part| {
            !self.referrals.contains_key(&part) && !self.insisted.contains(&part)
        });
        if self.spares(peer) && is_first_try {
            Mode::Referable
        } else if peer == self.sharing.source || self.takers.contains(&peer) {
            Mode::Direct
        } else {
            Mode::Plain
        }
    }

    /// Gives up if the source has been idle for long, and the others together send less than half
    /// of what it would. `sample` is a part with which an unknown source may be measured.
    pub fn review(&mut self, source_idle: Duration, others_rate: u64, sample: Option<u32>) {
        self.unreliable = self.sharing.unreliable();
        let idle = source_idle.min(self.since.elapsed());
        if idle < DELAY_MIN {
            return;
        }
        let measured = self.sharing.source_rate();
        if measured.is_none() && self.insisted.is_empty() {
            self.insisted.extend(sample);
        }
        let rate = measured.unwrap_or(ASSUMED_RATE);
        let is_due =
            idle >= DELAY_MAX || idle.as_secs_f64() * rate >= PARTS_AHEAD * PART_BYTES as f64;
        if is_due && 2.0 * (others_rate as f64) < rate {
            tracing::debug!(?idle, rate, others_rate, "the takers are the bottleneck");
            self.is_given_up = true;
            for taker in BTreeSet::from_iter(self.referrals.values().copied()) {
                self.on_failed(taker);
            }
            self.unreliable = self.sharing.unreliable();
        }
    }

    /// The time in which we wait for the source itself does not count against the takers.
    pub fn on_asked(&mut self) {
        self.since = Instant::now();
    }

    pub fn on_referred(&mut self, part: u32, taker: PeerId) {
        self.since = Instant::now();
        self.referrals.insert(part, taker);
        if self.unreliable.contains(&taker) {
            self.insisted.insert(part);
        } else {
            self.takers.insert(taker);
        }
    }

    pub fn on_received(&self, peer: PeerId, bytes: usize, span: Duration) {
        self.sharing.on_received(peer, bytes, span);
    }

    pub fn on_stored(&mut self, part: u32) {
        self.referrals.remove(&part);
    }

    /// A taker will not pass on the parts that we know of. It may still do so with others.
    pub fn on_refused(&mut self, peer: PeerId) {
        self.takers.remove(&peer);
        let parts = self.referrals.extract_if(.., |_, taker| *taker == peer);
        self.insisted.extend(parts.map(|(part, _)| part));
    }

    /// A peer cannot be reached, or is of no use.
    pub fn on_failed(&mut self, peer: PeerId) {
        if self.takers.contains(&peer) {
            tracing::debug!(%peer, "a taker has failed");
            self.sharing.on_failed(peer);
            self.on_refused(peer);
        }
    }

    /// If the source cannot be reached, its line or ours is down. Then no taker is to blame.
    /// Returns whether that is so.
    pub fn excuses_others(&mut self, unreachable: PeerId) -> bool {
        if unreachable != self.sharing.source {
            return false;
        }
        for record in lock(&self.sharing.peers).values_mut() {
            record.has_failed = false;
        }
        *self = Self::new(self.sharing.clone());
        true
    }
}
