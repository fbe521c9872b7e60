//! The disk on which this device keeps the files of others.

use super::{Host, entries, handlers::failure};
use pocketmesh_api::{
    Answer, Api, Failure,
    keeping::{KeepDisk, Keeping, MOVE_KEPT},
    reason,
};
use pocketmesh_home::space::DiskSpace;
use pocketmesh_io::blocking;
use std::{path::PathBuf, sync::Arc};

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(MOVE_KEPT, host, move_kept);
}

async fn move_kept(host: &Host, request: KeepDisk) -> Answer<()> {
    let folder = PathBuf::from(request.folder);
    if !folder.is_absolute() {
        return Err(Failure::malformed("folder", "it must begin with /"));
    }
    let storage = host.storage().await.map_err(failure)?;
    storage.keeper().move_to(folder).await.map_err(failure)
}

/// Nobody can pay a keeper without its disk, so no grace may run then.
pub(super) fn is_missing(host: &Host) -> bool {
    matches!(host.opened(), Some(Ok(storage)) if storage.keeper().is_disk_missing())
}

/// The bytes that the disk takes before less than `storage.keep_free` is left.
pub(super) async fn room(host: &Host) -> Option<u64> {
    let mut disk = host.opened()?.ok()?.keeper().disk();
    let own = host.context.path(entries::FOLDER);
    if disk.starts_with(&own) {
        // The first rental creates the folders below it.
        disk = own.parent()?.into();
    }
    let keep_free = host.context.setting(|config| config.storage.keep_free);
    let space = blocking(move || DiskSpace::of(&disk, keep_free))
        .await
        .ok()?;
    Some(space.free.saturating_sub(space.keep_free))
}

/// Adds the disk to what the protocol knows.
pub(super) async fn describe(host: &Host, mut keeping: Keeping) -> Keeping {
    let Some(Ok(storage)) = host.opened() else {
        return keeping;
    };
    let keeper = storage.keeper();
    keeping.folder = keeper.disk().display().to_string();
    if keeper.use_disk().await.is_err() && keeper.is_disk_missing() {
        keeping.findings = vec![reason::storage::DISK_MISSING.saying(format!(
            "the kept files are not in {}, so clients get no answer",
            keeping.folder
        ))];
    }
    keeping
}
