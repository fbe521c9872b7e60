//! The owner's commands, as the daemon carries them out.

use super::daemon::{Daemon, settle};
use futures::{TryStreamExt, stream};
use pocketmesh_io::Words;
use pocketmesh_protocol::services::storage::Input;
use pocketmesh_storage::{Entry, Error, File, Index, Locker, Result};
use pocketmesh_types::{
    PeerId, UnixTime,
    rental::{self, Depth},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::timeout;

pub use pocketmesh_storage::Access;

/// Long enough for a second attempt.
const PATIENCE: Duration = Duration::from_secs(3);

/// The owner at one device.
pub struct Owner(pub Arc<Daemon>);

fn words() -> Words {
    ("abandon ".repeat(11) + "about").parse().unwrap()
}

impl Owner {
    pub fn locker(&self) -> Arc<Locker> {
        self.0.storage().locker().unwrap()
    }

    pub async fn init(&self, chosen: Vec<PeerId>) {
        self.0.storage().init(words(), chosen).await.unwrap();
    }

    pub async fn restore(&self, access: Access) -> Result<()> {
        self.0.storage().restore(words(), access).await
    }

    /// Stores or removes a file on this device's disk.
    pub async fn change(&self, path: usize, bytes: Option<Vec<u8>>) -> Result<()> {
        let path = path.to_string();
        let Some(bytes) = bytes else {
            let remove = |index: &Index| Ok::<_, Error>(vec![index.change(path, None)]);
            return self.locker().change(None, remove).await.map(drop);
        };
        let range = 0..bytes.len() as u64;
        let body = stream::iter([Ok(bytes.into())]);
        self.locker()
            .put(path, Entry::default(), range.into(), body)
            .await
            .map(drop)
    }

    /// Whether the device has handed all changes to the keepers, and deleted its own copy.
    pub async fn flush(&self) -> bool {
        let locker = self.locker();
        let mut backlog = locker.backlog();
        locker.hurry();
        timeout(PATIENCE, backlog.wait_for(|it| it.batches.is_empty()))
            .await
            .is_ok()
    }

    /// Whether `sync` says that the keepers have everything.
    pub async fn is_safe(&self) -> bool {
        self.flush().await && matches!(timeout(PATIENCE, self.locker().confirm()).await, Ok(Ok(_)))
    }

    pub async fn check(&self, replaces: bool) {
        let depth = Some(Depth::EveryByte);
        self.0.tell(Input::Check { depth, replaces });
        settle().await;
    }

    /// The number of keepers that `status` calls whole.
    pub fn whole_keepers(&self) -> usize {
        let peer = self.0.peer.lock();
        let mut clients = peer.services().storage.clients().values();
        clients
            .find_map(|client| client.health())
            .map_or(0, |health| health.whole)
    }

    /// Whether `status` says that its count leaves out a second history.
    pub fn awaits_merge(&self) -> bool {
        self.locker().tenancy().history().awaits_merge()
    }

    pub fn keepers(&self) -> BTreeSet<PeerId> {
        rental::holders(&self.locker().tenancy().outline().sets)
    }

    pub fn file(&self, path: usize, at: Option<UnixTime>) -> Option<File> {
        self.locker()
            .view(|index| index.get(&path.to_string(), at))
            .unwrap()
    }

    /// `ls --versions`
    pub fn versions(&self) -> Vec<File> {
        self.locker()
            .view(|index| {
                pocketmesh_storage::View::new(index, "", None)
                    .versions("", "")
                    .flatten()
                    .map(|(file, _)| file)
                    .collect()
            })
            .unwrap()
    }

    pub async fn read(&self, file: &File) -> Result<Vec<u8>> {
        let pieces = self.locker().read(file.entry.extents.clone());
        let read = timeout(PATIENCE, pieces.map_ok(Vec::from).try_concat()).await;
        read.unwrap_or(Err(Error::Unreadable("it waits".into())))
    }
}
