//! A keeper's answers. specs/protocol/storage.md §3.

mod arrivals;
mod blocks;
mod gathering;
mod loans;
mod mount;
mod presence;
mod shelf;

use crate::{
    Contacts, Event, Host, Offer,
    disk::Blocks,
    format::{
        block::GROUP_BYTES,
        papers::{Papers, Pass},
    },
    request::{Answer, Ask, CALLS_MAX, GROUPS_MAX, Heads, Merges},
};
use arrivals::Arrivals;
use blocks::Drafts;
use loans::Loans;
use parking_lot::Mutex;
use pocketmesh_io::{Folder, Framed, blocking, files::unless_absent};
use pocketmesh_types::{
    Hash, LockerId, PeerId,
    rental::{GRACE_MIN, Refusal},
};
use pocketmesh_wire::{Signed, Signer};
use presence::Presence;
use shelf::{Shelf, places_in};
use std::{
    collections::{BTreeMap, btree_map},
    io,
    ops::Range,
    sync::Arc,
    time::{Duration, Instant},
};

/// In a month, a stranger may read twice what it keeps here, and this much more.
const READS_SPARE: u64 = 256 << 20;
/// Beyond that it gets a group in this time, which is 512 KiB a second.
const SLOW_GROUP: Duration = Duration::from_micros(31_250);

/// Stores the lockers of other peers, and answers their requests.
pub struct Keeper {
    host: Arc<dyn Host>,
    folder: Folder,
    presence: Presence,
    kept: Mutex<BTreeMap<LockerId, Arc<Kept>>>,
    /// A head may take seconds to read. Strangers share one core for that.
    strangers_turn: tokio::sync::Mutex<()>,
}

struct Kept {
    id: LockerId,
    folder: Folder,
    shelf: Arc<tokio::sync::Mutex<Shelf>>,
    /// When its month began, and the bytes that were read in it.
    reads: tokio::sync::Mutex<(Instant, u64)>,
    arrivals: Arrivals,
    drafts: Arc<Mutex<Drafts>>,
    loans: Loans,
    /// Each has pieces of its sources in memory.
    gatherings: tokio::sync::Semaphore,
}

impl Kept {
    fn new(id: LockerId, folder: Folder, shelf: Shelf) -> Arc<Self> {
        Arc::new(Self {
            id,
            folder,
            shelf: Arc::new(shelf.into()),
            reads: (Instant::now(), 0).into(),
            arrivals: Arrivals::default(),
            drafts: Arc::default(),
            loans: Loans::default(),
            gatherings: tokio::sync::Semaphore::new(CALLS_MAX),
        })
    }

    async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Shelf) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Refusal> {
        let mut shelf = Arc::clone(&self.shelf).lock_owned().await;
        blocking(move || shelf.restore_folder().and_then(|()| work(&mut shelf)))
            .await
            .map_err(refusal)
    }

    /// Loans count as the client's reads. A stranger's end while enough is left for a restore.
    async fn check_lending(&self, offer: Offer) -> Result<(), Refusal> {
        let used = self.shelf.lock().await.holding().map_or(0, |it| it.used);
        let (began, read) = *self.reads.lock().await;
        let lends = offer.is_welcome || began.elapsed() > GRACE_MIN || read < used + READS_SPARE;
        lends.ok_or(Refusal::Off)
    }

    /// Waits if a stranger has read more than its rent includes.
    async fn pace(&self, groups: u32) {
        let used = self.shelf.lock().await.holding().map_or(0, |it| it.used);
        let (began, read) = &mut *self.reads.lock().await;
        if began.elapsed() > GRACE_MIN {
            *began = Instant::now();
            *read = 0;
        }
        *read += u64::from(groups) * GROUP_BYTES;
        if *read > 2 * used + READS_SPARE {
            tokio::time::sleep(SLOW_GROUP * groups).await;
        }
    }
}

fn refusal(error: io::Error) -> Refusal {
    if error.kind() == io::ErrorKind::InvalidData {
        return Refusal::Invalid;
    }
    match crate::Error::from(error) {
        crate::Error::DiskFull => Refusal::NoRoom,
        error => {
            tracing::warn!("failed to keep data for another peer: {error}");
            Refusal::Disk
        }
    }
}

impl Keeper {
    /// Reads what is on the disk, and reports it.
    pub async fn open(host: Arc<dyn Host>, folder: Folder) -> Self {
        let keeper = Self {
            host,
            presence: Presence::new(&folder),
            folder,
            kept: Mutex::default(),
            strangers_turn: ().into(),
        };
        // Without the disk, each request looks for it again.
        drop(keeper.use_disk().await);
        keeper
    }

    async fn load(&self) -> io::Result<()> {
        self.kept.lock().clear();
        for id in self.folder.list::<LockerId>()? {
            let me = self.host.key().peer();
            let folder = self.folder.child(id);
            match blocking(move || Shelf::open(me, id, folder)).await {
                Ok(shelf) => {
                    let kept = Kept::new(id, self.folder.child(id), shelf);
                    // A failure is logged, and a read finds the damage again.
                    let _ = blocks::inspect_damaged(&kept).await;
                    self.report(&kept).await;
                    self.kept.lock().insert(id, kept);
                }
                Err(error) => tracing::warn!(locker = %id, %error, "failed to open a kept locker"),
            }
        }
        Ok(())
    }

    async fn report(&self, kept: &Kept) {
        // Under the lock, so that reports keep their order.
        let shelf = kept.shelf.lock().await;
        if let Some(holding) = shelf.holding() {
            self.host.notify(Event::Held(kept.id, holding)).await;
        }
    }

    /// Deletes all data of a locker at once.
    pub async fn drop_locker(&self, id: LockerId) -> io::Result<()> {
        let absent = |_| io::Error::other("the kept files are moving, or their disk is missing");
        let _disk = self.use_disk().await.map_err(absent)?;
        let kept = self.kept.lock().remove(&id);
        if let Some(kept) = kept {
            kept.shelf.lock().await.close();
        }
        let folder = self.folder.child(id);
        blocking(move || folder.remove_all()).await?;
        self.host.notify(Event::Dropped(id)).await;
        Ok(())
    }

    /// Deletes the blocks whose retention has ended. `age` is this keeper's age in seconds.
    pub async fn sweep(&self, age: u64) {
        let Ok(_disk) = self.use_disk().await else {
            return;
        };
        let all: Vec<_> = self.kept.lock().values().cloned().collect();
        for kept in all {
            kept.arrivals.tidy();
            // A failure is logged, and the next sweep tries again.
            let _ = kept.with(move |shelf| shelf.sweep(age)).await;
            self.report(&kept).await;
        }
    }

    /// Returns the answer to a request, and its bulk.
    pub async fn answer(
        &self,
        from: PeerId,
        id: LockerId,
        ask: Ask,
        stream: &mut Framed,
    ) -> Result<(Answer, Vec<u8>), Refusal> {
        let _disk = self.use_disk().await?;
        let offer = self.host.quote(id, from).await?;
        let standing = |papers: Option<Papers>, bulk: Vec<u8>| {
            let papers = papers.map(Box::new);
            Ok((
                Answer::Standing {
                    papers,
                    quote: offer.quote,
                    bulk: bulk.len(),
                },
                bulk,
            ))
        };
        let kept = self.kept.lock().get(&id).cloned();
        match (ask, kept) {
            (Ask::Show(papers), _) => {
                standing(self.show(from, id, *papers, offer).await?, Vec::new())
            }
            (Ask::Look { .. }, None) => standing(None, Vec::new()),
            (Ask::Look { at }, Some(kept)) => {
                let look = move |shelf: &mut Shelf| {
                    at.map_or(Ok(shelf.papers()), |at| shelf.papers_at(at))
                };
                standing(kept.with(look).await?, Vec::new())
            }
            (Ask::Heads { merges }, kept) => self.heads(kept, from, merges).await,
            (Ask::Displaced { until }, Some(kept)) => {
                let heads = kept.with(move |shelf| shelf.displaced(from, until)).await?;
                Ok((Answer::Heads(heads), Vec::new()))
            }
            (Ask::Contacts { pass, known }, Some(kept)) => {
                authorise(&kept, from, pass).await?;
                self.contacts(&kept, known).await
            }
            (_, None) => Err(Refusal::Missing),
            (
                Ask::Read {
                    block,
                    groups,
                    pass,
                },
                Some(kept),
            ) => {
                if !kept.loans.spend(block, &groups, from) {
                    authorise(&kept, from, pass).await?;
                }
                read(&kept, block, groups, offer).await
            }
            (Ask::Lacks { pass }, Some(kept)) => {
                authorise(&kept, from, pass).await?;
                let (papers, lacking) = kept
                    .with(|shelf| shelf.rescan().map(|()| (shelf.papers(), shelf.lacking())))
                    .await?;
                self.report(&kept).await;
                self.host.notify(Event::Asked(id, from)).await;
                standing(
                    papers,
                    lacking
                        .iter()
                        .flat_map(|hash| hash.to_u64().to_be_bytes())
                        .collect(),
                )
            }
            (Ask::Find { blocks, pass }, Some(kept)) => {
                authorise(&kept, from, pass).await?;
                Ok((blocks::find(&kept, blocks).await, Vec::new()))
            }
            (ask, Some(kept)) => {
                authorise(&kept, from, None).await?;
                blocks::change(self, &kept, ask, offer, stream).await?;
                Ok((Answer::Done, Vec::new()))
            }
        }
    }

    async fn heads(
        &self,
        kept: Option<Arc<Kept>>,
        from: PeerId,
        merges: Option<Merges>,
    ) -> Result<(Answer, Vec<u8>), Refusal> {
        let mut heads = match kept {
            Some(kept) => {
                kept.with(move |shelf| Ok(shelf.heads(from, merges)))
                    .await?
            }
            None => Heads::default(),
        };
        heads.time = Some(self.host.now());
        Ok((Answer::Heads(heads), Vec::new()))
    }

    async fn contacts(&self, kept: &Kept, told: Contacts) -> Result<(Answer, Vec<u8>), Refusal> {
        let seen = self.host.contacts().await;
        let all = kept.with(move |shelf| shelf.contacts(told, seen)).await?;
        Ok((Answer::Contacts(all), Vec::new()))
    }

    /// Makes a stranger wait until no other stranger does expensive work.
    async fn turn(&self, offer: Offer) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        if offer.is_welcome {
            None
        } else {
            Some(self.strangers_turn.lock().await)
        }
    }

    async fn show(
        &self,
        from: PeerId,
        id: LockerId,
        papers: Papers,
        offer: Offer,
    ) -> Result<Option<Papers>, Refusal> {
        let _turn = self.turn(offer).await;
        let kept = self.kept.lock().get(&id).cloned();
        let checked = match kept {
            Some(kept) => kept.shelf.lock().await.papers(),
            None => None,
        };
        if !papers.are_of_given(id, checked.as_ref()) {
            return Err(Refusal::Invalid);
        }
        // Others may have been admitted while this one waited for its turn.
        let room = self.host.quote(id, from).await?.quote.room;
        let me = self.host.key().peer();
        let kept = match self.kept.lock().entry(id) {
            btree_map::Entry::Occupied(known) => Arc::clone(known.get()),
            _ if !papers.empowers(from) || places_in(&papers, me).is_empty() => {
                return Err(Refusal::Missing);
            }
            _ if room == 0 => return Err(Refusal::NoRoom),
            btree_map::Entry::Vacant(new) => {
                let folder = self.folder.child(id);
                let shelf = Shelf::open(me, id, folder.clone()).map_err(refusal)?;
                Arc::clone(new.insert(Kept::new(id, folder, shelf)))
            }
        };
        let now = self.host.now();
        let show = move |shelf: &mut Shelf| {
            shelf
                .show(from, &papers, room, now)
                .map(|()| shelf.papers())
        };
        let papers = kept.with(show).await?;
        self.report(&kept).await;
        Ok(papers)
    }
}

async fn authorise(kept: &Kept, from: PeerId, pass: Option<Signed<Pass>>) -> Result<(), Refusal> {
    let is_allowed = kept.shelf.lock().await.empowers(from)
        || pass.is_some_and(|pass| pass.body == Pass(from) && pass.is_of(kept.id));
    is_allowed.ok_or(Refusal::NotAdmitted)
}

async fn read(
    kept: &Kept,
    hash: Hash,
    groups: Range<u32>,
    offer: Offer,
) -> Result<(Answer, Vec<u8>), Refusal> {
    if groups.len() > GROUPS_MAX as usize {
        return Err(Refusal::Invalid);
    }
    let folder = kept.folder.clone();
    let read = blocking(move || unless_absent(folder.read(hash, groups))).await;
    let Some((len, bulk)) = read.map_err(refusal)? else {
        kept.with(move |shelf| shelf.verify(hash)).await?;
        return Err(Refusal::Missing);
    };
    if !offer.is_welcome {
        kept.pace(bulk.len().div_ceil(GROUP_BYTES as usize) as u32)
            .await;
    }
    Ok((
        Answer::Groups {
            len,
            bulk: bulk.len(),
        },
        bulk,
    ))
}
