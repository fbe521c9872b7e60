//! Rewrites the live bytes of packs that are mostly dead, and joins many small packs.

use super::{Locker, draft::Draft, index::Index, uploads::Upload};
use crate::{
    Error, Result,
    client::State,
    format::{
        commit::{Change, Entry, Extent},
        pack::{Pack, PackId},
    },
};
use futures::TryStreamExt;
use pocketmesh_types::rental::HOUR;
use std::{collections::HashSet, sync::Arc, time::Duration};
use tokio::time::timeout;

/// A round begins when nothing was written for this long.
const IDLE: Duration = Duration::from_secs(2);
/// The live bytes that one round moves.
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
        drop(backlog.changed().await);
    }
}

fn choose(state: &State) -> HashSet<PackId> {
    let live = |pack: &Pack| state.index.live(pack.id);
    let used = || state.packs.values().filter(|pack| live(pack) > 0);
    let is_crowded = used().filter(|pack| pack.len < SMALL_BYTES).count() > SMALL_PACKS_MAX;
    let is_wasteful = |pack: &&Pack| match pack.len {
        ..SMALL_BYTES => is_crowded && live(pack) < SMALL_BYTES.into(),
        len => 2 * live(pack) < len.into(),
    };
    let mut bytes = 0;
    let fits = |pack: &&Pack| {
        bytes += live(pack);
        bytes <= ROUND_BYTES
    };
    used()
        .filter(is_wasteful)
        .take_while(fits)
        .map(|pack| pack.id)
        .collect()
}

async fn round(locker: &Arc<Locker>) -> Result<()> {
    locker
        .change(None, |index| Ok::<_, Error>(Upload::abort_stale(index)))
        .await?;
    let chosen = choose(&locker.tenancy.state());
    if chosen.is_empty() {
        return Ok(());
    }
    let moves = move |&Extent(pack, ..): &Extent| chosen.contains(&pack);
    let files = locker.view(|index| index.using(&moves))?;
    let extents = files
        .iter()
        .flat_map(|file| &file.entry.extents)
        .copied()
        .filter(&moves);
    let mut bytes = locker.read(extents.collect());
    let mut draft = Draft::new(locker);
    while let Some(piece) = bytes.try_next().await? {
        draft = draft.write(&piece).await?;
    }
    let (draft, moved) = draft.finish().await?;
    let rewrite = move |index: &Index| {
        let mut offset = 0;
        let mut relocate = |extent @ Extent(_, _, len)| {
            if !moves(&extent) {
                return vec![extent];
            }
            offset += u64::from(len);
            moved.slice(offset - u64::from(len)..offset)
        };
        let mut changes = Vec::new();
        for file in files {
            let extents = file
                .entry
                .extents
                .iter()
                .copied()
                .flat_map(&mut relocate)
                .collect();
            // With its old time, it neither shows as new nor replaces what was stored meanwhile.
            if index.get(&file.path, None).as_ref() == Some(&file) {
                changes.push(Change {
                    path: file.path,
                    at: file.stored,
                    entry: Some(Entry {
                        extents,
                        ..file.entry
                    }),
                });
            }
        }
        Ok::<_, Error>(changes)
    };
    locker.change(Some(draft), rewrite).await?;
    locker.hurry();
    Ok(())
}
