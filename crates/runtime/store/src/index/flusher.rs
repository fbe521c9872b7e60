//! Writes the changes of the index to disk, and sleeps while there are none.
//!
//! sled's own flusher wakes and syncs at every interval, which is bad for an idle device.

use std::{
    io,
    sync::mpsc::{SyncSender, sync_channel},
    thread::{self, JoinHandle},
    time::Duration,
};

/// How long a change waits for others to be written with it: sled's default interval.
const DELAY: Duration = Duration::from_millis(500);

/// A thread that flushes after changes. Dropping this ends it.
#[derive(Debug, Default)]
pub(super) struct Flusher(Option<(SyncSender<()>, JoinHandle<()>)>);

impl Flusher {
    pub(super) fn start(flush: impl Fn() + Send + 'static) -> io::Result<Self> {
        let (changed, changes) = sync_channel(1);
        let run = move || {
            while changes.recv().is_ok() {
                thread::park_timeout(DELAY);
                // This flush also covers the changes of the meantime.
                let _ = changes.try_recv();
                flush();
            }
        };
        let thread = thread::Builder::new()
            .name("index-flush".into())
            .spawn(run)?;
        Ok(Self(Some((changed, thread))))
    }

    /// Asks for a flush. Never blocks.
    pub(super) fn on_change(&self) {
        if let Some((changed, _)) = &self.0 {
            // If the channel is full, a flush is due already.
            let _ = changed.try_send(());
        }
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        if let Some((changed, thread)) = self.0.take() {
            drop(changed);
            thread.thread().unpark();
            // Nobody can open the index again while the thread holds it.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_causes_exactly_one_flush() {
        let (flushed, flushes) = sync_channel(8);
        let flusher = Flusher::start(move || flushed.send(()).unwrap()).unwrap();
        flusher.on_change();
        flushes.recv_timeout(Duration::from_secs(60)).unwrap();
        drop(flusher);
        assert_eq!(flushes.iter().count(), 0);
    }
}
