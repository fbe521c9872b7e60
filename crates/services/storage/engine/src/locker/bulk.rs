//! Stores many small files with one change, and so with one sync.

use super::{Locker, check_upload_path, draft::Draft, index::Index};
use crate::{Entry, Error, Result};
use bytes::Bytes;
use pocketmesh_io::blocking;
use std::sync::Arc;

/// Whole files in memory, each with its path and with the mode and the time of an entry.
#[derive(Default)]
pub struct Bulk(Vec<(String, Entry, Bytes)>);

impl Bulk {
    pub fn add(&mut self, path: String, entry: Entry, bytes: Bytes) -> Result<()> {
        check_upload_path(&path)?;
        self.0.push((path, entry, bytes));
        Ok(())
    }

    /// Stores all files or none. Returns their ETags.
    pub async fn store(self, locker: &Arc<Locker>) -> Result<Vec<String>> {
        locker.wait_for_room().await?;
        let mut draft = Draft::of_local_files(locker);
        let write = move || {
            let mut files = Vec::new();
            for (path, entry, bytes) in self.0 {
                files.push((path, draft.add_file(entry, &bytes)?));
            }
            draft.sync().map(|()| (draft, files))
        };
        let (draft, files) = blocking(write).await?;
        let etags = files.iter().map(|(_, it)| it.etag.clone()).collect();
        let decide = move |index: &Index| {
            let change = |(path, entry)| index.change(path, Some(entry));
            Ok::<_, Error>(files.into_iter().map(change).collect())
        };
        locker.change(Some(draft), decide).await.map(|_| etags)
    }
}
