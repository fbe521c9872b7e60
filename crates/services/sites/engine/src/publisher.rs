//! The own sites: their keys, their heads, and the versions to which they can roll back.

use crate::{
    Content, Download, Error, Event, Head, Host, Origins, Result, Sandboxed, Upload,
    additions::DOMAINS_MAX,
    head,
    http::path::INDEX,
    links::{self, Links},
    prepare::{self, Prepared, Sources},
    request::Ask,
    shelf::{Pin, Shelf},
    supply::Supply,
    version::Version,
};
use futures::StreamExt;
use parking_lot::Mutex;
use pocketmesh_io::{Folder, Words, blocking, now, spawn};
use pocketmesh_types::{
    Hash, Output, PeerId,
    factors::Requirements,
    limits,
    site::{Domain, Edge, Offer, SiteName, SitePatterns, is_label},
};
use pocketmesh_wire::{Key, Signed, Signer};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{Arc, Weak},
};

pub const FOLDER: &str = "own";
/// The file with the words from which the keys of new sites follow.
pub const WORDS: &str = "words";
/// The present version, and those before it.
const VERSIONS_MAX: usize = 6;
const EDGES: usize = 3;

/// What the owner publishes. A setting that is `None` stays as it was.
#[derive(Default)]
pub struct Draft {
    pub label: String,
    pub trees: Vec<Output>,
    pub is_spa: Option<bool>,
    pub wanted: Option<usize>,
    pub chosen: Option<Vec<PeerId>>,
    pub require: Option<Requirements>,
    pub domains: Option<Vec<Domain>>,
    /// Whether the hashed files of earlier versions go at once.
    pub is_fresh: bool,
    pub patterns: Option<SitePatterns>,
}

/// The record of an own site on disk.
#[derive(Serialize, Deserialize)]
pub struct Saved {
    label: String,
    seed: Hash,
    head: Signed<Head>,
    versions: Vec<Content>,
    /// They may name what is private, so no edge gets them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    patterns: Option<SitePatterns>,
    /// Whether another device has published it last, with patterns that this one does not know.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_restored: bool,
}

impl Saved {
    /// Reads the record of a site, and verifies its key and its head.
    pub fn load(folder: &Folder, name: SiteName) -> io::Result<Option<Self>> {
        folder.load_valid(name, |saved: &Self| {
            head::is_of(&saved.head, name) && name_of(saved.seed) == name
        })
    }
}

/// One site whose key this device has.
#[derive(Clone)]
pub struct Own {
    pub label: String,
    seed: Hash,
    pub head: Signed<Head>,
    /// The oldest first.
    versions: Vec<Arc<Version>>,
    pub upload: Arc<Upload>,
    /// What the last visits have found. A port is named only if this device could read the site there.
    pub origins: Arc<Mutex<BTreeMap<PeerId, Origins>>>,
    /// What the owner should know about the last publication or rollback since the start.
    pub notes: Vec<String>,
    patterns: Option<SitePatterns>,
    is_restored: bool,
}

impl Own {
    /// `None` if the site is removed, or if the files of its head are not here.
    pub(crate) fn version(&self) -> Option<&Arc<Version>> {
        self.versions
            .last()
            .filter(|it| Some(&it.content) == self.head.body.content.as_ref())
    }

    /// The number of the owner's files, if they are here.
    pub fn files(&self) -> Option<usize> {
        Some(self.version()?.own_count)
    }

    /// The paths of these files.
    pub fn paths(&self) -> Vec<String> {
        let files = self.version().into_iter().flat_map(|it| it.own_files());
        files.map(|(path, _)| path.clone()).collect()
    }

    /// What the edges of the own fleet are asked to serve it at.
    pub fn domains(&self) -> &[Domain] {
        self.versions.last().map_or(&[], |it| &it.additions.domains)
    }

    /// Whether a visit has found that parts of it fail without an origin of its own.
    pub fn needs_origin(&self) -> bool {
        let known = self.version().and_then(|it| it.known_sandboxed());
        known.is_some_and(|it| it != Sandboxed::Works)
    }

    /// How often it can roll back.
    pub fn earlier(&self) -> usize {
        self.version().map_or(0, |_| self.versions.len() - 1)
    }

    /// Whether it is removed, and all its edges know that.
    pub fn is_gone(&self) -> bool {
        self.head.body.content.is_none() && self.head.body.roster.is_empty()
    }

    /// Whether `device` has to visit its edges, and has what it needs for that.
    pub fn is_tended_by(&self, device: PeerId) -> bool {
        let head = &self.head.body;
        head.publisher == device
            && !self.is_gone()
            && (head.content.is_none() || self.version().is_some())
    }

    /// Adds a version. It replaces one with the same files, to which nobody would roll back.
    fn push(&mut self, Prepared { version, notes }: Prepared) {
        self.versions.pop_if(|last| {
            last.content.is_spa == version.content.is_spa
                && last.own_files().eq(version.own_files())
        });
        self.versions.push(version);
        self.versions
            .drain(..self.versions.len().saturating_sub(VERSIONS_MAX));
        self.notes = notes;
    }

    fn sign(&mut self, head: Head) {
        self.head = Signed::new(head, &Key::from_seed(&self.seed.0));
    }

    /// Signs the last version as the newest, and makes `publisher` the one who pays.
    fn advance(&mut self, publisher: PeerId) {
        let old = self.head.body.clone();
        self.sign(Head {
            serial: now().0.max(old.serial.saturating_add(1)),
            revision: 0,
            publisher,
            content: self.versions.last().map(|it| it.content.clone()),
            ..old
        });
    }
}

/// Publishes the own sites, and signs their heads.
pub struct Publisher {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) shelf: Arc<Shelf>,
    folder: Folder,
    sites: Mutex<BTreeMap<SiteName, Own>>,
    /// Held from reading a site until its change is saved and reported.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// Uploads that no head names yet.
    staged: Pin,
    restoring: Mutex<Weak<Download>>,
    /// Whether a site could not be read, so that nobody knows which blobs it needs.
    pub(crate) has_unreadable_site: bool,
}

type Turn = tokio::sync::OwnedMutexGuard<()>;

/// The seed of the key that signs for the site with this label.
fn seed_of(words: &Words, label: &str) -> Hash {
    words.derive("pocketmesh site 1 signing", label)
}

fn name_of(seed: Hash) -> SiteName {
    SiteName(Key::from_seed(&seed.0).peer().0)
}

/// The words of the sites in a data folder, if it has had a site.
pub fn saved_words(data_folder: &Path) -> io::Result<Option<Words>> {
    Folder::new(data_folder.join(crate::FOLDER))
        .child(FOLDER)
        .load(WORDS)
}

/// Whether `new` has an exclusion that `saved` lacks.
pub fn hides_more(new: &SitePatterns, saved: &SitePatterns) -> bool {
    let is_new = |pattern: &String| !pattern.starts_with('!') && !saved.exclude.contains(pattern);
    new.exclude.iter().any(is_new)
}

/// What a device knows of the patterns of a site.
#[derive(Default)]
pub struct SavedPatterns {
    pub patterns: SitePatterns,
    /// Whether the site may have had others, on a former device or in a damaged record.
    pub may_lack_some: bool,
}

/// Those of the site with this label in a data folder.
pub fn saved_patterns(data_folder: &Path, label: &str) -> io::Result<SavedPatterns> {
    let folder = Folder::new(data_folder.join(crate::FOLDER)).child(FOLDER);
    let Some(words) = folder.load(WORDS)? else {
        return Ok(SavedPatterns::default());
    };
    match Saved::load(&folder, name_of(seed_of(&words, label))) {
        Ok(Some(saved)) => Ok(SavedPatterns {
            patterns: saved.patterns.unwrap_or_default(),
            may_lack_some: saved.is_restored,
        }),
        Ok(None) => Ok(SavedPatterns::default()),
        // The remedy for a damaged record is to publish again.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(SavedPatterns {
            may_lack_some: true,
            ..SavedPatterns::default()
        }),
        Err(error) => Err(error),
    }
}

impl Publisher {
    pub(crate) async fn open(
        host: Arc<dyn Host>,
        shelf: Arc<Shelf>,
        folder: Folder,
    ) -> Result<Arc<Self>> {
        let mut publisher = Self {
            staged: shelf.pin(),
            restoring: Mutex::default(),
            host,
            shelf,
            folder,
            sites: Mutex::default(),
            turn: Arc::default(),
            has_unreadable_site: false,
        };
        for name in publisher.folder.list()? {
            let Ok(Some(saved)) = Saved::load(&publisher.folder, name) else {
                tracing::warn!(site = %name, "the record of an own site is damaged: publish it again");
                publisher.has_unreadable_site = true;
                continue;
            };
            let mut versions = Vec::new();
            for content in saved.versions {
                let version = Version::read(&publisher.shelf, content).await;
                publisher.has_unreadable_site |= version.is_err();
                versions.extend(version);
            }
            publisher
                .report(Own {
                    label: saved.label,
                    seed: saved.seed,
                    head: saved.head,
                    versions,
                    upload: Arc::default(),
                    origins: Arc::default(),
                    notes: Vec::new(),
                    patterns: saved.patterns,
                    is_restored: saved.is_restored,
                })
                .await;
        }
        Ok(Arc::new(publisher))
    }

    pub fn all(&self) -> BTreeMap<SiteName, Own> {
        self.sites.lock().clone()
    }

    pub fn get(&self, name: SiteName) -> Result<Own> {
        self.sites.lock().get(&name).cloned().ok_or(Error::NotFound)
    }

    /// How the front page of a site begins.
    pub async fn front(&self, own: &Own) -> Option<String> {
        let bytes = self
            .shelf
            .read(*own.version()?.files.get(INDEX)?, 0)
            .await?;
        Some(String::from_utf8_lossy(&bytes[..bytes.len().min(256)]).into_owned())
    }

    /// The latest restore, while it runs.
    pub fn restoring(&self) -> Option<Arc<Download>> {
        self.restoring.lock().upgrade()
    }

    async fn turn(&self) -> Turn {
        Arc::clone(&self.turn).lock_owned().await
    }

    async fn report(&self, own: Own) {
        let name = name_of(own.seed);
        let outline = own
            .is_tended_by(self.host.me())
            .then(|| own.head.body.outline());
        self.sites.lock().insert(name, own);
        self.host.notify(name, Event::Outlined(outline)).await;
    }

    /// Saves a site before any peer sees its head. It completes even if the caller is dropped.
    async fn save(self: &Arc<Self>, turn: Turn, own: Own) -> Result<()> {
        let this = Arc::clone(self);
        let saving = spawn(async move {
            let _turn = turn;
            let Own {
                label,
                seed,
                head,
                versions,
                patterns,
                is_restored,
                ..
            } = own.clone();
            let saved = Saved {
                label,
                seed,
                head,
                versions: versions.iter().map(|it| it.content.clone()).collect(),
                patterns,
                is_restored,
            };
            let folder = this.folder.clone();
            blocking(move || folder.save(name_of(seed), &saved)).await?;
            this.report(own).await;
            Ok(())
        });
        saving.await.map_err(io::Error::other)?
    }

    /// Keeps blobs for a publication that is to follow. Returns those that have to be uploaded.
    pub fn stage(&self, mut blobs: Vec<Output>) -> Vec<Output> {
        blobs.iter().for_each(|blob| self.staged.add(blob.id));
        blobs.retain(|&blob| !self.shelf.has(blob));
        blobs
    }

    /// Returns the saved words. If there are none, it saves `words` first.
    fn settle_words(&self, words: Words) -> io::Result<Words> {
        match self.folder.load(WORDS)? {
            Some(saved) => Ok(saved),
            None => self.folder.save(WORDS, &words).map(|()| words),
        }
    }

    /// The site with this label, or an empty one.
    fn labelled(&self, label: &str, words: &Words) -> Result<Own> {
        if !is_label(label) {
            return Err(Error::Invalid(
                "a label has up to 63 of a-z, 0-9, - and _".into(),
            ));
        }
        let sites = self.sites.lock();
        if sites
            .values()
            .filter(|it| !it.is_gone() && it.label != label)
            .count()
            >= limits::SITES_MAX
        {
            return Err(Error::Invalid(format!(
                "a device has at most {} sites: remove one",
                limits::SITES_MAX
            )));
        }
        Ok(sites
            .values()
            .find(|it| it.label == label)
            .cloned()
            .unwrap_or_else(|| {
                let seed = seed_of(words, label);
                let head = Head {
                    v: head::VERSION,
                    serial: 0,
                    revision: 0,
                    publisher: self.host.me(),
                    content: None,
                    wanted: EDGES,
                    chosen: Vec::new(),
                    require: Requirements::default(),
                    roster: Vec::new(),
                };
                Own {
                    label: label.into(),
                    seed,
                    head: Signed::new(head, &Key::from_seed(&seed.0)),
                    versions: Vec::new(),
                    upload: Arc::default(),
                    origins: Arc::default(),
                    notes: Vec::new(),
                    patterns: None,
                    is_restored: false,
                }
            }))
    }

    /// Publishes a draft whose blobs are all here. Only the device's first site uses `words`.
    pub async fn publish(self: &Arc<Self>, draft: Draft, words: Words) -> Result<SiteName> {
        let turn = self.turn().await;
        let mut own = self.labelled(&draft.label, &self.settle_words(words)?)?;
        let old = own.head.body.clone();
        let wanted = draft.wanted.unwrap_or(old.wanted);
        let chosen = draft.chosen.unwrap_or(old.chosen.clone());
        if wanted == 0
            || wanted.max(chosen.len()) > limits::EDGES_MAX
            || draft.trees.len() > limits::SITE_TREES_MAX
        {
            return Err(Error::Invalid(format!(
                "a site has 1 to {} edges, and at most {} trees",
                limits::EDGES_MAX,
                limits::SITE_TREES_MAX
            )));
        }
        let domains = draft.domains.unwrap_or_else(|| own.domains().to_vec());
        self.check_domains(&own.label, &domains)?;
        let is_spa = draft
            .is_spa
            .unwrap_or(old.content.as_ref().is_some_and(|it| it.is_spa));
        let version = Version::read(
            &self.shelf,
            Content {
                trees: draft.trees,
                bytes: 0,
                is_spa,
            },
        )
        .await?;
        if let Some(blob) = version.lacking(&self.shelf).first() {
            return Err(Error::Invalid(format!(
                "the file {} is not here: upload it first",
                blob.id
            )));
        }
        version.blobs().for_each(|blob| self.staged.remove(blob.id));
        let sources = Sources {
            draft: version,
            former: own.versions.last().cloned(),
            is_fresh: draft.is_fresh,
            domains,
        };
        let prepared = prepare::run(&self.shelf, sources).await?;
        let head = Head {
            wanted,
            chosen,
            require: draft.require.unwrap_or(old.require),
            publisher: self.host.me(),
            content: Some(prepared.version.content.clone()),
            ..old.clone()
        };
        let saved = own.patterns.clone().unwrap_or_default();
        if draft
            .patterns
            .as_ref()
            .is_some_and(|new| hides_more(new, &saved))
        {
            // A rollback would publish the excluded files again.
            own.versions.clear();
        }
        own.push(prepared);
        if draft.patterns.is_some() {
            own.patterns = draft.patterns;
            own.is_restored = false;
        }
        if head != old {
            own.head.body = head;
            own.advance(self.host.me());
        }
        let name = name_of(own.seed);
        self.save(turn, own).await.map(|()| name)
    }

    fn check_domains(&self, label: &str, domains: &[Domain]) -> Result<()> {
        if domains.len() > DOMAINS_MAX {
            return Err(Error::Invalid(format!(
                "a site has at most {DOMAINS_MAX} domains"
            )));
        }
        for other in self.sites.lock().values().filter(|it| it.label != label) {
            if let Some(domain) = other.domains().iter().find(|it| domains.contains(it)) {
                return Err(Error::Invalid(format!(
                    "your site {} has {domain}: publish that with another --domain first",
                    other.label
                )));
            }
        }
        Ok(())
    }

    /// Publishes the version before the present one, under a new serial.
    pub async fn roll_back(self: &Arc<Self>, name: SiteName) -> Result<()> {
        let turn = self.turn().await;
        let mut own = self.get(name)?;
        if own.head.body.publisher != self.host.me() {
            return Err(Error::Invalid(
                "another device publishes the site now: roll back there".into(),
            ));
        }
        if own.earlier() == 0
            || !own.versions[own.earlier() - 1]
                .lacking(&self.shelf)
                .is_empty()
        {
            return Err(Error::Invalid(
                "this device has no earlier version of the site: publish the files that you want"
                    .into(),
            ));
        }
        // Only the files go back. The domains stay, and tabs of the last version keep working.
        let sources = Sources {
            domains: own.domains().to_vec(),
            draft: Arc::clone(&own.versions[own.earlier() - 1]),
            former: own.versions.pop(),
            is_fresh: false,
        };
        own.push(prepare::run(&self.shelf, sources).await?);
        own.advance(self.host.me());
        self.save(turn, own).await
    }

    /// Signs a head without content, which makes the edges delete the site.
    pub async fn remove(self: &Arc<Self>, name: SiteName) -> Result<()> {
        let turn = self.turn().await;
        let mut own = self.get(name)?;
        own.versions.clear();
        own.notes.clear();
        own.advance(self.host.me());
        self.save(turn, own).await
    }

    /// Fetches a site from its edges, and makes this device its publisher.
    pub async fn restore(self: &Arc<Self>, label: &str, words: Words) -> Result<SiteName> {
        let seed = seed_of(&words, label);
        if self.labelled(label, &words)?.seed != seed
            || self
                .folder
                .load::<Words>(WORDS)?
                .is_some_and(|it| it != words)
        {
            return Err(Error::Invalid(
                "the sites of this device have other words: use another data folder".into(),
            ));
        }
        let links = Links::new(&self.host, name_of(seed));
        let answers: Vec<_> = links
            .ask_all(links.search().await, &Ask::Look)
            .collect()
            .await;
        let head = links::newest(&answers).ok_or(Error::NotServed)?;
        let from = Supply::for_owner(&head.body);
        let content = head.body.content.as_ref().ok_or(Error::Removed)?;
        let version = Version::fetch(&self.shelf, &links, content, &from).await?;
        let lacking = self.stage(version.lacking(&self.shelf));
        let download = Arc::new(Download {
            activity: links.activity.clone(),
            edges: head.body.edges().collect(),
            version: Arc::clone(&version),
            shelf: Arc::clone(&self.shelf),
        });
        *self.restoring.lock() = Arc::downgrade(&download);
        version.fill(&self.shelf, &links, lacking, &from).await?;
        version.blobs().for_each(|blob| self.staged.remove(blob.id));

        let turn = self.turn().await;
        let mut own = self.labelled(label, &words)?;
        if own.seed != seed || own.head.body.serial > head.body.serial {
            return Err(Error::Invalid(
                "this device knows a newer version than the edges: publish the folder".into(),
            ));
        }
        self.settle_words(words)?;
        own.head = head;
        own.is_restored = true;
        own.versions.retain(|it| it.content != version.content);
        own.versions.push(version);
        own.advance(self.host.me());
        self.save(turn, own).await.map(|()| links.name)
    }

    /// Signs `roster`, if the roster still is `before`.
    pub async fn enrol(
        self: &Arc<Self>,
        name: SiteName,
        before: Vec<Edge>,
        roster: Vec<Edge>,
    ) -> Result<()> {
        let turn = self.turn().await;
        let mut own = self.get(name)?;
        let old = own.head.body.clone();
        if old.roster != before || old.publisher != self.host.me() {
            return Ok(());
        }
        own.sign(Head {
            revision: old.revision.saturating_add(1),
            roster,
            ..old
        });
        self.save(turn, own).await
    }

    /// Takes a checked head if it is newer: another device with the words has signed it then.
    pub(crate) async fn learn(self: &Arc<Self>, name: SiteName, head: Option<Signed<Head>>) {
        let turn = self.turn().await;
        if let Some((own, head)) = self.get(name).ok().zip(head)
            && head.body.follows(&own.head.body)
            && let Err(error) = self.save(turn, Own { head, ..own }).await
        {
            tracing::warn!(site = %name, %error, "failed to save a newer head");
        }
    }

    /// The offers of one peer, or of all that can be found.
    pub async fn request_quotes(
        self: &Arc<Self>,
        name: SiteName,
        only: Option<PeerId>,
    ) -> Vec<(PeerId, Offer)> {
        let links = Links::new(&self.host, name);
        let peers = match (only, self.get(name).map(|it| it.head.body.chosen)) {
            (_, Err(_)) => return Vec::new(),
            (Some(peer), _) => [peer].into(),
            (None, Ok(chosen)) if chosen.is_empty() => links.search().await,
            (None, Ok(chosen)) => chosen.into_iter().collect(),
        };
        let answers: Vec<_> = links.ask_all(peers, &Ask::Look).collect().await;
        self.learn(name, links::newest(&answers)).await;
        let mut offers = Vec::new();
        for (peer, status) in answers {
            offers.extend(
                links
                    .locate(peer, status.offer)
                    .await
                    .map(|offer| (peer, offer)),
            );
        }
        offers
    }
}
