//! What a worker keeps of the folders of one requester. specs/protocol/sent.md §2.
//!
//! | folder | has |
//! | --- | --- |
//! | `files` | each file and each list once, named by its hash |
//! | `partial` | those that are arriving, or whose transfer has broken off |
//! | `pieces` | parts of the files that tasks have fetched on demand |
//! | `trees` | what tasks are shown: hard links to the files. No start relies on an earlier one |

use super::{
    Folders,
    exchange::Hello,
    fetching::{Fetch, Missing},
    hashes,
    pieces::Pieces,
};
use crate::{
    files::{self, BLOCK_BYTES, Temporary},
    process::TICK,
    task::{FAILED, Fault, Flags},
    workplace::Run,
};
use parking_lot::{Mutex, MutexGuard};
use pocketmesh_io::files::sync_all_of;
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
    sync::{Arc, atomic::Ordering::Relaxed},
    thread,
    time::UNIX_EPOCH,
};

const FILES: &str = "files";
const PARTIAL: &str = "partial";
const PIECES: &str = "pieces";
const TREES: &str = "trees";
/// The trees that stay although no task uses them.
const IDLE_TREES_MAX: usize = 32;
/// A file up to this size is copied to show another time, on which Python's bytecode depends.
const COPIED_BYTES_MAX: u64 = 1 << 20;
/// More files are synced together with their whole file system.
const SYNCED_SINGLY_MAX: usize = 32;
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
    /// Held while files are added or removed. It says whether the folders have been prepared.
    turn: Mutex<bool>,
    /// The one that was used last is at the end.
    trees: Mutex<Vec<Tree>>,
    arriving: Mutex<Option<Arriving>>,
    pub pieces: Pieces,
}

struct Tree {
    part: Part,
    folder: Arc<Temporary>,
    /// What it takes besides the files of the cache.
    bytes: u64,
}

/// The transfer that is under way.
struct Arriving {
    list: BlobId,
    turn: u64,
    /// `None` until the list is read.
    files: Option<BTreeSet<BlobId>>,
}

/// What it takes to make a tree.
#[derive(Default)]
struct Plan<'a> {
    /// By their places in the tree, each with its place in the list.
    entries: BTreeMap<String, (&'a String, &'a Entry)>,
    contents: BTreeSet<BlobId>,
    missing: Vec<Missing>,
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
            trees: Mutex::default(),
            arriving: Mutex::default(),
        }
    }

    pub fn requester(&self) -> PeerId {
        self.requester
    }

    /// A tree for each part, all within `limit` bytes. Each stays while the caller holds it.
    pub fn provide(
        &self,
        folders: &Folders,
        parts: &[Part],
        limit: u64,
        run: &Run,
    ) -> Result<Vec<Arc<Temporary>>, Fault> {
        if let Some(trees) = parts.iter().map(|part| self.reuse(part)).collect() {
            return Ok(trees);
        }
        // One turn covers all parts, so that no two tasks wait for each other's room.
        let _turn = self.take_turn(&run.flags)?;
        let mut trees = Vec::new();
        for part in parts {
            let room = Room {
                folders,
                limit,
                held: trees.len(),
                run,
            };
            let tree = self.reuse(part).map_or_else(|| self.make(part, &room), Ok);
            *self.arriving.lock() = None;
            trees.push(tree?);
        }
        Ok(trees)
    }

    /// A list, without its files.
    pub fn provide_list(
        &self,
        folders: &Folders,
        list: Output,
        limit: u64,
        run: &Run,
    ) -> Result<Arc<Folder>, Fault> {
        if let Ok(list) = folders.read_list(&self.place_of(list.id)) {
            return Ok(list);
        }
        let _turn = self.take_turn(&run.flags)?;
        let room = Room {
            folders,
            limit,
            held: 0,
            run,
        };
        self.list(list, &mut Fetch::new(folders, self, list.id, run), &room)
    }

    /// Removes everything.
    pub fn remove(&self) -> io::Result<()> {
        let mut is_prepared = self.turn.lock();
        *is_prepared = false;
        self.trees.lock().clear();
        self.pieces.clear()?;
        files::remove(&self.root)
    }

    /// Removes all that no task uses, unless a task is getting files.
    pub fn clear(&self) -> io::Result<()> {
        let Some(is_prepared) = self.turn.try_lock() else {
            return Ok(());
        };
        if !*is_prepared {
            files::remove(&self.root.join(TREES))?;
        }
        self.evict(u64::MAX, &BTreeSet::new())
    }

    pub fn place_of(&self, file: BlobId) -> PathBuf {
        self.root.join(FILES).join(file.to_string())
    }

    pub fn partial(&self, file: BlobId) -> PathBuf {
        self.root.join(PARTIAL).join(file.to_string())
    }

    /// Opens a file, or as much of it as has arrived. In this order, no move can hide it.
    pub fn open(&self, file: BlobId) -> Option<fs::File> {
        let partial = fs::File::open(self.partial(file));
        partial
            .or_else(|_| fs::File::open(self.place_of(file)))
            .ok()
    }

    /// Whether this asker may wait for a file, because it is on its way here.
    pub fn will_get(&self, asker: Hello, file: BlobId) -> bool {
        self.arriving.lock().as_ref().is_some_and(|arriving| {
            let is_named = arriving.files.as_ref().is_none_or(|it| it.contains(&file));
            arriving.list == asker.list && Some(arriving.turn) < asker.turn && is_named
        })
    }

    /// The transfer that is under way is about these files.
    pub fn expect(&self, files: impl Iterator<Item = BlobId>) {
        if let Some(arriving) = &mut *self.arriving.lock() {
            arriving.files = Some(files.collect());
        }
    }

    /// The owner has given that transfer a turn.
    pub fn set_turn(&self, turn: u64) {
        if let Some(arriving) = &mut *self.arriving.lock() {
            arriving.turn = turn;
        }
    }

    /// Makes the partial files with the right hash files of the cache. Returns the others.
    pub fn admit(&self, files: Vec<Missing>, flags: &Flags) -> Result<Vec<Missing>, Fault> {
        let mut whole = Vec::new();
        let mut wrong = Vec::new();
        let are_few = files.len() <= SYNCED_SINGLY_MAX;
        for (path, file) in files {
            flags.require_wanted()?;
            let mut partial = fs::File::open(self.partial(file.content.id))?;
            if hashes::content_of(&mut partial)? == file.content {
                set_attributes(&partial, &file)?;
                are_few.then(|| partial.sync_all()).transpose()?;
                whole.push(file.content.id);
            } else {
                fs::remove_file(self.partial(file.content.id))?;
                wrong.push((path, file));
            }
        }
        // No name may outlast a power cut without its bytes.
        if !are_few {
            sync_all_of(&self.root)?;
        }
        for file in whole {
            fs::rename(self.partial(file), self.place_of(file))?;
        }
        Ok(wrong)
    }

    fn reuse(&self, part: &Part) -> Option<Arc<Temporary>> {
        let mut trees = self.trees.lock();
        let position = trees.iter().position(|tree| tree.part == *part)?;
        trees[position..].rotate_left(1);
        trees.last().map(|tree| Arc::clone(&tree.folder))
    }

    fn take_turn(&self, flags: &Flags) -> Result<MutexGuard<'_, bool>, Fault> {
        loop {
            let taken = self.turn.try_lock_for(TICK);
            flags.require_wanted()?;
            let Some(mut is_prepared) = taken else {
                continue;
            };
            if !*is_prepared {
                files::remove(&self.root.join(TREES))?;
                for name in [FILES, PARTIAL, TREES] {
                    fs::create_dir_all(self.root.join(name))?;
                }
                *is_prepared = true;
            }
            return Ok(is_prepared);
        }
    }

    fn make(&self, part: &Part, room: &Room<'_>) -> Result<Arc<Temporary>, Fault> {
        *self.arriving.lock() = Some(Arriving {
            list: part.list.id,
            turn: 0,
            files: None,
        });
        let mut fetch = Fetch::new(room.folders, self, part.list.id, room.run);
        let list = self.list(part.list, &mut fetch, room)?;
        let mut plan = self.plan(&list, part);
        let bytes = plan.missing.iter().map(|(_, file)| self.lacking(file));
        let bytes = bytes.fold(0, u64::saturating_add);
        self.make_room(bytes.saturating_add(plan.own_bytes), &plan.contents, room)?;
        if bytes >= NOTED_BYTES_MIN {
            room.run
                .live
                .note(format!("receiving {} MiB of sent files", bytes >> 20));
        }
        fetch.get(std::mem::take(&mut plan.missing))?;
        let folder = Arc::new(Temporary::new_in(&self.root.join(TREES))?);
        for (path, (_, entry)) in &plan.entries {
            self.add(folder.path(), path.as_ref(), entry)?;
        }
        self.trees.lock().push(Tree {
            part: part.clone(),
            folder: Arc::clone(&folder),
            bytes: plan.own_bytes,
        });
        let kept = IDLE_TREES_MAX + self.trees_in_use();
        let surplus = self.trees.lock().len().saturating_sub(kept);
        for _ in 0..surplus {
            self.drop_tree();
        }
        Ok(folder)
    }

    fn list(
        &self,
        list: Output,
        fetch: &mut Fetch<'_>,
        room: &Room<'_>,
    ) -> Result<Arc<Folder>, Fault> {
        let invalid = |why| {
            Fault::Task(
                FAILED,
                format!("the list of sent files is not valid: {why}"),
            )
        };
        if !(1..=limits::FOLDER_LIST_BYTES_MAX).contains(&list.len) {
            return Err(invalid("it is empty, or too long".into()));
        }
        let place = self.place_of(list.id);
        if !place.exists() {
            self.make_room(list.len, &BTreeSet::new(), room)?;
            let file = File {
                content: list,
                ..File::default()
            };
            fetch.get(vec![(String::new(), file)])?;
        }
        room.folders
            .read_list(&place)
            .map_err(|error| invalid(error.to_string()))
    }

    fn plan<'a>(&self, list: &'a Folder, part: &Part) -> Plan<'a> {
        let entries = part.places.iter().flat_map(|(at, place)| {
            let moved = move |path: &str| format!("{at}{}", &path[place.len()..]);
            list.within(place).map(move |entry| (moved(entry.0), entry))
        });
        let mut plan = Plan {
            entries: entries.collect(),
            contents: BTreeSet::from([part.list.id]),
            ..Plan::default()
        };
        let mut folders = BTreeSet::new();
        let mut stored = BTreeMap::new();
        for (at, &(path, entry)) in &plan.entries {
            folders.extend(at.match_indices('/').map(|(end, _)| &at[..end]));
            let file = match entry {
                Entry::File(file) if file.content.len > 0 => file,
                _ => {
                    plan.own_bytes += BLOCK_BYTES;
                    continue;
                }
            };
            let id = file.content.id;
            let original = stored.entry(id).or_insert_with(|| {
                self.stored(id).unwrap_or_else(|| {
                    plan.missing.push((path.clone(), *file));
                    *file
                })
            });
            if needs_copy(original, file) {
                let bytes = original.content.len.max(BLOCK_BYTES);
                plan.own_bytes = plan.own_bytes.saturating_add(bytes);
            }
        }
        plan.contents.extend(stored.into_keys());
        plan.own_bytes = plan
            .own_bytes
            .saturating_add(BLOCK_BYTES * folders.len() as u64);
        plan
    }

    /// A file as the cache has it.
    fn stored(&self, id: BlobId) -> Option<File> {
        let about = self.place_of(id).metadata().ok()?;
        Some(File {
            modified: Some(files::modified(&about)),
            ..File::new(
                Output {
                    id,
                    len: about.len(),
                },
                about.mode(),
            )
        })
    }

    /// The room that the rest of a file needs.
    fn lacking(&self, file: &File) -> u64 {
        let here = self.partial(file.content.id).metadata();
        let rest = file
            .content
            .len
            .saturating_sub(here.map_or(0, |it| it.len()));
        rest.div_ceil(BLOCK_BYTES).saturating_mul(BLOCK_BYTES)
    }

    fn add(&self, tree: &Path, path: &Path, entry: &Entry) -> io::Result<()> {
        let file = match entry {
            Entry::File(file) => file,
            Entry::Link(target) => return files::symlink(tree, path, target.as_ref()),
            Entry::Folder => return files::create_folder(tree, path),
        };
        let original = self.place_of(file.content.id);
        let stored = self
            .stored(file.content.id)
            .filter(|_| file.content.len > 0);
        if stored.is_some_and(|stored| !needs_copy(&stored, file)) {
            return files::hard_link(tree, path, &original);
        }
        let mut copy = files::create(tree, path)?;
        if file.content.len > 0 {
            io::copy(&mut fs::File::open(original)?, &mut copy)?;
        }
        set_attributes(&copy, file)
    }
}

/// The bounds within which a task gets its files.
struct Room<'a> {
    folders: &'a Folders,
    limit: u64,
    /// The number of trees that the task holds already.
    held: usize,
    run: &'a Run,
}

/// Keeps the cache within its limit.
impl Cache {
    /// Frees so many bytes, but none of the `wanted` files. Waits while other tasks hold them.
    fn make_room(
        &self,
        bytes: u64,
        wanted: &BTreeSet<BlobId>,
        room: &Room<'_>,
    ) -> Result<(), Fault> {
        let lacking = || {
            let of_loan = room.limit.saturating_sub(self.used()?);
            io::Result::Ok(bytes.saturating_sub(of_loan.min(room.folders.room_on_disk()?)))
        };
        let may_fit = bytes <= room.limit;
        loop {
            let in_use = self.trees_in_use();
            if may_fit {
                self.evict(lacking()?, wanted)?;
            }
            if lacking()? == 0 {
                return Ok(());
            } else if !may_fit || in_use <= room.held {
                break;
            }
            while self.trees_in_use() >= in_use {
                room.run.flags.require_wanted()?;
                thread::park_timeout(TICK);
            }
        }
        if bytes > room.folders.room_on_disk()? {
            let why = "the disk of this device has no room for the sent files";
            return Err(Fault::unsupported(why));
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
        let files = files::size(&self.root.join(FILES))? + files::size(&self.root.join(PARTIAL))?;
        Ok(trees + files + self.pieces.bytes())
    }

    /// Removes what was used least recently, until so many bytes are free or nothing is left.
    fn evict(&self, mut bytes: u64, wanted: &BTreeSet<BlobId>) -> io::Result<()> {
        if bytes > 0 {
            bytes = bytes.saturating_sub(self.pieces.bytes());
            self.pieces.clear()?;
        }
        while bytes > 0 {
            let mut unused = Vec::new();
            for name in [FILES, PARTIAL] {
                for entry in fs::read_dir(self.root.join(name)).into_iter().flatten() {
                    let (entry, about) = entry.and_then(|it| Ok((it.path(), it.metadata()?)))?;
                    let id = entry.file_name().and_then(|it| it.to_str()?.parse().ok());
                    if about.nlink() == 1 && id.is_none_or(|id| !wanted.contains(&id)) {
                        // The end of its last tree has changed that time.
                        unused.push((about.ctime(), about.len().max(BLOCK_BYTES), entry));
                    }
                }
            }
            unused.sort_unstable();
            for (_, len, path) in unused {
                if bytes > 0 {
                    fs::remove_file(path)?;
                    bytes = bytes.saturating_sub(len);
                }
            }
            if bytes > 0 && !self.drop_tree() {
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
