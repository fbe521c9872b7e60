//! What a keeper has of one locker. All calls block.

mod branches;
mod earlier;

use crate::{
    contacts::Contacts,
    disk::Blocks,
    format::{
        block,
        commit::Commit,
        pack::PackId,
        papers::{PAPERS, Papers},
    },
    request::{BRANCHES_MAX, Heads, Merges},
};
use branches::Branches;
use earlier::Earlier;
use pocketmesh_io::Folder;
use pocketmesh_types::{
    Hash, LockerId, PeerId, UnixTime,
    rental::{GRACE_MAX, Head, Holding, RETENTION},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    io,
};

const NOTES: &str = "notes";
const CONTACTS: &str = "contacts";
/// A chain may name this many packs, and one more for each [`BYTES_PER_PACK`] of its room. That
/// bounds the memory which a client can take.
const PACKS_FREE: u64 = 16_384;
const BYTES_PER_PACK: u64 = 64 << 10;

/// The blocks and papers of one locker on a keeper's disk.
pub struct Shelf {
    me: PeerId,
    folder: Folder,
    papers: Option<Papers>,
    notes: Notes,
    /// The length of each block on the disk, and what they count for together.
    blocks: HashMap<Hash, u64>,
    used: u64,
    /// The part of `used` that costs rent, as of the last visit.
    rented: u64,
    named: Named,
    branches: Branches,
}

#[derive(Clone, Serialize, Deserialize)]
struct Notes {
    visitor: PeerId,
    /// Each set and place that this keeper has ever had. So no roster can have a shard deleted.
    places: BTreeSet<(usize, usize)>,
    /// The blocks that the head does not name, and the keeper's age when that was first seen.
    unnamed: BTreeMap<Hash, u64>,
}

/// What a chain names for the places of this keeper.
#[derive(Default)]
struct Named {
    head: Option<Head>,
    commits: Vec<Hash>,
    /// By pack and place, with the set. `None` for a pack that was dropped.
    shards: HashMap<(PackId, usize), Option<(usize, Hash)>>,
}

impl Shelf {
    /// Damaged papers count as absent: the next visit brings them, and nothing goes until then.
    pub fn open(me: PeerId, locker: LockerId, folder: Folder) -> io::Result<Self> {
        folder.tidy()?;
        let blocks = folder.blocks()?;
        let papers = folder
            .load::<Papers>(PAPERS)
            .ok()
            .flatten()
            .filter(|it| it.are_of(locker));
        let mut notes = folder.load(NOTES).ok().flatten().unwrap_or(Notes {
            visitor: PeerId(*locker.as_bytes()),
            places: BTreeSet::new(),
            unnamed: BTreeMap::new(),
        });
        notes
            .places
            .extend(papers.iter().flat_map(|papers| places_in(papers, me)));
        let mut shelf = Self {
            me,
            branches: Branches::open(folder.clone(), locker),
            folder,
            notes,
            used: blocks.values().copied().map(block::cost).sum(),
            rented: 0,
            blocks,
            named: Named::default(),
            papers,
        };
        let head = shelf.papers.as_ref().and_then(Papers::head);
        if let Some(named) = shelf.walk(head, u64::MAX)? {
            shelf.named = named.0;
        }
        shelf.lacking();
        Ok(shelf)
    }

    /// Reads the commits from `head` back. Also returns whether they continue those that are known.
    /// `None` if one is missing.
    fn walk(&mut self, head: Option<Head>, room: u64) -> io::Result<Option<(Named, bool)>> {
        let most = PACKS_FREE + self.used.saturating_add(room) / BYTES_PER_PACK;
        let places: BTreeSet<_> = self.notes.places.iter().map(|&(_, place)| place).collect();
        let known = self.named.head.map(|head| head.commit);
        let mut named = Named {
            head,
            ..Named::default()
        };
        let mut next = head.map(|head| head.commit);
        while let Some(hash) = next.filter(|_| next != known) {
            let Some((commit, _)) = Commit::read(&self.folder, hash)? else {
                self.on_gone(hash);
                return Ok(None);
            };
            for (pack, &place) in commit
                .packs
                .iter()
                .rev()
                .flat_map(|pack| places.iter().map(move |at| (pack, at)))
            {
                let is_ours =
                    pack.dropped.is_none() && self.notes.places.contains(&(pack.set, place));
                let shard = pack.shards.get(place).filter(|_| is_ours);
                named
                    .shards
                    .entry((pack.id, place))
                    .or_insert(shard.map(|&hash| (pack.set, hash)));
                if named.shards.len() as u64 > most {
                    return Err(io::ErrorKind::QuotaExceeded.into());
                }
            }
            named.commits.push(hash);
            next = commit.previous;
        }
        if next.is_some() && (named.shards.len() + self.named.shards.len()) as u64 > 2 * most {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        Ok(Some((named, next.is_some())))
    }

    /// Whether the chain of its head is read.
    fn is_sure(&self) -> bool {
        self.papers
            .as_ref()
            .is_some_and(|papers| papers.head() == self.named.head)
    }

    /// The papers to show. While a commit is missing they have no head, so the next visitor sends
    /// the whole chain.
    pub fn papers(&self) -> Option<Papers> {
        let mut papers = self.papers.clone()?;
        papers.head.take_if(|_| !self.is_sure());
        Some(papers)
    }

    /// The papers that this keeper had at an earlier time.
    pub fn papers_at(&self, at: UnixTime) -> io::Result<Option<Papers>> {
        Ok(Earlier::of(&self.folder)
            .papers_at(at)?
            .or_else(|| self.papers()))
    }

    /// Returns all heads. First it releases the branches that the writer has merged into our head.
    pub fn heads(&mut self, from: PeerId, merges: Option<Merges>) -> Heads {
        if self
            .papers
            .as_ref()
            .is_some_and(|papers| papers.deed.body.writer == from)
        {
            let merges = merges.filter(|it| Some(it.head) == self.named.head);
            // A keeper with a full disk must still answer.
            if let Err(error) = self
                .branches
                .release(&merges.map_or(Vec::new(), |it| it.branches))
            {
                tracing::debug!(%error, "failed to release branches");
            }
        }
        let Some(papers) = &self.papers else {
            return Heads::default();
        };
        // Another keeper may have the commit that our head lacks.
        let incomplete = papers.head.iter().filter(|_| !self.is_sure());
        let branches = incomplete.chain(self.branches.heads());
        let branches = branches.filter(|head| head.body.term <= papers.deed.body.term);
        let places: BTreeSet<_> = self.notes.places.iter().map(|&(_, place)| place).collect();
        Heads {
            papers: self.papers().map(Box::new),
            branches: branches.take(BRANCHES_MAX).cloned().collect(),
            places: places.into_iter().collect(),
            time: None,
        }
    }

    /// Like [`heads`](Self::heads), with the branches that this keeper may have held at a time.
    pub fn displaced(&mut self, from: PeerId, until: UnixTime) -> io::Result<Heads> {
        Ok(Heads {
            branches: Earlier::of(&self.folder).displaced(until)?,
            ..self.heads(from, None)
        })
    }

    /// Saves the addresses that a client has `told`. Returns all, after those that we have `seen`.
    pub fn contacts(&self, mut told: Contacts, mut seen: Contacts) -> io::Result<Contacts> {
        let Some(papers) = &self.papers else {
            return Ok(Contacts::default());
        };
        let saved: Contacts = self
            .folder
            .load(CONTACTS)
            .ok()
            .flatten()
            .unwrap_or_default();
        let is_query = told.0.is_empty();
        told.fill(&saved, papers);
        if !is_query && told != saved {
            self.folder.save(CONTACTS, &told)?;
        }
        seen.fill(&told, papers);
        Ok(seen)
    }

    pub fn empowers(&self, peer: PeerId) -> bool {
        self.papers
            .as_ref()
            .is_some_and(|papers| papers.empowers(peer))
    }

    /// Takes what is newer in checked papers, if they come from the writer or the custodian.
    pub fn show(
        &mut self,
        from: PeerId,
        shown: &Papers,
        room: u64,
        now: UnixTime,
    ) -> io::Result<()> {
        let mut papers = self.papers.as_ref().unwrap_or(shown).merged(shown);
        if !papers.empowers(from) {
            return Ok(());
        }
        self.notes.visitor = from;
        if !places_in(&papers, self.me).is_subset(&self.notes.places) {
            let mut notes = self.notes.clone();
            notes.places.extend(places_in(&papers, self.me));
            self.folder.create()?;
            self.folder.save(NOTES, &notes)?;
            self.notes = notes;
            self.named = Named::default();
        }
        // The greatest head counts whose commits are all here.
        let own = self.papers.as_ref().and_then(|own| own.head.clone());
        let mut heads = Vec::from_iter(own.iter().chain(&shown.head).cloned());
        heads.sort_by_key(|head| head.body);
        heads.dedup();
        papers.head.clone_from(&own);
        let mut walked = None;
        while walked.is_none()
            && let Some(head) = heads.pop()
        {
            walked = self.walk(Some(head.body), room)?;
            if walked.is_some() {
                papers.head = Some(head);
            }
        }
        if let Some((named, false)) = &walked
            && let Some(displaced) = own.filter(|own| !named.commits.contains(&own.body.commit))
        {
            self.branches.hold(displaced)?;
        }
        if self.papers.as_ref() != Some(&papers) {
            if let Some(before) = &self.papers {
                Earlier::of(&self.folder).record(now, before, &papers, self.branches.heads())?;
            }
            self.folder.save(PAPERS, &papers)?;
            self.papers = Some(papers);
        }
        if let Some((named, continues)) = walked {
            // What is named again gets a whole retention when it is dropped again.
            for hash in named.blocks() {
                self.notes.unnamed.remove(&hash);
            }
            if continues {
                self.named.head = named.head;
                self.named.commits.extend(named.commits);
                self.named.shards.extend(named.shards);
            } else {
                self.named = named;
            }
        }
        Ok(())
    }

    /// Returns the missing shards of this keeper's places, and recounts the rented bytes.
    pub fn lacking(&mut self) -> Vec<Hash> {
        let places = self
            .papers
            .as_ref()
            .map(|it| places_in(it, self.me))
            .unwrap_or_default();
        let mut lacking = Vec::new();
        let mut held = HashMap::new();
        for (&(_, place), shard) in &self.named.shards {
            if let Some((_, hash)) = shard.filter(|&(set, _)| places.contains(&(set, place))) {
                match self.blocks.get(&hash) {
                    Some(&len) => drop(held.insert(hash, block::cost(len))),
                    None => lacking.push(hash),
                }
            }
        }
        self.rented = held.values().sum();
        lacking
    }

    /// `None` without valid papers.
    pub fn holding(&self) -> Option<Holding> {
        let papers = self.papers.as_ref()?;
        Some(Holding {
            visitor: self.notes.visitor,
            custodian: papers.deed.body.custodian,
            rented: self.rented,
            used: self.used,
            is_released: places_in(papers, self.me).is_empty(),
        })
    }

    /// Whether an offered block is here already. If so, its retention begins anew.
    pub fn renew(&mut self, hash: Hash) -> io::Result<bool> {
        if self.notes.unnamed.remove(&hash).is_some() {
            self.folder.save(NOTES, &self.notes)?;
        }
        Ok(self.blocks.contains_key(&hash) && self.folder.path(hash).exists())
    }

    pub fn on_stored(&mut self, hash: Hash, len: u64) {
        self.used -= self.blocks.insert(hash, len).map_or(0, block::cost);
        self.used += block::cost(len);
    }

    pub fn len_of(&self, hash: Hash) -> Option<u64> {
        self.blocks.get(&hash).copied()
    }

    pub fn has(&self, hash: Hash) -> bool {
        self.blocks.contains_key(&hash)
    }

    /// Writes the papers again if somebody has deleted the folder, so that it can be refilled.
    pub fn restore_folder(&mut self) -> io::Result<()> {
        let papers = self.papers.as_ref();
        let Some(papers) = papers.filter(|_| !self.folder.path(PAPERS).exists()) else {
            return Ok(());
        };
        self.folder.create()?;
        self.folder.save(NOTES, &self.notes)?;
        self.folder.save(PAPERS, papers)?;
        self.rescan()
    }

    /// Forgets the blocks that have vanished from the disk.
    pub fn rescan(&mut self) -> io::Result<()> {
        let present = self.folder.list::<Hash>()?;
        let known = self.blocks.keys().copied();
        for hash in Vec::from_iter(known.filter(|hash| present.binary_search(hash).is_err())) {
            self.on_gone(hash);
        }
        Ok(())
    }

    /// Forgets a block if it is gone or damaged.
    pub fn verify(&mut self, hash: Hash) -> io::Result<()> {
        if self.folder.get(hash)?.is_none() {
            self.on_gone(hash);
        }
        Ok(())
    }

    fn on_gone(&mut self, hash: Hash) {
        self.used -= self.blocks.remove(&hash).map_or(0, block::cost);
        if self.named.commits.contains(&hash) {
            self.named = Named::default();
        }
    }

    /// Deletes the blocks that no head has named for the time of retention.
    pub fn sweep(&mut self, age: u64) -> io::Result<()> {
        if !self.is_sure() {
            return Ok(());
        }
        let mut named: HashSet<_> = self.named.blocks().collect();
        let mut retention = RETENTION;
        let branches = self.branches.heads().to_vec();
        for head in branches {
            match self.walk(Some(head.body), 0) {
                Ok(Some((branch, _))) => named.extend(branch.blocks()),
                // Any block may be the branch's, and another keeper may have its commits.
                _ => retention = GRACE_MAX,
            }
        }
        let mut unnamed = BTreeMap::new();
        for hash in Vec::from_iter(
            self.blocks
                .keys()
                .copied()
                .filter(|hash| !named.contains(hash)),
        ) {
            let since = self
                .notes
                .unnamed
                .get(&hash)
                .map_or(age, |&since| since.min(age));
            if age - since < retention.as_secs() {
                unnamed.insert(hash, since);
            } else {
                self.folder.remove(hash)?;
                self.on_gone(hash);
            }
        }
        if std::mem::replace(&mut self.notes.unnamed, unnamed) != self.notes.unnamed {
            self.folder.save(NOTES, &self.notes)?;
        }
        Ok(())
    }

    /// Prepares for the deletion of the folder: the shelf reports nothing and admits nobody.
    pub fn close(&mut self) {
        self.papers = None;
    }
}

impl Named {
    fn blocks(&self) -> impl Iterator<Item = Hash> {
        let shards = self.shards.values().flatten().map(|&(_, hash)| hash);
        shards.chain(self.commits.iter().copied())
    }
}

/// The sets and places of a keeper.
pub fn places_in(papers: &Papers, keeper: PeerId) -> BTreeSet<(usize, usize)> {
    let sets = papers.sets().iter().enumerate();
    sets.filter_map(|(at, set)| Some((at, set.place_of(keeper)?)))
        .collect()
}

#[cfg(test)]
mod tests;
