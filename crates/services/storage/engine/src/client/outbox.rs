//! Shards that a keeper has missed. They wait on this disk, so that its repair downloads nothing.
//!
//! It is only a cache: other keepers have the same data, and no failure here is an error.

use super::Tenancy;
use crate::disk::Blocks;
use pocketmesh_io::{Folder, blocking};
use pocketmesh_types::{Hash, rental::RETENTION};
use std::{fs, io};

const FOLDER: &str = "outbox";
/// As much as the spool may hold.
const BYTES_MAX: u64 = 256 << 20;
/// Each change lists the folder.
const SHARDS_MAX: usize = 1024;

pub struct Outbox {
    folder: Folder,
    is_disk_full: bool,
}

impl Tenancy {
    pub(crate) fn outbox(&self) -> Outbox {
        Outbox {
            folder: self.folder.child(FOLDER),
            is_disk_full: self.links.host.is_disk_full(),
        }
    }
}

impl Outbox {
    /// Keeps a shard if there is room.
    pub async fn keep(self, hash: Hash, shard: Vec<u8>) {
        let keep = move || {
            let kept = self.folder.blocks()?;
            let bytes = kept.values().sum::<u64>() + shard.len() as u64;
            let fits = !self.is_disk_full && bytes <= BYTES_MAX && kept.len() < SHARDS_MAX;
            if fits && !kept.contains_key(&hash) {
                self.folder.create()?;
                self.folder.put(&shard)?;
            }
            Ok(())
        };
        attempt(keep).await;
    }

    pub async fn get(self, hash: Hash) -> Option<Vec<u8>> {
        attempt(move || self.folder.get(hash)).await
    }

    /// Removes the shards that have arrived, and those for which no keeper has come in a week.
    pub async fn prune(self, has_arrived: impl Fn(Hash) -> bool + Send + 'static) {
        let prune = move || {
            for name in self.folder.list::<String>()? {
                let age = fs::metadata(self.folder.path(&name))?.modified()?.elapsed();
                if self.is_disk_full
                    || age.is_ok_and(|age| age > RETENTION)
                    || name.parse::<Hash>().is_ok_and(&has_arrived)
                {
                    self.folder.remove(name)?;
                }
            }
            Ok(())
        };
        attempt(prune).await;
    }
}

async fn attempt<T: Default + Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> T {
    blocking(work)
        .await
        .inspect_err(|error| tracing::debug!(%error, "failed to use the outbox"))
        .unwrap_or_default()
}
