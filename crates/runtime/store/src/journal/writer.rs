//! The writer thread: collects a batch, writes and syncs it, and acknowledges its records.

use super::{
    Event, Failure, Shared,
    checkpoint::{Growth, Rotate, Rotated},
    log::Log,
};
use crate::FolderLock;
use pocketmesh_io::files::Disk;
use pocketmesh_ledger::journal::{Extent, FRAME_OVERHEAD_BYTES};
use std::{
    io,
    sync::{Arc, atomic::Ordering},
    thread,
};
use tokio::sync::mpsc;

/// A batch is closed at this size, unless its first record alone is larger. Large enough for
/// thousands of records to share a sync, small enough for a phone's flash to write it in tens of
/// milliseconds.
pub(super) const BATCH_BYTES_TARGET: usize = 1 << 20;

/// A record waiting to be written.
#[derive(Debug)]
pub(super) struct Item {
    pub payload: Vec<u8>,
    pub token: u64,
}

/// When the next checkpoint is due, and what takes it.
pub(super) struct Rotation<D> {
    pub growth: Growth,
    pub rotator: Box<dyn Rotate<D>>,
}

/// The state of the writer thread.
pub(super) struct Writer<D> {
    pub log: Log<D>,
    pub rotation: Option<Rotation<D>>,
    pub queue: mpsc::Receiver<Item>,
    pub events: mpsc::Sender<Event>,
    pub shared: Arc<Shared>,
    pub folder: Option<FolderLock>,
}

impl<D: Disk> Writer<D> {
    pub(super) fn spawn(self) -> io::Result<()> {
        thread::Builder::new()
            .name("journal".into())
            .spawn(|| self.run())
            .map(drop)
    }

    fn run(mut self) {
        let result = self.write_until_closed();
        if let Err(failure) = &result {
            tracing::error!("{failure}");
            self.shared.failure.get_or_init(|| failure.clone());
        }
        // A caller that sees the end of the events may open the folder again, so release the lock
        // first. Close the queue before sending `Failed`, so that nobody can append after receiving
        // it.
        drop((self.queue, self.log, self.folder));
        if let Err(failure) = result {
            // If the caller no longer listens, there is nobody to tell.
            let _ = self.events.blocking_send(Event::Failed(failure));
        }
    }

    fn write_until_closed(&mut self) -> Result<(), Failure> {
        let mut carried = None;
        self.rotate_if_due()?;
        while let Some(first) = carried.take().or_else(|| self.queue.blocking_recv()) {
            drop(self.shared.appending());
            let mut bytes = first.payload.len();
            let mut tokens = vec![self.frame(first)];
            while let Ok(item) = self.queue.try_recv() {
                if self.log.batch_bytes() + item.payload.len() + FRAME_OVERHEAD_BYTES
                    > BATCH_BYTES_TARGET
                {
                    carried = Some(item);
                    break;
                }
                bytes += item.payload.len();
                tokens.push(self.frame(item));
            }
            self.log.commit()?;
            self.shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
            // Even if the caller no longer listens, its records must be written.
            let _ = self.events.blocking_send(Event::Stored(tokens));
            self.rotate_if_due()?;
        }
        self.log.seal()
    }

    fn frame(&mut self, item: Item) -> u64 {
        self.log.add(&item.payload);
        if let Some(Rotation { growth, rotator }) = &mut self.rotation {
            let lasting = rotator.lasting_bytes(&item.payload);
            growth.base.bytes += lasting as u64;
            growth.bytes += (item.payload.len() - lasting + FRAME_OVERHEAD_BYTES) as u64;
            growth.replaced += rotator.obsoletes(&item.payload);
        }
        item.token
    }

    /// Takes a checkpoint if one is due. Everything that was queued has been acknowledged before,
    /// so only records that arrive in the meantime have to wait.
    fn rotate_if_due(&mut self) -> Result<(), Failure> {
        let Some(Rotation { growth, rotator }) = self
            .rotation
            .as_mut()
            .filter(|rotation| rotation.growth.is_due())
        else {
            return Ok(());
        };
        let base = match rotator.rotate(self.log.chain())? {
            Some(Rotated {
                disk,
                chain,
                checkpoint,
            }) => {
                let next_sequence = chain.next_sequence();
                self.log = Log::new(disk, chain);
                let _ = self.events.blocking_send(Event::Checkpoint(next_sequence));
                checkpoint
            }
            // Try again when the segment has doubled.
            None => Extent {
                bytes: growth.base.bytes + growth.bytes,
                records: 0,
            },
        };
        *growth = Growth {
            base,
            ..Growth::default()
        };
        Ok(())
    }
}
