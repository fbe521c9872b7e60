//! Keeps a backup from replacing and removing stored files that are not its own. No snapshot may
//! have them, and nobody is there to ask. specs/protocol/backups.md §2.

use crate::{
    Result, Store,
    contents::Stat,
    listing::{Cursor, View},
};
use pocketmesh_api::{snapshot::Baseline, storage::StoredFile};
use pocketmesh_types::UnixTime;

/// It must be asked in the order of paths.
pub struct Ownership<'a> {
    previous: Option<Cursor<'a>>,
    previous_time: Option<UnixTime>,
    writer_since: Option<UnixTime>,
}

impl<'a> Ownership<'a> {
    pub fn new(store: &'a dyn Store, baseline: &Baseline) -> Self {
        let previous = baseline.previous.as_ref();
        Self {
            previous: previous.map(|it| Cursor::under(store, "", &View::of(it))),
            previous_time: previous.map(|it| it.time),
            writer_since: Some(baseline.writer_since),
        }
    }

    async fn previous(&mut self, path: &str) -> Result<Option<StoredFile>> {
        match &mut self.previous {
            Some(rows) => rows.seek(path).await,
            None => Ok(None),
        }
    }

    /// Whether a local file with other contents may take the place of a stored one.
    pub async fn may_replace(&mut self, stored: &StoredFile, local: &Stat) -> Result<bool> {
        let is_newer = stored.modified > Some(local.modified());
        let is_inherited = stored.stored < self.writer_since;
        if !is_newer && !is_inherited {
            return Ok(true);
        }
        let row = self.previous(&stored.path).await?;
        let row = row.filter(|it| it.problem.is_none());
        Ok(row.map_or(!is_newer, |row| row.etag == stored.etag))
    }

    /// What this device has stored since the last snapshot is probably of an interrupted run.
    pub async fn may_remove(&mut self, stored: &StoredFile) -> Result<bool> {
        let is_inherited = stored.stored < self.writer_since;
        if !is_inherited && stored.stored > self.previous_time {
            return Ok(true);
        }
        let row = self.previous(&stored.path).await?;
        Ok(row.is_some_and(|it| it.etag == stored.etag || (it.problem.is_some() && !is_inherited)))
    }
}
