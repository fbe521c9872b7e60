//! Remembers where the owner has the program and the files of a job, for `job rerun`, and the
//! folder against which its lookups are judged.

use super::ControlServer;
use crate::driver::Driver;
use pocketmesh_api::{Answer, Failure, Origin};
use pocketmesh_host::answers::{on_disk, put_failure};
use pocketmesh_local::misses::folder::has_inode;
use pocketmesh_types::{JobId, Output};

/// Stores the list. The caller has to pin it. No job waits for a sync: if a power cut takes the
/// list, the tasks that have to be judged fail.
pub(super) async fn put(server: &ControlServer, mut origins: Vec<Origin>) -> Answer<Output> {
    if origins.is_empty() {
        return Ok(Output::default());
    }
    let seen = on_disk(move || {
        // A system service may lack the owner's home folder, or have another `/tmp`.
        for origin in &mut origins {
            origin.inode = origin.inode.filter(|&inode| has_inode(&origin.path, inode));
        }
        origins
    });
    let origins = seen.await?;
    let text = serde_json::to_vec(&origins).map_err(Failure::internal)?;
    let list = Output::of(&text);
    if !server.store.contains(list.id) {
        let store = server.store.clone();
        on_disk(move || store.put(&text))
            .await?
            .map_err(|error| put_failure(&error))?;
    }
    Ok(list)
}

/// Reads the list of a job. One that is lost counts as empty.
pub(super) async fn list(server: &ControlServer, id: JobId) -> Answer<Vec<Origin>> {
    let look = move |driver: &Driver| Some(driver.compute().notes(&id)?.origins);
    let list = server
        .with_driver(look)
        .await?
        .ok_or_else(|| Failure::no_job(&id))?;
    let store = server.store.clone();
    let read = move || serde_json::from_slice(&store.get(list.id, list.len).ok()?).ok();
    Ok(on_disk(read).await?.unwrap_or_default())
}
