//! The requests that set up and watch storage, on both of its sides.

use super::{host::Host, views};
use pocketmesh_api::{Answer, Api, Code, Failure};
use pocketmesh_backup::serve::failure;
use pocketmesh_io::Words;
use pocketmesh_protocol::services::storage::{Client, Input};
use pocketmesh_storage::{Access, Error, Locker, Storage};
use pocketmesh_storage_api::{
    keeping::{DROP_KEPT, GET_KEEPING, Keeping},
    storage::{
        self as api, ArrangeStorage, CheckStorage, InitStorage, NewStorage, OpenS3, RestoreStorage,
        S3Settings,
    },
};
use pocketmesh_types::{LockerId, PeerId, rental::Depth};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(20);
/// A check has ended when nothing has happened for this many polls. A roster is saved in between.
const QUIET_POLLS: u32 = 15;

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(api::GET_STORAGE, host, views::status);
    api.on(api::INIT_STORAGE, host, init);
    api.on(api::RESTORE_STORAGE, host, restore);
    api.on(api::ARRANGE_STORAGE, host, arrange);
    api.on(api::CHECK_STORAGE, host, check);
    api.on(api::OPEN_S3, host, open_s3);
    api.on(api::CLOSE_S3, host, close_s3);
    api.on(GET_KEEPING, host, keeping);
    api.on(DROP_KEPT, host, drop_kept);
}

async fn storage(host: &Host) -> Answer<Arc<Storage>> {
    host.storage().await.map_err(failure)
}

pub(super) async fn locker(host: &Host) -> Answer<Arc<Locker>> {
    storage(host).await?.locker().map_err(failure)
}

async fn init(host: &Host, request: InitStorage) -> Answer<NewStorage> {
    let words = Words::generate().map_err(Failure::internal)?;
    storage(host)
        .await?
        .init(words.clone(), request.chosen)
        .await
        .map_err(failure)?;
    Ok(NewStorage {
        words: words.to_string(),
    })
}

async fn restore(host: &Host, request: RestoreStorage) -> Answer<()> {
    let words = request
        .words
        .parse::<Words>()
        .map_err(|error| failure(Error::Invalid(error.to_string())))?;
    let access = match request.at {
        Some(at) => Access::ReadAt(at),
        None if request.read_only => Access::Read,
        None => Access::Write,
    };
    host.context.event_loop.go_online().await?;
    storage(host)
        .await?
        .restore(words, access)
        .await
        .map_err(failure)
}

async fn arrange(host: &Host, ArrangeStorage { custodian, chosen }: ArrangeStorage) -> Answer<()> {
    if let Some(peer) = custodian.filter(|&peer| peer != host.context.me())
        && !host
            .context
            .event_loop
            .ask(move |view| view.peer.is_member(&peer))
            .await?
    {
        let message =
            "a custodian must be a member of your fleet: `pocketmesh fleet list` shows them";
        return Err(Failure::new(Code::Invalid, message));
    }
    storage(host)
        .await?
        .arrange(custodian, chosen)
        .await
        .map_err(failure)
}

async fn any_client(host: &Host, holds: impl Fn(&Client) -> bool + Send + 'static) -> Answer<bool> {
    host.context
        .event_loop
        .ask(|view| view.peer.services().storage.clients().values().any(holds))
        .await
}

pub(super) async fn check(host: &Host, request: CheckStorage) -> Answer<Vec<PeerId>> {
    storage(host).await?;
    let me = host.context.me();
    if request.replace && !any_client(host, move |client| client.outline().custodian == me).await? {
        return Err(Failure::new(
            Code::Invalid,
            "only the custodian replaces keepers: run this command there",
        ));
    }
    let began = Instant::now();
    let depth = request
        .all
        .then_some(Depth::EveryByte)
        .or(request.challenge.then_some(Depth::Sample));
    host.tell(Input::Check {
        depth,
        replaces: request.replace,
    })
    .await;
    let mut quiet = 0;
    while quiet < QUIET_POLLS {
        sleep(POLL).await;
        quiet = if any_client(host, Client::is_busy).await? {
            0
        } else {
            quiet + 1
        };
    }
    Ok(host.losses(began))
}

async fn open_s3(host: &Host, request: OpenS3) -> Answer<S3Settings> {
    locker(host).await?;
    host.s3
        .open(&storage(host).await?, request.port)
        .map_err(|error| {
            Failure::new(
                Code::Invalid,
                format!("cannot serve S3: {error}; free its port, or name another with --port"),
            )
        })
}

async fn close_s3(host: &Host, (): ()) -> Answer<()> {
    storage(host).await?;
    host.s3.close().map_err(Failure::internal)
}

async fn keeping(host: &Host, (): ()) -> Answer<Keeping> {
    let keeping = host.context.event_loop.ask(views::keeping).await?;
    Ok(crate::daemon::disk::describe(host, keeping).await)
}

async fn drop_kept(host: &Host, id: LockerId) -> Answer<()> {
    storage(host)
        .await?
        .keeper()
        .drop_locker(id)
        .await
        .map_err(Failure::internal)
}
