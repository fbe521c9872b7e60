//! Takes the files that a task returns. specs/protocol/sent.md §4.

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
    /// What stands for sent files, which are not its own.
    pub sent: &'a BTreeSet<PathBuf>,
    /// The checkpoint that comes with a failure. Its files are stored already.
    pub checkpoint: Option<&'a Folder>,
    pub bytes_max: u64,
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
                Some(Entry::File(File::new(
                    content,
                    found.mode.as_raw_mode() as _,
                )))
            }
            FileType::Directory => Some(Entry::Folder),
            FileType::Symlink => files::read_link(root, source)
                .ok()
                .and_then(|target| target.into_os_string().into_string().ok())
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
pub fn take(place: &TaskFolder, wanted: &Wanted<'_>, blobs: &dyn Blobs) -> Result<Taken, Fault> {
    let root = place.path();
    let listing = list(root, wanted).map_err(refused)?;
    let mut outline = Outline::default();
    let mut sources = BTreeMap::new();
    for (source, found) in &listing {
        let is_returned = wanted.returns.iter().any(|path| source.starts_with(path));
        let path = match source.strip_prefix(OUT) {
            _ if wanted.sent.contains(source) || place.is_given(source, found) => continue,
            _ if is_returned => source,
            Ok(path) if path != Path::new("") && !wanted.collides(path, found) => path,
            Err(_) if wanted.takes_stray(source, found, &listing) => source,
            Ok(_) | Err(_) => continue,
        };
        outline.add(root, source, path, found);
        sources.insert(path, source);
    }
    if outline.bytes() > wanted.bytes_max {
        return Err(Fault::output_limit(wanted.bytes_max));
    }
    // Another run would end the same way, perhaps after days.
    if outline.bytes() > blobs.quota() {
        return Err(refused(io::Error::other(format!(
            "they take {}, and this device can store only {}; its owner can raise `storage.quota`",
            Size(outline.bytes()),
            Size(blobs.quota())
        ))));
    }
    for (path, entry) in &mut outline.entries {
        if let Entry::File(File { content, .. }) = entry {
            let source = sources[Path::new(path)];
            let file = files::open(root, source).map_err(refused)?;
            *content = blobs.save(&mut file.take(content.len), content.len)?;
            files::unlink(root, source, FileType::RegularFile).map_err(refused)?;
        }
    }
    add_checkpoint(&mut outline, wanted);
    let is_missing = |path: &&String| !listing.contains_key(Path::new(path));
    Ok(Taken {
        missing: wanted.returns.iter().find(is_missing).cloned(),
        whole: outline.require_whole().map_err(refused),
        files: checked(outline).map_err(refused)?,
    })
}

impl Wanted<'_> {
    /// Whether the task's own folder holds results, as in the sandbox. A task that names its results
    /// has no others, and a resident process still needs its files.
    fn takes_strays(&self) -> bool {
        self.returns.is_empty() && !self.native.resident
    }

    /// Whether something outside `out/` is a result. If both have a name, that in `out/` counts.
    fn takes_stray(&self, path: &Path, found: &files::Entry, listing: &Listing) -> bool {
        let is_scratch = path.starts_with(TEMPORARY)
            || (self.native.checkpoints && path.starts_with(checkpoints::FOLDER))
            || path.iter().any(|name| name == "__pycache__");
        let in_out = Path::new(OUT).join(path);
        let is_taken = in_out.ancestors().any(|above| {
            let other = listing.get(above);
            other.is_some_and(|other| above == in_out || !other.kind.is_dir())
        });
        self.takes_strays() && found.kind.is_file() && !is_scratch && !is_taken
    }

    /// Whether something in `out/` would get the path of a returned file, or of one of its folders.
    fn collides(&self, path: &Path, found: &files::Entry) -> bool {
        let mut returns = self.returns.iter().map(Path::new);
        returns.any(|it| path.starts_with(it) || (it.starts_with(path) && !found.kind.is_dir()))
    }
}

/// All that may be returned, by its path in the task's folder.
fn list(root: &Path, wanted: &Wanted<'_>) -> io::Result<Listing> {
    if wanted.takes_strays() || !wanted.returns.is_empty() {
        return files::list(root);
    }
    let below = files::list(&root.join(OUT))?.into_iter();
    Ok(below
        .map(|(path, it)| (Path::new(OUT).join(path), it))
        .collect())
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

fn refused(error: io::Error) -> Fault {
    Fault::unless_shortage(error, |why| {
        Fault::Task(FAILED, format!("cannot return the output files: {why}"))
    })
}
