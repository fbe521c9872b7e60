//! Reads a part of a shard from its keeper, or computes it from those of others.

use super::{Tenancy, links::Fault};
use crate::{
    Error, Result, blocking,
    format::{
        block::{self, GROUP_BYTES},
        pack::Pack,
    },
};
use futures::{StreamExt, stream::FuturesUnordered};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    time::{Duration, Instant},
};
use tokio::time::timeout;

/// After this time without an answer, a further keeper is asked. The time then doubles, because
/// the own connection may be the slow one.
const HEDGE_AFTER: Duration = Duration::from_secs(5);
/// A keeper that has failed, or was overtaken, is asked last for this long.
const SLOW_FOR: Duration = Duration::from_secs(60);

/// A holder of a place.
#[derive(Clone, Copy, PartialEq)]
struct Source {
    place: usize,
    peer: PeerId,
}

/// Groups of the shard at `place`, verified and without their mask. `except` is not asked.
pub async fn groups(
    tenancy: &Tenancy,
    pack: &Pack,
    place: usize,
    groups: Range<u32>,
    except: Option<PeerId>,
) -> Result<Vec<u8>> {
    let mut sources = sources(tenancy, pack, place, except);
    let mut waiting: Vec<Source> = Vec::new();
    let mut reads = FuturesUnordered::new();
    let mut known = BTreeMap::new();
    let mut hedges = 0;
    let mut reason = "none has a place for it".to_owned();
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
        match timeout(HEDGE_AFTER * (1 << hedges.min(8)), reads.next()).await {
            Err(_) => hedges += 1,
            Ok(None) => return Err(Error::Unreadable(reason)),
            Ok(Some((source, read))) => {
                waiting.retain(|it| *it != source);
                match read {
                    Ok(bytes) => drop(known.insert(source.place, bytes)),
                    Err(fault) => {
                        reason = fault.at(source.peer);
                        tenancy.slow.lock().insert(source.peer, Instant::now());
                    }
                }
            }
        }
    }
    tenancy
        .slow
        .lock()
        .extend(waiting.iter().map(|it| (it.peer, Instant::now())));
    if let Some(bytes) = known.remove(&place) {
        return Ok(bytes);
    }
    let pack = pack.clone();
    blocking(move || pack.rebuild(place, known))
        .await
        .ok_or_else(unfit)
}

/// A whole shard, as its keeper has it.
pub async fn shard(
    tenancy: &Tenancy,
    pack: &Pack,
    place: usize,
    except: Option<PeerId>,
) -> Result<Vec<u8>> {
    let all = block::groups_of(&(0..pack.shard_len()));
    let mut bytes = groups(tenancy, pack, place, all, except).await?;
    let mask = tenancy.mask;
    let pack = pack.clone();
    let seal = move || {
        pack.mask(&mask, place, 0, &mut bytes);
        (block::hash(&bytes) == pack.shards[place]).then_some(bytes)
    };
    blocking(seal).await.ok_or_else(unfit)
}

fn unfit() -> Error {
    Error::Unreadable("the shards of a pack do not fit together".into())
}

/// All holders, the most promising first.
fn sources(
    tenancy: &Tenancy,
    pack: &Pack,
    wanted: usize,
    except: Option<PeerId>,
) -> VecDeque<Source> {
    let set = tenancy.state().papers.sets().get(pack.set).cloned();
    let places = set
        .iter()
        .flat_map(|set| &set.places)
        .take(pack.shards.len())
        .enumerate();
    let sources =
        places.flat_map(|(place, it)| it.holders().map(move |peer| Source { place, peer }));
    let mut sources: Vec<_> = sources.filter(|it| Some(it.peer) != except).collect();
    let mut slow = tenancy.slow.lock();
    slow.retain(|_, since| since.elapsed() < SLOW_FOR);
    sources.sort_by_cached_key(|&Source { place, peer }| {
        let needs_decoding = place != wanted && pack.needed() > 1;
        // Each pack begins with another keeper, so that reads spread over all of them.
        let lot = pack.shards[place];
        (
            !tenancy.links.host.is_connected(peer),
            slow.contains_key(&peer),
            needs_decoding,
            lot,
        )
    });
    sources.into()
}

async fn read(
    tenancy: &Tenancy,
    pack: &Pack,
    source: Source,
    groups: Range<u32>,
) -> (Source, Result<Vec<u8>, Fault>) {
    let offset = u64::from(groups.start) * GROUP_BYTES;
    let mut read = tenancy
        .links
        .read(source.peer, pack.shards[source.place], groups)
        .await;
    if let Ok(bytes) = &mut read {
        pack.mask(&tenancy.mask, source.place, offset, bytes);
    }
    (source, read)
}
