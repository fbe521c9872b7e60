//! Reads a file in pieces, from the spool or from the keepers.

use super::Locker;
use crate::{
    Error, Result,
    client::fetch,
    format::{
        block::{self, GROUP_BYTES},
        commit::Extent,
    },
    request::GROUPS_MAX,
};
use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use pocketmesh_io::blocking;
use std::{io, os::unix::fs::FileExt, sync::Arc};
use tokio::{sync::oneshot, task::JoinSet};

const PIECE_BYTES: u32 = GROUPS_MAX * GROUP_BYTES as u32;
/// Four round trips of 100 Mbit/s at 250 ms, so that one late piece leaves the other keepers work.
const PIECES_AHEAD: usize = 12;

/// Tasks start in any order. On a slow line, the first piece must not queue behind later ones.
struct Turn {
    /// Closes when the piece before has begun.
    previous: Option<oneshot::Receiver<()>>,
    next: oneshot::Sender<()>,
}

impl Locker {
    /// The bytes of these extents, in order. Dropping the stream ends its downloads.
    pub fn read(self: &Arc<Self>, extents: Vec<Extent>) -> BoxStream<'static, Result<Bytes>> {
        let this = Arc::clone(self);
        let mut last = None;
        let reads = extents.into_iter().flat_map(pieces).map(move |piece| {
            let (next, begun) = oneshot::channel();
            let previous = last.replace(begun);
            // As tasks, reads end and free their streams even if the reader stalls.
            let mut task = JoinSet::new();
            task.spawn(read_piece(
                Arc::clone(&this),
                piece,
                Turn { previous, next },
            ));
            async move { task.join_next().await.expect("the set has a task") }
        });
        stream::iter(reads)
            .buffered(PIECES_AHEAD)
            .map(|read| read.map_err(io::Error::other)?)
            .boxed()
    }
}

/// Cuts between groups, so that none is read twice.
fn pieces(Extent(pack, start, len): Extent) -> impl Iterator<Item = Extent> {
    let end = start + len;
    let cuts = (start - start % GROUP_BYTES as u32..end).step_by(PIECE_BYTES as usize);
    cuts.map(move |cut| {
        let from = start.max(cut);
        Extent(pack, from, end.min(cut + PIECE_BYTES) - from)
    })
}

async fn read_piece(locker: Arc<Locker>, piece: Extent, turn: Turn) -> Result<Bytes> {
    let this = Arc::clone(&locker);
    let spooled = blocking(move || from_spool(&this, piece)).await?;
    if let Some(previous) = turn.previous {
        let _ = previous.await;
    }
    if let Some(bytes) = spooled {
        return Ok(bytes);
    }
    let Extent(.., len) = piece;
    let _permit = fetch::admit(&locker.tenancy, len.into()).await;
    drop(turn.next);
    from_keepers(&locker, piece).await
}

fn from_spool(locker: &Locker, piece: Extent) -> io::Result<Option<Bytes>> {
    let Extent(_, start, len) = piece;
    let Some(file) = locker.spool.lock().files(&[piece])?.pop() else {
        return Ok(None);
    };
    let mut bytes = vec![0; len as usize];
    file.read_exact_at(&mut bytes, start.into())?;
    Ok(Some(bytes.into()))
}

async fn from_keepers(locker: &Locker, Extent(id, start, len): Extent) -> Result<Bytes> {
    let pack = locker.tenancy.state().packs.get(&id).cloned();
    let pack = pack
        .filter(|it| start + len <= it.len)
        .ok_or_else(|| Error::Lost("it was deleted too long ago".into()))?;
    let run = pack.shard_len();
    // Only the first group has bytes before the piece: every run begins with a group.
    let skipped = u64::from(start) % run % GROUP_BYTES;
    let first = u64::from(start) - skipped;
    let end = u64::from(start + len);
    let mut bytes = Vec::new();
    let mut at = first;
    while at < end {
        let range = at % run..run.min(at % run + end - at);
        let groups = block::groups_of(&range);
        let mut more = fetch::groups(&locker.tenancy, &pack, (at / run) as usize, groups).await?;
        more.truncate((range.end - range.start) as usize);
        at += more.len() as u64;
        if bytes.is_empty() {
            bytes = more;
        } else {
            bytes.extend(more);
        }
    }
    locker.keys.content.apply(pack.salt, 0, first, &mut bytes);
    Ok(Bytes::from(bytes).slice(skipped as usize..))
}
