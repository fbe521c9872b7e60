//! All storage of one daemon: its own locker, those in its custody, and those that it keeps.

use crate::{
    Error, Host, Locker, Result, Tenancy, Words,
    client::{links::Links, search},
    disk::{Folder, damaged},
    format::{
        VERSION,
        keys::{Keys, Secret},
        papers::{Deed, PAPERS, Papers, Pass, Signed},
    },
    keeper::Keeper,
    now,
    request::{Answer, Ask, FRAMING, Request},
};
use parking_lot::Mutex;
use pocketmesh_io::{BoxStream, Framed};
use pocketmesh_types::{LockerId, PeerId, UnixTime, limits, rental::Refusal};
use pocketmesh_wire::Signer;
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
            keeper: Keeper::open(Arc::clone(&host), folder.child(KEPT)).await?,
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

    async fn own_tenancy(&self, keys: &Keys, papers: Papers) -> Result<Tenancy> {
        Tenancy::open(
            self.links(keys),
            self.folder.child(OWN),
            keys.mask,
            Some(keys.content),
            papers,
        )
        .await
    }

    async fn open_own(&self) -> Result<()> {
        let folder = self.folder.child(OWN);
        let Some(key) = folder.load::<OwnKey>(KEY)? else {
            return Ok(());
        };
        let keys = key.words.keys();
        let tenancy = self
            .own_tenancy(&keys, load_papers(&folder, keys.locker())?)
            .await?;
        self.start(tenancy, &key).await
    }

    async fn start(&self, tenancy: Tenancy, key: &OwnKey) -> Result<()> {
        let tenancy = Arc::new(tenancy);
        let locker =
            Arc::new(Locker::open(Arc::clone(&tenancy), key.words.keys(), key.is_frozen).await?);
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
        let term = now().0.max(after.saturating_add(1));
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
        let keys = words.keys();
        let papers = Papers {
            deed: self.deed(&keys, 0, self.me(), chosen)?,
            roster: None,
            head: None,
        };
        self.set_up(
            self.own_tenancy(&keys, papers).await?,
            OwnKey {
                words,
                is_frozen: false,
            },
        )
        .await
    }

    /// Fetches the index of a locker, and makes this device its writer and its custodian. With `at`,
    /// it only reads the locker as the keepers had it then.
    pub async fn restore(&self, words: Words, at: Option<UnixTime>) -> Result<()> {
        let _setup = self.setup.lock().await;
        let keys = words.keys();
        let saved = self.folder.child(OWN).load::<OwnKey>(KEY).ok().flatten();
        if saved.is_some_and(|key| !key.is_frozen && (key.words != words || at.is_some())) {
            return Err(taken());
        }
        if let Some(locker) = self.locker().ok().filter(|locker| !locker.is_frozen()) {
            locker.tenancy().request_quotes().await;
            return self.amend(&locker, Some(self.me()), None).await;
        }
        let found = search::run(&self.links(&keys), None, at).await.into_iter();
        let found: Vec<_> = found
            .filter_map(|(peer, it)| Some((peer, it.papers?)))
            .collect();
        // A keeper that was hired later knows no earlier time, so the one in the middle decides.
        let Some((_, first)) = found.get(if at.is_some() { found.len() / 2 } else { 0 }) else {
            return Err(Error::NotKept);
        };
        let mut papers = first.clone();
        if at.is_none() {
            papers = found
                .iter()
                .fold(papers, |papers, (_, other)| papers.merged(other));
            let Deed { term, chosen, .. } = papers.deed.body;
            papers.deed = self.deed(&keys, term, self.me(), chosen)?;
        }
        let mut reason = String::new();
        // A keeper may show a head and withhold its commits. Then the next newest has to do.
        for (keeper, shown) in &found {
            if at.is_none() {
                papers.head.clone_from(&shown.head);
            }
            let tenancy = self.own_tenancy(&keys, papers.clone()).await?;
            match tenancy.learn(*keeper, &papers).await {
                Ok(()) => {
                    return self
                        .set_up(
                            tenancy,
                            OwnKey {
                                words,
                                is_frozen: at.is_some(),
                            },
                        )
                        .await;
                }
                Err(fault) => reason = fault.at(*keeper),
            }
        }
        Err(Error::Unreadable(reason))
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
            let appointed = tenancy.links.order(custodian, ask, &[]).await;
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
    papers.ok_or_else(|| damaged(&folder.path(PAPERS)))
}

fn taken() -> Error {
    Error::Invalid(
        "this device has a storage already: use another data folder for a second one".into(),
    )
}
