//! Repair: sends a keeper the shards that it lacks. specs/storage.md §5.

use super::{Tenancy, fetch, links::Outgoing, survey::Shard};
use crate::{Error, format::pack::Pack};
use pocketmesh_types::PeerId;
use std::time::Duration;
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
        match fetch::shard(tenancy, &pack, shard.place).await {
            Ok(bytes) => {
                has_any = true;
                if !send(tenancy, keeper, shard, bytes).await || began.elapsed() > SUPPLY_FOR {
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
