//! Brings batches to the keepers. specs/storage.md §4.
//!
//! The shards go first, and the head is signed only when a quorum has them. So every head that
//! anybody can show is readable, whenever this device dies.

use super::{Locker, spool::Batch};
use crate::{
    Error, Result, blocking,
    client::{State, links::Fault},
    format::{
        block::GROUP_BYTES,
        commit::{Change, Commit},
        pack::{Pack, PackId},
        papers::Signed,
    },
    now,
};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_types::{
    PeerId,
    rental::{HOUR, Head, RETENTION, Refusal, Set},
};
use std::{collections::BTreeMap, fs, io, pin::pin, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout, timeout_at};

/// A batch is sent once nothing was written for this long, or when it has waited too long.
const QUIET: Duration = Duration::from_secs(2);
const GATHER_MAX: Duration = Duration::from_secs(30);
/// An attempt that lasts longer than any timeout has got past what stopped the one before.
const OBSTACLE_LASTS: Duration = Duration::from_secs(40);
const RETRY_MAX: Duration = Duration::from_secs(300);
/// After a quorum, slower keepers get this long plus twice the quorum's time. They catch up later.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(5);
/// If a head is not safe by then, its shards are offered again: keepers may have changed.
const SAFE_TIMEOUT: Duration = Duration::from_secs(60);
/// The runs that are coded and sent at once.
const RUNS_AT_ONCE: usize = 4;
/// A chain begins anew when it costs this much more than twice its content.
const CHAIN_SLACK: u64 = 4 << 20;

/// Sends each batch in turn, and retries after failures. It never returns.
pub async fn run(locker: &Arc<Locker>) {
    let mut pause = QUIET;
    loop {
        if locker.backlog.borrow().obstacle.is_none() {
            gather(locker).await;
        }
        let mut flushing = pin!(flush(locker));
        let flushed = match timeout(OBSTACLE_LASTS, &mut flushing).await {
            Ok(flushed) => flushed,
            Err(_) => {
                locker
                    .backlog
                    .send_modify(|backlog| backlog.obstacle = None);
                flushing.await
            }
        };
        let obstacle = flushed.err();
        let has_failed = obstacle.is_some();
        locker
            .backlog
            .send_modify(|backlog| backlog.obstacle = obstacle);
        if has_failed {
            let _ = timeout(pause, locker.hurry.notified()).await;
        }
        pause = if has_failed {
            RETRY_MAX.min(pause * 2)
        } else {
            QUIET
        };
    }
}

/// Waits until a batch is worth sending.
async fn gather(locker: &Locker) {
    let mut backlog = locker.backlog();
    drop(backlog.wait_for(|it| !it.batches.is_empty()).await);
    let quiet = async {
        while !backlog.borrow_and_update().has_closed
            && timeout(QUIET, backlog.changed()).await.is_ok()
        {}
    };
    tokio::select! {
        biased;
        _ = timeout(GATHER_MAX, quiet) => {}
        () = locker.hurry.notified() => {}
    }
}

/// The keepers of the set that takes new packs.
struct Takers {
    number: usize,
    set: Set,
    /// The keepers that have failed in this batch. They are not asked again.
    failed: Mutex<BTreeMap<PeerId, Fault>>,
}

impl Takers {
    fn is_full(&self) -> bool {
        self.failed
            .lock()
            .values()
            .any(|fault| matches!(fault, Fault::Refused(Refusal::NoRoom)))
    }

    /// Does something at each place. Fails unless a quorum has done everything so far.
    async fn all<F: Future<Output = Result<(), Fault>>>(
        &self,
        call: impl Fn(usize, PeerId) -> F,
    ) -> Result<()> {
        let mut calls = stream::FuturesUnordered::new();
        let mut faults = BTreeMap::new();
        for (place, keeper) in self.set.keepers().enumerate() {
            if !self.failed.lock().contains_key(&keeper) {
                let call = call(place, keeper);
                calls.push(async move { (keeper, call.await) });
                faults.insert(keeper, Fault::Silent(io::ErrorKind::TimedOut.into()));
            }
        }
        let began = Instant::now();
        let mut deadline = began + HOUR;
        let mut done = 0;
        while let Ok(Some((keeper, ended))) = timeout_at(deadline, calls.next()).await {
            match ended {
                Ok(()) => {
                    faults.remove(&keeper);
                    done += 1;
                    if done == self.set.quorum() {
                        deadline = Instant::now() + 2 * began.elapsed() + STRAGGLER_TIMEOUT;
                    }
                }
                Err(Fault::Here(error)) => return Err(error),
                Err(fault) => drop(faults.insert(keeper, fault)),
            }
        }
        let mut failed = self.failed.lock();
        failed.extend(faults);
        let able = self.set.places.len() - failed.len();
        let needed = self.set.quorum();
        match failed.first_key_value().filter(|_| able < needed) {
            Some((&keeper, fault)) => Err(Error::NoQuorum {
                able,
                needed,
                reason: fault.at(keeper),
            }),
            None => Ok(()),
        }
    }
}

/// What a head will say, besides the packs of its batch.
struct Plan {
    batch: Batch,
    follows: Option<Head>,
    serial: u64,
    begins_chain: bool,
    packs: Vec<Pack>,
    changes: Vec<Change>,
    /// The packs of the batch that nothing uses any more.
    dead: Vec<PackId>,
    /// Whether the batch has all changes that wait. Only then may packs be dropped: a later batch
    /// may hold the deletion that made them dead.
    is_last: bool,
}

impl Plan {
    fn new(state: &State, batch: Batch, is_last: bool) -> Self {
        let now = now();
        let index = &state.index;
        let mut changes: Vec<_> = index.pending.iter().take(batch.changes).cloned().collect();
        let cost: u64 = state
            .commits
            .iter()
            .map(|&(_, len)| len.max(GROUP_BYTES))
            .sum();
        let begins_chain =
            is_last && cost > CHAIN_SLACK && cost > 2 * content_bytes(state) + CHAIN_SLACK;
        if begins_chain {
            changes = index.lasting(now);
        }
        let serial = state.head.map_or(1, |head| head.serial + 1);
        let revised = |pack: &Pack| match (pack.dropped, index.live(pack.id)) {
            (None, 0) => Some(Pack {
                dropped: Some(now),
                ..pack.clone()
            }),
            (Some(_), 1..) => Some(Pack {
                dropped: None,
                serial,
                ..pack.clone()
            }),
            (Some(at), 0) if at + RETENTION < now => None,
            _ => begins_chain.then(|| pack.clone()),
        };
        Self {
            follows: state.head,
            serial,
            begins_chain,
            packs: state
                .packs
                .values()
                .filter(|_| is_last)
                .filter_map(revised)
                .collect(),
            changes,
            dead: batch
                .packs
                .iter()
                .copied()
                .filter(|&pack| index.live(pack) == 0)
                .collect(),
            batch,
            is_last,
        }
    }
}

/// About the length of a new chain.
fn content_bytes(state: &State) -> u64 {
    let now = now();
    let packs = state
        .packs
        .values()
        .filter(|it| it.dropped.is_none_or(|at| at + RETENTION >= now));
    let packs: usize = packs.map(|pack| 100 + 34 * pack.shards.len()).sum();
    (packs + state.index.lasting_bytes(now)) as u64
}

async fn flush(locker: &Arc<Locker>) -> Result<()> {
    let tenancy = &locker.tenancy;
    let papers = tenancy.papers();
    locker.check_writer()?;
    let set = papers.sets().last().ok_or(Error::NoKeepers)?.clone();
    let takers = Takers {
        number: papers.sets().len() - 1,
        set,
        failed: Mutex::default(),
    };
    // A quorum knows every safe head, and refuses any earlier writer once it has seen our deed.
    takers.all(|_, keeper| tenancy.synchronise(keeper)).await?;
    tenancy.state().check()?;
    let this = Arc::clone(locker);
    let plan = move || {
        let mut spool = this.spool.lock();
        let (batch, is_last) = spool.oldest()?;
        this.on_spooled(&spool);
        Some(Plan::new(&this.tenancy.state(), batch, is_last))
    };
    let Some(mut plan) = blocking(plan).await else {
        return Ok(());
    };
    let sent = send_packs(locker, &takers, &plan).await?;
    plan.packs.extend(sent);

    let turn = tenancy.turn().await;
    let mut newest = tenancy.papers();
    if newest.deed != papers.deed
        || newest.head() != plan.follows
        || newest.sets().len() != papers.sets().len()
    {
        return Ok(());
    }
    let count = plan.batch.changes;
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

    // The visits of the protocol bring the head to the keepers.
    let mut safe = locker.safe.subscribe();
    let began = Instant::now();
    while timeout(QUIET, safe.wait_for(|safe| *safe == Some(head)))
        .await
        .is_err()
    {
        // Asking the keepers again finds the reason for the delay.
        takers.failed.lock().clear();
        takers.all(|_, keeper| tenancy.synchronise(keeper)).await?;
        if began.elapsed() > SAFE_TIMEOUT || tenancy.state().head != Some(head) {
            return Ok(());
        }
    }
    retire(locker, count).await
}

/// Deletes the oldest batch, which has `count` changes and is safe.
async fn retire(locker: &Arc<Locker>, count: usize) -> Result<()> {
    let this = Arc::clone(locker);
    let retire = move || {
        let mut spool = this.spool.lock();
        let folder = spool.retire()?;
        this.tenancy.state().index.pending.drain(..count);
        this.on_spooled(&spool);
        drop(spool);
        folder.remove_all()
    };
    Ok(blocking(retire).await?)
}

async fn send_packs(locker: &Arc<Locker>, takers: &Takers, plan: &Plan) -> Result<Vec<Pack>> {
    let mut live = plan.batch.packs.clone();
    live.retain(|id| !plan.dead.contains(id));
    let sending = stream::iter(live).map(|id| send(locker, takers, plan, id));
    let sending = sending.buffer_unordered(RUNS_AT_ONCE.div_ceil(takers.set.needed));
    let mut packs: Vec<_> = sending.try_collect().await?;
    // Only earlier versions need these. Full keepers must not keep a deletion from its commit.
    for &id in &plan.dead {
        match send(locker, takers, plan, id).await {
            Ok(pack) => packs.push(pack.map(|pack| Pack {
                dropped: plan.is_last.then(now),
                ..pack
            })),
            Err(_) if takers.is_full() => break,
            Err(error) => return Err(error),
        }
    }
    Ok(packs.into_iter().flatten().collect())
}

/// `None` for a pack that a crash has left empty.
async fn send(
    locker: &Arc<Locker>,
    takers: &Takers,
    plan: &Plan,
    id: PackId,
) -> Result<Option<Pack>> {
    let this = Arc::clone(locker);
    let path = plan.batch.folder.path(id);
    let &Takers {
        number,
        set: Set { needed, .. },
        ..
    } = takers;
    let seal = move |bytes: Vec<u8>| {
        (!bytes.is_empty()).then(|| Pack::seal(&this.keys, id, number, needed, bytes))
    };
    let Some((pack, shards)) = blocking(move || fs::read(path).map(seal)).await? else {
        return Ok(None);
    };
    let links = &locker.tenancy.links;
    takers
        .all(|place, keeper| links.put_shard(keeper, pack.shards[place], &shards[place]))
        .await?;
    Ok(Some(Pack {
        serial: plan.serial,
        ..pack
    }))
}
