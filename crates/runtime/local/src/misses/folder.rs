//! Answers the questions of the rules from the owner's disk.

use super::rules::Owner;
use crate::shortage::outlast;
use pocketmesh_api::{Origin, builtin::Runtime};
use pocketmesh_inputs::walk::{Links, Walk};
use pocketmesh_types::{BlobId, Output, UnixTime, folder::PARTIAL_PREFIX, placeholder};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

/// The folder in which a job was submitted, as it is now.
pub struct OwnerFolder {
    path: PathBuf,
    script: Option<Script>,
    /// What the job itself writes. No listing has to show that.
    outputs: BTreeSet<PathBuf>,
    /// Nor what was made after this.
    began: SystemTime,
    /// The names that a listing of each folder has to show.
    listings: BTreeMap<PathBuf, BTreeSet<String>>,
}

/// A Python script that is a job's program.
struct Script {
    folder: PathBuf,
    /// It and its modules, until they are searched for `/in`.
    unread: Vec<PathBuf>,
    names_in: bool,
}

impl OwnerFolder {
    /// The folder that `origins` name, or else the current one, for a run of `program` with `args`.
    pub fn new(origins: &[Origin], program: BlobId, args: &[String]) -> Self {
        let path_of = |place| Origin::find(origins, place).map(|it| PathBuf::from(&it.path));
        let path = path_of(Origin::WORKING_FOLDER).or_else(|| std::env::current_dir().ok());
        Self {
            path: path.unwrap_or_default(),
            script: Script::of(origins, program, args),
            outputs: path_of(Origin::RESULT_FOLDER).into_iter().collect(),
            began: SystemTime::now(),
            listings: BTreeMap::new(),
        }
    }

    pub fn ignore_newer_than(&mut self, time: UnixTime) {
        // The time is rounded down to a millisecond.
        self.began = UNIX_EPOCH + Duration::from_millis(time.0.saturating_add(1));
    }

    /// A relative `path` begins in the folder.
    pub fn add_output(&mut self, path: impl AsRef<Path>) {
        self.outputs.insert(self.path.join(path));
    }

    fn list(&self, folder: &Path) -> io::Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        if !folder.is_dir() {
            return Ok(names);
        }
        for entry in outlast(|| fs::read_dir(folder))? {
            let entry = entry?;
            let name = entry.file_name().display().to_string();
            let made = entry.metadata().and_then(|about| about.created());
            // Python and our own commands make these beside the owner's files.
            let is_of_tool = name == "__pycache__" || name.starts_with(PARTIAL_PREFIX);
            let is_new = made.is_ok_and(|made| made > self.began);
            if !is_of_tool && !is_new && !self.is_output(&entry.path()) {
                names.insert(name);
            }
        }
        Ok(names)
    }

    fn is_output(&self, path: &Path) -> bool {
        path.ancestors().any(|above| self.outputs.contains(above))
    }
}

impl Owner for OwnerFolder {
    fn has(&self, path: &Path) -> bool {
        // A daemon may have fewer rights in the folder than its owner.
        let may_be_there = |error: io::Error| {
            path.is_relative() && error.kind() == io::ErrorKind::PermissionDenied
        };
        (self.path.join(path).try_exists()).unwrap_or_else(may_be_there)
    }

    fn is_empty_folder(&self, path: &Path) -> bool {
        let path = self.path.join(path);
        let mut entries = Walk::new(&path, Links::Keep).flatten();
        path.is_dir() && entries.all(|entry| entry.file_type().is_dir())
    }

    fn has_content(&self, path: &Path, content: Output) -> Option<bool> {
        let path = self.path.join(path);
        let about = path.metadata().ok().filter(fs::Metadata::is_file)?;
        let hash = || {
            let mut hasher = blake3::Hasher::new();
            hasher.update_reader(fs::File::open(&path)?)?;
            io::Result::Ok(hasher.finalize())
        };
        let is_same = |hash: blake3::Hash| hash.as_bytes() == content.id.as_bytes();
        Some(about.len() == content.len && outlast(hash).is_ok_and(is_same))
    }

    fn names(&mut self, folder: &Path) -> io::Result<&BTreeSet<String>> {
        let folder = self.path.join(folder);
        if !self.listings.contains_key(&folder) {
            self.listings.insert(folder.clone(), self.list(&folder)?);
        }
        Ok(&self.listings[&folder])
    }

    fn beside_script(&self) -> Option<&Path> {
        self.script.as_ref().map(|script| &*script.folder)
    }

    fn names_in(&mut self) -> bool {
        self.script.as_mut().is_some_and(|script| {
            let mut texts = script.unread.drain(..).flat_map(fs::read_to_string);
            script.names_in |= texts.any(|text| names_in(&text));
            script.names_in
        })
    }
}

impl Script {
    fn of(origins: &[Origin], program: BlobId, args: &[String]) -> Option<Self> {
        Runtime::with_any_id(program)?;
        let (first, others) = args.split_first()?;
        let first = placeholder::fill(first, |_| "");
        let script = Origin::find(origins, first.strip_prefix("/in/")?)?;
        let folder = Path::new(&script.path).parent()?;
        let is_module = |file: &&Origin| {
            let path = Path::new(&file.path);
            path.extension().is_some_and(|it| it == "py") && path == folder.join(&file.place)
        };
        let files = origins.iter().filter(is_module).chain([script]);
        Some(Self {
            folder: folder.into(),
            unread: files.map(|file| PathBuf::from(&file.path)).collect(),
            names_in: others.iter().any(|arg| names_in(arg)),
        })
    }
}

/// Whether a text has a path that begins with `/in`.
fn names_in(text: &str) -> bool {
    let is_of_name = |next: char| next.is_alphanumeric() || "_-.}".contains(next);
    text.match_indices("/in").any(|(at, found)| {
        !text[..at].ends_with(is_of_name) && !text[at + found.len()..].starts_with(is_of_name)
    })
}

/// Whether this process can list the folder at `path`, and that has this inode number.
pub fn has_inode(path: &str, inode: u64) -> bool {
    fs::metadata(path).is_ok_and(|about| about.ino() == inode)
        && outlast(|| fs::read_dir(path)).is_ok()
}
