//! Brings batches to the keepers. specs/protocol/storage.md §4.
//!
//! The shards go first, and the head is signed only when a quorum has them. So every head that
//! anybody can show is readable, whenever this device dies.

use super::{Backlog, Locker, plan::Plan, shipment::Shipment, spool::Batch};
use crate::{
    Error, Result, Tenancy,
    client::{links::Fault, survey},
    format::{commit::Commit, papers::Papers},
};
use futures::{StreamExt, stream::FuturesUnordered};
use pocketmesh_io::blocking;
use pocketmesh_types::{PeerId, rental::Head};
use pocketmesh_wire::Signed;
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// A batch is sent once nothing was written for this long, or when it has waited too long.
const QUIET: Duration = Duration::from_secs(2);
const GATHER_MAX: Duration = Duration::from_secs(30);
/// The same if somebody waits for it. The clients that the last head has answered write again within
/// this time, and so stay one group. *Guess*.
const AWAITED_QUIET: Duration = Duration::from_millis(10);
const AWAITED_GATHER_MAX: Duration = Duration::from_millis(200);
/// An attempt that still sends after this time has got past what stopped the one before.
const OBSTACLE_LASTS: Duration = Duration::from_secs(40);
/// The longest pause after a refusal. An attempt may send a shard in vain.
const RETRY_MAX: Duration = Duration::from_secs(300);
/// The same after silence, which may end without a new connection.
const RETRY_AWAY_MAX: Duration = Duration::from_secs(10);
/// If a head is not safe after this many surveys, its shards are offered again: keepers may have
/// changed, or lost them.
const SURVEYS_MAX: usize = 10;

/// Sends each batch in turn, and retries after failures. It never returns.
pub async fn run(locker: &Arc<Locker>) {
    let mut pause = QUIET;
    loop {
        if locker.backlog.borrow().obstacle.is_none() {
            gather(locker).await;
        }
        let Err(obstacle) = attempt(locker).await else {
            set_obstacle(locker, None);
            pause = QUIET;
            continue;
        };
        if matches!(obstacle, Error::KeepersAway { .. }) {
            pause = pause.min(RETRY_AWAY_MAX);
        }
        set_obstacle(locker, Some(obstacle));
        rest(locker, pause).await;
        pause = RETRY_MAX.min(pause * 2);
    }
}

fn set_obstacle(locker: &Locker, obstacle: Option<Error>) {
    locker.backlog.send_modify(|backlog| {
        // A new storage has no keepers for a moment.
        if let Some(error) = obstacle.as_ref().filter(|it| **it != Error::NoKeepers)
            && !backlog
                .obstacle
                .as_ref()
                .is_some_and(|it| it.is_like(error))
        {
            tracing::warn!("stored files wait on this device: {error}");
        }
        backlog.obstacle = obstacle;
    });
}

/// Flushes one batch, and withdraws the last obstacle as soon as the attempt gets further.
async fn attempt(locker: &Arc<Locker>) -> Result<()> {
    let began = Instant::now();
    let sent_before = locker.progress.bytes();
    let mut flushing = pin!(flush(locker));
    loop {
        if let Ok(flushed) = timeout(QUIET, &mut flushing).await {
            return flushed;
        }
        let is_sending = locker.tenancy.links.uploads.idle() < QUIET;
        if locker.progress.bytes() > sent_before || (is_sending && began.elapsed() > OBSTACLE_LASTS)
        {
            set_obstacle(locker, None);
            return flushing.await;
        }
    }
}

/// Waits until the pause ends, a keeper returns, or the owner asks.
async fn rest(locker: &Locker, pause: Duration) {
    let host = &locker.tenancy.links.host;
    let mut returns = FuturesUnordered::new();
    for place in locker.last_set().map(|set| set.places).unwrap_or_default() {
        if !host.is_connected(place.keeper) {
            returns.push(host.returned(place.keeper));
        }
    }
    tokio::select! {
        biased;
        () = sleep(pause) => {}
        () = locker.hurry.notified() => {}
        Some(()) = returns.next() => {}
    }
}

/// Waits until a batch is worth sending.
async fn gather(locker: &Locker) {
    let mut backlog = locker.backlog();
    drop(backlog.wait_for(|it| !it.batches.is_empty()).await);
    let awaited = async {
        drop(backlog.wait_for(Backlog::is_awaited).await);
        _ = timeout(AWAITED_GATHER_MAX, quiet(locker, AWAITED_QUIET)).await;
    };
    tokio::select! {
        biased;
        _ = timeout(GATHER_MAX, quiet(locker, QUIET)) => {}
        () = locker.hurry.notified() => {}
        () = awaited => {}
    }
}

/// Waits until a batch is closed, or nothing was written for this long.
async fn quiet(locker: &Locker, span: Duration) {
    let mut backlog = locker.backlog();
    while !backlog.borrow_and_update().has_closed && timeout(span, backlog.changed()).await.is_ok()
    {
    }
}

async fn flush(locker: &Arc<Locker>) -> Result<()> {
    let tenancy = &locker.tenancy;
    let papers = tenancy.papers();
    locker.check_writer()?;
    let shipment = Shipment::new(locker, papers.sets())?;
    // After a failure, one of the silent keepers may be needed.
    let backlog = locker.backlog.borrow().clone();
    if backlog.is_awaited() && backlog.obstacle.is_none() {
        shipment.leave_out_silent();
    }
    // A quorum knows every safe head, and refuses any earlier writer once it has seen our deed.
    shipment
        .all(|_, keeper| tenancy.synchronise(keeper))
        .await?;
    tenancy.state().check()?;
    let mut cancelled = locker.cancelled.subscribe();
    let this = Arc::clone(locker);
    let plan = move || {
        let mut spool = this.spool.lock();
        let (batch, is_last) = spool.oldest()?;
        this.on_spooled(&spool);
        Some(Plan::new(&mut this.tenancy.state(), batch, is_last))
    };
    let Some(mut plan) = blocking(plan).await else {
        return Ok(());
    };
    tokio::select! {
        biased;
        sent = shipment.send_batch(&mut plan) => sent?,
        _ = cancelled.changed() => return Ok(()),
    }
    let batch = plan.batch.clone();
    if let Some(head) = sign(locker, &papers, plan).await?
        && becomes_safe(locker, head, &batch).await?
    {
        retire(locker, batch).await?;
    }
    Ok(())
}

/// Writes the commits of a plan and adopts their head, unless the papers have changed meanwhile.
async fn sign(locker: &Arc<Locker>, papers: &Papers, plan: Plan) -> Result<Option<Head>> {
    let tenancy = &locker.tenancy;
    let turn = tenancy.turn().await;
    let mut newest = tenancy.papers();
    if newest.deed != papers.deed
        || newest.head() != plan.follows
        || newest.sets().len() != papers.sets().len()
    {
        return Ok(None);
    }
    let serial = plan.serial;
    let previous = plan
        .follows
        .filter(|_| !plan.begins_chain)
        .map(|head| head.commit);
    let this = Arc::clone(locker);
    let write = move || {
        Commit::write(
            &this.tenancy.folder,
            &this.keys.content,
            previous,
            &plan.packs,
            &plan.changes,
        )
    };
    let head = Head {
        term: papers.deed.body.term,
        serial,
        commit: blocking(write).await?,
    };
    newest.head = Some(Signed::new(head, &locker.keys.signing));
    tenancy.adopt(turn, newest).await?;
    Ok(Some(head))
}

/// Waits until the visits of the protocol have brought a head to a quorum, and a quorum has confirmed
/// the packs of its batch. Returns `false` if another head takes its place.
async fn becomes_safe(locker: &Arc<Locker>, head: Head, batch: &Batch) -> Result<bool> {
    let tenancy = &locker.tenancy;
    let mut safe = locker.safe.subscribe();
    let mut census = tenancy.census.changes();
    let mut confirmed = pin!(async {
        drop(safe.wait_for(|safe| *safe == Some(head)).await);
        while !is_confirmed(locker, batch) && census.changed().await.is_ok() {}
    });
    let mut surveys = 0;
    while timeout(QUIET, &mut confirmed).await.is_err() {
        if tenancy.state().head != Some(head) {
            return Ok(false);
        }
        // If only the visits are missing, that is no obstacle: a new head calls for new ones.
        if surveys == SURVEYS_MAX {
            let unconfirmed = || Error::Unconfirmed("the newest files".into());
            return is_confirmed(locker, batch)
                .then_some(false)
                .ok_or_else(unconfirmed);
        }
        // Asking the keepers again finds the reason for the delay.
        let shipment = Shipment::new(locker, tenancy.papers().sets())?;
        shipment.all(|_, keeper| recheck(tenancy, keeper)).await?;
        surveys += 1;
    }
    Ok(true)
}

/// Unlike a mere survey, this fails at a keeper that has no room for the commits.
async fn recheck(tenancy: &Tenancy, keeper: PeerId) -> Result<(), Fault> {
    tenancy.synchronise(keeper).await?;
    survey::one(tenancy, keeper, false).await.map(drop)
}

/// A keeper may have lost a shard between taking it and taking the head.
fn is_confirmed(locker: &Locker, batch: &Batch) -> bool {
    let state = locker.tenancy.state();
    let census = &locker.tenancy.census;
    let packs = batch.packs.iter().filter_map(|id| state.packs.get(id));
    packs
        .filter(|pack| pack.dropped.is_none())
        .all(|pack| census.copies(&state, pack).is_confirmed())
}

/// Deletes the oldest batch, which is safe.
async fn retire(locker: &Arc<Locker>, batch: Batch) -> Result<()> {
    let this = Arc::clone(locker);
    let retire = move || {
        let mut spool = this.spool.lock();
        let before = spool.bytes();
        let folder = spool.retire()?;
        this.tenancy.state().index.pending.drain(..batch.changes);
        this.progress
            .on_retired(before - spool.bytes(), spool.numbers().is_empty());
        this.cancelled
            .send_modify(|packs| packs.retain(|id| !batch.packs.contains(id)));
        this.on_spooled(&spool);
        drop(spool);
        folder.remove_all()
    };
    Ok(blocking(retire).await?)
}
