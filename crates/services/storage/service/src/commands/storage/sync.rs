//! Waits for the keepers, and shows how far they are.

use crate::{args::Patience, reasons};
use futures::TryStreamExt;
use pocketmesh_api::{Client, Finding, transfer::Transfer};
use pocketmesh_backup::download::OUTAGE_TIMEOUT;
use pocketmesh_cli::{
    context::Context,
    format::{progress, terminal::one_line},
    outcome::{Error, Exit},
    ui::activity::Activity,
};
use pocketmesh_storage_api::storage::{
    GET_STORAGE_TRANSFERS, SYNC_STORAGE, StorageTransfers, SyncUpdate,
};
use pocketmesh_types::size::Size;
use std::{
    pin::pin,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

/// How long a command waits for keepers that refuse.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(500);

/// Returns when the keepers have confirmed all that is stored so far.
pub async fn until_safe(context: &Context, patience: Patience) -> Result<(), Error> {
    let last = until_sent(context, patience).await?;
    match last.obstacle.filter(|_| !last.is_safe) {
        None => Ok(()),
        Some(Finding { text, remedy, .. }) => {
            let names = last.lost.join(", ");
            let more = if last.lost_files > last.lost.len() as u64 {
                ", …"
            } else {
                ""
            };
            Err(partial(format!("{text}, namely {names}{more}: {remedy}")))
        }
    }
}

/// The same, except that the keepers may have lost files. The returned update names these.
pub async fn until_sent(context: &Context, patience: Patience) -> Result<SyncUpdate, Error> {
    let activity = Activity::new(context, &[]);
    activity.show("sending to the keepers");
    let follow = async {
        let mut updates = context.client().call(SYNC_STORAGE, ()).await?;
        let mut moved = Instant::now();
        while let Some(update) = updates.try_next().await? {
            if update.is_safe
                || update
                    .obstacle
                    .as_ref()
                    .is_some_and(|it| it.is(reasons::LOST))
            {
                return Ok(update);
            }
            let line = progress::line(&update.transfer);
            let Some(Finding { text, remedy, .. }) = update.obstacle else {
                moved = Instant::now();
                activity.show(format!("sending to the keepers: {line}"));
                continue;
            };
            let usual = if update.is_outage {
                OUTAGE_TIMEOUT
            } else {
                REFUSAL_TIMEOUT
            };
            if moved.elapsed() >= patience.timeout.unwrap_or(usual) {
                let state = match update.waiting_bytes {
                    0 => "the files are not confirmed".into(),
                    bytes => format!("{} are only on this device", Size(bytes)),
                };
                return Err(partial(format!(
                    "{state}, and the daemon keeps trying, but {text}: {remedy}"
                )));
            }
            activity.show(one_line(&format!("waiting at {line}: {text}: {remedy}")));
        }
        Err(Error::failed(
            "the daemon has stopped before the keepers had everything: start it, and it goes on",
        ))
    };
    let cancellations = Cancellations::so_far(&context.client()).await?;
    activity.wait_for(cancellations.guard(follow)).await
}

/// Keeps a command from calling changes safe that `storage cancel` has taken back.
pub struct Cancellations {
    client: Client,
    count: u64,
}

impl Cancellations {
    pub async fn so_far(client: &Client) -> Result<Self, Error> {
        Ok(Self {
            client: client.clone(),
            count: client.call(GET_STORAGE_TRANSFERS, ()).await?.cancellations,
        })
    }

    /// Runs `work`, and fails if there has been another one by its end.
    pub async fn guard<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let mut work = pin!(work);
        loop {
            let ended = timeout(POLL, &mut work).await.ok().transpose()?;
            if Self::so_far(&self.client).await?.count != self.count {
                return Err(partial(
                    "`storage cancel` has taken changes back: store them again if you need them"
                        .into(),
                ));
            }
            if let Some(done) = ended {
                return Ok(done);
            }
        }
    }
}

/// The keepers do not have all that the command was to store.
pub fn partial(message: String) -> Error {
    let mut error = Error::failed(message);
    error.exit = Exit::Partial;
    error
}

/// Waits for `work`, and meanwhile shows the daemon's transfers in the words of `describe`.
pub async fn showing<T>(
    client: &Client,
    activity: &Activity,
    describe: impl Fn(StorageTransfers) -> String,
    work: impl Future<Output = T>,
) -> T {
    let show = async {
        loop {
            sleep(POLL).await;
            // If the daemon is gone, the work fails and says so.
            if let Ok(transfers) = client.call(GET_STORAGE_TRANSFERS, ()).await {
                activity.show(describe(transfers));
            }
        }
    };
    tokio::select! {
        done = activity.wait_for(work) => done,
        never = show => never,
    }
}

/// A command's own bytes, at the rate and with the wait of the daemon's transfer.
pub fn rescaled(transfer: Transfer, done: u64, total: u64) -> Transfer {
    let left = total.saturating_sub(done);
    Transfer {
        bytes_done: total - left,
        bytes_total: total,
        left_ms: left.saturating_mul(1000).checked_div(transfer.bytes_per_s),
        ..transfer
    }
}
