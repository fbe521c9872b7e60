//! Reads a part of a shard from its keeper, or computes it from those of others.

mod race;

use super::{
    Tenancy,
    links::{Fault, HEADROOM},
};
use crate::{
    Error, Result,
    format::{
        block::{self, GROUP_BYTES},
        pack::Pack,
    },
    request::GROUPS_MAX,
};
use futures::future::try_join_all;
use pocketmesh_io::{Activity, Permit, blocking};
use pocketmesh_types::PeerId;
use race::Race;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
};
use tokio::time::Instant;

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
        let passing = self.0.iter().filter(|(_, fault)| !fault.is_loss());
        let reasons: BTreeSet<_> = passing.map(|(peer, fault)| fault.at(*peer)).collect();
        match self.0.first() {
            None => Error::Unreadable("none has a place for it".into()),
            Some((peer, fault)) if reasons.is_empty() => Error::Lost(fault.at(*peer)),
            Some(_) => Error::Unreadable(Vec::from_iter(reasons).join("; ")),
        }
    }
}

/// Waits until the line has room for a read of this length.
pub async fn admit(tenancy: &Tenancy, len: u64) -> Permit {
    tenancy.links.reads.admit(len / HEADROOM).await
}

/// Groups of the shard at `place`, verified and without their mask. The caller has a permit from
/// [`admit`].
pub async fn groups(
    tenancy: &Tenancy,
    pack: &Pack,
    place: usize,
    groups: Range<u32>,
) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut ranges = Vec::from([groups]);
    while let Some(range) = ranges.pop() {
        match Race::new(tenancy, pack, place, range.clone()).run().await {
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
        let range = start..end.min(start + GROUPS_MAX);
        pieces.push(async move {
            let _permit = admit(tenancy, range.len() as u64 * GROUP_BYTES).await;
            groups(tenancy, pack, place, range).await
        });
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
    received: Activity,
) -> Result<Vec<u8>, Fault> {
    let links = &tenancy.links;
    let offset = u64::from(groups.start) * GROUP_BYTES;
    let began = Instant::now();
    let shard = pack.shards[source.place];
    let mut bytes = links
        .read_counting(source.peer, shard, groups, &received)
        .await?;
    // A short read may pass in a burst, and says little about a line.
    let seconds = began.elapsed().as_secs_f64().max(1.0);
    let rate = bytes.len() as f64 / seconds;
    links.link(source.peer).note_read_rate(rate as u64);
    pack.mask(&tenancy.mask, source.place, offset, &mut bytes);
    Ok(bytes)
}
