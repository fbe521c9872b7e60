//! Counts the bytes that go to or come from the daemon, for a progress bar.

use futures::{StreamExt, TryStreamExt};
use indicatif::ProgressBar;
use pocketmesh_api::Chunks;
use std::{fs::File, io::Seek, pin::pin, time::Duration};

/// How often we look how far the daemon has got with a passed file.
const TICK: Duration = Duration::from_millis(50);

/// Passes chunks through and counts their bytes.
pub fn watch(bar: &ProgressBar, chunks: Chunks) -> Chunks {
    let bar = bar.clone();
    chunks
        .inspect_ok(move |chunk| bar.inc(chunk.len() as u64))
        .boxed()
}

/// Waits while the daemon reads or writes a passed file. It shares the file's offset with us.
pub async fn watch_file<T>(
    bar: &ProgressBar,
    mut file: &File,
    transfer: impl Future<Output = T>,
) -> T {
    let before = bar.position();
    let look = || bar.set_position(before + file.stream_position().unwrap_or(0));
    looking(transfer, look).await
}

/// Waits for a transfer. Calls `look` regularly meanwhile, and once at its end.
pub async fn looking<T>(transfer: impl Future<Output = T>, mut look: impl FnMut()) -> T {
    let mut transfer = pin!(transfer);
    loop {
        let ended = tokio::time::timeout(TICK, &mut transfer).await;
        look();
        if let Ok(ended) = ended {
            return ended;
        }
    }
}
