//! Waits until the keepers have certain changes. specs/protocol/storage.md §4.
//!
//! All who wait share the next head, so many small writes cost one round to the keepers.

use super::{Backlog, Locker};
use crate::{Result, format::commit::Change};
use pocketmesh_io::blocking;
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

/// A wait ends if the keepers still fail after this time. Clients of S3 give up after a minute,
/// and should hear the reason before.
const OBSTACLE_TIMEOUT: Duration = Duration::from_secs(20);

impl Backlog {
    /// Whether somebody waits for the oldest batch.
    pub(super) fn is_awaited(&self) -> bool {
        self.batches.start < self.awaited_end
    }
}

/// Returns when the changes so far to the meant paths are safe, or have been cancelled. It waits
/// for as long as the keepers take data. After a failure, the locker goes on trying.
pub async fn until_safe(
    locker: &Arc<Locker>,
    is_meant: impl Fn(&str) -> bool + Send + 'static,
) -> Result<()> {
    let mut backlog = locker.backlog();
    if backlog.borrow().batches.is_empty() {
        return Ok(());
    }
    let this = Arc::clone(locker);
    let Some(batch) = blocking(move || last_batch(&this, is_meant)).await? else {
        return Ok(());
    };
    locker.backlog.send_if_modified(|backlog| {
        let is_later = batch >= backlog.awaited_end;
        if is_later {
            backlog.awaited_end = batch + 1;
        }
        is_later
    });
    if backlog.borrow().obstacle.is_some() {
        locker.hurry();
    }
    let is_safe = |backlog: &Backlog| backlog.batches.start > batch;
    while timeout(OBSTACLE_TIMEOUT, backlog.wait_for(is_safe))
        .await
        .is_err()
    {
        if let Some(obstacle) = backlog.borrow().obstacle.clone() {
            return Err(obstacle);
        }
    }
    Ok(())
}

/// The number of the last batch that changes a meant path. It blocks.
fn last_batch(locker: &Locker, is_meant: impl Fn(&str) -> bool) -> Result<Option<u64>> {
    let is_stuck = locker.backlog.borrow().obstacle.is_some();
    let spool = locker.spool.lock();
    let mut meant = Vec::<(u64, Change)>::new();
    for (batch, change) in spool
        .batch_of_each()
        .zip(&locker.tenancy.state().index.pending)
    {
        if is_meant(&change.path) {
            meant.push((batch, change.clone()));
        }
    }
    drop(spool);
    // A compaction that cannot be sent must not hold up a restore. Only the chain tells its changes
    // from new ones, and that is too long to read for each write.
    if is_stuck && !meant.is_empty() {
        let committed = locker.committed(meant.iter().map(|(_, it)| it.path.clone()).collect())?;
        meant.retain(|(_, change)| {
            let known = committed[&change.path].as_ref();
            !known.is_some_and(|known| known.at >= change.at && known.entry != change.entry)
        });
    }
    Ok(meant.last().map(|&(batch, _)| batch))
}
