//! What the writer and the custodian of a locker have in common: its papers and its chain, which
//! they keep in step with those of the keepers.

mod adopt;
pub mod census;
mod chain;
pub mod clock;
pub mod exchange;
pub mod export;
pub mod fetch;
pub mod history;
pub mod links;
mod merge;
pub mod outbox;
pub mod quorum;
pub mod search;
mod supply;
pub mod survey;
mod visit;

use crate::{
    Error, Event, Result,
    disk::Blocks,
    format::{
        block::GROUP_BYTES,
        keys::{Keys, Secret},
        pack::{Pack, PackId},
        papers::{Papers, Roster},
    },
    locker::index::Index,
};
use adopt::Adoption;
use chain::Step;
use clock::Clock;
use exchange::Acquaintances;
use history::{HISTORY, History};
use links::{Fault, KeeperStatus, Links};
use merge::Merged;
use parking_lot::{Mutex, MutexGuard};
use pocketmesh_io::{Folder, blocking, spawn};
use pocketmesh_types::{
    Hash, LockerId, PeerId,
    rental::{Head, Outline, Quote, Set, Visit, Visited},
};
use pocketmesh_wire::{Signed, Signer};
use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// The client side of a locker, at its writer or its custodian.
pub struct Tenancy {
    pub(crate) links: Links,
    pub(crate) folder: Folder,
    pub(crate) mask: Secret,
    /// `None` at a custodian without the words.
    keys: Option<Arc<Keys>>,
    state: Arc<Mutex<State>>,
    /// Held while the papers or the commits on the disk change.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The protocol hears of no change before the locker is set up.
    is_announced: AtomicBool,
    pub(crate) acquaintances: Mutex<Acquaintances>,
    pub(crate) census: census::Census,
}

/// The papers of a locker, and its chain of commits in memory.
pub struct State {
    pub papers: Papers,
    /// The head that the fields below reflect. It lags behind the papers while commits are missing.
    pub head: Option<Head>,
    /// Each commit with its length, the oldest first.
    pub commits: Vec<(Hash, u64)>,
    /// What the commits cost a reader: their bytes without compression, and at least a group each.
    pub chain_cost: u64,
    pub packs: BTreeMap<PackId, Pack>,
    pub index: Index,
    pub history: History,
}

/// The lock that a caller must hold to change the papers.
pub struct Turn(#[expect(dead_code, reason = "it is only held")] tokio::sync::OwnedMutexGuard<()>);

impl Tenancy {
    /// Reads the chain, as far as it is here.
    pub(crate) async fn open(
        links: Links,
        folder: Folder,
        mask: Secret,
        keys: Option<Arc<Keys>>,
        papers: Papers,
    ) -> Result<Self> {
        let mut index = Index::default();
        index.clock = Clock::new(Arc::clone(&links.host));
        let state = State {
            papers,
            head: None,
            commits: Vec::new(),
            chain_cost: 0,
            packs: BTreeMap::new(),
            index,
            history: History::load(&folder, links.locker),
        };
        let tenancy = Self {
            links,
            folder,
            mask,
            keys,
            state: Arc::new(Mutex::new(state)),
            turn: Arc::default(),
            is_announced: false.into(),
            acquaintances: Mutex::default(),
            census: census::Census::default(),
        };
        tenancy.folder.create()?;
        tenancy.folder.tidy()?;
        tenancy
            .adopt(tenancy.turn().await, tenancy.papers())
            .await?;
        Ok(tenancy)
    }

    pub fn id(&self) -> LockerId {
        self.links.locker
    }

    pub(crate) fn me(&self) -> PeerId {
        self.links.host.key().peer()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn papers(&self) -> Papers {
        self.state().papers.clone()
    }

    pub(crate) async fn turn(&self) -> Turn {
        Turn(Arc::clone(&self.turn).lock_owned().await)
    }

    /// Tells the protocol how the locker stands.
    pub(crate) async fn announce(&self) {
        let _turn = self.turn().await;
        self.is_announced.store(true, Relaxed);
        let outline = self.outline();
        self.links
            .host
            .notify(Event::Outlined(self.id(), outline))
            .await;
    }

    pub fn outline(&self) -> Outline {
        self.state().outline()
    }

    /// Takes what is newer in checked papers, and reports it. Its head is taken only if all its
    /// commits are here. It ends its work even if the caller is dropped.
    pub(crate) async fn adopt(&self, turn: Turn, shown: Papers) -> Result<()> {
        let adoption = Adoption {
            me: self.me(),
            folder: self.folder.clone(),
            keys: self.keys.clone(),
            state: Arc::clone(&self.state),
        };
        let is_announced = self.is_announced.load(Relaxed);
        let host = Arc::clone(&self.links.host);
        let id = self.id();
        let adopted = spawn(async move {
            let _turn = turn;
            if let Some(outline) = blocking(move || adoption.run(&shown)).await?
                && is_announced
            {
                host.notify(Event::Outlined(id, outline)).await;
            }
            Ok(())
        });
        adopted.await.map_err(io::Error::other)?
    }

    /// What the owner should know of merges and restores.
    pub fn history(&self) -> History {
        let state = self.state();
        let mut history = state.history.clone();
        history.expire(state.index.clock.confirmed());
        history
    }

    /// Changes the history durably.
    pub(crate) async fn note(&self, change: impl FnOnce(&mut History)) -> Result<()> {
        let turn = self.turn().await;
        let mut history = self.state().history.clone();
        change(&mut history);
        if history == self.state().history {
            return Ok(());
        }
        let folder = self.folder.clone();
        let state = Arc::clone(&self.state);
        let save = move || {
            let _turn = turn;
            folder.save(HISTORY, &history)?;
            state.lock().history = history;
            Ok(())
        };
        blocking(save).await
    }

    /// Places with the peers that have had them in any roster. After a merge, only a former keeper
    /// may have a shard.
    pub(crate) fn other_holders(&self) -> Vec<(usize, PeerId)> {
        self.acquaintances.lock().holders.iter().copied().collect()
    }

    /// Exchanges papers and commits with a keeper, in both directions.
    pub(crate) async fn synchronise(&self, keeper: PeerId) -> Result<(), Fault> {
        exchange::synchronise(self, keeper).await
    }

    async fn commit_bytes(&self, hash: Hash) -> Result<Vec<u8>> {
        let folder = self.folder.clone();
        let bytes = blocking(move || folder.get(hash)).await?;
        bytes.ok_or_else(|| Error::Disk("a commit is gone".into()))
    }

    /// Updates a keeper, and challenges and repairs it as `visit` says.
    pub async fn visit(&self, visit: Visit) -> Visited {
        let report = visit::run(self, visit)
            .await
            .map_err(|fault| fault.to_string())?;
        if let Some(challenge) = visit.challenge
            && let Err(fault) = exchange::mend_commits(self, visit.keeper, challenge).await
        {
            tracing::debug!("failed to check the commits at {}", fault.at(visit.keeper));
        }
        Ok(report)
    }

    /// Returns the quotes of the peers that would keep the locker, and adopts their newer papers.
    pub async fn request_quotes(&self) -> Vec<(PeerId, Quote)> {
        let found = self.search().await;
        self.hear_all(&found).await;
        found
            .into_iter()
            .map(|(peer, status)| (peer, status.quote))
            .collect()
    }

    /// Asks for the locker, also at the keepers that a restore has not heard.
    pub(crate) async fn search(&self) -> Vec<(PeerId, KeeperStatus)> {
        let mut known = search::named_by(&self.papers());
        known.extend(self.history().unheard.into_iter().flat_map(|it| it.keepers));
        search::run(&self.links, Some(known), None).await
    }

    /// Learns the heads of all peers at which a search has found papers.
    pub(crate) async fn hear_all(
        &self,
        found: &[(PeerId, KeeperStatus)],
    ) -> Vec<(PeerId, Result<(), Fault>)> {
        let mut outcomes = Vec::new();
        for (peer, status) in found {
            if status.papers.is_none() {
                continue;
            }
            let mut heard = exchange::hear(self, *peer).await.map(drop);
            if self.keys.is_none() && heard.is_ok() {
                // A custodian has no pass, so a former keeper needs the deed to let it read.
                let deed = Papers {
                    roster: None,
                    head: None,
                    ..self.papers()
                };
                heard = exchange::show(self, *peer, deed).await.map(drop);
            }
            if let Err(fault) = &heard {
                tracing::debug!("failed to fetch commits from {}", fault.at(*peer));
            }
            outcomes.push((*peer, heard));
        }
        outcomes
    }

    /// Signs `sets` as the roster, if this device is the custodian and the roster still is `before`.
    pub async fn enrol(&self, before: Vec<Set>, sets: Vec<Set>) -> Result<()> {
        let turn = self.turn().await;
        let mut papers = self.papers();
        let old = papers.roster.as_ref().map(|roster| &roster.body);
        let is_signed = old.is_some_and(|old| old.deed == papers.deed && old.sets == sets);
        if is_signed || papers.deed.body.custodian != self.me() || papers.sets() != before {
            return Ok(());
        }
        let serial = old
            .filter(|old| old.deed == papers.deed)
            .map_or(0, |old| old.serial + 1);
        let roster = Roster {
            deed: papers.deed.clone(),
            serial,
            sets,
        };
        papers.roster = Some(Signed::new(roster, self.links.host.key()));
        self.adopt(turn, papers).await
    }
}

impl State {
    /// Fails while commits are missing here. An empty index would look as if all were deleted.
    pub fn check(&self) -> Result<()> {
        if self.head == self.papers.head() {
            return Ok(());
        }
        Err(Error::Unreadable(
            "this device has not fetched the index yet".into(),
        ))
    }

    fn outline(&self) -> Outline {
        let deed = self.papers.deed.body.clone();
        let sets = self.papers.sets().to_vec();
        let mut bytes = vec![0; sets.len()];
        for pack in census::kept_packs(self) {
            if let Some(bytes) = bytes.get_mut(pack.set) {
                *bytes += pack.cost();
            }
        }
        Outline {
            term: deed.term,
            writer: deed.writer,
            custodian: deed.custodian,
            chosen: deed.chosen,
            head: self.papers.head(),
            roster_term: self
                .papers
                .roster
                .as_ref()
                .map_or(0, |it| it.body.deed.body.term),
            sets,
            bytes,
        }
    }

    /// Whether the index has all that `head` says.
    pub fn knows(&self, head: Option<Head>) -> bool {
        head.is_none_or(|head| self.index.lineage.contains(head.commit))
    }

    /// Applies the commits of the papers' head, then a merge, and last the changes that wait.
    fn apply(&mut self, steps: Vec<Step>, merged: Option<Merged>) {
        for step in steps {
            if step.begins_chain {
                self.commits.clear();
                self.chain_cost = 0;
                self.packs.clear();
                self.index.clear();
            }
            self.commits.push((step.hash, step.len));
            self.chain_cost += step.plain_len.max(GROUP_BYTES);
            step.apply(&mut self.packs, &mut self.index);
        }
        if let Some(merged) = merged {
            self.packs
                .extend(merged.packs.into_iter().map(|pack| (pack.id, pack)));
            merged
                .changes
                .into_iter()
                .for_each(|change| self.index.apply(change));
            self.index.lineage.extend(&merged.lineage);
        }
        self.index.apply_pending();
        self.head = self.papers.head();
    }
}
