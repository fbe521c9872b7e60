//! Records what a program looks for in its working folder and does not find, and what it lists.
//! specs/protocol/working-folder.md §3.
//!
//! The program notices nothing of this: every call has the same answer and the same cost.

mod searches;

use super::errno::Errno;
use super::host::Host;
use super::tree::Ino;
use pocketmesh_types::{Lookups, folder::is_within, limits};
use searches::Searches;
use std::collections::BTreeSet;

/// What a path or a name counts towards [`Lookups::BYTES_MAX`], besides its bytes. This bounds their
/// number too.
const ENTRY_BYTES: usize = 32;

/// Where Python's runtimes look for their own files, in every task.
const OF_PYTHON: [&str; 4] = ["pyvenv.cfg", "tmp/.python-library", "usr/lib", "usr/share"];

/// What a call wants of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Its content: to read it, to append to it, or to move it.
    Open,
    /// Only whether it exists, and what it is.
    Test,
    Remove,
    /// To put a file there, whatever was there before.
    Replace,
    MakeDirectory,
}

/// The lookups of a run so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Recorder {
    lookups: Lookups,
    bytes: usize,
    searches: Searches,
}

impl Recorder {
    /// The text for the outcome. It is empty if there is nothing to judge.
    pub(super) fn to_text(&self) -> String {
        self.lookups.to_text()
    }

    fn miss(&mut self, path: String, purpose: Purpose) {
        let is_new = !is_ignored(&path) && !self.paths(purpose).contains(&path);
        if is_new && self.take(ENTRY_BYTES + path.len()) {
            self.paths(purpose).insert(path);
        }
    }

    fn paths(&mut self, purpose: Purpose) -> &mut BTreeSet<String> {
        match purpose {
            Purpose::Open => &mut self.lookups.opened,
            Purpose::Remove => &mut self.lookups.removed,
            _ => &mut self.lookups.tested,
        }
    }

    /// Counts more bytes, and says whether they fit beside the line that marks a full record.
    fn take(&mut self, bytes: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        self.lookups.is_incomplete = self.bytes > Lookups::BYTES_MAX - ENTRY_BYTES;
        !self.lookups.is_incomplete
    }

    /// The same lookups for a task that begins after this warm-up.
    pub(crate) fn for_task(&self) -> Self {
        Self {
            searches: Searches::default(),
            ..self.clone()
        }
    }

    fn list<'a>(&mut self, path: &str, names: impl Iterator<Item = &'a str>) {
        if self.lookups.is_incomplete || self.lookups.listed.contains_key(path) {
            return;
        }
        if is_within(path, "in") && self.searches.on_listing(path) {
            return;
        }
        let names = BTreeSet::from_iter(names.map(String::from));
        let lens = names.iter().map(String::len).chain([path.len()]);
        if self.take(lens.map(|len| ENTRY_BYTES + len).sum()) {
            self.lookups.listed.insert(path.into(), names);
        }
    }
}

/// Notes a call for `path` in the open directory `fd`, before it has its effect.
pub(super) fn note_path(host: &mut Host, fd: u32, path: &str, purpose: Purpose) {
    let (Some(recorder), Ok(base)) = (&mut host.lookups, host.descriptors.directory(fd)) else {
        return;
    };
    let nodes = host.files.nodes();
    let place = nodes.resolve(base.ino, path);
    let found = place.as_ref().ok().and_then(|place| nodes.at(place).ok());
    let tested = found.flatten().filter(|_| purpose == Purpose::Test);
    if let Some(searched) = recorder.searches.on_call(path, tested) {
        recorder.lookups.listed.remove(&searched);
    }
    let is_withheld = (found.flatten()).is_some_and(|ino| nodes.withheld_len(ino).is_some());
    if is_withheld && matches!(purpose, Purpose::Open | Purpose::Remove) {
        return recorder.miss(join(&base.path, path), Purpose::Open);
    }
    let is_missing = match &place {
        Ok(_) => found == Some(None),
        // A path that leads above its start is not permitted.
        Err(errno) => matches!(errno, Errno::Noent | Errno::Perm) && !path.is_empty(),
    };
    if !is_missing {
        return;
    }
    let path = join(&base.path, path);
    match purpose {
        Purpose::Replace | Purpose::MakeDirectory if place.is_err() => {
            recorder.miss(join(&path, ".."), Purpose::Test);
        }
        // What the owner has there would be gone after a local run too.
        Purpose::Replace => _ = recorder.lookups.removed.remove(&path),
        // A local run would have found the directory, and gone on in the same way.
        Purpose::MakeDirectory => _ = recorder.lookups.tested.remove(&path),
        _ => recorder.miss(path, purpose),
    }
}

/// Remembers the path of the descriptor `new`, if it is a directory.
pub(super) fn note_opened(host: &mut Host, fd: u32, path: &str, new: u32) {
    if host.lookups.is_none() || host.descriptors.directory(new).is_err() {
        return;
    }
    let base = host.descriptors.directory(fd);
    let mut path = base.map(|base| join(&base.path, path)).unwrap_or_default();
    // Only renaming an open directory again and again makes one longer.
    path.truncate(path.floor_char_boundary(2 * limits::PATH_BYTES_MAX));
    if let Ok(opened) = host.descriptors.directory(new) {
        opened.path = path;
    }
}

/// Notes that the program lists the directory `ino`, which is open as `fd`.
pub(super) fn note_listing(host: &mut Host, fd: u32, ino: Ino) {
    let (Some(recorder), Ok(open)) = (&mut host.lookups, host.descriptors.directory(fd)) else {
        return;
    };
    let names = host.files.nodes().entries(ino);
    recorder.list(&open.path, names.map(|(name, _)| name));
}

/// The path in the working folder to which `path` leads from the directory at `base`.
fn join(base: &str, path: &str) -> String {
    let mut names = Vec::new();
    for name in base.split('/').chain(path.split('/')) {
        match name {
            "" | "." => {}
            ".." if names.last().is_some_and(|last| *last != "..") => _ = names.pop(),
            _ => names.push(name),
        }
    }
    if names.is_empty() {
        ".".into()
    } else {
        names.join("/")
    }
}

/// Whether no job could send the path, or Python only tries it while it starts or imports a
/// module.
fn is_ignored(path: &str) -> bool {
    let last = path.rsplit('/').next().unwrap_or_default();
    path.contains(char::is_control)
        || OF_PYTHON.iter().any(|own| is_within(path, own))
        || path.split('/').any(|name| name == "__pycache__")
        || (is_within(path, "in") && last.starts_with("__init__."))
}
