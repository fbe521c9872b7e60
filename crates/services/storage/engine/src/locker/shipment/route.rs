//! The way of one pack to its keepers. The writer uploads as many shards as give the pack, and the
//! other keepers gather theirs from these. specs/protocol/storage.md §4.

use crate::{
    Tenancy,
    client::links::{
        Fault, Links, Outgoing,
        passing::{self, Passing},
    },
    format::pack::Pack,
    request::Gather,
};
use pocketmesh_types::PeerId;
use std::{cmp::Reverse, collections::BTreeMap};
use tokio::{sync::watch, time::Instant};

/// A keeper that can lend its shard.
#[derive(Clone, Copy)]
pub struct Party {
    pub place: usize,
    pub keeper: PeerId,
    /// Whether it may get the key with which it computes its shard.
    pub may_unmask: bool,
}

pub struct Route<'a> {
    tenancy: &'a Tenancy,
    pack: &'a Pack,
    /// By place.
    sources: BTreeMap<usize, PeerId>,
    gatherers: Vec<PeerId>,
    /// For each source whose upload has ended, whether it has its shard.
    uploaded: watch::Sender<BTreeMap<PeerId, bool>>,
}

/// Those of the parties that could gather from all these sources.
fn gatherers(links: &Links, parties: &[Party], sources: &[Party]) -> Vec<PeerId> {
    let is_served = |&keeper: &PeerId| {
        sources
            .iter()
            .all(|source| passing::is_open(links, source.keeper, keeper))
    };
    let allowed = parties.iter().filter(|it| it.may_unmask);
    allowed.map(|it| it.keeper).filter(is_served).collect()
}

impl<'a> Route<'a> {
    /// The sources are those that can serve the most others. Among equals, each `turn` takes the
    /// next ones, so that their uplinks add up.
    pub fn new(tenancy: &'a Tenancy, pack: &'a Pack, parties: &[Party], turn: usize) -> Self {
        let links = &tenancy.links;
        let mut route = Self {
            tenancy,
            pack,
            sources: BTreeMap::new(),
            gatherers: Vec::new(),
            uploaded: watch::Sender::default(),
        };
        if parties.len() > pack.needed() {
            let mut sources = parties.to_vec();
            sources.rotate_left(turn.wrapping_mul(pack.needed()) % parties.len());
            sources.sort_by_cached_key(|&it| Reverse(gatherers(links, parties, &[it]).len()));
            sources.truncate(pack.needed());
            route.gatherers = gatherers(links, parties, &sources);
            route.sources = sources.iter().map(|it| (it.place, it.keeper)).collect();
        }
        route
    }

    /// Ends when only the keepers have work left, which is never unless all of them take part.
    pub async fn line_is_free(&self, keepers: usize) {
        if self.sources.len() + self.gatherers.len() < keepers || !self.are_sources_ready().await {
            std::future::pending().await
        }
    }

    /// Brings a keeper its shard, one way or the other.
    pub async fn deliver(
        &self,
        place: usize,
        keeper: PeerId,
        shard: Outgoing<'_>,
    ) -> Result<(), Fault> {
        if self.gatherers.contains(&keeper) && self.pass(place, keeper, shard).await {
            return Ok(());
        }
        let sent = self.tenancy.links.put_shard(keeper, shard).await;
        if self.sources.contains_key(&place) {
            self.uploaded
                .send_modify(|all| all.extend([(keeper, sent.is_ok())]));
        }
        sent
    }

    /// Waits until all sources have their shards, or one has failed.
    async fn are_sources_ready(&self) -> bool {
        let has_failure = |all: &BTreeMap<PeerId, bool>| all.values().any(|has| !has);
        let mut uploaded = self.uploaded.subscribe();
        let ended = uploaded.wait_for(|all| all.len() == self.sources.len() || has_failure(all));
        ended.await.is_ok_and(|all| !has_failure(&all))
    }

    /// Returns whether the keeper has gathered its shard.
    async fn pass(&self, place: usize, keeper: PeerId, shard: Outgoing<'_>) -> bool {
        let links = &self.tenancy.links;
        let len = self.pack.shard_len();
        let sources = self.sources.values().copied();
        let began = Instant::now();
        match passing::wait_for_sources(links, keeper, len, self.are_sources_ready()).await {
            Some(true) => {}
            Some(false) => return false,
            None => {
                for slow in sources.filter(|it| !self.uploaded.borrow().contains_key(it)) {
                    links.link(keeper).avoid(slow, began.elapsed());
                }
                return false;
            }
        }
        // All packs take these in the order of places, so none waits for another in a circle.
        let mut turns = Vec::new();
        for source in sources.clone() {
            turns.push(links.link(keeper).begin_gathering(source).await);
            if !passing::is_open(links, source, keeper) {
                return false;
            }
        }
        // From now on, a cancellation has to discard the shard.
        (shard.on_progress)(0);
        let times = sources.map(|it| links.link(it).upload_time(len));
        let passing = Passing {
            keeper,
            gather: Gather {
                is_draft: shard.is_draft,
                ..passing::recipe(self.pack, place, &self.sources, &self.tenancy.mask)
            },
            upload_time: times.max().unwrap_or_default(),
            on_progress: shard.on_progress,
        };
        passing.run(links).await
    }
}
