//! The files and folders that a requester sends with its tasks. specs/protocol/sent.md.
//!
//! They are blobs, but never enter the daemon's own store: the requester serves them from where they
//! are, and a worker has a store for each requester, whose files all trees that need them share.
//!
//! | file | owns |
//! | --- | --- |
//! | `index`, `hashes` | the lists of what the requester has at the named paths |
//! | `layout` | the folders and links that lead to those paths |
//! | `exchange`, `transfer` | the messages, and who gets which blobs on a stream |
//! | `grant`, `source` | both ends of the questions of a running task |
//! | `cache`, `pieces`, `layer` | what a worker keeps for one requester, within its limit |

mod cache;
mod exchange;
mod grant;
mod hashes;
mod index;
mod layer;
pub(crate) mod layout;
mod pieces;
mod source;
mod transfer;

pub use exchange::{Connection, PROTOCOL, Peers};
pub use index::PLATFORM;
pub(crate) use {
    exchange::{Found, Kind, Sought},
    layer::Layer,
    source::{Listed, Source},
};

use crate::{
    files::{self, Temporary},
    task::{FAILED, Fault, Setup},
    workplace::Run,
};
use cache::{Cache, Part};
use grant::Grant;
use hashes::Hashes;
use parking_lot::Mutex;
use pocketmesh_blobs::InPlace;
use pocketmesh_types::{
    BlobId, Folder, Hash, JobId, Native, PeerId, Sent,
    folder::{Entry, is_within},
    limits,
    placeholder::{Row, fill_columns},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// The part of a data folder with the lists of what this device sends.
const LISTS: &str = "native/sent";
/// The part with a cache for each requester.
pub(crate) const CACHES: &str = "native/received";
/// How long a list stays that no job names. Its job may be about to be submitted.
const UNUSED_LIST_LIFE: Duration = Duration::from_secs(3600);
/// The same for the hash tree of a file. Without it, the next job has to read the file again.
const UNUSED_HASH_TREE_LIFE: Duration = Duration::from_hours(7 * 24);

/// The jobs for which a worker has a lease. The daemon removes each as soon as that ends.
pub type Leases = Mutex<BTreeMap<JobId, Native>>;

/// What this device has of the files of one task before that starts.
#[derive(Default)]
pub(crate) struct Provided {
    pub layout: Arc<Folder>,
    /// Each has files at their places, and stays while the task holds it.
    pub trees: Vec<Arc<Temporary>>,
    /// Places, each with a path of this device that it shows read-only.
    pub in_place: BTreeMap<String, PathBuf>,
    /// The places of all these, each with whether it holds software.
    pub ahead: BTreeMap<String, bool>,
    /// The links that lead there.
    pub links: BTreeSet<String>,
    pub source: Option<Source>,
    /// Files on demand that the source need not read.
    pub cached: Option<Layer>,
}

/// What this device sends, and what it has received. All methods but [`Self::serve`] block.
pub struct Folders {
    dir: PathBuf,
    me: PeerId,
    peers: Box<dyn Peers>,
    is_data_folder: fn(&Path) -> bool,
    hashes: Hashes,
    /// The misses that workers have been told of, for each layout.
    misses: Mutex<BTreeMap<BlobId, BTreeSet<Hash>>>,
    /// The files of each list that a worker has asked for.
    offered: Mutex<BTreeMap<BlobId, InPlace>>,
    caches: Mutex<BTreeMap<PeerId, Arc<Cache>>>,
    /// The list that was read last. All tasks of a table share one.
    last_list: Mutex<Option<(PathBuf, Arc<Folder>)>>,
    /// The bytes that the caches leave free on the disk.
    keep_free: AtomicU64,
    /// The most that a cache takes, whatever its loan allows.
    quota: AtomicU64,
}

impl Folders {
    pub(crate) fn new(
        dir: &Path,
        me: PeerId,
        peers: Box<dyn Peers>,
        is_data_folder: fn(&Path) -> bool,
    ) -> Self {
        Self {
            dir: dir.into(),
            me,
            peers,
            is_data_folder,
            misses: Mutex::default(),
            hashes: Hashes::new(&dir.join(crate::FOLDER)),
            offered: Mutex::default(),
            caches: Mutex::default(),
            last_list: Mutex::default(),
            keep_free: AtomicU64::default(),
            quota: AtomicU64::new(u64::MAX),
        }
    }

    /// Applies the owner's settings for the disk.
    pub fn set_bounds(&self, keep_free: u64, quota: Option<u64>) {
        self.keep_free.store(keep_free, Relaxed);
        self.quota.store(quota.unwrap_or(u64::MAX), Relaxed);
    }

    /// Removes the cache of a requester whose tasks may no longer run here.
    pub fn remove_cache(&self, requester: PeerId) -> io::Result<()> {
        self.cache(requester).remove()
    }

    /// Removes all of a requester's files that no task uses.
    pub fn clear_cache(&self, requester: PeerId) -> io::Result<()> {
        self.cache(requester).clear()
    }

    /// The space that a requester's files take.
    pub fn bytes_of(&self, requester: PeerId) -> io::Result<u64> {
        self.cache(requester).used()
    }

    /// Removes all that no task uses, because the disk is full.
    pub fn make_room(&self) -> io::Result<()> {
        let mut requesters = crate::loans::peers_in(&self.dir.join(CACHES)).into_iter();
        requesters.try_for_each(|peer| self.clear_cache(peer))
    }

    /// Removes the lists that no job has named for a while. Without any such job, this device's copies
    /// of its own files go too.
    pub fn keep_lists(&self, named: &BTreeSet<BlobId>) -> io::Result<()> {
        self.misses
            .lock()
            .retain(|layout, _| named.contains(layout));
        self.offered.lock().retain(|list, _| named.contains(list));
        self.hashes.trees.remove_unused(UNUSED_HASH_TREE_LIFE)?;
        if named.is_empty() {
            self.cache(self.me).clear()?;
        }
        for entry in fs::read_dir(self.dir.join(LISTS)).into_iter().flatten() {
            let entry = entry?;
            let id = entry.file_name().to_str().and_then(|it| it.parse().ok());
            let age = entry.metadata()?.modified()?.elapsed().unwrap_or_default();
            if age > UNUSED_LIST_LIFE && id.is_none_or(|id| !named.contains(&id)) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// Gets the files that travel ahead of the task with this row.
    pub(crate) fn provide(
        self: &Arc<Self>,
        setup: &Setup,
        row: &Row,
        run: &Run,
    ) -> Result<Provided, Fault> {
        let native = &setup.native;
        let loan = setup.confinement.as_ref();
        let loan = loan.filter(|_| setup.requester != self.me);
        let limit = loan.map_or(u64::MAX, |loan| loan.disk);
        let limit = limit.min(self.quota.load(Relaxed));
        let cache = self.cache(setup.requester);
        let mut provided = Provided::default();
        if let Some(layout) = native.layout {
            provided.layout = match loan {
                Some(_) => cache.provide_list(self, layout, limit, run)?,
                None => self.read_list(&self.own_list(layout.id))?,
            };
        }
        let mut copied = Vec::new();
        for sent in native.sent.iter().filter(|sent| sent.on_demand.is_none()) {
            let part = provided.add_part(native, sent, row)?;
            let is_software = sent.software.is_some();
            let is_large =
                sent.bytes > index::AHEAD_BYTES_MAX && provided.may_cover(&part, native, row);
            // Software writes caches of its own all the time, and has thousands of files.
            if loan.is_none() && (is_software || (is_large && self.may_mount(&part)?)) {
                for (at, place) in part.places {
                    let real = Path::new("/").join(&place).canonicalize();
                    let real = real.map_err(|_| Fault::changed(&place))?;
                    provided.in_place.insert(at, real);
                }
            } else if !copied.contains(&part) {
                copied.push(part);
            }
        }
        provided.trees = cache.provide(self, &copied, limit, run)?;
        let has_pieces = loan.is_some() && native.sent.iter().any(|it| it.on_demand.is_some());
        let used = has_pieces.then(|| cache.used()).transpose()?;
        let room = used.map(|used| limit.saturating_sub(used.saturating_sub(cache.pieces.bytes())));
        let cache = room.map(|room| (cache, room));
        if let Some((cache, room)) = &cache {
            let on_demand = || native.sent.iter().flat_map(|sent| &sent.on_demand);
            let may_read = |place: &str| on_demand().any(|folder| is_within(place, folder));
            provided.cached = cache.layer(may_read, *room);
        }
        provided.source = Some(Source::new(self, setup.requester, Grant::of(native), cache));
        Ok(provided)
    }

    /// Whether this device's own paths show a task what other devices get. A mount cannot leave out
    /// hidden files. Fails if a file has changed.
    fn may_mount(&self, part: &Part) -> Result<bool, Fault> {
        let list = self.read_list(&self.own_list(part.list.id))?;
        let entries = || part.places.values().flat_map(|place| list.within(place));
        let mut folders = entries().filter(|(_, entry)| matches!(entry, Entry::Folder));
        if folders.any(|(place, _)| index::has_left_out(place, &list)) {
            return Ok(false);
        }
        for (place, entry) in entries() {
            let path = Path::new("/").join(place);
            let hashed = || self.hashes.of(&path, &path.metadata()?);
            if let Entry::File(file) = entry
                && hashed()
                    .map_err(|error| Fault::unreadable(place, error))?
                    .id
                    != file.content.id
            {
                return Err(Fault::changed(place));
            }
        }
        Ok(true)
    }

    fn cache(&self, requester: PeerId) -> Arc<Cache> {
        let new = || Arc::new(Cache::new(cache_of(&self.dir, &requester), requester));
        Arc::clone(self.caches.lock().entry(requester).or_insert_with(new))
    }

    /// Where the list of something that this device sends is.
    fn own_list(&self, list: BlobId) -> PathBuf {
        self.dir.join(LISTS).join(list.to_string())
    }

    fn read_list(&self, path: &Path) -> io::Result<Arc<Folder>> {
        let file = File::open(path)?;
        let mut last = self.last_list.lock();
        if let Some((_, list)) = last.as_ref().filter(|(known, _)| known == path) {
            return Ok(Arc::clone(list));
        }
        let text = io::read_to_string(file.take(limits::FOLDER_LIST_BYTES_MAX))?;
        let list = Arc::new(Folder::from_text(&text).map_err(io::Error::other)?);
        *last = Some((path.into(), Arc::clone(&list)));
        Ok(list)
    }

    /// The bytes that a cache may still take of the disk.
    fn room_on_disk(&self) -> io::Result<u64> {
        let reserve = self
            .keep_free
            .load(Relaxed)
            .saturating_add(crate::watchdog::RESERVE_BYTES);
        Ok(files::free_bytes(&self.dir)?.saturating_sub(reserve))
    }
}

pub(crate) fn cache_of(dir: &Path, requester: &PeerId) -> PathBuf {
    dir.join(CACHES).join(requester.to_string())
}

/// The lists that the workers of a job may ask for.
pub fn lists_of(native: &Native) -> impl Iterator<Item = BlobId> {
    let lists = native.sent.iter().map(|sent| sent.list);
    lists.chain(native.layout).map(|list| list.id)
}

impl Provided {
    /// Where a path of the job leads for the task.
    pub fn real_place(&mut self, native: &Native, path: &str) -> Result<String, Fault> {
        let place = native.place_of(path);
        let place = place.map_err(|error| Fault::Task(FAILED, error.to_string()))?;
        let real = layout::resolve(&place, |step| match self.layout.entries().get(step)? {
            Entry::Link(target) => {
                self.links.insert(step.into());
                Some(target.clone())
            }
            Entry::File(_) | Entry::Folder => None,
        });
        let is_allowed = |place: &String| layout::may_show(native, place);
        let real = real.filter(|real| is_allowed(real) && self.links.iter().all(is_allowed));
        real.ok_or_else(|| Fault::Task(FAILED, format!("{path:?} leads to no sent file")))
    }

    /// Notes what the task with this row needs of one list.
    fn add_part(&mut self, native: &Native, sent: &Sent, row: &Row) -> Result<Part, Fault> {
        let mut places = BTreeMap::new();
        let mut alias = sent.alias.as_ref();
        for path in sent.paths.iter().map(|path| fill_columns(path, row)) {
            let place = self.real_place(native, &path)?;
            let at = match alias.take() {
                Some(alias) => self.real_place(native, alias)?,
                None => place.clone(),
            };
            self.ahead.insert(at.clone(), sent.software.is_some());
            places.insert(at, place);
        }
        Ok(Part {
            list: sent.list,
            places,
        })
    }

    /// Whether a part may be read-only, because the task has nothing to write there.
    fn may_cover(&mut self, part: &Part, native: &Native, row: &Row) -> bool {
        let returns = native.returns_of(row).unwrap_or_default();
        let returns = Vec::from_iter(
            returns
                .iter()
                .flat_map(|path| self.real_place(native, path)),
        );
        part.places.keys().all(|at| {
            let overlaps = |other: &String| is_within(other, at) || is_within(at, other);
            !is_within(native.working_folder.trim_start_matches('/'), at)
                && !returns.iter().any(overlaps)
        })
    }
}
