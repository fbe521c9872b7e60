//! Compares the lookups of a task with the folder of its owner.

use crate::job::input_files::hash;
use pocketmesh_inputs::walk::{Links, Walk, is_hidden};
use pocketmesh_types::{Lookups, Output, UnixTime, text::quoted};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A task has its own of these, or is known to lack them. They hold no input of a job.
const SYSTEM: [&str; 11] = [
    "bin", "dev", "etc", "in", "lib", "lib64", "out", "proc", "sbin", "sys", "usr",
];

/// The files that a task has left, by their paths.
pub type Written<'a> = BTreeMap<&'a str, Output>;

/// The folder in which a job was submitted, as it is now.
pub struct OwnerFolder {
    path: PathBuf,
    /// The folder of the job's script, for which `/in` stands.
    beside_script: Option<PathBuf>,
    /// What the job itself writes. No listing has to show that.
    outputs: BTreeSet<PathBuf>,
    /// Nor what was made after this.
    began: SystemTime,
    /// The names that a listing of each folder has to show.
    listings: BTreeMap<PathBuf, Vec<String>>,
}

/// Something that a local run would have found.
#[derive(Debug, PartialEq, Eq)]
pub enum Miss {
    /// A path in the working folder, or an absolute one.
    Path(String),
    /// The task has written this without reading it, and has asked before whether it exists.
    Replaced(String),
    /// The place under `/in`, and the file that it stands for.
    BesideScript(String, PathBuf),
    Outside(String),
    EmptyFolder(String),
    /// A listed folder, and an entry that it has lacked.
    Entry(String, String),
    TooMany,
}

impl OwnerFolder {
    pub fn new(path: &Path, script: Option<&Path>) -> Self {
        Self {
            path: std::path::absolute(path).unwrap_or_else(|_| path.into()),
            beside_script: script.and_then(Path::parent).map(Into::into),
            outputs: BTreeSet::new(),
            began: SystemTime::now(),
            listings: BTreeMap::new(),
        }
    }

    pub fn ignore_newer_than(&mut self, time: UnixTime) {
        // The time is rounded down to a millisecond.
        self.began = UNIX_EPOCH + Duration::from_millis(time.0.saturating_add(1));
    }

    /// `path` is absolute.
    pub fn add_output(&mut self, path: PathBuf) {
        self.outputs.insert(path);
    }

    /// The first thing that a task has missed.
    pub fn miss(&mut self, lookups: &Lookups, written: &Written<'_>) -> Option<Miss> {
        if lookups.is_incomplete {
            return Some(Miss::TooMany);
        }
        let removed = (lookups.removed.iter()).filter(|path| !written.contains_key(path.as_str()));
        let mut wanted = lookups.opened.iter().chain(removed);
        let mut tested = lookups.tested.iter();
        let mut listed = lookups.listed.iter();
        (wanted.find_map(|path| self.find(path)))
            .or_else(|| tested.find_map(|path| self.find_tested(path, written)))
            .or_else(|| listed.find_map(|(path, seen)| self.find_unseen(path, seen)))
    }

    fn find(&self, path: &str) -> Option<Miss> {
        let place = self.path.join(path);
        if place.exists() {
            return Some(if path.starts_with("..") {
                Miss::Outside(path.into())
            } else if is_empty_folder(&place) {
                Miss::EmptyFolder(path.into())
            } else {
                Miss::Path(path.into())
            });
        }
        if let Some((folder, name)) = self.beside_script.as_ref().zip(path.strip_prefix("in/")) {
            let file = folder.join(name);
            return file.exists().then(|| Miss::BesideScript(name.into(), file));
        }
        let absolute = absolute_of(path)?;
        Path::new(&absolute)
            .exists()
            .then_some(Miss::Path(absolute))
    }

    /// A program that asks for its output may only want to replace it, or may build on it. In both
    /// cases nothing is lost if the owner has the same bytes.
    fn find_tested(&self, path: &str, written: &Written<'_>) -> Option<Miss> {
        let miss = self.find(path)?;
        let place = self.path.join(path);
        match written.get(path).filter(|_| place.is_file()) {
            Some(&ours) if hash(&place).is_ok_and(|theirs| theirs == ours) => None,
            Some(_) => Some(Miss::Replaced(path.into())),
            None => Some(miss),
        }
    }

    fn find_unseen(&mut self, path: &str, seen: &BTreeSet<String>) -> Option<Miss> {
        let mut folder = self.path.join(path);
        let mut shown = path.to_owned();
        if !folder.exists() {
            shown = absolute_of(path)?;
            folder = shown.clone().into();
        }
        if !self.listings.contains_key(&folder) {
            self.listings.insert(folder.clone(), self.list(&folder));
        }
        let mut names = self.listings[&folder].iter();
        let name = names.find(|name| !seen.contains(*name))?;
        Some(if is_empty_folder(&folder.join(name)) {
            Miss::EmptyFolder(format!("{shown}/{name}"))
        } else {
            Miss::Entry(shown, name.clone())
        })
    }

    /// A folder stands for its files without the hidden ones, so a listing may lack those.
    fn list(&self, folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let wanted = entries.filter(|entry| {
            let made = entry.metadata().and_then(|about| about.created());
            !is_hidden(&entry.file_name())
                && entry.file_name() != "__pycache__"
                && !self.is_output(&entry.path())
                && !made.is_ok_and(|made| made > self.began)
        });
        let mut names = Vec::from_iter(wanted.map(|entry| entry.file_name().display().to_string()));
        names.sort_unstable();
        names
    }

    fn is_output(&self, path: &Path) -> bool {
        path.ancestors().any(|above| self.outputs.contains(above))
    }
}

/// The sandbox cannot tell `data/a` from `/data/a`. Returns the latter, if a user's file may be there.
fn absolute_of(path: &str) -> Option<String> {
    let (top, rest) = path.split_once('/')?;
    let is_scratch = top == "tmp" && !rest.contains('/');
    (top != ".." && !is_scratch && !SYSTEM.contains(&top)).then(|| format!("/{path}"))
}

fn is_empty_folder(path: &Path) -> bool {
    let mut entries = Walk::new(path, Links::Keep).flatten();
    path.is_dir() && entries.all(|entry| entry.file_type().is_dir())
}

impl Miss {
    /// Says what has happened, and what to do. In `flag`, `{}` stands for the path to send.
    pub fn text(&self, flag: &str) -> String {
        let add = |path: &str| format!("add `{}`", flag.replace("{}", &quoted(path)));
        match self {
            Self::Path(path) => format!(
                "it has looked for {path:?}, which you have and did not send: {}",
                add(path)
            ),
            Self::Replaced(path) => format!(
                "it has looked for {path:?} before writing it, and yours differs: remove that, or \
                 {}",
                add(path)
            ),
            Self::BesideScript(place, file) => format!(
                "it has looked for {place:?} beside its script, which you have and did not send: \
                 add `-i {}`",
                quoted(&format!("{}:{place}", file.display()))
            ),
            Self::Outside(path) => format!(
                "it has looked for {path:?}, which is outside of its folder: run the job from a \
                 folder above both"
            ),
            Self::EmptyFolder(path) => format!(
                "it has missed the empty folder {path:?}, and only files are sent: remove it, put a \
                 file into it, or name a path in it with `--return`"
            ),
            Self::Entry(folder, name) => format!(
                "it has listed {folder:?}, where you have {name:?} and did not send it: {}",
                add(folder)
            ),
            Self::TooMany => {
                "it has looked for more absent paths than can be compared with yours: \
                              give each task less work"
                    .into()
            }
        }
    }
}
