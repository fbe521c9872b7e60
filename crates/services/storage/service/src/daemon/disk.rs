//! The disk on which this device keeps the files of others.

use super::host::Host;
use crate::reasons;
use pocketmesh_api::{Answer, Api, Failure};
use pocketmesh_backup::serve::failure;
use pocketmesh_storage_api::keeping::{KeepDisk, Keeping, MOVE_KEPT};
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

/// Adds the disk to what the protocol knows.
pub(super) async fn describe(host: &Host, mut keeping: Keeping) -> Keeping {
    let Some(Ok(storage)) = host.opened() else {
        return keeping;
    };
    let keeper = storage.keeper();
    keeping.folder = keeper.disk().display().to_string();
    if keeper.use_disk().await.is_err() && keeper.is_disk_missing() {
        keeping.findings = vec![reasons::DISK_MISSING.saying(format!(
            "the kept files are not in {}, so clients get no answer",
            keeping.folder
        ))];
    }
    keeping
}
