//! One attempt to send the packs of a batch to the keepers of a set.

mod route;

use super::{Locker, index::HIDDEN, plan::Plan};
use crate::{
    Error, Result,
    client::{
        links::{
            Fault, HEADROOM, Outgoing,
            passing::{self, PASSED_BYTES_MIN},
        },
        quorum::{Faults, STRAGGLER_TIMEOUT, able, call_all, check_quorum},
    },
    format::{
        commit::{Change, Extent},
        pack::{Pack, PackId},
    },
    request::{Ask, BLOCKS_MAX},
};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_io::{InFlight, Permit, blocking};
use pocketmesh_types::{
    PeerId,
    rental::{EXPANSION, Refusal, Set},
};
use route::{Party, Route};
use std::{fs, io, pin::pin, sync::Arc};
use tokio::sync::OnceCell;

/// The most runs that are coded and sent at once. They are in memory, with their parity.
const RUNS_MAX: usize = 4;

pub struct Shipment<'a> {
    locker: &'a Arc<Locker>,
    /// The position of the set in the roster.
    number: usize,
    set: Set,
    /// The keepers that have failed are not asked again. Visits bring them what they miss.
    faults: Mutex<Faults>,
    /// The packs that need this device's line.
    in_flight: InFlight,
    parties: OnceCell<Vec<Party>>,
}

fn uses(change: &Change, is_meant: impl Fn(PackId) -> bool) -> bool {
    let mut extents = change.entry.iter().flat_map(|entry| &entry.extents);
    extents.any(|&Extent(pack, ..)| is_meant(pack))
}

impl<'a> Shipment<'a> {
    /// New packs go to the last of these sets.
    pub fn new(locker: &'a Arc<Locker>, sets: &[Set]) -> Result<Self> {
        let set = sets.last().ok_or(Error::NoKeepers)?.clone();
        let uploads = locker.tenancy.links.uploads.clone();
        Ok(Self {
            locker,
            number: sets.len() - 1,
            in_flight: InFlight::new(uploads, RUNS_MAX),
            set,
            faults: Mutex::default(),
            parties: OnceCell::new(),
        })
    }

    /// Goes on without the keepers that have left a survey unanswered, if the others are a quorum.
    /// Otherwise each batch would wait for them as for stragglers.
    pub fn leave_out_silent(&self) {
        let mut silent = Faults::new();
        for keeper in self.set.keepers() {
            let heard = self.locker.tenancy.census.heard(keeper);
            if heard.unanswered_for > Some(STRAGGLER_TIMEOUT) {
                silent.insert(keeper, Fault::Silent(io::ErrorKind::TimedOut.into()));
            }
        }
        if able(&self.set, &silent) >= self.set.quorum() {
            self.faults.lock().extend(silent);
        }
    }

    /// Does something at each place. Fails unless a quorum has done everything so far.
    pub async fn all<F: Future<Output = Result<(), Fault>>>(
        &self,
        call: impl Fn(usize, PeerId) -> F,
    ) -> Result<()> {
        self.all_sending(0, call).await
    }

    /// The same for calls that each send this many bytes.
    async fn all_sending<F: Future<Output = Result<(), Fault>>>(
        &self,
        bytes: u64,
        call: impl Fn(usize, PeerId) -> F,
    ) -> Result<()> {
        let links = &self.locker.tenancy.links;
        let mut calls = Vec::new();
        for (place, keeper) in self.set.keepers().enumerate() {
            if !self.has_failed(keeper) {
                calls.push((keeper, call(place, keeper)));
            }
        }
        let spare = calls.len().saturating_sub(self.set.quorum());
        let failed = call_all(links, calls, bytes, |faults: &Faults| faults.len() <= spare).await;
        let mut faults = self.faults.lock();
        for (keeper, fault) in failed {
            tracing::debug!("a batch goes on without {}", fault.at(keeper));
            match fault {
                Fault::Here(error) => return Err(error),
                fault => faults.insert(keeper, fault),
            };
        }
        check_quorum(&self.set, &faults)
    }

    fn has_failed(&self, keeper: PeerId) -> bool {
        self.faults.lock().contains_key(&keeper)
    }

    fn is_full(&self) -> bool {
        let faults = self.faults.lock();
        faults
            .values()
            .any(|it| matches!(it, Fault::Refused(Refusal::NoRoom)))
    }

    /// Sends the packs of the plan's batch, and adds them to the plan.
    pub async fn send_batch(&self, plan: &mut Plan) -> Result<()> {
        let mut skipped = Vec::new();
        let mut for_undo = Vec::new();
        let mut live = Vec::new();
        for &id in &plan.batch.packs {
            if self.is_skipped(plan, id) {
                skipped.push(id);
            } else if plan.dead.contains(&id) {
                for_undo.push(id);
            } else {
                live.push(id);
            }
        }
        self.all(|place, keeper| self.discard(&skipped, place, keeper))
            .await?;
        let mut sent = self.send_all(plan, live).await?;
        for id in for_undo {
            match self.send(plan, id).await {
                Ok(pack) => sent.extend(pack.map(|pack| self.dropped(plan, pack))),
                // Full keepers must not keep a deletion from its commit.
                Err(_) if self.is_full() => break,
                Err(error) => return Err(error),
            }
        }
        plan.packs.extend(sent);
        self.leave_out_skipped(plan);
        Ok(())
    }

    /// No head may name a version whose packs were skipped. Later changes have replaced it.
    fn leave_out_skipped(&self, plan: &mut Plan) {
        let state = self.locker.tenancy.state();
        let is_skipped = |id: PackId| {
            state.index.live(id) == 0
                && !state.packs.contains_key(&id)
                && plan.packs.iter().all(|pack| pack.id != id)
        };
        plan.changes.retain(|change| !uses(change, is_skipped));
    }

    /// Whether a pack that no present file needs is not worth the line or the room.
    fn is_skipped(&self, plan: &Plan, id: PackId) -> bool {
        let locker = self.locker;
        let waiting = locker.backlog.borrow().bytes;
        // Keepers would hold it for a week, in the room that the next files need.
        let is_tight = locker.room().is_some_and(|room| room < waiting);
        let state = locker.tenancy.state();
        if state.index.live(id) > 0 || state.packs.contains_key(&id) {
            return false;
        }
        let is_version = |it: &Change| !it.path.starts_with(HIDDEN) && uses(it, |pack| pack == id);
        let is_worthless = || is_tight || !state.index.pending.iter().any(is_version);
        locker.cancelled.borrow().contains(&id) || (plan.dead.contains(&id) && is_worthless())
    }

    fn dropped(&self, plan: &Plan, pack: Pack) -> Pack {
        let now = self.locker.tenancy.state().index.clock.latest();
        Pack {
            dropped: plan.is_last.then_some(now),
            ..pack
        }
    }

    /// Takes back what earlier attempts have sent of these packs.
    async fn discard(&self, packs: &[PackId], place: usize, keeper: PeerId) -> Result<(), Fault> {
        let begun = self.locker.progress.begun(packs, place);
        for blocks in begun.chunks(BLOCKS_MAX) {
            let ask = Ask::Discard {
                blocks: blocks.to_vec(),
            };
            self.locker.tenancy.links.order(keeper, ask).await?;
        }
        Ok(())
    }

    async fn send_all(&self, plan: &Plan, packs: Vec<PackId>) -> Result<Vec<Pack>> {
        let sending = stream::iter(packs).map(|id| self.send(plan, id));
        let packs_max = RUNS_MAX.div_ceil(self.set.needed);
        let sent: Vec<_> = sending.buffer_unordered(packs_max).try_collect().await?;
        Ok(sent.into_iter().flatten().collect())
    }

    /// `None` for a pack that a crash has left empty.
    async fn send(&self, plan: &Plan, id: PackId) -> Result<Option<Pack>> {
        let path = plan.batch.folder.path(id);
        let len = fs::metadata(&path)?.len();
        if len == 0 {
            return Ok(None);
        }
        let permit = self
            .in_flight
            .admit(len * EXPANSION as u64 / HEADROOM)
            .await;
        let locker = Arc::clone(self.locker);
        let number = self.number;
        let needed = self.set.needed;
        let seal = move |bytes| Pack::seal(&locker.keys, id, number, needed, bytes);
        let (pack, shards) = blocking(move || fs::read(path).map(seal)).await?;
        self.deliver(plan, &pack, &shards, permit).await?;

        let tenancy = &self.locker.tenancy;
        let is_custodian = tenancy.state().papers.deed.body.custodian == tenancy.me();
        for (place, shard) in shards.into_iter().take(self.set.places.len()).enumerate() {
            self.locker.progress.note(&pack, place, pack.shard_len());
            if is_custodian && self.has_failed(self.set.places[place].keeper) {
                tenancy.outbox().keep(pack.shards[place], shard).await;
            }
        }
        Ok(Some(Pack {
            serial: plan.serial,
            ..pack
        }))
    }

    /// Brings each keeper its shard. While they pass shards on, the next pack gets the `permit`.
    async fn deliver(
        &self,
        plan: &Plan,
        pack: &Pack,
        shards: &[Vec<u8>],
        permit: Permit,
    ) -> Result<()> {
        let mut parties = Vec::new();
        if pack.shard_len() >= PASSED_BYTES_MIN {
            parties.clone_from(self.parties.get_or_try_init(|| self.meet()).await?);
            parties.retain(|it| !self.has_failed(it.keeper));
        }
        // A further attempt has the same sources, so that their uploads resume.
        let earlier = plan.batch.packs.iter().take_while(|&&id| id != pack.id);
        let turn = earlier.count().wrapping_add(plan.serial as usize);
        let route = Route::new(&self.locker.tenancy, pack, &parties, turn);
        let keepers = able(&self.set, &self.faults.lock());
        let mut sending = pin!(self.all_sending(pack.shard_len(), |place, keeper| {
            self.put(&route, pack, place, keeper, &shards[place])
        }));
        tokio::select! {
            biased;
            sent = &mut sending => return sent,
            () = route.line_is_free(keepers) => drop(permit),
        }
        sending.await
    }

    /// Finds the keepers that pass shards on. They connect to each other during the first uploads.
    async fn meet(&self) -> Result<Vec<Party>> {
        let links = &self.locker.tenancy.links;
        let chosen = self.locker.tenancy.papers().deed.body.chosen;
        let mut parties = Vec::new();
        for (place, keeper) in self.set.keepers().enumerate() {
            parties.push(Party {
                place,
                keeper,
                may_unmask: passing::may_unmask(links, &chosen, keeper).await,
            });
        }
        if parties.len() == self.set.needed || !parties.iter().any(|it| it.may_unmask) {
            return Ok(Vec::new());
        }
        self.all(|_, keeper| passing::meet(links, keeper, &self.set))
            .await?;
        parties.retain(|it| passing::takes_part(links, it.keeper));
        Ok(parties)
    }

    async fn put(
        &self,
        route: &Route<'_>,
        pack: &Pack,
        place: usize,
        keeper: PeerId,
        bytes: &[u8],
    ) -> Result<(), Fault> {
        let tenancy = &self.locker.tenancy;
        let is_named = tenancy
            .state()
            .packs
            .get(&pack.id)
            .is_some_and(|it| it.shards == pack.shards);
        let on_progress = |offset: u64| self.locker.progress.note(pack, place, offset);
        let shard = Outgoing {
            block: pack.shards[place],
            bytes,
            is_draft: !is_named,
            on_progress: &on_progress,
        };
        route.deliver(place, keeper, shard).await
    }
}
