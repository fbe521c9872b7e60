//! Reads extents: those of one file, or of thousands at once.

mod source;
mod windows;

use super::Locker;
use crate::{Result, format::commit::Extent};
use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use source::Source;
use std::{
    collections::{HashMap, VecDeque, hash_map::Entry},
    sync::Arc,
};
use windows::{Plan, Slice, Window};

/// Short slices are joined up to this length.
const PIECE_BYTES: usize = 1 << 20;

impl Locker {
    /// The bytes of these extents, in order, in pieces that ignore their ends. If the extents are
    /// about sorted, each stored byte is fetched once.
    ///
    /// The stream ends at its first error. Dropping it ends its downloads.
    pub fn read(self: &Arc<Self>, extents: Vec<Extent>) -> BoxStream<'static, Result<Bytes>> {
        let frames_of = |id| self.tenancy.state().packs.get(&id)?.frames.clone();
        let plan = Plan::new(extents, frames_of);
        let reader = Reader {
            source: source::open(Arc::clone(self), plan.windows),
            slices: plan.slices,
            held: HashMap::new(),
        };
        let pieces = stream::try_unfold(reader, |mut reader| async move {
            Ok(reader.next_piece().await?.map(|piece| (piece, reader)))
        });
        pieces.boxed()
    }
}

/// Cuts the slices of a plan out of its windows.
struct Reader {
    source: Source,
    slices: VecDeque<Slice>,
    /// The windows that have come and are still needed, by their number.
    held: HashMap<usize, (Window, Bytes)>,
}

impl Reader {
    /// Waits for one window at most, so bytes that are here never wait for the line.
    async fn next_piece(&mut self) -> Result<Option<Bytes>> {
        let Some(first) = self.slices.front() else {
            return Ok(None);
        };
        if let Entry::Vacant(place) = self.held.entry(first.window) {
            place.insert(self.source.next().await.expect("each slice has a window")?);
        }
        let mut room = PIECE_BYTES.max(first.range.len());
        let mut parts = Vec::new();
        while let Some(part) = self.take(room) {
            room -= part.len();
            parts.push(part);
        }
        Ok(Some(match parts.as_slice() {
            [only] => only.clone(),
            _ => parts.concat().into(),
        }))
    }

    /// The next slice, if it is here and has at most this many bytes.
    fn take(&mut self, room: usize) -> Option<Bytes> {
        let slice = self.slices.front().filter(|it| it.range.len() <= room)?;
        let (window, bytes) = self.held.get_mut(&slice.window)?;
        let start = (slice.range.start - window.range.start) as usize;
        let part = bytes.slice(start..start + slice.range.len());
        window.uses -= 1;
        if window.uses == 0 {
            self.held.remove(&slice.window);
        }
        self.slices.pop_front();
        Some(part)
    }
}
