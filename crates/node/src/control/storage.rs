//! The requests that set up and watch storage, on both of its sides.

use super::ControlServer;
use crate::views::storage as views;
use futures::{StreamExt, stream};
use pocketmesh_api::{
    Answer, Api, Code, Failure,
    endpoint::Items,
    keeping::{DROP_KEPT, GET_KEEPING, Keeping},
    storage::{
        self as api, ArrangeStorage, CheckStorage, InitStorage, Lockers, NewStorage, OpenS3,
        RestoreStorage, S3Settings, SyncUpdate,
    },
};
use pocketmesh_protocol::services::storage::{Client, Input};
use pocketmesh_storage::{Error, Locker, Storage, Words};
use pocketmesh_types::{LockerId, PeerId, rental::Depth};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

const POLL: Duration = Duration::from_millis(20);
/// A check has ended when nothing has happened for this many polls. A roster is saved in between.
const QUIET_POLLS: u32 = 15;
const UPDATE_EVERY: Duration = Duration::from_millis(250);
/// How long `sync` waits for the keepers beyond a quorum.
const STRAGGLERS: Duration = Duration::from_secs(5);

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(api::GET_STORAGE, server, status);
    api.on(api::INIT_STORAGE, server, init);
    api.on(api::RESTORE_STORAGE, server, restore);
    api.on(api::ARRANGE_STORAGE, server, arrange);
    api.on(api::CHECK_STORAGE, server, check);
    api.on(api::OPEN_S3, server, open_s3);
    api.on(api::CLOSE_S3, server, close_s3);
    api.on(GET_KEEPING, server, keeping);
    api.on(DROP_KEPT, server, drop_kept);
    let server = Arc::clone(server);
    api.route(api::SYNC_STORAGE, move |()| sync(Arc::clone(&server)));
}

pub(super) fn failure(error: Error) -> Failure {
    let code = match error {
        Error::NoLocker | Error::NotFound(_) => Code::NotFound,
        Error::Invalid(_) | Error::ReadOnly => Code::Invalid,
        Error::DiskFull => Code::Quota,
        Error::Disk(_) => Code::Internal,
        _ => Code::Unreachable,
    };
    Failure::new(code, error.to_string())
}

async fn storage(server: &ControlServer) -> Answer<Arc<Storage>> {
    server.storage.storage().await.map_err(failure)
}

pub(super) async fn locker(server: &ControlServer) -> Answer<Arc<Locker>> {
    storage(server).await?.locker().map_err(failure)
}

async fn status(server: &ControlServer, (): ()) -> Answer<Lockers> {
    let own = match storage(server).await?.locker() {
        Err(Error::NoLocker) => None,
        locker => {
            let locker = locker.map_err(failure)?;
            Some(super::on_disk(move || views::own(&locker)).await?)
        }
    };
    server
        .with_driver(move |driver| views::lockers(driver, own))
        .await
}

async fn init(server: &ControlServer, request: InitStorage) -> Answer<NewStorage> {
    let words = Words::generate().map_err(Failure::internal)?;
    storage(server)
        .await?
        .init(words.clone(), request.chosen)
        .await
        .map_err(failure)?;
    Ok(NewStorage {
        words: words.to_string(),
    })
}

async fn restore(server: &ControlServer, request: RestoreStorage) -> Answer<()> {
    let words = request.words.parse().map_err(failure)?;
    server.go_online().await?;
    storage(server)
        .await?
        .restore(words, request.at)
        .await
        .map_err(failure)
}

async fn arrange(
    server: &ControlServer,
    ArrangeStorage { custodian, chosen }: ArrangeStorage,
) -> Answer<()> {
    if let Some(peer) = custodian.filter(|&peer| peer != server.network.peer_id())
        && !server
            .with_driver(move |driver| driver.peer().is_member(&peer))
            .await?
    {
        return Err(super::custody::no_member());
    }
    storage(server)
        .await?
        .arrange(custodian, chosen)
        .await
        .map_err(failure)
}

async fn any_client(
    server: &ControlServer,
    holds: impl Fn(&Client) -> bool + Send + 'static,
) -> Answer<bool> {
    server
        .with_driver(|driver| {
            driver
                .peer()
                .services()
                .storage
                .clients()
                .values()
                .any(holds)
        })
        .await
}

async fn check(server: &ControlServer, request: CheckStorage) -> Answer<Vec<PeerId>> {
    storage(server).await?;
    let me = server.network.peer_id();
    if request.replace && !any_client(server, move |it| it.outline().custodian == me).await? {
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
    server
        .storage
        .tell(Input::Check {
            depth,
            replaces: request.replace,
        })
        .await;
    let mut quiet = 0;
    while quiet < QUIET_POLLS {
        sleep(POLL).await;
        quiet = if any_client(server, Client::is_busy).await? {
            0
        } else {
            quiet + 1
        };
    }
    Ok(server.storage.losses(began))
}

async fn sync(server: Arc<ControlServer>) -> Answer<Items<SyncUpdate>> {
    let locker = locker(&server).await?;
    let start = locker.backlog().borrow().clone();
    if start.obstacle.is_some() {
        server
            .storage
            .tell(Input::Check {
                depth: None,
                replaces: false,
            })
            .await;
    }
    let end = start.batches.end;
    let updates = stream::unfold(Some((server, locker)), move |state| async move {
        let (server, locker) = state?;
        let mut backlog = locker.backlog();
        locker.hurry();
        let is_safe = timeout(UPDATE_EVERY, backlog.wait_for(|it| it.batches.start >= end))
            .await
            .is_ok();
        let deadline = Instant::now() + STRAGGLERS;
        while is_safe
            && Instant::now() < deadline
            && any_client(&server, Client::has_stragglers).await == Ok(true)
        {
            sleep(POLL).await;
        }
        let now = backlog.borrow().clone();
        let obstacle = now
            .obstacle
            .filter(|_| !is_safe)
            .as_ref()
            .map(views::finding);
        if obstacle.is_some() {
            // Each turn makes the daemon try again.
            sleep(3 * UPDATE_EVERY).await;
        }
        let update = SyncUpdate {
            is_safe,
            waiting_bytes: now.bytes,
            obstacle,
        };
        Some((Ok(update), (!is_safe).then_some((server, locker))))
    });
    Ok(updates.boxed())
}

async fn open_s3(server: &ControlServer, request: OpenS3) -> Answer<S3Settings> {
    locker(server).await?;
    server
        .storage
        .door
        .open(&storage(server).await?, request.port)
        .map_err(|error| {
            Failure::new(
                Code::Invalid,
                format!("cannot serve S3: {error}; free its port, or name another with --port"),
            )
        })
}

async fn close_s3(server: &ControlServer, (): ()) -> Answer<()> {
    storage(server).await?;
    server.storage.door.close().map_err(Failure::internal)
}

async fn keeping(server: &ControlServer, (): ()) -> Answer<Keeping> {
    server.with_driver(views::keeping).await
}

async fn drop_kept(server: &ControlServer, id: LockerId) -> Answer<()> {
    storage(server)
        .await?
        .keeper()
        .drop_locker(id)
        .await
        .map_err(Failure::internal)
}
