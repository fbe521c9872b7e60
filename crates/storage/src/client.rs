//! What the writer and the custodian of a locker have in common: its papers and its chain, which
//! they keep in step with those of the keepers.

pub mod export;
pub mod fetch;
pub mod links;
pub mod search;
mod visit;

use crate::{
    Error, Event, Result, blocking,
    disk::Folder,
    format::{
        block,
        commit::{Change, Commit},
        keys::Secret,
        pack::{Pack, PackId},
        papers::{PAPERS, Papers, Roster, Signed},
    },
    locker::index::Index,
    request::Ask,
};
use links::{Fault, Links};
use parking_lot::{Mutex, MutexGuard};
use pocketmesh_types::{
    Hash, LockerId, PeerId, limits,
    rental::{Head, Outline, Quote, Set, Visit, Visited},
};
use pocketmesh_wire::Signer;
use std::{
    collections::{BTreeMap, HashMap, HashSet},
    io,
    sync::Arc,
    time::Instant,
};

/// The client side of a locker, at its writer or its custodian.
pub struct Tenancy {
    pub(crate) links: Links,
    pub(crate) folder: Folder,
    pub(crate) mask: Secret,
    /// `None` at a custodian without the words.
    content: Option<Secret>,
    state: Arc<Mutex<State>>,
    /// Held while the papers or the commits on the disk change.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// When a read from each keeper has last failed or been slow.
    slow: Mutex<HashMap<PeerId, Instant>>,
}

/// The papers of a locker, and its chain of commits in memory.
pub struct State {
    pub papers: Papers,
    /// The head that the fields below reflect. It lags behind the papers while commits are missing.
    pub head: Option<Head>,
    /// Each commit with its length, the oldest first.
    pub commits: Vec<(Hash, u64)>,
    pub packs: BTreeMap<PackId, Pack>,
    pub index: Index,
}

/// The lock that a caller must hold to change the papers.
pub struct Turn(#[expect(dead_code, reason = "it is only held")] tokio::sync::OwnedMutexGuard<()>);

/// One commit, decoded.
struct Step {
    hash: Hash,
    len: u64,
    commit: Commit,
    changes: Vec<Change>,
}

impl Tenancy {
    /// Reads the chain, as far as it is here.
    pub(crate) async fn open(
        links: Links,
        folder: Folder,
        mask: Secret,
        content: Option<Secret>,
        papers: Papers,
    ) -> Result<Self> {
        let state = State {
            papers,
            head: None,
            commits: Vec::new(),
            packs: BTreeMap::new(),
            index: Index::default(),
        };
        let tenancy = Self {
            links,
            folder,
            mask,
            content,
            state: Arc::new(Mutex::new(state)),
            turn: Arc::default(),
            slow: Mutex::default(),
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
        let state = Arc::clone(&self.state);
        let folder = self.folder.clone();
        let content = self.content;
        let host = Arc::clone(&self.links.host);
        let id = self.id();
        let adopted = tokio::spawn(async move {
            let _turn = turn;
            if let Some(outline) = blocking(move || adopt(&state, &folder, content, &shown)).await?
            {
                host.notify(Event::Outlined(id, outline)).await;
            }
            Ok(())
        });
        adopted.await.map_err(io::Error::other)?
    }

    /// Takes what is newer in the papers of a keeper, and fetches the commits of its head.
    pub(crate) async fn learn(&self, keeper: PeerId, shown: &Papers) -> Result<(), Fault> {
        let papers = self.papers();
        let known = self.state().head;
        let is_ahead = shown.head() > known && shown.head() >= papers.head();
        if !is_ahead && papers.merged(shown) == papers {
            return Ok(());
        }
        // A former custodian may no longer read commits, but has to learn that it is relieved.
        if self.content.is_none() && !papers.merged(shown).empowers(self.me()) {
            return Ok(self.adopt(self.turn().await, shown.clone()).await?);
        }
        let mut next = shown.head().map(|head| head.commit).filter(|_| is_ahead);
        while let Some(hash) = next.filter(|&hash| Some(hash) != known.map(|head| head.commit)) {
            let folder = self.folder.clone();
            match blocking(move || Commit::read(&folder, hash))
                .await
                .map_err(Error::from)?
            {
                Some((commit, _)) => next = commit.previous,
                None => {
                    let all = block::groups_of(&(0..limits::COMMIT_BYTES_MAX));
                    let bytes = self.links.read(keeper, hash, all).await?;
                    let folder = self.folder.clone();
                    if blocking(move || folder.put(&bytes))
                        .await
                        .map_err(Error::from)?
                        != hash
                    {
                        return Err(Fault::Wrong);
                    }
                }
            }
        }
        self.adopt(self.turn().await, shown.clone()).await?;
        if is_ahead && self.state().head < shown.head() {
            return Err(Error::Unreadable("the index has changed meanwhile".into()).into());
        }
        Ok(())
    }

    /// Exchanges papers and commits with a keeper, in both directions.
    pub(crate) async fn synchronise(&self, keeper: PeerId) -> Result<(), Fault> {
        let show = async |papers: &Papers| {
            let status = self
                .links
                .ask(keeper, Ask::Show(papers.clone().into()))
                .await?;
            status.papers.ok_or(Fault::Wrong)
        };
        let theirs = show(&self.papers()).await?;
        self.learn(keeper, &theirs).await?;
        let (papers, commits) = {
            let state = self.state();
            let has = theirs.head().map(|head| head.commit);
            let newer = state
                .commits
                .iter()
                .rev()
                .take_while(|(hash, _)| Some(*hash) != has);
            (state.papers.clone(), Vec::from_iter(newer.copied()))
        };
        if theirs == papers || !papers.empowers(self.me()) {
            return Ok(());
        }
        for (block, len) in commits {
            let bytes = self.commit_bytes(block).await?;
            self.links
                .order(
                    keeper,
                    Ask::Put {
                        block,
                        len,
                        spare: 0,
                    },
                    &bytes,
                )
                .await?;
        }
        let theirs = show(&papers).await?;
        self.learn(keeper, &theirs).await?;
        if theirs.merged(&papers) == theirs {
            Ok(())
        } else {
            Err(Fault::Wrong)
        }
    }

    async fn commit_bytes(&self, hash: Hash) -> Result<Vec<u8>> {
        let folder = self.folder.clone();
        let bytes = blocking(move || folder.get(hash)).await?;
        bytes.ok_or_else(|| Error::Disk("a commit is gone".into()))
    }

    /// Updates a keeper, and challenges and repairs it as `visit` says.
    pub async fn visit(&self, visit: Visit) -> Visited {
        visit::run(self, visit)
            .await
            .map_err(|fault| fault.to_string())
    }

    /// Returns the quotes of the peers that would keep the locker, and adopts their newer papers.
    pub async fn request_quotes(&self) -> Vec<(PeerId, Quote)> {
        let found = search::run(&self.links, Some(self.papers()), None).await;
        for (peer, status) in &found {
            if let Some(papers) = &status.papers
                && let Err(fault) = self.learn(*peer, papers).await
            {
                tracing::debug!("failed to fetch newer commits from {}", fault.at(*peer));
            }
        }
        found
            .into_iter()
            .map(|(peer, status)| (peer, status.quote))
            .collect()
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
        for pack in self.packs.values().filter(|pack| pack.dropped.is_none()) {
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

    fn apply(&mut self, steps: Vec<Step>) {
        for step in steps.into_iter().rev() {
            if step.commit.previous.is_none() {
                self.commits.clear();
                self.packs.clear();
                self.index.clear();
            }
            self.commits.push((step.hash, step.len));
            self.packs
                .extend(step.commit.packs.into_iter().map(|pack| (pack.id, pack)));
            step.changes
                .into_iter()
                .for_each(|change| self.index.apply(change));
        }
        self.index.apply_pending();
        self.head = self.papers.head();
    }
}

/// Returns the new outline, if the papers have changed.
fn adopt(
    state: &Mutex<State>,
    folder: &Folder,
    content: Option<Secret>,
    shown: &Papers,
) -> io::Result<Option<Outline>> {
    let before = state.lock().papers.clone();
    let known = state.lock().head;
    let mut papers = before.merged(shown);
    let steps = steps(folder, content, known, papers.head())?;
    if steps.is_none() {
        papers.head = before.head.clone();
    }
    let is_news = papers != before;
    if is_news {
        folder.save(PAPERS, &papers)?;
    }
    let mut state = state.lock();
    state.papers = papers;
    let steps = steps.filter(|_| state.head != state.papers.head());
    let is_new_chain = steps
        .iter()
        .flatten()
        .any(|step| step.commit.previous.is_none());
    if let Some(steps) = steps {
        state.apply(steps);
    }
    let outline = is_news.then(|| state.outline());
    if is_new_chain {
        let chain: HashSet<_> = state.commits.iter().map(|&(hash, _)| hash).collect();
        drop(state);
        for hash in folder.list::<Hash>().unwrap_or_default() {
            if !chain.contains(&hash) {
                // The next start tries again.
                let _ = folder.remove(hash);
            }
        }
    }
    Ok(outline)
}

/// The commits that lead from `known`, or from nothing, to `head`; the newest first. `None` if one
/// is missing.
fn steps(
    folder: &Folder,
    content: Option<Secret>,
    known: Option<Head>,
    head: Option<Head>,
) -> io::Result<Option<Vec<Step>>> {
    let mut steps = Vec::new();
    let mut next = head.map(|head| head.commit);
    while let Some(hash) = next.filter(|_| next != known.map(|head| head.commit)) {
        let Some((mut commit, len)) = Commit::read(folder, hash)? else {
            return Ok(None);
        };
        next = commit.previous;
        let changes = content.map_or(Ok(Vec::new()), |content| commit.open(&content))?;
        steps.push(Step {
            hash,
            len,
            commit,
            changes,
        });
    }
    Ok(Some(steps))
}
