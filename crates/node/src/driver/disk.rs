//! Stops work when the disk is full, and resumes it when there is space again. specs/journal.md §7.

use super::{Driver, LoopError};
use crate::disk::{housekeeping, space::Budget};
use pocketmesh_protocol::{Input, compute};
use std::sync::Arc;

impl Driver {
    /// Acts on the last round of chores, and begins the next one if it cannot wait.
    pub(super) async fn check_folder(&mut self) -> Result<(), LoopError> {
        if let Some(round) = self.housekeeper.take() {
            // Old segments go first, and results that were just synced still exist twice.
            let lacked_room = self.space.is_crowded() && round.synced.is_empty();
            self.space.set_budget(Budget {
                quota: self.home.config().storage.quota.0,
                records: round.records_bytes,
                pinned: self.store.usage().pinned_bytes,
            });
            for (job, bytes) in [round.synced, housekeeping::removed(&self.peer)].concat() {
                self.tell(compute::Input::ResultsSynced { job, bytes })
                    .await?;
            }
            self.remove_expired_jobs(lacked_room && self.space.is_crowded())
                .await?;
        }
        if self.space.is_crowded() || self.housekeeper.is_needed(&self.peer) {
            self.begin_chores();
        }
        Ok(())
    }

    pub(super) fn begin_chores(&mut self) {
        self.housekeeper.begin(
            &self.home,
            &self.peer,
            &self.results,
            self.space.is_crowded(),
        );
    }

    /// Checks the free space. Adjusts the quota of blobs to it, and tells the protocol whether
    /// there is space for work.
    pub(super) async fn check_disk(&mut self) -> Result<(), LoopError> {
        self.space.refresh();
        self.adjust_blob_quota();
        let change = self.space.take_change();
        if let Some(is_full) = change {
            self.tell(Input::DiskFull(is_full)).await?;
        }
        if self.space.is_full() {
            return Ok(());
        }
        // Filling the journal's reserve also proves that the disk accepts writes again.
        match self.space.fill_reserve() {
            Ok(false) if change.is_none() => {}
            Ok(_) => self.check_index().await,
            Err(error) => {
                tracing::debug!(%error, "there is no space yet for the journal's reserve");
                return Ok(());
            }
        }
        if self.space.needs_restart() {
            Err(LoopError::DiskHasRoom)
        } else {
            Ok(())
        }
    }

    /// Whether something failed because the disk is full. In that case, the protocol must not be
    /// told of the failure: it would blame a worker, or give up a task. The daemon restarts once
    /// there is space, and then tries again.
    pub(super) async fn is_out_of_space(&mut self) -> Result<bool, LoopError> {
        self.check_disk().await?;
        if self.space.is_full() {
            self.space.require_restart();
        }
        Ok(self.space.is_full())
    }

    /// Lowers the quota of blobs so that they never take the space that has to stay free. Evicting
    /// blobs may take a while, so this does not block the loop.
    fn adjust_blob_quota(&self) {
        let usage = self.store.usage();
        let quota = self
            .space
            .quota(usage.used_bytes, self.home.config().storage.quota.0);
        if quota != usage.quota_bytes {
            let store = self.store.clone();
            tokio::task::spawn_blocking(move || {
                if let Err(error) = store.set_quota(quota) {
                    tracing::warn!(%error, "failed to evict blobs from a full disk");
                }
            });
        }
    }

    /// The disk was full, at least for a moment. After a failed write, sled accepts no further
    /// ones, so the index may need a restart.
    async fn check_index(&mut self) {
        let index = Arc::clone(&self.index);
        let is_sound = tokio::task::spawn_blocking(move || index.flush().is_ok()).await;
        if !is_sound.unwrap_or(false) {
            self.space.require_restart();
        }
    }
}
