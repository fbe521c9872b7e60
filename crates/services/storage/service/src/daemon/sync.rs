//! The requests that follow the transfers of the own locker, and wait until it is safe.

use super::{
    handlers::locker,
    host::Host,
    transfers::{outage, transfers},
    views,
};
use futures::{StreamExt, stream};
use pocketmesh_api::{Answer, Api, endpoint::Items};
use pocketmesh_backup::serve::failure;
use pocketmesh_io::blocking;
use pocketmesh_protocol::services::storage::Input;
use pocketmesh_storage::{Error, Locker, Result};
use pocketmesh_storage_api::storage::{self as api, StorageTransfers, SyncUpdate};
use pocketmesh_types::rental;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

const UPDATE_EVERY: Duration = Duration::from_millis(250);
/// While a command waits, the keepers are asked again this often.
const RETRY_EVERY: Duration = Duration::from_secs(2);
/// A repair is under way if a shard's bytes have moved within this time.
const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(5);
const LOST_NAMED_MAX: usize = 20;

pub(super) fn register(api: &mut Api, host: &Arc<Host>) {
    api.on(api::SURVEY_STORAGE, host, survey);
    api.on(api::GET_STORAGE_TRANSFERS, host, get_transfers);
    let host = Arc::clone(host);
    api.route(api::SYNC_STORAGE, move |()| updates(Arc::clone(&host)));
}

async fn survey(host: &Host, (): ()) -> Answer<()> {
    let locker = locker(host).await?;
    if !locker.is_frozen() {
        locker.tenancy().survey().await;
        visit_unless_whole(host, &locker).await;
    }
    Ok(())
}

async fn get_transfers(host: &Host, (): ()) -> Answer<StorageTransfers> {
    Ok(transfers(host, &*locker(host).await?))
}

/// Ends the pauses of the protocol, whose visits repair the keepers and find a head safe.
async fn visit(host: &Host) {
    let check = Input::Check {
        depth: None,
        replaces: false,
    };
    host.tell(check).await;
}

async fn visit_unless_whole(host: &Host, locker: &Locker) {
    let is_whole = |keeper| locker.tenancy().heard(keeper).is_whole == Some(true);
    let holders = rental::holders(&locker.tenancy().outline().sets);
    if !holders.into_iter().all(is_whole) {
        visit(host).await;
    }
}

/// One waiting command.
struct Waiter {
    host: Arc<Host>,
    locker: Arc<Locker>,
    /// [`settle`], which must go on while the command reads no updates.
    task: JoinSet<Result<usize>>,
    /// Why the keepers have not confirmed what has left the spool.
    doubt: watch::Receiver<Option<Error>>,
}

/// Reports until all that is stored so far is safe, or some of it is lost.
async fn updates(host: Arc<Host>) -> Answer<Items<SyncUpdate>> {
    let locker = locker(&host).await?;
    if locker.is_frozen() {
        return Err(failure(Error::ReadOnly));
    }
    let (doubts, doubt) = watch::channel(None);
    let mut task = JoinSet::new();
    task.spawn(settle(Arc::clone(&host), Arc::clone(&locker), doubts));
    let waiter = Waiter {
        host,
        locker,
        task,
        doubt,
    };
    let updates = stream::unfold(Some(waiter), |waiter| async move {
        let mut waiter = waiter?;
        let joined = timeout(UPDATE_EVERY, waiter.task.join_next()).await;
        match joined {
            Ok(joined) => Some((Ok(waiter.last_update(joined?.ok()?).await), None)),
            Err(_) => Some((Ok(waiter.update()), Some(waiter))),
        }
    });
    Ok(updates.boxed())
}

/// Waits for the spool, and then for the keepers' word. Returns how many of them have given it.
/// It fails only with [`Error::Lost`].
async fn settle(
    host: Arc<Host>,
    locker: Arc<Locker>,
    doubts: watch::Sender<Option<Error>>,
) -> Result<usize> {
    let mut backlog = locker.backlog();
    let start = backlog.borrow().clone();
    if start.obstacle.is_some() {
        visit(&host).await;
    }
    loop {
        locker.hurry();
        let sent = backlog.wait_for(|it| it.batches.start >= start.batches.end);
        if timeout(RETRY_EVERY, sent).await.is_ok() {
            break;
        }
    }
    loop {
        let confirmed = locker.confirm().await;
        let code = |error: Option<&Error>| error.map(|it| views::finding(it).code);
        let is_news = code(doubts.borrow().as_ref()) != code(confirmed.as_ref().err());
        if is_news || confirmed.is_ok() {
            visit_unless_whole(&host, &locker).await;
        }
        match confirmed {
            Ok(_) | Err(Error::Lost(_)) => return confirmed,
            Err(error) => doubts.send_replace(Some(error)),
        };
        sleep(RETRY_EVERY).await;
    }
}

impl Waiter {
    fn progress(&self) -> SyncUpdate {
        let waiting_bytes = self.locker.backlog().borrow().bytes;
        SyncUpdate {
            waiting_bytes,
            transfer: transfers(&self.host, &self.locker).upload,
            ..SyncUpdate::default()
        }
    }

    fn update(&self) -> SyncUpdate {
        let mut update = self.progress();
        let of_flush = self.locker.backlog().borrow().obstacle.clone();
        let error = self.doubt.borrow().clone().or(of_flush);
        let is_repairing = self.locker.traffic().uploads.idle() < REPAIR_PAUSE_MAX;
        update.obstacle = match error {
            Some(Error::Unconfirmed(_)) if is_repairing => None,
            Some(away @ Error::KeepersAway { .. }) => {
                update.is_outage = true;
                outage(update.transfer.wait).or_else(|| Some(views::finding(&away)))
            }
            error => error.as_ref().map(views::finding),
        };
        update
    }

    async fn last_update(&self, settled: Result<usize>) -> SyncUpdate {
        let mut update = self.progress();
        match settled {
            Ok(keepers) => {
                update.is_safe = true;
                update.keepers = keepers as u32;
            }
            Err(error) => {
                let locker = Arc::clone(&self.locker);
                update.lost = blocking(move || locker.lost_files()).await;
                update.lost_files = update.lost.len() as u64;
                update.lost.truncate(LOST_NAMED_MAX);
                update.obstacle = Some(views::finding(&error));
            }
        }
        update
    }
}
