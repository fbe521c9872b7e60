//! Reads a part of a shard from its keeper, or computes it from those of others.

use super::{Tenancy, links::Fault};
use crate::{
    Error, Result, blocking,
    format::{
        block::{self, GROUP_BYTES},
        pack::Pack,
    },
    request::GROUPS_MAX,
};
use futures::{StreamExt, future::try_join_all, stream::FuturesUnordered};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    time::Duration,
};
use tokio::time::{Instant, timeout};

/// How often a waiting read considers a further keeper. Each one that it asks doubles the time.
const HEDGE_EVERY: Duration = Duration::from_secs(5);
/// No line that works is slower than this.
const TRICKLE_BYTES_PER_S: u64 = 2 << 10;
/// A further keeper is worth asking if it was this many times faster than all that arrives now.
const HEDGE_GAIN: u64 = 4;

/// A holder of a place.
#[derive(Clone, Copy, PartialEq)]
struct Source {
    place: usize,
    peer: PeerId,
    /// Whether the roster no longer has it there. It may have the shard, but owes nothing.
    is_former: bool,
}

/// Why all sources together have not given some groups.
#[derive(Default)]
struct Faults(Vec<(PeerId, Fault)>);

impl Faults {
    fn has_damage(&self) -> bool {
        self.0.iter().any(|(_, it)| matches!(it, Fault::Wrong))
    }

    fn error(&self) -> Error {
        let passing = self.0.iter().find(|(_, fault)| !fault.is_loss());
        match (passing, self.0.first()) {
            (Some((peer, fault)), _) => Error::Unreadable(fault.at(*peer)),
            (None, Some((peer, fault))) => Error::Lost(fault.at(*peer)),
            (None, None) => Error::Unreadable("none has a place for it".into()),
        }
    }
}

/// Groups of the shard at `place`, verified and without their mask.
pub async fn groups(
    tenancy: &Tenancy,
    pack: &Pack,
    place: usize,
    groups: Range<u32>,
) -> Result<Vec<u8>> {
    let len = groups.len() as u64 * GROUP_BYTES;
    let _permit = tenancy.links.reads.admit(len).await;
    let mut bytes = Vec::new();
    let mut ranges = Vec::from([groups]);
    while let Some(range) = ranges.pop() {
        match gather(tenancy, pack, place, range.clone()).await {
            Ok(known) if bytes.is_empty() => bytes = decode(pack, place, known).await?,
            Ok(known) => bytes.extend(decode(pack, place, known).await?),
            // Each keeper may be damaged in another group, and whole in the rest.
            Err(faults) if faults.has_damage() && range.len() > 1 => {
                let middle = range.start.midpoint(range.end);
                ranges.extend([middle..range.end, range.start..middle]);
            }
            Err(faults) => return Err(faults.error()),
        }
    }
    Ok(bytes)
}

/// Reads these groups at `place`, or at enough other places.
async fn gather(
    tenancy: &Tenancy,
    pack: &Pack,
    place: usize,
    groups: Range<u32>,
) -> Result<BTreeMap<usize, Vec<u8>>, Faults> {
    let links = &tenancy.links;
    let mut sources = sources(tenancy, pack, place);
    let mut waiting: Vec<Source> = Vec::new();
    let mut reads = FuturesUnordered::new();
    let mut known = BTreeMap::new();
    let mut faults = Faults::default();
    let mut hedges = 0;
    while !known.contains_key(&place) && known.len() < pack.needed() {
        // The shard itself is as good as enough others.
        let weight = |it: &Source| {
            if it.place == place && hedges == 0 {
                pack.needed()
            } else {
                1
            }
        };
        while known.len() + waiting.iter().map(weight).sum::<usize>() < pack.needed() + hedges
            && let Some(source) = sources.pop_front()
        {
            waiting.push(source);
            reads.push(read(tenancy, pack, source, groups.clone()));
        }
        let before = links.downloads.bytes();
        let span = HEDGE_EVERY * (1 << hedges.min(3));
        let Ok(next) = timeout(span, reads.next()).await else {
            let rate = (links.downloads.bytes() - before) / span.as_secs();
            hedges += usize::from(choose_hedge(tenancy, &waiting, &mut sources, rate));
            continue;
        };
        let Some((source, read)) = next else {
            return Err(faults);
        };
        waiting.retain(|it| *it != source);
        match read {
            Ok(bytes) => drop(known.insert(source.place, bytes)),
            Err(fault) if source.is_former && !matches!(fault, Fault::Wrong) => {}
            Err(fault) => {
                links.link(source.peer).note_slow();
                faults.0.push((source.peer, fault));
            }
        }
    }
    for overtaken in waiting {
        links.link(overtaken.peer).note_slow();
    }
    Ok(known)
}

/// Whether the keepers in `waiting` are the bottleneck, while all reads together bring `rate`. If
/// so, the one to ask is the first of `spare`. On a full line, it would only halve the speed.
fn choose_hedge(
    tenancy: &Tenancy,
    waiting: &[Source],
    spare: &mut VecDeque<Source>,
    rate: u64,
) -> bool {
    let link = |source: &Source| tenancy.links.link(source.peer);
    if let Some(faster) = spare
        .iter()
        .position(|it| link(it).read_rate() > HEDGE_GAIN * rate)
    {
        spare.swap(0, faster);
        // Our own line may have become slower since, so one measurement justifies one hedge.
        link(&spare[0]).note_read_rate(0);
        return true;
    }
    let is_mute = |source: &Source| link(source).activity.idle() > 2 * HEDGE_EVERY;
    rate < TRICKLE_BYTES_PER_S || waiting.iter().all(is_mute)
}

async fn decode(pack: &Pack, place: usize, mut known: BTreeMap<usize, Vec<u8>>) -> Result<Vec<u8>> {
    if let Some(bytes) = known.remove(&place) {
        return Ok(bytes);
    }
    let pack = pack.clone();
    blocking(move || pack.rebuild(place, known))
        .await
        .ok_or_else(unfit)
}

/// A whole shard, as its keeper has it. One that waits in the outbox is not downloaded.
pub async fn shard(tenancy: &Tenancy, pack: &Pack, place: usize) -> Result<Vec<u8>> {
    if let Some(bytes) = tenancy.outbox().get(pack.shards[place]).await {
        return Ok(bytes);
    }
    let end = block::groups_of(&(0..pack.shard_len())).end;
    let mut pieces = Vec::new();
    for start in (0..end).step_by(GROUPS_MAX as usize) {
        pieces.push(groups(
            tenancy,
            pack,
            place,
            start..end.min(start + GROUPS_MAX),
        ));
    }
    let mut bytes = try_join_all(pieces).await?.concat();
    let mask = tenancy.mask;
    let pack = pack.clone();
    let seal = move || {
        pack.mask(&mask, place, 0, &mut bytes);
        (block::hash(&bytes) == pack.shards[place]).then_some(bytes)
    };
    blocking(seal).await.ok_or_else(unfit)
}

fn unfit() -> Error {
    Error::Lost("the shards of a pack do not fit together".into())
}

/// All holders, the most promising first. One that lacks its shard may still have most groups.
fn sources(tenancy: &Tenancy, pack: &Pack, wanted: usize) -> VecDeque<Source> {
    let set = tenancy.state().papers.sets().get(pack.set).cloned();
    let places = set
        .iter()
        .flat_map(|set| &set.places)
        .take(pack.shards.len())
        .enumerate();
    let mut sources: Vec<_> = places
        .flat_map(|(place, it)| {
            it.holders().map(move |peer| Source {
                place,
                peer,
                is_former: false,
            })
        })
        .collect();
    sources.sort_by_cached_key(|&Source { place, peer, .. }| {
        let link = tenancy.links.link(peer);
        let shard = pack.shards[place];
        let needs_decoding = place != wanted && pack.needed() > 1;
        // The last two spread the reads, so that the keepers' uplinks add up.
        (
            !tenancy.links.host.is_connected(peer),
            tenancy.census.holds(peer, shard) == Some(false),
            link.is_slow(),
            needs_decoding,
            link.calls_in_flight(),
            shard,
        )
    });
    for (place, peer) in tenancy.other_holders() {
        let is_listed = sources
            .iter()
            .any(|it| it.place == place && it.peer == peer);
        if !is_listed && place < pack.shards.len() {
            sources.push(Source {
                place,
                peer,
                is_former: true,
            });
        }
    }
    sources.into()
}

async fn read(
    tenancy: &Tenancy,
    pack: &Pack,
    source: Source,
    groups: Range<u32>,
) -> (Source, Result<Vec<u8>, Fault>) {
    let links = &tenancy.links;
    let offset = u64::from(groups.start) * GROUP_BYTES;
    let began = Instant::now();
    let mut read = links
        .read(source.peer, pack.shards[source.place], groups)
        .await;
    if let Ok(bytes) = &mut read {
        // A short read may pass in a burst, and says little about a line.
        let seconds = began.elapsed().as_secs_f64().max(1.0);
        let rate = bytes.len() as f64 / seconds;
        links.link(source.peer).note_read_rate(rate as u64);
        pack.mask(&tenancy.mask, source.place, offset, bytes);
    }
    (source, read)
}
