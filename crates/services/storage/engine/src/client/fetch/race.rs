//! The reads of one range at several keepers. specs/protocol/storage.md §3.
//!
//! A read that seems stuck gets a rival, its *hedge*. If both then deliver, the slower one is
//! withdrawn, or all bytes would cross the line twice.

use super::{Faults, Source, read, sources};
use crate::{
    Tenancy,
    client::links::Fault,
    format::{block::GROUP_BYTES, pack::Pack},
};
use futures::{
    FutureExt,
    future::{BoxFuture, select_all},
};
use pocketmesh_io::Activity;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem,
    ops::Range,
    time::Duration,
};
use tokio::time::{Instant, timeout};

/// How often rivals are compared.
const COMPARE_EVERY: Duration = Duration::from_secs(1);
/// How often a waiting read considers a further keeper. Each one that it asks doubles the time.
const HEDGE_EVERY: Duration = Duration::from_secs(5);
/// No line that works is slower than this.
const TRICKLE_BYTES_PER_S: u64 = 2 << 10;
/// A further keeper is worth asking if it was this many times faster than all that arrives now.
const HEDGE_GAIN: u64 = 4;

pub(super) struct Race<'a> {
    tenancy: &'a Tenancy,
    pack: &'a Pack,
    place: usize,
    groups: Range<u32>,
    /// The holders to ask next, the most promising first.
    spare: VecDeque<Source>,
    running: Vec<Read<'a>>,
    /// No source is withdrawn twice, so keepers that take turns at stalling cannot prevent an end.
    withdrawn: Vec<Source>,
    known: BTreeMap<usize, Vec<u8>>,
    hedges: u32,
}

struct Read<'a> {
    source: Source,
    answer: BoxFuture<'a, Result<Vec<u8>, Fault>>,
    received: Activity,
    /// Whether it had bytes at the last comparison, so that its rate means something.
    is_measured: bool,
    is_hedged: bool,
}

impl<'a> Race<'a> {
    pub fn new(tenancy: &'a Tenancy, pack: &'a Pack, place: usize, groups: Range<u32>) -> Self {
        Self {
            tenancy,
            pack,
            place,
            groups,
            spare: sources(tenancy, pack, place),
            running: Vec::new(),
            withdrawn: Vec::new(),
            known: BTreeMap::new(),
            hedges: 0,
        }
    }

    /// Returns the groups at the wanted place, or at enough other places.
    pub async fn run(mut self) -> Result<BTreeMap<usize, Vec<u8>>, Faults> {
        let links = &self.tenancy.links;
        let mut faults = Faults::default();
        while !self.is_enough([]) {
            let Some((source, answer)) = self.next_answer().await else {
                return Err(faults);
            };
            match answer {
                Ok(bytes) => drop(self.known.insert(source.place, bytes)),
                Err(fault) if source.is_former && !matches!(fault, Fault::Wrong) => {}
                Err(fault) => {
                    links.link(source.peer).note_slow();
                    faults.0.push((source.peer, fault));
                }
            }
        }
        // A keeper that is still being dialled has shown nothing of its speed.
        let overtaken = self.running.iter().map(|read| read.source.peer);
        for keeper in overtaken.filter(|&keeper| links.host.is_connected(keeper)) {
            links.link(keeper).note_slow();
        }
        Ok(self.known)
    }

    /// Whether these places and the known ones give the wanted groups.
    fn is_enough(&self, places: impl IntoIterator<Item = usize>) -> bool {
        let all: BTreeSet<_> = self.known.keys().copied().chain(places).collect();
        all.contains(&self.place) || all.len() >= self.pack.needed()
    }

    /// `None` when all sources have answered.
    async fn next_answer(&mut self) -> Option<(Source, Result<Vec<u8>, Fault>)> {
        let downloads = &self.tenancy.links.downloads;
        let mut since = Instant::now();
        let mut before = downloads.bytes();
        loop {
            self.ask_enough();
            if self.running.is_empty() {
                return None;
            }
            if let Ok((answer, at)) = timeout(COMPARE_EVERY, first_of(&mut self.running)).await {
                return Some((self.running.remove(at).source, answer));
            }
            self.rank();
            self.withdraw_losers();
            let span = since.elapsed();
            if span >= HEDGE_EVERY * (1 << self.hedges.min(3)) {
                if self.choose_hedge((downloads.bytes() - before) / span.as_secs()) {
                    self.hedge_slowest();
                }
                since = Instant::now();
                before = downloads.bytes();
            }
        }
    }

    fn trusted_places(&self) -> impl Iterator<Item = usize> {
        let trusted = self.running.iter().filter(|read| !read.is_hedged);
        trusted.map(|read| read.source.place)
    }

    fn ask_enough(&mut self) {
        while !self.is_enough(self.trusted_places())
            && let Some(source) = self.spare.pop_front()
        {
            let received = Activity::default();
            let groups = self.groups.clone();
            self.running.push(Read {
                source,
                answer: read(self.tenancy, self.pack, source, groups, received.clone()).boxed(),
                received,
                is_measured: false,
                is_hedged: false,
            });
        }
    }

    /// Sorts the reads by the time that they still need.
    fn rank(&mut self) {
        let len = self.groups.len() as u64 * GROUP_BYTES;
        self.running.sort_by_cached_key(|read| {
            // Other places help only together, and would share the line.
            let is_wanted = read.source.place == self.place;
            let reads = if is_wanted { 1 } else { self.pack.needed() };
            let left = len.saturating_sub(read.received.bytes()) * reads as u64;
            left * 1000 / read.received.rate().max(1)
        });
    }

    /// Ends the reads that faster ones make needless. A silent read costs nothing, and stays.
    fn withdraw_losers(&mut self) {
        let mut faster = Vec::new();
        for mut read in mem::take(&mut self.running) {
            let is_flowing = read.is_measured && read.received.idle() < HEDGE_EVERY;
            read.is_measured = read.received.bytes() > 0;
            let is_needless = self.is_enough(faster.iter().copied());
            if is_flowing && is_needless && !self.withdrawn.contains(&read.source) {
                self.withdraw(&read);
                continue;
            }
            faster.extend(is_flowing.then_some(read.source.place));
            self.running.push(read);
        }
    }

    /// The reads in `running` have overtaken this one, and need no further hedge.
    fn withdraw(&mut self, loser: &Read<'_>) {
        // After a stall of our own line, equal keepers race, and the loser's uplink is still needed.
        let far_ahead = HEDGE_GAIN * loser.received.rate();
        if loser.is_hedged && self.running.iter().any(|it| it.received.rate() > far_ahead) {
            self.tenancy.links.link(loser.source.peer).note_slow();
        }
        self.withdrawn.push(loser.source);
        self.spare.push_back(loser.source);
        for winner in &mut self.running {
            winner.is_hedged = false;
        }
    }

    /// Whether the asked keepers are the bottleneck, while all reads together bring `rate`. If so,
    /// the one to ask is the first of `spare`. On a full line, it would only halve the speed.
    fn choose_hedge(&mut self, rate: u64) -> bool {
        let links = &self.tenancy.links;
        let is_faster = |it: &Source| links.link(it.peer).read_rate() > HEDGE_GAIN * rate;
        if let Some(faster) = self.spare.iter().position(is_faster) {
            self.spare.swap(0, faster);
            // Our own line may have become slower since, so one measurement justifies one hedge.
            links.link(self.spare[0].peer).note_read_rate(0);
            return true;
        }
        let is_mute = |it: &Read<'_>| links.link(it.source.peer).activity.idle() > 2 * HEDGE_EVERY;
        rate < TRICKLE_BYTES_PER_S || self.running.iter().all(is_mute)
    }

    fn hedge_slowest(&mut self) {
        if let Some(slowest) = self.running.iter_mut().rfind(|read| !read.is_hedged) {
            slowest.is_hedged = true;
            self.hedges += 1;
        }
    }
}

/// The first answer, and the position of its read.
async fn first_of(reads: &mut [Read<'_>]) -> (Result<Vec<u8>, Fault>, usize) {
    let first = select_all(reads.iter_mut().map(|read| &mut read.answer));
    let (answer, at, _) = first.await;
    (answer, at)
}
