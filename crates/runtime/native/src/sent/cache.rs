//! What a worker keeps of the folders of one requester. specs/protocol/sent.md §2.
//!
//! | folder | has |
//! | --- | --- |
//! | `blobs` | a store with each file and each list once |
//! | `pieces` | parts of the files that tasks have fetched on demand |
//! | `trees` | what tasks are shown: hard links to the blobs. No start relies on an earlier one |

use super::{
    Folders,
    layer::Layer,
    pieces::Pieces,
    transfer::{Missing, no_room},
};
use crate::{
    files::{self, BLOCK_BYTES, Temporary},
    process::TICK,
    task::{FAILED, Fault, Flags},
    workplace::Run,
};
use parking_lot::{Mutex, MutexGuard};
use pocketmesh_blobs::{
    Store,
    store::{GetError, Hold},
};
use pocketmesh_types::{
    BlobId, Folder, Output, PeerId,
    folder::{Entry, File},
    limits,
    size::Size,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    thread,
    time::UNIX_EPOCH,
};

const BLOBS: &str = "blobs";
const PIECES: &str = "pieces";
const TREES: &str = "trees";
/// The trees that stay although no task uses them.
const IDLE_TREES_MAX: usize = 32;
/// A file up to this size is copied to show another time, on which Python's bytecode depends.
const COPIED_BYTES_MAX: u64 = 1 << 20;
/// The owner of a task is told why it does not start if so many bytes have to come first.
const NOTED_BYTES_MIN: u64 = 64 << 20;

/// What one task needs of one list.
#[derive(Clone, PartialEq, Eq)]
pub struct Part {
    pub list: Output,
    /// The places at which the task finds something, each with its place in the list.
    pub places: BTreeMap<String, String>,
}

pub struct Cache {
    root: PathBuf,
    requester: PeerId,
    /// Held while files are added or removed.
    turn: Mutex<()>,
    /// `None` until it is needed.
    store: Mutex<Option<Store>>,
    /// The one that was used last is at the end.
    trees: Mutex<Vec<Tree>>,
    /// The blobs of those trees and of the one that is being made, each with its list.
    holds: Mutex<Vec<(BlobId, Weak<Hold>)>>,
    pub pieces: Pieces,
}

struct Tree {
    part: Part,
    folder: Arc<Temporary>,
    /// What it takes besides the blobs.
    bytes: u64,
    /// Evicting a blob frees nothing while a tree has a link to it.
    _hold: Arc<Hold>,
}

/// What it takes to make a tree.
#[derive(Default)]
struct Plan<'a> {
    /// By their places in the tree, each with its place in the list.
    entries: BTreeMap<String, (&'a String, &'a Entry)>,
    /// The mode and the time that a link to each blob will show.
    originals: BTreeMap<BlobId, File>,
    /// The blobs that have yet to get those.
    unlinked: Vec<BlobId>,
    /// The file that is a link to each blob. Others are copies, or programs would take them for one.
    links: BTreeMap<BlobId, String>,
    missing: Vec<Missing<'a>>,
    /// The bytes of folders, links and copies.
    own_bytes: u64,
}

impl Cache {
    pub fn new(root: PathBuf, requester: PeerId) -> Self {
        Self {
            pieces: Pieces::new(root.join(PIECES)),
            root,
            requester,
            turn: Mutex::default(),
            store: Mutex::default(),
            trees: Mutex::default(),
            holds: Mutex::default(),
        }
    }

    /// A tree for each part, all within `limit` bytes. Each stays while the caller holds it.
    pub fn provide(
        &self,
        folders: &Arc<Folders>,
        parts: &[Part],
        limit: u64,
        run: &Run,
    ) -> Result<Vec<Arc<Temporary>>, Fault> {
        if let Some(trees) = parts.iter().map(|part| self.reuse(part)).collect() {
            return Ok(trees);
        }
        // One turn covers all parts, so that no two tasks wait for each other's room.
        let _turn = self.take_turn(&run.flags)?;
        let store = &self.store()?;
        let mut trees = Vec::new();
        for part in parts {
            let room = Room {
                folders,
                store,
                limit,
                held: trees.len(),
                run,
            };
            trees.push(
                self.reuse(part)
                    .map_or_else(|| self.make(part, &room), Ok)?,
            );
        }
        Ok(trees)
    }

    /// A list, without its files.
    pub fn provide_list(
        &self,
        folders: &Arc<Folders>,
        list: Output,
        limit: u64,
        run: &Run,
    ) -> Result<Arc<Folder>, Fault> {
        if let Ok(path) = self.store()?.path_of(list.id)
            && let Ok(list) = folders.read_list(&path)
        {
            return Ok(list);
        }
        let _turn = self.take_turn(&run.flags)?;
        let room = Room {
            folders,
            store: &self.store()?,
            limit,
            held: 0,
            run,
        };
        self.list(list, &room)
    }

    /// The whole files on demand that a task `may_read`, if its pieces may take so many bytes.
    pub fn layer(&self, may_read: impl Fn(&str) -> bool, bytes: u64) -> Option<Layer> {
        // They stay while the task runs, even if it reads none. So others keep half of the room.
        let layer = self
            .pieces
            .layer(&self.root.join(TREES), may_read, bytes / 2);
        layer
            .inspect_err(|error| tracing::debug!(%error, "failed to link cached files"))
            .ok()?
    }

    /// Removes everything.
    pub fn remove(&self) -> io::Result<()> {
        let _turn = self.turn.lock();
        let mut store = self.store.lock();
        *store = None;
        self.trees.lock().clear();
        self.pieces.remove()?;
        files::remove(&self.root)
    }

    /// Removes all that no task uses, unless a task is getting files.
    pub fn clear(&self) -> io::Result<()> {
        if let Some(_turn) = self.turn.try_lock()
            && let Some(store) = self.existing_store()?
        {
            self.evict(&store, || Ok(u64::MAX))?;
        }
        Ok(())
    }

    pub fn store_if_open(&self) -> Option<Store> {
        self.store.lock().clone()
    }

    /// Whether a worker that knows this list may have a blob.
    pub fn passes_on(&self, list: BlobId, blob: BlobId) -> bool {
        let holds = self.holds.lock();
        let mut of_list = holds.iter().filter(|(other, _)| *other == list);
        of_list.any(|(_, hold)| hold.upgrade().is_some_and(|hold| hold.contains(blob)))
    }

    fn store(&self) -> io::Result<Store> {
        self.open(&mut self.store.lock())
    }

    /// Creates no folder: that would count as a borrower's data.
    fn existing_store(&self) -> io::Result<Option<Store>> {
        let mut store = self.store.lock();
        self.root
            .exists()
            .then(|| self.open(&mut store))
            .transpose()
    }

    fn open(&self, store: &mut Option<Store>) -> io::Result<Store> {
        if let Some(store) = store {
            return Ok(store.clone());
        }
        files::remove(&self.root.join(TREES))?;
        let opened = Store::open_cache(&self.root.join(BLOBS))?;
        Ok(store.insert(opened).clone())
    }

    fn reuse(&self, part: &Part) -> Option<Arc<Temporary>> {
        let mut trees = self.trees.lock();
        let position = trees.iter().position(|tree| tree.part == *part)?;
        trees[position..].rotate_left(1);
        trees.last().map(|tree| Arc::clone(&tree.folder))
    }

    fn take_turn(&self, flags: &Flags) -> Result<MutexGuard<'_, ()>, Fault> {
        loop {
            let turn = self.turn.try_lock_for(TICK);
            flags.require_wanted()?;
            if let Some(turn) = turn {
                return Ok(turn);
            }
        }
    }

    fn make(&self, part: &Part, room: &Room<'_>) -> Result<Arc<Temporary>, Fault> {
        let Room { store, run, .. } = *room;
        let list = self.list(part.list, room)?;
        let plan = Plan::new(&list, part, store, &run.flags)?;
        let hold = self.hold(store, part.list.id, plan.originals.keys());
        let bytes = plan
            .missing
            .iter()
            .map(|(_, blob)| store.bytes_lacking(*blob));
        let bytes = bytes.fold(0, u64::saturating_add);
        self.make_room(bytes.saturating_add(plan.own_bytes), room)?;
        if bytes >= NOTED_BYTES_MIN {
            run.live
                .note(format!("receiving {} MiB of sent files", bytes >> 20));
        }
        self.receive(part.list.id, &plan.missing, room)?;
        let folder = Arc::new(Temporary::new_in(&self.root.join(TREES))?);
        plan.build(folder.path(), store)?;
        self.trees.lock().push(Tree {
            part: part.clone(),
            folder: Arc::clone(&folder),
            bytes: plan.own_bytes,
            _hold: hold,
        });
        let kept = IDLE_TREES_MAX + self.trees_in_use();
        let surplus = self.trees.lock().len().saturating_sub(kept);
        for _ in 0..surplus {
            self.drop_tree();
        }
        Ok(folder)
    }

    /// Keeps a list and some of its blobs, and lets other workers have them meanwhile.
    fn hold<'a>(
        &self,
        store: &Store,
        list: BlobId,
        blobs: impl Iterator<Item = &'a BlobId>,
    ) -> Arc<Hold> {
        let hold = Arc::new(Hold::new(store));
        blobs.copied().chain([list]).for_each(|id| hold.add(id));
        let mut holds = self.holds.lock();
        holds.retain(|(_, hold)| hold.strong_count() > 0);
        holds.push((list, Arc::downgrade(&hold)));
        hold
    }

    fn list(&self, list: Output, room: &Room<'_>) -> Result<Arc<Folder>, Fault> {
        let invalid = |why| {
            Fault::Task(
                FAILED,
                format!("the list of sent files is not valid: {why}"),
            )
        };
        if !(1..=limits::FOLDER_LIST_BYTES_MAX).contains(&list.len) {
            return Err(invalid("it is empty, or too long".into()));
        }
        let store = room.store;
        if path_if_stored(store, list.id)?.is_none() {
            let hold = Hold::new(store);
            hold.add(list.id);
            self.make_room(store.bytes_lacking(list), room)?;
            self.receive(list.id, &[("", list)], room)?;
        }
        let path = store.path_of(list.id).map_err(io::Error::from)?;
        let list = room.folders.read_list(&path);
        list.map_err(|error| invalid(error.to_string()))
    }

    fn receive(&self, list: BlobId, files: &[Missing<'_>], room: &Room<'_>) -> Result<(), Fault> {
        room.folders
            .receive(room.store, (self.requester, list), files, &room.run.flags)
    }
}

impl<'a> Plan<'a> {
    fn new(list: &'a Folder, part: &Part, store: &Store, flags: &Flags) -> Result<Self, Fault> {
        let entries = part.places.iter().flat_map(|(at, place)| {
            let moved = move |path: &str| format!("{at}{}", &path[place.len()..]);
            list.within(place).map(move |entry| (moved(entry.0), entry))
        });
        let entries = BTreeMap::from_iter(entries);
        let mut plan = Self::default();
        let mut folders = BTreeSet::new();
        for (at, &(place, entry)) in &entries {
            // After a restart, the store reads each blob before it is used.
            flags.require_wanted()?;
            folders.extend(at.match_indices('/').map(|(end, _)| &at[..end]));
            let bytes = match entry {
                Entry::File(file) if file.content.len > 0 => {
                    plan.add_file(at, place, file, store)?
                }
                _ => BLOCK_BYTES,
            };
            plan.own_bytes = plan.own_bytes.saturating_add(bytes);
        }
        let own_bytes = plan
            .own_bytes
            .saturating_add(BLOCK_BYTES * folders.len() as u64);
        Ok(Self {
            entries,
            own_bytes,
            ..plan
        })
    }

    /// Returns the bytes of its copy, if it needs one.
    fn add_file(
        &mut self,
        at: &str,
        place: &'a str,
        file: &File,
        store: &Store,
    ) -> io::Result<u64> {
        let id = file.content.id;
        let original = match self.originals.get(&id) {
            Some(original) => *original,
            None => self.choose_original(place, file, store)?,
        };
        self.originals.insert(id, original);
        if needs_copy(&original, file) || self.links.contains_key(&id) {
            return Ok(original.content.len.max(BLOCK_BYTES));
        }
        self.links.insert(id, at.into());
        Ok(0)
    }

    /// A blob gets the attributes of its first file, unless another tree shows it already.
    fn choose_original(&mut self, place: &'a str, file: &File, store: &Store) -> io::Result<File> {
        let id = file.content.id;
        let Some(about) = path_if_stored(store, id)?.map(fs::metadata).transpose()? else {
            self.missing.push((place, file.content));
            self.unlinked.push(id);
            return Ok(*file);
        };
        let len = about.len();
        let content = Output { id, len };
        if about.nlink() == 1 {
            self.unlinked.push(id);
            return Ok(File { content, ..*file });
        }
        Ok(File {
            modified: Some(files::modified(&about)),
            ..File::new(content, about.mode())
        })
    }

    /// Fills a tree, once the store has all blobs.
    fn build(&self, tree: &Path, store: &Store) -> io::Result<()> {
        for id in &self.unlinked {
            store.set_attributes(*id, |blob| set_attributes(blob, &self.originals[id]))?;
        }
        for (at, (_, entry)) in &self.entries {
            let path = at.as_ref();
            match entry {
                Entry::Link(target) => files::symlink(tree, path, target.as_ref())?,
                Entry::Folder => files::create_folder(tree, path)?,
                Entry::File(file) if file.content.len == 0 => {
                    set_attributes(&files::create(tree, path)?, file)?;
                }
                Entry::File(file) if self.links.get(&file.content.id) != Some(at) => {
                    let mut copy = files::create(tree, path)?;
                    io::copy(&mut store.reader(file.content.id)?, &mut copy)?;
                    set_attributes(&copy, file)?;
                }
                Entry::File(file) => {
                    files::hard_link(tree, path, &store.path_of(file.content.id)?)?
                }
            }
        }
        Ok(())
    }
}

/// The bounds within which a task gets its files.
struct Room<'a> {
    folders: &'a Arc<Folders>,
    store: &'a Store,
    limit: u64,
    /// The number of trees that the task holds already.
    held: usize,
    run: &'a Run,
}

/// Keeps the cache within its limit.
impl Cache {
    /// Frees so many bytes. Waits while other tasks hold them.
    fn make_room(&self, bytes: u64, room: &Room<'_>) -> Result<(), Fault> {
        let lacking = || {
            let of_loan = room.limit.saturating_sub(self.used()?);
            io::Result::Ok(bytes.saturating_sub(of_loan.min(room.folders.room_on_disk()?)))
        };
        let may_fit = bytes <= room.limit;
        let count_in_use = || self.trees_in_use() + self.pieces.layers_in_use();
        loop {
            let in_use = count_in_use();
            if may_fit {
                self.evict(room.store, lacking)?;
            }
            if lacking()? == 0 {
                return Ok(());
            } else if !may_fit || in_use <= room.held {
                break;
            }
            while count_in_use() >= in_use {
                room.run.flags.require_wanted()?;
                thread::park_timeout(TICK);
            }
        }
        if bytes > room.folders.room_on_disk()? {
            return Err(no_room());
        }
        let setting = match room.limit == room.folders.quota.load(Relaxed) {
            true => "`storage.quota`",
            false => "`pocketmesh lend --disk`",
        };
        Err(Fault::unsupported(format!(
            "the sent files need more than the {} that this device gives: ask its owner for more \
             with {setting}",
            Size(room.limit)
        )))
    }

    pub fn used(&self) -> io::Result<u64> {
        let trees: u64 = self.trees.lock().iter().map(|tree| tree.bytes).sum();
        let blobs = self.existing_store()?.map_or(0, |it| it.bytes_on_disk());
        Ok(trees + blobs + self.pieces.bytes())
    }

    /// Removes what was used least recently, until nothing is `lacking` or nothing is left.
    fn evict(&self, store: &Store, lacking: impl Fn() -> io::Result<u64>) -> io::Result<()> {
        if lacking()? > 0 {
            self.pieces.clear();
        }
        while let bytes @ 1.. = lacking()? {
            if !store.evict(bytes)? && !self.drop_tree() {
                break;
            }
        }
        Ok(())
    }

    fn trees_in_use(&self) -> usize {
        let trees = self.trees.lock();
        trees
            .iter()
            .filter(|it| Arc::strong_count(&it.folder) > 1)
            .count()
    }

    /// Removes the tree that has not been used for the longest time. Returns whether there was one.
    fn drop_tree(&self) -> bool {
        let mut trees = self.trees.lock();
        let idle = trees
            .iter()
            .position(|it| Arc::strong_count(&it.folder) == 1);
        let idle = idle.map(|position| trees.remove(position));
        drop(trees);
        idle.is_some()
    }
}

fn path_if_stored(store: &Store, id: BlobId) -> io::Result<Option<PathBuf>> {
    match store.path_of(id) {
        Err(GetError::Missing(_)) => Ok(None),
        path => Ok(Some(path?)),
    }
}

/// Whether a hard link to the `stored` file would show the `wanted` one wrongly.
fn needs_copy(stored: &File, wanted: &File) -> bool {
    let is_program = |file: &File| file.mode.is_some_and(|mode| mode & 0o100 != 0);
    let is_same = mode_of(stored) == mode_of(wanted) && stored.modified == wanted.modified;
    is_program(stored) != is_program(wanted) || (!is_same && stored.content.len <= COPIED_BYTES_MAX)
}

/// The daemon must be able to read each file, to pass it on.
fn mode_of(file: &File) -> u32 {
    file.mode.unwrap_or(0o644) | 0o400
}

fn set_attributes(opened: &fs::File, file: &File) -> io::Result<()> {
    if let Some(time) = file.modified {
        opened.set_modified(UNIX_EPOCH + time)?;
    }
    opened.set_permissions(Permissions::from_mode(mode_of(file)))
}
