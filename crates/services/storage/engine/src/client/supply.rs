//! Repair: brings a keeper the shards that it lacks. specs/protocol/storage.md §5.

use super::{
    Tenancy, fetch,
    links::{
        Outgoing, SPARE_BYTES, longest_upload_time,
        passing::{self, PASSED_BYTES_MIN, Passing},
    },
    survey::Shard,
};
use crate::{Error, format::pack::Pack, request::Gather};
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// A visit begins no further shard after this time, so that new heads reach the keeper in between.
const SUPPLY_FOR: Duration = Duration::from_secs(5);

/// Sends shards for a while, those of present files first. Returns whether any could be rebuilt.
/// The next visit shows what the keeper has taken. If it `insists`, it tries hopeless packs too.
pub async fn run(tenancy: &Tenancy, keeper: PeerId, mut shards: Vec<Shard>, insists: bool) -> bool {
    let mut sources = tenancy.other_holders();
    sources.retain(|&(_, peer)| tenancy.links.host.is_connected(peer));
    tenancy.census.note_sources(sources);
    shards.sort_by_key(|shard| shard.is_for_undo);
    let began = Instant::now();
    let mut has_any = false;
    for shard in shards {
        let Some(pack) = pack_to_rebuild(tenancy, &shard, insists) else {
            continue;
        };
        if has_any && began.elapsed() > SUPPLY_FOR {
            break;
        }
        if pass(tenancy, keeper, &pack, shard).await {
            tenancy.census.amend(keeper, shard.hash, true);
            has_any = true;
            continue;
        }
        match fetch::shard(tenancy, &pack, shard.place).await {
            Ok(bytes) => {
                has_any = true;
                if !send(tenancy, keeper, shard, bytes).await {
                    break;
                }
            }
            Err(Error::Lost(_)) => tenancy.census.note_hopeless(pack.id),
            Err(error) => tracing::debug!(%error, pack = pack.id, "failed to rebuild a shard"),
        }
    }
    has_any
}

fn pack_to_rebuild(tenancy: &Tenancy, shard: &Shard, insists: bool) -> Option<Pack> {
    let state = tenancy.state();
    let pack = state.packs.get(&shard.pack)?;
    (insists || !tenancy.census.is_hopeless(&state, pack)).then(|| pack.clone())
}

/// Returns whether the keeper has gathered the shard from others.
async fn pass(tenancy: &Tenancy, keeper: PeerId, pack: &Pack, shard: Shard) -> bool {
    if shard.len < PASSED_BYTES_MIN {
        return false;
    }
    let Some(gather) = plan(tenancy, keeper, pack, shard.place).await else {
        return false;
    };
    let passing = Passing {
        keeper,
        gather,
        // Our download would need the same uplinks, so even slow sources are worth the wait.
        upload_time: longest_upload_time(shard.len),
        on_progress: &drop::<u64>,
    };
    passing.run(&tenancy.links).await
}

/// How a keeper can get its shard from those that have confirmed theirs.
async fn plan(tenancy: &Tenancy, keeper: PeerId, pack: &Pack, wanted: usize) -> Option<Gather> {
    let links = &tenancy.links;
    let papers = tenancy.papers();
    let places = &papers.sets().get(pack.set)?.places;
    let mut sources = Vec::new();
    for (at, (place, &block)) in places.iter().zip(&pack.shards).enumerate() {
        let source = place.holders().find(|&it| {
            tenancy.census.holds(it, block) == Some(true)
                && links.host.is_connected(it)
                && passing::is_open(links, it, keeper)
        });
        match source {
            Some(before) if at == wanted => {
                return Some(passing::copy(before, block, pack.shard_len(), SPARE_BYTES));
            }
            source => sources.extend(source.map(|source| (at, source))),
        }
    }
    // The order of hashes spreads the load.
    sources.sort_by_key(|&(place, _)| pack.shards[place]);
    let sources = BTreeMap::from_iter(sources.get(..pack.needed())?.iter().copied());
    let may_unmask = passing::may_unmask(links, &papers.deed.body.chosen, keeper).await;
    may_unmask.then(|| passing::recipe(pack, wanted, &sources, &tenancy.mask))
}

/// Returns whether the keeper has taken the shard.
async fn send(tenancy: &Tenancy, keeper: PeerId, shard: Shard, bytes: Vec<u8>) -> bool {
    let links = &tenancy.links;
    // This keeper deletes its damaged copy first, which may hold the last copy of some groups.
    if links.link(keeper).is_damaged(shard.hash) {
        tenancy.outbox().keep(shard.hash, bytes.clone()).await;
    }
    let sent = links
        .put_shard(keeper, Outgoing::new(shard.hash, &bytes))
        .await;
    match &sent {
        Ok(()) => tenancy.census.amend(keeper, shard.hash, true),
        Err(fault) => {
            tracing::debug!("failed to send a shard to {}", fault.at(keeper));
            tenancy.outbox().keep(shard.hash, bytes).await;
        }
    }
    sent.is_ok()
}
