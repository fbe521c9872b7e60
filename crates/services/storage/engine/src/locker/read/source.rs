//! Fetches windows ahead of their reader, from the spool or from the keepers.

use super::windows::Window;
use crate::{
    Error, Locker, Result,
    client::fetch,
    format::{
        block::{self, GROUP_BYTES},
        commit::Extent,
        frames::Frames,
        pack::Pack,
    },
};
use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use pocketmesh_io::blocking;
use std::{io, ops::Range, os::unix::fs::FileExt, sync::Arc};
use tokio::{sync::oneshot, task::JoinSet};

/// Four round trips of 100 Mbit/s at 250 ms, so that one late window leaves the other keepers work.
const WINDOWS_AHEAD: usize = 12;

/// Tasks start in any order. On a slow line, the first window must not queue behind later ones.
struct Turn {
    /// Closes when the window before has begun.
    previous: Option<oneshot::Receiver<()>>,
    next: oneshot::Sender<()>,
}

/// A window that waits for its reader. It stays compressed until then, to save memory.
struct Fetched {
    window: Window,
    bytes: Bytes,
    frames: Option<Frames>,
}

/// Each window with its plain bytes, in order.
pub type Source = BoxStream<'static, Result<(Window, Bytes)>>;

pub fn open(locker: Arc<Locker>, windows: Vec<Window>) -> Source {
    let mut last = None;
    let reads = windows.into_iter().map(move |window| {
        let (next, begun) = oneshot::channel();
        let previous = last.replace(begun);
        // As tasks, reads end and free their streams even if the reader stalls.
        let mut task = JoinSet::new();
        task.spawn(read(Arc::clone(&locker), window, Turn { previous, next }));
        async move { task.join_next().await.expect("the set has a task") }
    });
    stream::iter(reads)
        .buffered(WINDOWS_AHEAD)
        .then(|read| async { unpack(read.map_err(io::Error::other)??).await })
        .boxed()
}

async fn unpack(fetched: Fetched) -> Result<(Window, Bytes)> {
    let Some(frames) = fetched.frames else {
        return Ok((fetched.window, fetched.bytes));
    };
    let range = fetched.window.range.clone();
    let plain = blocking(move || frames.decompress(&range, &fetched.bytes))
        .await
        .map_err(|error| Error::Lost(format!("a pack does not decompress: {error}")))?;
    Ok((fetched.window, plain.into()))
}

async fn read(locker: Arc<Locker>, window: Window, turn: Turn) -> Result<Fetched> {
    let this = Arc::clone(&locker);
    let extent = Extent(window.pack, window.range.start, window.range.len() as u32);
    let spooled = blocking(move || from_spool(&this, extent)).await?;
    if let Some(previous) = turn.previous {
        let _ = previous.await;
    }
    if let Some(bytes) = spooled {
        return Ok(Fetched {
            window,
            bytes,
            frames: None,
        });
    }
    let pack = locker.tenancy.state().packs.get(&window.pack).cloned();
    let pack = pack
        .filter(|it| window.range.end <= it.plain_len())
        .ok_or_else(|| Error::Lost("it was deleted too long ago".into()))?;
    let stored = match &pack.frames {
        Some(frames) => frames.locate(&window.range),
        None => window.range.clone(),
    };
    let _permit = fetch::admit(&locker.tenancy, stored.len() as u64).await;
    drop(turn.next);
    Ok(Fetched {
        window,
        bytes: from_keepers(&locker, &pack, stored).await?,
        frames: pack.frames,
    })
}

fn from_spool(locker: &Locker, extent: Extent) -> io::Result<Option<Bytes>> {
    let Extent(_, start, len) = extent;
    let Some(file) = locker.spool.lock().files(&[extent])?.pop() else {
        return Ok(None);
    };
    let mut bytes = vec![0; len as usize];
    file.read_exact_at(&mut bytes, start.into())?;
    Ok(Some(bytes.into()))
}

/// Stored bytes of a pack, decrypted.
async fn from_keepers(locker: &Locker, pack: &Pack, stored: Range<u32>) -> Result<Bytes> {
    let run = pack.shard_len();
    // Only the first group has bytes before these: every run begins with a group.
    let skipped = u64::from(stored.start) % run % GROUP_BYTES;
    let first = u64::from(stored.start) - skipped;
    let end = u64::from(stored.end);
    let mut bytes = Vec::new();
    let mut at = first;
    while at < end {
        let range = at % run..run.min(at % run + end - at);
        let groups = block::groups_of(&range);
        let mut more = fetch::groups(&locker.tenancy, pack, (at / run) as usize, groups).await?;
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
