//! All storage of one daemon: its own locker, those in its custody, and those that it keeps.

mod restore;

use crate::{
    Error, Host, Locker, Result, Tenancy,
    client::{history::HISTORY, links::Links, search},
    format::{
        VERSION,
        keys::{Keys, Secret},
        papers::{Deed, PAPERS, Papers, Pass},
    },
    keeper::Keeper,
    request::{Answer, Ask, FRAMING, Request},
};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Folder, Framed, Words};
use pocketmesh_types::{LockerId, PeerId, UnixTime, limits, rental::Refusal};
use pocketmesh_wire::{Signed, Signer};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::task::JoinSet;

const OWN: &str = "own";
const CUSTODY: &str = "custody";
const KEPT: &str = "kept";
/// In `own` and `custody`, this file is written last: a folder without it is no locker yet.
pub const KEY: &str = "key";

#[derive(Serialize, Deserialize)]
pub struct OwnKey {
    pub words: Words,
    /// Whether the locker shows an earlier time, and is read-only.
    pub is_frozen: bool,
}

/// What a restored device may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It becomes the writer and the custodian.
    Write,
    /// It follows the writer, and changes nothing at the keepers.
    Read,
    /// It reads the locker as the keepers had it at this time.
    ReadAt(UnixTime),
}

/// The storage service of a daemon. The daemon passes incoming streams to [`serve`](Self::serve),
/// and carries out the protocol's decisions through the keeper and the tenancies.
pub struct Storage {
    host: Arc<dyn Host>,
    folder: Folder,
    keeper: Keeper,
    locker: Mutex<Result<Arc<Locker>>>,
    tenancies: Mutex<BTreeMap<LockerId, Arc<Tenancy>>>,
    /// Held while a locker is set up, or gets a new deed.
    setup: tokio::sync::Mutex<()>,
    tasks: Mutex<JoinSet<()>>,
}

impl Storage {
    /// Reads what is in the folder, which need not exist. A damaged locker does not stop the others.
    pub async fn open(host: Arc<dyn Host>, folder: PathBuf) -> Result<Self> {
        let folder = Folder::new(folder);
        let storage = Self {
            keeper: Keeper::open(Arc::clone(&host), folder.child(KEPT)).await,
            host,
            folder,
            locker: Mutex::new(Err(Error::NoLocker)),
            tenancies: Mutex::default(),
            setup: ().into(),
            tasks: Mutex::default(),
        };
        if let Err(error) = storage.open_own().await {
            tracing::warn!(%error, "failed to open the own storage");
            *storage.locker.lock() = Err(error);
        }
        for id in storage.folder.child(CUSTODY).list()? {
            if let Err(error) = storage.open_custody(id).await {
                tracing::warn!(locker = %id, %error, "failed to open a locker in custody");
            }
        }
        Ok(storage)
    }

    /// Ends the work in the background.
    pub fn stop(&self) {
        self.tasks.lock().abort_all();
    }

    pub fn keeper(&self) -> &Keeper {
        &self.keeper
    }

    /// The own locker, or why there is none.
    pub fn locker(&self) -> Result<Arc<Locker>> {
        self.locker.lock().clone()
    }

    /// The client side of the own locker, or of one in custody.
    pub fn tenancy(&self, id: LockerId) -> Option<Arc<Tenancy>> {
        self.tenancies.lock().get(&id).cloned()
    }

    fn me(&self) -> PeerId {
        self.host.key().peer()
    }

    fn links(&self, keys: &Keys) -> Links {
        let pass = Signed::new(Pass(self.me()), &keys.signing);
        Links::new(Arc::clone(&self.host), keys.locker(), Some(pass))
    }

    async fn own_tenancy(&self, words: &Words, papers: Papers) -> Result<Tenancy> {
        let keys = Keys::of(words);
        Tenancy::open(
            self.links(&keys),
            self.folder.child(OWN),
            keys.mask,
            Some(Arc::new(keys)),
            papers,
        )
        .await
    }

    async fn open_own(&self) -> Result<()> {
        let folder = self.folder.child(OWN);
        let Some(key) = folder.load::<OwnKey>(KEY)? else {
            return Ok(());
        };
        let keys = Keys::of(&key.words);
        let tenancy = self
            .own_tenancy(&key.words, load_papers(&folder, keys.locker())?)
            .await?;
        self.start(tenancy, &key).await
    }

    async fn start(&self, tenancy: Tenancy, key: &OwnKey) -> Result<()> {
        let tenancy = Arc::new(tenancy);
        let locker = Arc::new(
            Locker::open(Arc::clone(&tenancy), Keys::of(&key.words), key.is_frozen).await?,
        );
        *self.locker.lock() = Ok(Arc::clone(&locker));
        if !key.is_frozen {
            self.tenancies
                .lock()
                .insert(tenancy.id(), Arc::clone(&tenancy));
            tenancy.announce().await;
            self.tasks.lock().spawn(locker.run());
        }
        Ok(())
    }

    async fn set_up(&self, tenancy: Tenancy, key: OwnKey) -> Result<()> {
        tenancy.folder.save(PAPERS, &tenancy.papers())?;
        tenancy.folder.save(KEY, &key)?;
        self.start(tenancy, &key).await
    }

    /// A deed for this device. Its term is the time, so that it differs from any that we have missed.
    fn deed(
        &self,
        keys: &Keys,
        after: u64,
        custodian: PeerId,
        mut chosen: Vec<PeerId>,
    ) -> Result<Signed<Deed>> {
        chosen.sort();
        chosen.dedup();
        chosen.retain(|&peer| peer != self.me());
        if chosen.len() > limits::PLACES_MAX {
            return Err(Error::Invalid(format!(
                "name at most {} keepers",
                limits::PLACES_MAX
            )));
        }
        let term = self.host.now().0.max(after.saturating_add(1));
        Ok(Signed::new(
            Deed {
                v: VERSION,
                term,
                writer: self.me(),
                custodian,
                chosen,
            },
            &keys.signing,
        ))
    }

    /// Creates an empty locker. The words must be new, or it replaces their locker at the keepers.
    pub async fn init(&self, words: Words, chosen: Vec<PeerId>) -> Result<()> {
        let _setup = self.setup.lock().await;
        if self.locker().err() != Some(Error::NoLocker) {
            return Err(taken());
        }
        let keys = Keys::of(&words);
        let papers = Papers {
            deed: self.deed(&keys, 0, self.me(), chosen)?,
            roster: None,
            head: None,
        };
        self.set_up(
            self.own_tenancy(&words, papers).await?,
            OwnKey {
                words,
                is_frozen: false,
            },
        )
        .await
    }

    /// Fetches the index of a locker from all keepers in reach. [`Tenancy::history`] tells if they
    /// were no quorum.
    pub async fn restore(&self, words: Words, access: Access) -> Result<()> {
        let _setup = self.setup.lock().await;
        let at = match access {
            Access::ReadAt(at) => Some(at),
            Access::Write | Access::Read => None,
        };
        let folder = self.folder.child(OWN);
        let saved = folder.load::<OwnKey>(KEY).ok().flatten();
        if saved
            .as_ref()
            .is_some_and(|key| !key.is_frozen && (key.words != words || at.is_some()))
        {
            return Err(taken());
        }
        if let Some(locker) = self.locker().ok().filter(|locker| !locker.is_frozen()) {
            let found = locker.tenancy().search().await;
            // This device has an index already, so it can do without any keeper's.
            if let Err(error) = restore::latest(locker.tenancy(), &found).await {
                tracing::debug!(%error, "the restore has heard no keeper");
            }
            if access == Access::Write {
                self.amend(&locker, Some(self.me()), None).await?;
            }
            return Ok(());
        }
        let keys = Keys::of(&words);
        let found = search::run(&self.links(&keys), None, at).await;
        let papers = restore::first_papers(&found, at).ok_or(Error::NotKept)?;
        if saved.is_none_or(|key| key.is_frozen) {
            // If this restore fails, its papers must not pass for those of an earlier one.
            *self.locker.lock() = Err(Error::NoLocker);
            folder.remove(KEY)?;
            folder.remove(HISTORY)?;
        }
        let tenancy = self.own_tenancy(&words, papers).await?;
        match at {
            Some(at) => restore::earlier(&tenancy, &found, at).await?,
            None => restore::latest(&tenancy, &found).await?,
        }
        if access == Access::Write {
            let mut papers = tenancy.papers();
            let Deed { term, chosen, .. } = papers.deed.body;
            papers.deed = self.deed(&keys, term, self.me(), chosen)?;
            tenancy.adopt(tenancy.turn().await, papers).await?;
        }
        let is_frozen = at.is_some();
        self.set_up(tenancy, OwnKey { words, is_frozen }).await
    }

    /// Names another custodian, or other chosen keepers.
    pub async fn arrange(
        &self,
        custodian: Option<PeerId>,
        chosen: Option<Vec<PeerId>>,
    ) -> Result<()> {
        let _setup = self.setup.lock().await;
        let locker = self.locker()?;
        locker.check_writer()?;
        self.amend(&locker, custodian, chosen).await
    }

    async fn amend(
        &self,
        locker: &Locker,
        custodian: Option<PeerId>,
        chosen: Option<Vec<PeerId>>,
    ) -> Result<()> {
        let tenancy = locker.tenancy();
        let mut papers = tenancy.papers();
        let old = papers.deed.body;
        let custodian = custodian.unwrap_or(old.custodian);
        papers.deed = self.deed(
            &locker.keys,
            old.term,
            custodian,
            chosen.unwrap_or(old.chosen),
        )?;
        if custodian != self.me() {
            let ask = Ask::Appoint {
                papers: papers.clone().into(),
                mask: tenancy.mask,
            };
            let appointed = tenancy.links.order(custodian, ask).await;
            appointed.map_err(|fault| Error::NoCustodian(fault.at(custodian)))?;
        }
        tenancy.adopt(tenancy.turn().await, papers).await?;
        locker.hurry();
        Ok(())
    }

    async fn open_custody(&self, id: LockerId) -> Result<()> {
        let folder = self.folder.child(CUSTODY).child(id);
        let Some(mask) = folder.load(KEY)?.filter(|_| self.tenancy(id).is_none()) else {
            return Ok(());
        };
        let papers = load_papers(&folder, id)?;
        if papers.deed.body.custodian != self.me() {
            return Ok(folder.remove_all()?);
        }
        let links = Links::new(Arc::clone(&self.host), id, None);
        let tenancy = Arc::new(Tenancy::open(links, folder, mask, None, papers).await?);
        self.tenancies.lock().insert(id, Arc::clone(&tenancy));
        tenancy.announce().await;
        Ok(())
    }

    async fn on_appointed(
        &self,
        from: PeerId,
        id: LockerId,
        mut papers: Papers,
        mask: Secret,
    ) -> Result<(), Refusal> {
        let deed = &papers.deed.body;
        if !self.host.is_member(from).await
            || deed.writer != from
            || deed.custodian != self.me()
            || !papers.are_of(id)
        {
            return Err(Refusal::NotAdmitted);
        }
        let _setup = self.setup.lock().await;
        // The keepers give the head, with its commits.
        papers.head = None;
        if let Some(tenancy) = self.tenancy(id) {
            return tenancy
                .adopt(tenancy.turn().await, papers)
                .await
                .map_err(|_| Refusal::Disk);
        }
        if self.tenancies.lock().len() >= limits::LOCKERS_MAX {
            return Err(Refusal::NoRoom);
        }
        let folder = self.folder.child(CUSTODY).child(id);
        let saved = folder
            .create()
            .and_then(|()| folder.save(PAPERS, &papers))
            .and_then(|()| folder.save(KEY, &mask));
        saved.map_err(|_| Refusal::Disk)?;
        self.open_custody(id).await.map_err(|_| Refusal::Disk)
    }

    /// Answers the requests of a stream, until it ends or one is refused.
    pub async fn serve(&self, from: PeerId, stream: BoxStream) -> io::Result<()> {
        let mut stream = Framed::new(stream, FRAMING);
        loop {
            let Request { locker, ask } = stream.receive().await?;
            let answer = match ask {
                Ask::Appoint { papers, mask } => {
                    let appointed = self.on_appointed(from, locker, *papers, mask).await;
                    appointed.map(|()| (Answer::Done, Vec::new()))
                }
                ask => self.keeper.answer(from, locker, ask, &mut stream).await,
            };
            match answer {
                Ok((answer, bulk)) => {
                    stream.send(&answer).await?;
                    stream.write(&bulk).await?;
                }
                Err(refusal) => {
                    stream.send(&Answer::Refused(refusal)).await?;
                    return stream.close().await;
                }
            }
        }
    }
}

/// The words of the locker in a data folder.
pub fn saved_words(data_folder: &Path) -> Result<Words> {
    let key = Folder::new(data_folder.join(crate::FOLDER))
        .child(OWN)
        .load::<OwnKey>(KEY)?;
    Ok(key.ok_or(Error::NoLocker)?.words)
}

/// Reads papers that must exist, and verifies their signatures.
pub fn load_papers(folder: &Folder, id: LockerId) -> io::Result<Papers> {
    let papers = folder.load_valid(PAPERS, |papers: &Papers| papers.are_of(id))?;
    papers.ok_or_else(|| folder.damaged(PAPERS))
}

fn taken() -> Error {
    Error::Invalid(
        "this device has a storage already: use another data folder for a second one".into(),
    )
}
