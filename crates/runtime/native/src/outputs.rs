//! Takes the files that a task returns. specs/protocol/sent.md §4.

mod changes;

pub use changes::{Changes, Seen};

use crate::{
    checkpoints,
    files::{self, Listing},
    folder::{OUT, TEMPORARY, TaskFolder},
    task::{Blobs, FAILED, Fault},
};
use pocketmesh_types::{
    Folder, Native, Output,
    folder::{self, Entry, File, is_within},
    limits,
    size::Size,
};
use rustix::fs::FileType;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read},
    path::{Path, PathBuf},
};

/// What a task returns, and what it may.
pub struct Wanted<'a> {
    pub native: &'a Native,
    /// The paths that it returns besides those in `out/`.
    pub returns: &'a [String],
    /// Whether its other new files may return to the working folder.
    pub may_add: bool,
    /// The checkpoint that comes with a failure. Its files are stored already.
    pub checkpoint: Option<&'a Folder>,
    pub bytes_max: u64,
}

/// What a task has left, by its paths from the working folder.
pub struct Written {
    root: PathBuf,
    listing: Listing,
    /// Where each is below the root, if not at that path.
    sources: BTreeMap<PathBuf, PathBuf>,
    /// The modes of those that take the place of their owner's.
    modes_before: BTreeMap<PathBuf, u32>,
    changes: Changes,
    /// The returned paths that were sent too, and so need not be written.
    kept: BTreeSet<String>,
    /// The first change that cannot return.
    refusal: Option<Fault>,
}

impl Written {
    pub fn new(root: PathBuf) -> Self {
        Self {
            root,
            listing: Listing::new(),
            sources: BTreeMap::new(),
            modes_before: BTreeMap::new(),
            changes: Changes::default(),
            kept: BTreeSet::new(),
            refusal: None,
        }
    }

    /// All that may be returned of a task without sent files.
    pub fn in_folder(place: &TaskFolder, native: &Native) -> Result<Self, Fault> {
        let mut written = Self::new(place.path().into());
        // A resident process may keep any number of files beside `out/`.
        let top = Path::new(if native.resident { OUT } else { "" });
        let below = files::list(&place.path().join(top)).map_err(refused)?;
        written.listing = below
            .into_iter()
            .map(|(path, it)| (top.join(path), it))
            .collect();
        Ok(written)
    }

    pub fn add(
        &mut self,
        path: PathBuf,
        source: PathBuf,
        found: files::Entry,
        mode_before: Option<u32>,
    ) {
        if let Some(mode) = mode_before {
            self.modes_before.insert(path.clone(), mode);
        }
        self.sources.insert(path.clone(), source);
        self.listing.insert(path, found);
    }

    pub fn remove(&mut self, path: &Path, seen: Seen) {
        let path = path.display().to_string();
        self.changes.removed.insert(path, seen);
    }

    pub fn keep(&mut self, returned: &str) {
        self.kept.insert(returned.into());
    }

    pub fn refuse(&mut self, fault: Fault) {
        self.refusal.get_or_insert(fault);
    }

    /// Refuses a removal if one of the files that go with the task's cell may be the removed one.
    pub fn refuse_moves_to(&mut self, scratch: &[Listing]) {
        let entries = scratch.iter().flat_map(Listing::values);
        let files = entries.filter(|entry| entry.kind.is_file() && entry.len > 0);
        let lens = BTreeSet::from_iter(files.map(|file| file.len));
        let moved = self.changes.removed.iter().find(|(_, seen)| match seen {
            Seen::Content(Output { len, .. }) | Seen::Stamp { len, .. } => lens.contains(len),
            Seen::Folder | Seen::Link(_) => false,
        });
        if let Some((path, _)) = moved {
            let why = format!(
                "the task may have moved {path:?} to its home or a temporary folder, where it \
                 would be lost: let it use a returned path, or remove its copy"
            );
            self.refuse(Fault::Task(FAILED, why));
        }
    }

    /// The mode of an entry, if the task has set it. With `usual`, its umask makes folders.
    fn mode_set(&self, path: &Path, found: &files::Entry, usual: u32) -> Option<u32> {
        let mode = found.permissions();
        let is_set = match (found.kind, self.modes_before.get(path)) {
            (FileType::Directory | FileType::RegularFile, Some(before)) => mode != *before,
            (FileType::Directory, None) => mode != usual,
            (FileType::RegularFile, None) => mode != usual && mode != usual & 0o666,
            _ => false,
        };
        is_set.then_some(mode)
    }

    fn source_of<'a>(&'a self, path: &'a Path) -> &'a Path {
        self.sources.get(path).map_or(path, PathBuf::as_path)
    }
}

/// Entries whose files have their lengths, but not their hashes yet.
#[derive(Default)]
pub struct Outline {
    pub entries: BTreeMap<String, Entry>,
    /// What no list can hold.
    left_out: Vec<PathBuf>,
}

impl Outline {
    /// Adds what a listing has at `source` below `root`, under another `path`.
    pub fn add(&mut self, root: &Path, source: &Path, path: &Path, found: &files::Entry) {
        let entry = match found.kind {
            FileType::RegularFile => {
                let content = Output {
                    len: found.len,
                    ..Output::default()
                };
                Some(Entry::File(File {
                    modified: Some(folder::time_from_nanos(found.modified_ns)),
                    ..File::new(content, found.mode.as_raw_mode() as _)
                }))
            }
            FileType::Directory => Some(Entry::Folder),
            FileType::Symlink => files::read_link(root, source)
                .ok()
                .and_then(|target| target.into_string().ok())
                .filter(|target| folder::is_text(target))
                .map(Entry::Link),
            // Pipes and sockets hold no data.
            _ => return,
        };
        match (path.to_str().filter(|path| folder::is_path(path)), entry) {
            (Some(path), Some(entry)) => {
                // Only an empty folder needs an entry.
                let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
                self.entries.remove(parent);
                self.entries.insert(path.into(), entry);
            }
            _ => self.left_out.push(source.into()),
        }
    }

    pub fn bytes(&self) -> u64 {
        let lens = self.entries.values().map(|entry| match entry {
            Entry::File(file) => file.content.len,
            Entry::Link(_) | Entry::Folder => 0,
        });
        lens.fold(0, u64::saturating_add)
    }

    /// Fails if anything is left out.
    pub fn require_whole(&self) -> io::Result<()> {
        match self.left_out.first() {
            None => Ok(()),
            Some(first) => Err(io::Error::other(format!(
                "{first:?} cannot travel; names and the targets of links must be UTF-8 without \
                 control characters"
            ))),
        }
    }
}

/// The outputs of a task, and what they lack.
pub struct Taken {
    pub files: Folder,
    /// An error if something that it has written is not among them.
    pub whole: Result<(), Fault>,
    /// A path that it should have written.
    pub missing: Option<String>,
}

/// Moves a task's outputs to `blobs`.
pub fn take(
    place: &TaskFolder,
    mut written: Written,
    wanted: &Wanted<'_>,
    blobs: &dyn Blobs,
) -> Result<Taken, Fault> {
    let refusal = written.refusal.take();
    let mut changes = std::mem::take(&mut written.changes);
    let Written { root, listing, .. } = &written;
    let mut outline = Outline::default();
    let mut sources = BTreeMap::new();
    let mut clash = None;
    for (source, found) in listing {
        let is_returned = wanted.returns.iter().any(|path| source.starts_with(path));
        let below_out = source.strip_prefix(OUT).ok();
        let (path, rival) = match below_out.filter(|path| *path != Path::new("")) {
            _ if place.is_given(source, found) => continue,
            _ if is_returned => (source.as_path(), None),
            Some(path) => (path, wanted.rival_in_returns(path, found)),
            None if wanted.takes_stray(source, found) => {
                (source.as_path(), rival_in_out(source, listing))
            }
            None => continue,
        };
        if let Some(rival) = rival {
            if !found.kind.is_dir() && !is_copied(&written, path).map_err(refused)? {
                clash.get_or_insert_with(|| {
                    io::Error::other(format!(
                        "{source:?} and {rival:?} differ, and would come back under one name; let \
                         the command rename or remove one"
                    ))
                });
            }
            continue;
        }
        let is_added = wanted.may_add && !is_returned && below_out.is_none();
        if (is_returned || is_added)
            && let Some(mode) = written.mode_set(source, found, place.usual_mode())
        {
            changes.modes.insert(path.display().to_string(), mode);
        }
        let path = match is_added {
            true => Path::new(folder::ADDED).join(path),
            false => path.into(),
        };
        let source = written.source_of(source);
        outline.add(root, source, &path, found);
        sources.insert(path, source);
    }
    let changes = changes.to_text();
    let bytes = outline.bytes().saturating_add(changes.len() as u64);
    wanted.require_room(bytes, blobs)?;
    for (path, entry) in &mut outline.entries {
        if let Entry::File(File { content, .. }) = entry {
            let source = sources[Path::new(path)];
            let file = files::open(root, source).map_err(refused)?;
            *content = blobs.save(&mut file.take(content.len), content.len)?;
            let removed = files::unlink(root, source, FileType::RegularFile);
            // Any other task's files go with its folder, also the read-only ones.
            if wanted.native.resident {
                removed.map_err(refused)?;
            }
        }
    }
    add_changes(&mut outline, &changes, blobs)?;
    add_checkpoint(&mut outline, wanted);
    let is_missing =
        |path: &&String| !listing.contains_key(Path::new(path)) && !written.kept.contains(*path);
    let whole = clash.map_or_else(|| outline.require_whole(), Err);
    Ok(Taken {
        missing: wanted.returns.iter().find(is_missing).cloned(),
        whole: refusal.map_or(whole.map_err(refused), Err),
        files: checked(outline).map_err(refused)?,
    })
}

impl Wanted<'_> {
    fn require_room(&self, bytes: u64, blobs: &dyn Blobs) -> Result<(), Fault> {
        if bytes > self.bytes_max {
            return Err(Fault::output_limit(self.bytes_max));
        }
        // Another run would end the same way, perhaps after days.
        if bytes > blobs.quota() {
            return Err(refused(io::Error::other(format!(
                "they take {}, and this device can store only {}; its owner can raise \
                 `storage.quota`",
                Size(bytes),
                Size(blobs.quota())
            ))));
        }
        Ok(())
    }

    /// Whether something outside `out/` is a result. A resident process still needs its files.
    fn takes_stray(&self, path: &Path, found: &files::Entry) -> bool {
        let is_scratch = path.starts_with(TEMPORARY)
            || (self.native.checkpoints && path.starts_with(checkpoints::FOLDER))
            || path.iter().any(|name| name == "__pycache__");
        // In its owner's folder, a task's links and empty folders are results too.
        let is_at_home = self.native.sent.iter().any(|sent| sent.alias.is_none());
        !self.native.resident
            && !is_scratch
            && (found.kind.is_file() || (is_at_home && path != Path::new(OUT)))
    }

    /// The returned path that takes the place of something at `path` in `out/`.
    fn rival_in_returns(&self, path: &Path, found: &files::Entry) -> Option<PathBuf> {
        let mut returns = self.returns.iter().map(Path::new);
        if returns.clone().any(|returned| path.starts_with(returned)) {
            return Some(path.into());
        }
        let below = returns.find(|returned| returned.starts_with(path) && !found.kind.is_dir());
        below.map(PathBuf::from)
    }
}

/// What `out/` has in the place of a file at `path`, or of one of its folders.
fn rival_in_out(path: &Path, listing: &Listing) -> Option<PathBuf> {
    let places = path.ancestors().filter(|above| *above != Path::new(""));
    places
        .map(|above| Path::new(OUT).join(above))
        .find(|place| {
            let other = listing.get(place);
            other.is_some_and(|other| !other.kind.is_dir() || *place == Path::new(OUT).join(path))
        })
}

/// Whether `path` is a file with the same bytes in and outside `out/`, as after `cp result out/`.
fn is_copied(written: &Written, path: &Path) -> io::Result<bool> {
    let len = |path: &Path| {
        let file = written
            .listing
            .get(path)
            .filter(|found| found.kind.is_file());
        file.map(|file| file.len)
    };
    let hash = |path: &Path| files::content(&written.root, written.source_of(path));
    let copy = Path::new(OUT).join(path);
    Ok(len(path).is_some() && len(path) == len(&copy) && hash(path)? == hash(&copy)?)
}

fn add_changes(outline: &mut Outline, text: &str, blobs: &dyn Blobs) -> io::Result<()> {
    if !text.is_empty() {
        let file = File {
            content: blobs.save(&mut text.as_bytes(), text.len() as u64)?,
            ..File::default()
        };
        let path = Changes::FILE.into();
        outline.entries.insert(path, Entry::File(file));
    }
    Ok(())
}

fn add_checkpoint(outline: &mut Outline, wanted: &Wanted<'_>) {
    let is_taken = |path: &String| is_within(path, checkpoints::FOLDER);
    if let Some(saved) = wanted.checkpoint
        && !outline.entries.keys().any(is_taken)
        && outline.bytes().saturating_add(saved.bytes()) <= wanted.bytes_max
    {
        for (path, entry) in saved.entries() {
            let path = format!("{}/{path}", checkpoints::FOLDER);
            if folder::is_path(&path) {
                outline.entries.insert(path, entry.clone());
            }
        }
    }
}

/// Fails if the requester would refuse the list.
pub fn checked(outline: Outline) -> io::Result<Folder> {
    let folder = Folder::new(outline.entries).map_err(io::Error::other)?;
    if folder.to_text().len() as u64 > limits::FOLDER_LIST_BYTES_MAX {
        return Err(io::Error::other(
            "there are too many files; pack them with tar",
        ));
    }
    Ok(folder)
}

/// Stores the list of a folder.
pub fn save_list(folder: &Folder, blobs: &dyn Blobs) -> io::Result<Output> {
    let list = folder.to_text();
    if list.is_empty() {
        return Ok(Output::of(b""));
    }
    blobs.save(&mut list.as_bytes(), list.len() as u64)
}

pub fn refused(error: io::Error) -> Fault {
    Fault::unless_shortage(error, |why| {
        Fault::Task(FAILED, format!("cannot return the output files: {why}"))
    })
}
