//! The requests for stored files and snapshots.

use super::{handlers::locker, host::Host};
use crate::unfinished;
use futures::{StreamExt, stream};
use pocketmesh_api::{
    Answer, Api, Chunks, Failure,
    endpoint::{Endpoint, Input, Items, Output},
};
use pocketmesh_backup::serve::{archive, failure, files, snapshots, uploads};
use pocketmesh_host::answers::{in_pieces, on_disk};
use pocketmesh_storage::Locker;
use pocketmesh_storage_api::{
    snapshot,
    storage::{self as api, Exported, ExportedBlock},
};
use std::sync::Arc;

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    on_locker(api, api::LIST_STORED, host, files::list);
    on_locker(api, api::PUT_STORED, host, uploads::one);
    on_locker(api, api::GET_STORED_OFFSET, host, uploads::offset);
    on_locker(api, api::GET_STORED_PARTS, host, uploads::parts);
    api.on(api::CANCEL_STORED, host, cancel);
    on_locker(api, api::GET_STORED, host, files::read_one);
    on_locker(api, api::REMOVE_STORED, host, files::remove);
    api.on(api::EXPORT_STORAGE, host, export);
    api.on(api::GET_EXPORTED, host, exported);
    on_locker(api, api::PUT_STORED_FILES, host, uploads::many);
    on_locker(api, api::READ_STORED_FILES, host, files::read);
    on_locker(api, snapshot::LIST_SNAPSHOTS, host, snapshots::list);
    on_locker(api, snapshot::RECORD_SNAPSHOT, host, snapshots::record);
    on_locker(api, snapshot::GET_BASELINE, host, snapshots::baseline);
    on_locker(api, snapshot::COMPARE_SNAPSHOTS, host, snapshots::compare);
    on_locker(api, snapshot::GET_ARCHIVE, host, archive::read);
    on_locker(api, snapshot::ACCEPT_SNAPSHOTS, host, snapshots::accept);
    on_locker(api, snapshot::FORGET_SNAPSHOTS, host, snapshots::forget);
    on_locker(
        api,
        snapshot::LIST_READABLE_SNAPSHOTS,
        host,
        snapshots::list_readable,
    );
    on_locker(api, snapshot::KEEP_SNAPSHOTS, host, snapshots::keep);
    on_locker(api, snapshot::PRUNE_SNAPSHOTS, host, snapshots::prune);
    on_locker(api, snapshot::PIN_SNAPSHOTS, host, snapshots::pin);
    on_locker(api, snapshot::UNPIN_SNAPSHOTS, host, snapshots::unpin);
}

/// Has a function of the own locker answer a request.
fn on_locker<I: Input, O: Output, F: Future<Output = Answer<O::Served>> + Send + 'static>(
    api: &mut Api,
    endpoint: Endpoint<I, O>,
    host: &Arc<Host>,
    answer: fn(Arc<Locker>, I::Read) -> F,
) {
    let host = Arc::clone(host);
    api.route(endpoint, move |request| {
        let host = Arc::clone(&host);
        async move { answer(locker(&host).await?, request).await }
    });
}

async fn cancel(host: &Host, (): ()) -> Answer<u64> {
    let data_folder = host.data_folder();
    let given_up = on_disk(move || unfinished::give_up(&data_folder)).await?;
    given_up.map_err(Failure::internal)?;
    let paths = locker(host).await?.cancel().await.map_err(failure)?;
    Ok(paths as u64)
}

async fn export(host: &Host, (): ()) -> Answer<Items<Exported>> {
    let (papers, blocks) = locker(host).await?.tenancy().export().map_err(failure)?;
    let blocks = blocks.into_iter().map(|block| {
        Exported::Block(ExportedBlock {
            hash: block.hash,
            len: block.file_len,
            pack: block.pack,
        })
    });
    Ok(stream::iter(blocks.chain([Exported::Papers(papers)]).map(Ok)).boxed())
}

async fn exported(host: &Host, block: ExportedBlock) -> Answer<Chunks> {
    locker(host)
        .await?
        .tenancy()
        .export_block(block.hash, block.pack)
        .await
        .map(in_pieces)
        .map_err(failure)
}
