//! Decides which part to request from which provider. Never waits, reads or writes.
//!
//! 1. The rarest part goes first. So peers that fetch the same blob soon have different parts to
//!    exchange.
//! 2. A part is not requested from a slow provider if a much faster one has it. So a slow origin
//!    sends each part about once.
//! 3. When every part has been requested, those of a provider that lags are requested from a second
//!    one. If our own line is the bottleneck, nobody lags.

use super::share::{Share, Sharing};
use crate::{Line, PART_BYTES};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::Instant;

/// If another provider is this many times faster, it gets the parts that both have.
const MUCH_FASTER: f64 = 2.0;
/// Providers from which one part is requested at the same time.
const REQUESTS_PER_PART_MAX: usize = 2;
/// A provider lags if another one is this many times faster.
const LAG_FACTOR: f64 = 4.0;
/// With fewer missing parts, it does not pay to measure a source that we spare.
const SAMPLE_FROM_PARTS: usize = 16;
/// Weight of the latest measurement in the average rate of a provider.
const RATE_WEIGHT: f64 = 0.3;

/// The state of all missing parts and of all providers.
///
/// A worker calls [`next`](Self::next) for the part to request, and reports the outcome with
/// [`done`](Self::done) or [`put_back`](Self::put_back).
#[derive(Debug)]
pub struct PartPicker {
    /// Wanted parts that are not stored yet.
    missing: BTreeMap<u32, Missing>,
    /// The missing parts that are not requested from anybody.
    unrequested: BTreeSet<u32>,
    sources: BTreeMap<PeerId, Source>,
    /// Randomises the order of equally rare parts, so that each fetch has its own.
    salt: u64,
    /// The least time after which a requested part is overdue.
    overdue_after: Duration,
    /// Limits what we request from the source while others fetch the same blob.
    share: Option<Share>,
}

#[derive(Debug, Default)]
struct Missing {
    requests: Vec<(PeerId, Instant)>,
}

#[derive(Debug, Default)]
struct Source {
    /// One bit per part that it has, or `None` while we assume that it has all.
    parts: Option<Vec<u8>>,
    /// Bytes per second; 0 before the first measurement.
    rate: f64,
    line: Line,
}

impl Source {
    fn has(&self, part: u32) -> bool {
        let at = part as usize;
        self.parts.as_ref().is_none_or(|bits| {
            bits.get(at / 8)
                .is_some_and(|byte| byte & (1 << (at % 8)) != 0)
        })
    }
}

impl PartPicker {
    /// Picks among these parts.
    pub fn new(parts: impl Iterator<Item = u32>, salt: u64, overdue_after: Duration) -> Self {
        let unrequested: BTreeSet<u32> = parts.collect();
        let missing = unrequested
            .iter()
            .map(|&part| (part, Missing::default()))
            .collect();
        Self {
            missing,
            unrequested,
            sources: BTreeMap::new(),
            salt,
            overdue_after,
            share: None,
        }
    }

    /// Spares the source that other fetchers need too.
    pub fn with_sharing(mut self, sharing: Option<Sharing>) -> Self {
        self.share = sharing.map(Share::new);
        self
    }

    pub fn share(&mut self) -> Option<&mut Share> {
        self.share.as_mut()
    }

    /// Whether every part is stored.
    pub fn is_done(&self) -> bool {
        self.missing.is_empty()
    }

    /// The blob is complete through another fetch.
    pub fn clear(&mut self) {
        self.missing.clear();
        self.unrequested.clear();
    }

    /// Adds a provider. It is assumed to have all parts.
    pub fn add_provider(&mut self, peer: PeerId, line: Line) {
        self.sources.entry(peer).or_default().line = line;
    }

    /// Removes a provider. Its pending requests are void.
    pub fn remove_provider(&mut self, peer: PeerId) {
        self.sources.remove(&peer);
        for (&part, missing) in &mut self.missing {
            missing.requests.retain(|&(provider, _)| provider != peer);
            if missing.requests.is_empty() {
                self.unrequested.insert(part);
            }
        }
    }

    /// Sets the parts that a provider has.
    pub fn set_parts(&mut self, peer: PeerId, parts: Vec<u8>) {
        if let Some(source) = self.sources.get_mut(&peer) {
            source.parts = Some(parts);
        }
    }

    /// Whether a provider has reported its parts. Such a provider may have more by now.
    pub fn is_partial(&self, peer: PeerId) -> bool {
        self.sources
            .get(&peer)
            .is_some_and(|source| source.parts.is_some())
    }

    /// Updates the rate of a provider that sent `bytes` in `span`.
    pub fn record_rate(&mut self, peer: PeerId, bytes: usize, span: Duration) {
        if let Some(share) = &self.share {
            share.on_received(peer, bytes, span);
        }
        if let Some(source) = self.sources.get_mut(&peer) {
            let rate = bytes as f64 / span.as_secs_f64().max(1e-6);
            let weight = if source.rate == 0.0 { 1.0 } else { RATE_WEIGHT };
            source.rate += (rate - source.rate) * weight;
        }
    }

    /// `part` is stored.
    pub fn done(&mut self, part: u32) {
        if let Some(share) = &mut self.share {
            share.on_stored(part);
        }
        self.missing.remove(&part);
        self.unrequested.remove(&part);
    }

    /// `peer` has not sent a part that was requested from it.
    pub fn put_back(&mut self, peer: PeerId, part: u32) {
        if let Some(missing) = self.missing.get_mut(&part) {
            missing.requests.retain(|&(provider, _)| provider != peer);
            if missing.requests.is_empty() {
                self.unrequested.insert(part);
            }
        }
    }

    /// The part to request from `peer` now, or `None`. It counts as requested.
    pub fn next(&mut self, peer: PeerId, now: Instant) -> Option<u32> {
        let part = self.rarest(peer).or_else(|| self.overdue(peer, now));
        if self.spares(peer) {
            self.review_share(peer, part.is_some());
        }
        let part = part?;
        self.unrequested.remove(&part);
        self.missing.get_mut(&part)?.requests.push((peer, now));
        Some(part)
    }

    fn spares(&self, peer: PeerId) -> bool {
        self.share.as_ref().is_some_and(|share| share.spares(peer))
    }

    fn review_share(&mut self, source: PeerId, is_asked: bool) {
        let others = self.sources.iter().filter(|(peer, _)| **peer != source);
        let others_rate = others.map(|(_, other)| other.line.activity().rate()).sum();
        let sample = self.unrequested.iter().nth(SAMPLE_FROM_PARTS).copied();
        if let Some((share, source)) = self.share.as_mut().zip(self.sources.get(&source)) {
            if is_asked {
                share.on_asked();
            }
            share.review(source.line.activity().idle(), others_rate, sample);
        }
    }

    /// The providers that have a part. Only one that has already sent something is believed.
    fn holders(&self, part: u32) -> impl Iterator<Item = PeerId> {
        self.sources
            .iter()
            .filter(move |(_, source)| source.rate > 0.0 && source.has(part))
            .map(|(&peer, _)| peer)
    }

    /// The rarest part that is not requested from anybody yet and that `peer` should send.
    fn rarest(&self, peer: PeerId) -> Option<u32> {
        let me = self.sources.get(&peer)?;
        let may_be_asked = |part: &u32| {
            me.has(*part)
                && self
                    .share
                    .as_ref()
                    .is_none_or(|share| share.allows(peer, *part, self.holders(*part)))
        };
        if self.sources.len() == 1 {
            // There is no other peer to exchange parts with, so we go in order, which suits disks
            // best.
            return self.unrequested.iter().copied().find(may_be_asked);
        }
        let others = || self.sources.iter().filter(|(other, _)| **other != peer);
        // Much faster providers get the parts that both have. A source that we spare does not:
        // leaving parts to it would only delay them.
        let faster: Vec<&Source> = others()
            .filter(|(other, source)| {
                me.rate > 0.0 && source.rate > MUCH_FASTER * me.rate && !self.spares(**other)
            })
            .map(|(_, source)| source)
            .collect();
        // Complete providers have every part, so only the partial ones tell which parts are rare.
        let partial: Vec<&Source> = others()
            .map(|(_, source)| source)
            .filter(|other| other.parts.is_some())
            .collect();
        let mine = self.unrequested.iter().copied().filter(may_be_asked);
        let for_me = mine.filter(|&part| !faster.iter().any(|other| other.has(part)));
        for_me.min_by_key(|&part| {
            (
                partial.iter().filter(|other| other.has(part)).count(),
                self.mixed(part),
            )
        })
    }

    /// The part that was requested from another provider the longest ago, if that is overdue.
    fn overdue(&self, peer: PeerId, now: Instant) -> Option<u32> {
        let me = self.sources.get(&peer)?;
        let late = self.missing.iter().filter_map(|(&part, missing)| {
            let (first, since) = missing.requests.first()?;
            let free = *first != peer && missing.requests.len() < REQUESTS_PER_PART_MAX;
            let is_late = self
                .share
                .as_ref()
                .is_some_and(|share| share.distrusts(*first))
                || (!self.spares(peer) && self.lags(*first, me, now.duration_since(*since)));
            (free && me.has(part) && is_late).then_some((*since, part))
        });
        late.min().map(|(_, part)| part)
    }

    /// Whether `peer` is the bottleneck for a part that `other` could send instead.
    fn lags(&self, peer: PeerId, other: &Source, waited: Duration) -> bool {
        let source = self
            .sources
            .get(&peer)
            .filter(|_| waited >= self.overdue_after);
        source.is_some_and(|Source { line, .. }| {
            let is_outrun = other.rate > LAG_FACTOR * line.activity().rate() as f64
                && other.rate * waited.as_secs_f64() > PART_BYTES as f64;
            is_outrun || line.lags(self.overdue_after)
        })
    }

    fn mixed(&self, part: u32) -> u64 {
        mix(self.salt, part)
    }
}

/// The finaliser of SplitMix64. Any permutation would do, as long as different salts give different
/// orders.
fn mix(salt: u64, part: u32) -> u64 {
    let mut mixed = salt ^ (u64::from(part) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATE: Duration = Duration::from_secs(2);

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    fn picker(parts: u32, peers: u8) -> PartPicker {
        let mut picker = PartPicker::new(0..parts, 7, LATE);
        (1..=peers).for_each(|number| picker.add_provider(peer(number), Line::default()));
        picker
    }

    #[test]
    fn a_single_provider_is_asked_in_order_and_once_per_part() {
        let mut picker = picker(3, 1);
        let now = Instant::now();
        let requests: Vec<_> = std::iter::from_fn(|| picker.next(peer(1), now)).collect();
        assert_eq!(requests, [0, 1, 2]);
        assert_eq!(picker.next(peer(1), now + LATE * 2), None);
    }

    #[test]
    fn the_rarest_part_goes_first_and_only_to_a_provider_that_has_it() {
        let mut picker = picker(8, 3);
        let now = Instant::now();
        picker.set_parts(peer(2), vec![0b0111_1111]);
        picker.set_parts(peer(3), vec![0b0011_1111]);
        assert_eq!(picker.next(peer(1), now), Some(7));
        assert_eq!(picker.next(peer(1), now), Some(6));
        let rest: BTreeSet<_> = std::iter::from_fn(|| picker.next(peer(3), now)).collect();
        assert_eq!(rest, BTreeSet::from([0, 1, 2, 3, 4, 5]));
        assert_eq!(picker.next(peer(2), now), None);
    }

    #[test]
    fn two_fetches_ask_in_different_orders() {
        let order = |salt| {
            let mut picker = PartPicker::new(0..64, salt, LATE);
            picker.add_provider(peer(1), Line::default());
            picker.add_provider(peer(2), Line::default());
            std::iter::from_fn(|| picker.next(peer(1), Instant::now())).collect::<Vec<_>>()
        };
        assert_ne!(order(1), order(2));
        assert_eq!(order(1).len(), 64);
    }

    #[test]
    fn parts_of_a_much_faster_provider_are_left_to_it() {
        let mut picker = picker(8, 2);
        let now = Instant::now();
        picker.set_parts(peer(2), vec![0b0000_1111]);
        picker.record_rate(peer(1), 1000, Duration::from_secs(1));
        picker.record_rate(peer(2), 10_000, Duration::from_secs(1));
        let slow: BTreeSet<_> = std::iter::from_fn(|| picker.next(peer(1), now)).collect();
        assert_eq!(slow, BTreeSet::from([4, 5, 6, 7]));
        picker.remove_provider(peer(2));
        assert!(picker.next(peer(1), now).is_some_and(|part| part < 4));
    }

    #[test]
    fn co_fetchers_are_asked_for_their_parts_even_if_the_source_is_much_faster() {
        let mut picker = picker(8, 2).with_sharing(Some(Sharing::new(peer(3), peer(1))));
        let now = Instant::now();
        picker.record_rate(peer(1), 1_000_000, Duration::from_secs(1));
        picker.record_rate(peer(2), 1000, Duration::from_secs(1));
        picker.set_parts(peer(2), vec![0x0f]);
        let mine: BTreeSet<_> = std::iter::from_fn(|| picker.next(peer(1), now)).collect();
        assert_eq!(mine, (4..8).collect());
        let theirs: BTreeSet<_> = std::iter::from_fn(|| picker.next(peer(2), now)).collect();
        assert_eq!(theirs, (0..4).collect());
    }

    #[test]
    fn an_overdue_part_is_requested_from_one_other_provider() {
        let mut picker = picker(1, 3);
        let now = Instant::now();
        assert_eq!(picker.next(peer(1), now), Some(0));
        assert_eq!(picker.next(peer(2), now), None);
        let later = now + LATE;
        assert_eq!(picker.next(peer(1), later), None);
        assert_eq!(picker.next(peer(2), later), Some(0));
        assert_eq!(picker.next(peer(3), later), None);
        picker.done(0);
        assert!(picker.is_done());
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_provider_keeps_its_part_until_another_is_far_faster() {
        let mut picker = picker(1, 2);
        let later = Instant::now() + LATE * 100;
        assert_eq!(picker.next(peer(1), Instant::now()), Some(0));
        picker.sources[&peer(1)].line.activity().note(5000);
        picker.record_rate(peer(2), 10_000, Duration::from_secs(1));
        assert_eq!(picker.next(peer(2), later), None);
        picker.record_rate(peer(2), 100_000, Duration::from_secs(1));
        assert_eq!(picker.next(peer(2), later), Some(0));
    }

    #[test]
    fn parts_of_a_removed_provider_are_requested_from_others() {
        let mut picker = picker(4, 2);
        let now = Instant::now();
        let requests: BTreeSet<_> = std::iter::from_fn(|| picker.next(peer(1), now)).collect();
        assert_eq!((requests.len(), picker.next(peer(2), now)), (4, None));
        picker.remove_provider(peer(1));
        let again: BTreeSet<_> = std::iter::from_fn(|| picker.next(peer(2), now)).collect();
        assert_eq!(again, requests);
        assert_eq!(picker.next(peer(1), now), None);
        picker.put_back(peer(2), 3);
        assert_eq!(picker.next(peer(2), now), Some(3));
    }
}
