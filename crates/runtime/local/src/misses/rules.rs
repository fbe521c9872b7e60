//! Decides whether a local run would have found more than a task. It reads no disk itself.

use pocketmesh_types::{Lookups, Output, text::quoted};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// A task has its own of these, or is known to lack them. They hold no input of a job.
const SYSTEM: [&str; 11] = [
    "bin", "dev", "etc", "in", "lib", "lib64", "out", "proc", "sbin", "sys", "usr",
];

/// The files that a task has left, by their paths.
pub type Written<'a> = BTreeMap<&'a str, Output>;

/// What the rules ask about the owner's files. A relative path begins in the working folder.
pub trait Owner {
    fn has(&self, path: &Path) -> bool;
    /// Whether it is a folder with no file to send below it.
    fn is_empty_folder(&self, path: &Path) -> bool;
    /// Whether it has this content. `None` if it is no file.
    fn has_content(&self, path: &Path, content: Output) -> Option<bool>;
    /// The names that a listing of a folder has to show.
    fn names(&mut self, folder: &Path) -> io::Result<&BTreeSet<String>>;
    /// The folder of the program's script, for which `/in` stands.
    fn beside_script(&self) -> Option<&Path>;
    /// Whether the script means `/in` itself when it lists that. No local run can do the same.
    fn names_in(&mut self) -> bool;
}

/// Something that a local run would have found.
#[derive(Debug)]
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
    /// The same for a folder that is relative to the script's.
    EntryBesideScript(String, String),
    /// An entry that the sandbox has beside the script, and the owner has not.
    ForeignEntry(String),
    Unlisted(String, io::Error),
    TooMany,
}

/// The first thing that a task has missed.
pub fn miss(owner: &mut impl Owner, lookups: &Lookups, written: &Written<'_>) -> Option<Miss> {
    if lookups.is_incomplete {
        return Some(Miss::TooMany);
    }
    let removed = (lookups.removed.iter()).filter(|path| !written.contains_key(path.as_str()));
    let mut wanted = lookups.opened.iter().chain(removed);
    let mut tested = lookups.tested.iter();
    let mut listed = lookups.listed.iter();
    (wanted.find_map(|path| find(owner, path)))
        .or_else(|| tested.find_map(|path| find_tested(owner, path, written)))
        .or_else(|| listed.find_map(|(path, seen)| find_unseen(owner, path, seen)))
}

/// The first lookup that only the owner's folder could answer. Libraries ask for the others.
pub fn first_open(lookups: &Lookups) -> Option<&str> {
    let is_of_system = |path: &str| {
        let top = path.split_once('/').map(|(top, _)| top);
        matches!(top, Some("dev" | "etc" | "proc" | "sys" | "tmp" | "usr"))
    };
    let paths = [&lookups.opened, &lookups.tested, &lookups.removed].into_iter();
    let paths = paths.flatten().chain(lookups.listed.keys());
    let first = paths.map(String::as_str).find(|path| !is_of_system(path));
    first.or(lookups.is_incomplete.then_some("."))
}

fn find(owner: &impl Owner, path: &str) -> Option<Miss> {
    if owner.has(path.as_ref()) {
        return Some(if path.starts_with("..") {
            Miss::Outside(path.into())
        } else if owner.is_empty_folder(path.as_ref()) {
            Miss::EmptyFolder(path.into())
        } else {
            Miss::Path(path.into())
        });
    }
    if let Some((folder, name)) = owner.beside_script().zip(path.strip_prefix("in/")) {
        let file = folder.join(name);
        return (owner.has(&file)).then(|| Miss::BesideScript(name.into(), file));
    }
    let absolute = absolute_of(path)?;
    owner.has(absolute.as_ref()).then_some(Miss::Path(absolute))
}

/// A program that asks for its output may only want to replace it, or may build on it. In both
/// cases nothing is lost if the owner has the same bytes.
fn find_tested(owner: &impl Owner, path: &str, written: &Written<'_>) -> Option<Miss> {
    let miss = find(owner, path)?;
    let content = written.get(path);
    match content.and_then(|&content| owner.has_content(path.as_ref(), content)) {
        Some(true) => None,
        Some(false) => Some(Miss::Replaced(path.into())),
        None => Some(miss),
    }
}

fn find_unseen(owner: &mut impl Owner, path: &str, seen: &BTreeSet<String>) -> Option<Miss> {
    // If a job has files, `/in` means those, and not a folder `in` of the owner's.
    if let Ok(below) = Path::new(path).strip_prefix("in")
        && !(seen.is_empty() && owner.has(path.as_ref()))
    {
        return find_beside_script(owner, below, seen);
    }
    let folder = if owner.has(path.as_ref()) {
        path.to_owned()
    } else {
        absolute_of(path)?
    };
    let name = match owner.names(folder.as_ref()) {
        Ok(names) => names.difference(seen).next()?.clone(),
        Err(error) => return Some(Miss::Unlisted(folder, error)),
    };
    let entry = format!("{folder}/{name}");
    // The name of a hidden folder is sent whatever it holds.
    let is_empty = !name.starts_with('.') && owner.is_empty_folder(entry.as_ref());
    Some(if is_empty {
        Miss::EmptyFolder(entry)
    } else {
        Miss::Entry(folder, name)
    })
}

/// `/in` also has what a job sends from elsewhere, so its names may differ in both ways.
fn find_beside_script(
    owner: &mut impl Owner,
    below: &Path,
    seen: &BTreeSet<String>,
) -> Option<Miss> {
    let folder = owner.beside_script()?.join(below);
    // A folder that the owner lacks there is a package's, which is sent whole.
    if !owner.has(&folder) || owner.names_in() {
        return None;
    }
    let shown = below.to_str().filter(|it| !it.is_empty()).unwrap_or(".");
    let unseen = match owner.names(&folder) {
        Ok(names) => names.difference(seen).next().cloned(),
        Err(error) => return Some(Miss::Unlisted(folder.display().to_string(), error)),
    };
    let foreign = || seen.iter().find(|name| !owner.has(&folder.join(name)));
    (unseen.map(|name| Miss::EntryBesideScript(shown.into(), name)))
        .or_else(|| foreign().cloned().map(Miss::ForeignEntry))
}

/// The sandbox cannot tell `data/a` from `/data/a`. Returns the latter, if a user's file may be there.
fn absolute_of(path: &str) -> Option<String> {
    let (top, rest) = path.split_once('/')?;
    let is_scratch = top == "tmp" && !rest.contains('/');
    (top != ".." && !is_scratch && !SYSTEM.contains(&top)).then(|| format!("/{path}"))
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
            Self::EntryBesideScript(folder, name) => format!(
                "it has listed {folder:?} beside its script, where you have {name:?} and did not \
                 send it: run the job in the script's folder, and {}",
                add(folder)
            ),
            Self::ForeignEntry(name) => format!(
                "it has listed the folder of its script, where only the sandbox has {name:?}: let \
                 it list the working folder instead"
            ),
            Self::Unlisted(folder, error) => {
                format!("it has listed {folder:?}, and yours cannot be read: {error}")
            }
            Self::TooMany => {
                "it has looked for more absent paths than can be compared with yours: \
                              give each task less work"
                    .into()
            }
        }
    }
}
