//! Pauses a keeper while its disk is missing or its lockers move, and has it read them afterwards.

use super::{Keeper, mount::Mount};
use crate::{Error, Result};
use pocketmesh_io::{Folder, blocking};
use pocketmesh_types::rental::Refusal;
use pocketmesh_wire::Signer;
use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};
use tokio::sync::{Mutex, RwLock, RwLockReadGuard};

pub struct Presence {
    mount: Mount,
    /// Shared by all work on the disk, and exclusive during a move.
    access: Arc<RwLock<()>>,
    /// Whether the keeper has read the disk since it was last missing or moved.
    is_loaded: Mutex<bool>,
    is_missing: AtomicBool,
}

impl Presence {
    pub fn new(folder: &Folder) -> Self {
        let mount = Mount::new(folder);
        if let Err(error) = mount.recover() {
            tracing::warn!(%error, "failed to finish a move of the kept lockers");
        }
        Self {
            mount,
            access: Arc::default(),
            is_loaded: false.into(),
            is_missing: false.into(),
        }
    }
}

impl Keeper {
    /// Looks for the disk, and keeps the lockers from moving while the guard lives. Clients take a
    /// pause for silence, and would take any other refusal for a loss.
    pub async fn use_disk(&self) -> Result<RwLockReadGuard<'_, ()>, Refusal> {
        let presence = &self.presence;
        let access = presence.access.try_read().map_err(|_| Refusal::Paused)?;
        let mut is_loaded = presence.is_loaded.lock().await;
        let mount = presence.mount.clone();
        let found = match blocking(move || mount.is_present()).await {
            Ok(true) if !*is_loaded => self.load().await.map(|()| true),
            found => found,
        };
        *is_loaded = matches!(found, Ok(true));
        let was_missing = presence.is_missing.swap(!*is_loaded, Relaxed);
        if *is_loaded {
            return Ok(access);
        }
        if !was_missing {
            let error = found.err().map(tracing::field::display);
            tracing::warn!(
                error,
                "keeping is paused: the disk with the lockers is missing"
            );
        }
        Err(Refusal::Paused)
    }

    /// What [`use_disk`](Self::use_disk) found last.
    pub fn is_disk_missing(&self) -> bool {
        self.presence.is_missing.load(Relaxed)
    }

    /// The folder in which the lockers are, or should be.
    pub fn disk(&self) -> PathBuf {
        self.presence.mount.target()
    }

    /// Moves the lockers into a folder that exists. If their disk is missing, it goes on with what
    /// that folder has. The move continues if the caller is dropped.
    pub async fn move_to(&self, disk: PathBuf) -> Result<()> {
        let access = Arc::clone(&self.presence.access).write_owned().await;
        *self.presence.is_loaded.lock().await = false;
        let mount = self.presence.mount.clone();
        let me = self.host.key().peer();
        blocking(move || {
            let _access = access;
            mount.move_to(&disk, me).map_err(|error| {
                Error::Invalid(format!(
                    "failed to move the kept files to {} ({error}): name a folder with room, \
                     in which the daemon may write",
                    disk.display()
                ))
            })
        })
        .await
    }
}
