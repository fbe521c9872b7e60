//! The requests that set up and watch storage, on both of its sides.

use super::{Host, views};
use crate::answers::{no_member, on_disk};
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

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(api::GET_STORAGE, host, status);
    api.on(api::INIT_STORAGE, host, init);
    api.on(api::RESTORE_STORAGE, host, restore);
    api.on(api::ARRANGE_STORAGE, host, arrange);
    api.on(api::CHECK_STORAGE, host, check);
    api.on(api::OPEN_S3, host, open_s3);
    api.on(api::CLOSE_S3, host, close_s3);
    api.on(GET_KEEPING, host, keeping);
    api.on(DROP_KEPT, host, drop_kept);
    let host = Arc::clone(host);
    api.route(api::SYNC_STORAGE, move |()| sync(Arc::clone(&host)));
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

async fn storage(host: &Host) -> Answer<Arc<Storage>> {
    host.storage().await.map_err(failure)
}

pub(super) async fn locker(host: &Host) -> Answer<Arc<Locker>> {
    storage(host).await?.locker().map_err(failure)
}

async fn status(host: &Host, (): ()) -> Answer<Lockers> {
    let own = match storage(host).await?.locker() {
        Err(Error::NoLocker) => None,
        locker => {
            let locker = locker.map_err(failure)?;
            Some(on_disk(move || views::own(&locker)).await?)
        }
    };
    host.context
        .event_loop
        .ask(move |view| views::lockers(view, own))
        .await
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
    let words = request.words.parse().map_err(failure)?;
    host.context.event_loop.go_online().await?;
    storage(host)
        .await?
        .restore(words, request.at)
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
        return Err(no_member());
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

async fn check(host: &Host, request: CheckStorage) -> Answer<Vec<PeerId>> {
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

async fn sync(host: Arc<Host>) -> Answer<Items<SyncUpdate>> {
    let locker = locker(&host).await?;
    let start = locker.backlog().borrow().clone();
    if start.obstacle.is_some() {
        host.tell(Input::Check {
            depth: None,
            replaces: false,
        })
        .await;
    }
    let end = start.batches.end;
    let updates = stream::unfold(Some((host, locker)), move |state| async move {
        let (host, locker) = state?;
        let mut backlog = locker.backlog();
        locker.hurry();
        let is_safe = timeout(
            UPDATE_EVERY,
            backlog.wait_for(|backlog| backlog.batches.start >= end),
        )
        .await
        .is_ok();
        let deadline = Instant::now() + STRAGGLERS;
        while is_safe
            && Instant::now() < deadline
            && any_client(&host, Client::has_stragglers).await == Ok(true)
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
        Some((Ok(update), (!is_safe).then_some((host, locker))))
    });
    Ok(updates.boxed())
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
    host.context.event_loop.ask(views::keeping).await
}

async fn drop_kept(host: &Host, id: LockerId) -> Answer<()> {
    storage(host)
        .await?
        .keeper()
        .drop_locker(id)
        .await
        .map_err(Failure::internal)
}
