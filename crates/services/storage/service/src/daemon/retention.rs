//! The requests for the time that earlier versions of files stay readable.

use super::{handlers::locker, host::Host};
use pocketmesh_api::{Answer, Api};
use pocketmesh_backup::serve::failure;
use pocketmesh_storage::Retention;
use pocketmesh_storage_api::storage::{GET_RETENTION, SET_RETENTION, StorageRetention};
use std::sync::Arc;

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(GET_RETENTION, host, get);
    api.on(SET_RETENTION, host, set);
}

async fn get(host: &Host, (): ()) -> Answer<StorageRetention> {
    let locker = locker(host).await?;
    let retention = locker.view(Retention::of).flatten();
    let Retention { days, .. } = retention.map_err(failure)?;
    Ok(StorageRetention {
        days,
        complete_since: locker.view(Retention::complete_since).ok(),
    })
}

async fn set(host: &Host, request: StorageRetention) -> Answer<()> {
    let locker = locker(host).await?;
    locker.set_retention(request.days).await.map_err(failure)?;
    locker.hurry();
    Ok(())
}
