//! Rewrites the used bytes of packs that are mostly dead, and joins many small packs.
//!
//! Bytes that several versions share move once, and stay shared.

use super::{
    Locker, chunks::CHUNK_BYTES_MAX, draft::Draft, index::Index, retention::Retention,
    uploads::Upload,
};
use crate::{
    Error, Result,
    client::{State, census::Census},
    format::{
        commit::{Change, Entry, Extent},
        pack::{Pack, PackId},
    },
};
use futures::TryStreamExt;
use pocketmesh_io::blocking;
use pocketmesh_types::{UnixTime, rental::HOUR};
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    mem,
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

/// A round begins when nothing was written for this long.
const IDLE: Duration = Duration::from_secs(2);
/// The used bytes that one round moves.
const ROUND_BYTES: u64 = 64 << 20;
/// Packs below this size are joined once there are this many.
const SMALL_BYTES: u32 = 256 << 10;
const SMALL_PACKS_MAX: usize = 256;

pub async fn run(locker: &Arc<Locker>) {
    let mut backlog = locker.backlog();
    loop {
        while timeout(IDLE, backlog.changed()).await.is_ok() {}
        if backlog.borrow().batches.is_empty()
            && let Err(error) = round(locker).await
        {
            tracing::debug!(%error, "failed to compact packs");
            // What it has written so far is a change too, which must not begin the next round.
            tokio::time::sleep(HOUR).await;
            continue;
        }
        while timeout(24 * HOUR, backlog.changed()).await.is_err() {
            if let Err(error) = expire(locker).await {
                tracing::debug!(%error, "failed to drop expired versions");
            }
        }
    }
}

/// Only a commit drops packs. So an idle locker makes one if it pays rent for expired versions.
async fn expire(locker: &Arc<Locker>) -> Result<()> {
    let rented: HashSet<_> = {
        let state = locker.tenancy.state();
        let packs = state.packs.values().filter(|pack| pack.dropped.is_none());
        packs.map(|pack| pack.id).collect()
    };
    let restate = move |index: &Index| {
        let retention = Retention::of(index)?;
        let used: HashSet<_> = used_extents(index).iter().map(|it| it.0).collect();
        let has_expired = !rented.is_subset(&used);
        Ok(Vec::from_iter(has_expired.then(|| retention.change(index))))
    };
    locker.change(None, restate).await.map(drop)
}

/// The versions that keep their packs from being dropped.
fn rented_entries(index: &Index) -> impl Iterator<Item = (&str, UnixTime, &[Extent])> {
    let since = Retention::at_least(index).rented_since(index.clock.confirmed());
    index.extents_since(since.unwrap_or(UnixTime(u64::MAX)))
}

fn used_extents(index: &Index) -> Vec<Extent> {
    let extents = rented_entries(index).flat_map(|(_, _, extents)| extents);
    union(extents.copied().collect())
}

/// Sorts extents, and joins those that overlap or touch.
pub(super) fn union(mut extents: Vec<Extent>) -> Vec<Extent> {
    extents.sort_unstable();
    extents.dedup_by(
        |&mut Extent(next_pack, next_start, next_len), Extent(pack, start, len)| {
            let touches = next_pack == *pack && next_start <= *start + *len;
            if touches {
                *len = (next_start + next_len - *start).max(*len);
            }
            touches
        },
    );
    extents
}

fn choose(state: &State, census: &Census, used: &[Extent]) -> HashSet<PackId> {
    let mut live = HashMap::<PackId, u64>::new();
    for &Extent(pack, _, len) in used {
        *live.entry(pack).or_default() += u64::from(len);
    }
    let packs = state.packs.values().filter(|it| live.contains_key(&it.id));
    let is_crowded = packs
        .clone()
        .filter(|it| it.plain_len() < SMALL_BYTES)
        .count()
        > SMALL_PACKS_MAX;
    let is_wasteful = |pack: &&Pack| match pack.plain_len() {
        ..SMALL_BYTES => is_crowded,
        len => 2 * live[&pack.id] < u64::from(len),
    };
    // A merged history may bring packs that were coded for other keepers.
    let is_misplaced = |pack: &&Pack| {
        let set = state.papers.sets().get(pack.set);
        set.is_none_or(|set| set.needed != pack.needed())
    };
    let mut bytes = 0;
    let fits = |pack: &&Pack| {
        bytes += live[&pack.id];
        bytes <= ROUND_BYTES
    };
    packs
        // One lost pack must not stop every round.
        .filter(|pack| {
            is_misplaced(pack) || (is_wasteful(pack) && !census.copies(state, pack).is_lost())
        })
        .take_while(fits)
        .map(|pack| pack.id)
        .collect()
}

/// The bytes that one round moves, as one sequence.
struct Move {
    /// Sorted and disjoint extents, each with its offset in the sequence.
    sources: Vec<(Extent, u64)>,
    /// The offsets at which a chunk ends. Chunks stay as they are, so that drafts still find them.
    cuts: BTreeSet<u64>,
}

impl Move {
    fn plan(state: &State, census: &Census) -> Option<Self> {
        let mut used = used_extents(&state.index);
        let chosen = choose(state, census, &used);
        used.retain(|Extent(pack, ..)| chosen.contains(pack));
        let chunks = state.index.chunks.within(|pack| chosen.contains(&pack));
        (!used.is_empty()).then(|| Self::new(used, chunks.map(|(_, extent)| extent)))
    }

    fn new(extents: Vec<Extent>, chunks: impl Iterator<Item = Extent>) -> Self {
        let mut this = Self {
            sources: Vec::new(),
            cuts: BTreeSet::new(),
        };
        let mut end = 0;
        for extent @ Extent(_, _, len) in extents {
            this.sources.push((extent, end));
            end += u64::from(len);
        }
        for chunk @ Extent(_, _, len) in chunks {
            if let Some(start) = this.offset_of(chunk) {
                this.cuts.extend([start, start + u64::from(len)]);
            }
        }
        this.cuts.insert(end);
        this
    }

    /// `None` unless all of the extent moves.
    fn offset_of(&self, Extent(pack, start, len): Extent) -> Option<u64> {
        let last = Extent(pack, start, u32::MAX);
        let before = self.sources.partition_point(|&(source, _)| source <= last);
        let &(Extent(source, from, moved), offset) = self.sources[..before].last()?;
        (source == pack && start + len <= from + moved).then(|| offset + u64::from(start - from))
    }

    async fn copy(&self, locker: &Arc<Locker>) -> Result<(Draft, Entry)> {
        let mut pieces = locker.read(self.sources.iter().map(|&(extent, _)| extent).collect());
        let mut draft = Draft::new(locker);
        let mut chunk = Vec::new();
        let mut offset = 0;
        while let Some(mut piece) = pieces.try_next().await? {
            while !piece.is_empty() {
                let cut = self.cuts.range(offset + 1..).next();
                let cut = *cut.expect("the sequence ends with a cut");
                let missing = ((cut - offset) as usize).min(CHUNK_BYTES_MAX - chunk.len());
                let taken = piece.split_to(missing.min(piece.len()));
                chunk.extend_from_slice(&taken);
                offset += taken.len() as u64;
                if taken.len() == missing {
                    draft = draft.rewrite(mem::take(&mut chunk)).await?;
                }
            }
        }
        draft.finish().await
    }

    /// The entry with its bytes in `copy`, if any of them have moved.
    fn relocate(&self, entry: &Entry, copy: &Entry) -> Option<Entry> {
        entry.extents.iter().find_map(|&it| self.offset_of(it))?;
        let mut moved = entry.clone();
        for extent @ Extent(_, _, len) in mem::take(&mut moved.extents) {
            let pieces = match self.offset_of(extent) {
                Some(start) => copy.slice(start..start + u64::from(len)),
                None => vec![extent],
            };
            pieces.into_iter().for_each(|piece| moved.push(piece));
        }
        Some(moved)
    }
}

async fn round(locker: &Arc<Locker>) -> Result<()> {
    locker
        .change(None, |index| Ok::<_, Error>(Upload::abort_stale(index)))
        .await?;
    let this = Arc::clone(locker);
    let Some(plan) =
        blocking(move || Move::plan(&this.tenancy.state(), &this.tenancy.census)).await
    else {
        return Ok(());
    };
    let (draft, copy) = plan.copy(locker).await?;
    let rewrite = move |index: &Index| {
        // With its old time, a version neither shows as new nor replaces a later one.
        let changes = rented_entries(index).filter_map(|(path, at, _)| {
            Some(Change {
                entry: Some(plan.relocate(&index.entry_at(path, at)?, &copy)?),
                path: path.into(),
                at,
            })
        });
        Ok::<_, Error>(changes.collect())
    };
    locker.change(Some(draft), rewrite).await?;
    locker.hurry();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(extents: &[Extent]) -> Entry {
        Entry {
            extents: extents.to_vec(),
            ..Entry::default()
        }
    }

    #[test]
    fn shared_bytes_move_once_and_chunks_keep_their_ends() {
        let used = vec![
            Extent(2, 0, 5),
            Extent(1, 12, 3),
            Extent(1, 10, 10),
            Extent(1, 20, 5),
        ];
        let chunks = [Extent(1, 0, 10), Extent(1, 20, 5)];
        let plan = Move::new(union(used), chunks.into_iter());
        assert_eq!(
            plan.sources,
            [(Extent(1, 10, 15), 0), (Extent(2, 0, 5), 15)]
        );
        assert_eq!(plan.cuts, BTreeSet::from([10, 15, 20]));

        let copy = entry(&[Extent(8, 100, 10), Extent(9, 0, 10)]);
        let file = entry(&[Extent(1, 12, 13), Extent(2, 0, 5), Extent(3, 0, 1)]);
        let moved = entry(&[Extent(8, 102, 8), Extent(9, 0, 10), Extent(3, 0, 1)]);
        assert_eq!(plan.relocate(&file, &copy), Some(moved));
        // A file that was stored meanwhile may share more of the pack than has moved.
        assert_eq!(plan.relocate(&entry(&[Extent(1, 20, 6)]), &copy), None);
    }
}
