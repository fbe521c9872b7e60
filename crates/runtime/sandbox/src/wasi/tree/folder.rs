//! The working folder: the job's files under their relative paths in `/`, where programs start.
//! specs/protocol/working-folder.md.
//!
//! C libraries hand the host the same bytes for `tmp/a` and `/tmp/a`. So the folder cannot have a
//! path of its own, and its `out` and `tmp` are `/out` and `/tmp`.

use super::node::{Content, Ino, Kind};
use super::{IN, Nodes, OUT, ROOT, TMP};
use crate::shared_bytes::SharedBytes;
use crate::task::CollectedFile;
use pocketmesh_types::working_folder::{EMPTY_FOLDERS, HIDDEN_NAMES, INPUT_PATHS};
use pocketmesh_types::{TaskFolder, folder::is_within, limits};

/// Why the files of a task cannot stand for those of a local run.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Flaw {
    #[error("the program has not written {0:?}")]
    NotWritten(String),
    #[error(
        "the program has removed or moved {0:?}, and no task may remove a file of yours: let it work on a copy"
    )]
    Removed(String),
    #[error("the program has written both {0:?} and \"out/{0}\": give one of them another name")]
    Twice(String),
}

impl Nodes {
    /// Shows the job's `files` in `/`, and makes the directories above the paths to return.
    pub(super) fn lay_out<'a>(
        &mut self,
        folder: &TaskFolder,
        files: impl Iterator<Item = (&'a str, SharedBytes)>,
    ) {
        self.has_folder = true;
        let mut hidden = Vec::new();
        for (path, bytes) in files {
            let top = path.split('/').next().unwrap_or_default();
            if top == HIDDEN_NAMES {
                hidden.push(bytes);
                continue;
            }
            if top == INPUT_PATHS || folder.left_out.iter().any(|name| name == top) {
                continue;
            }
            if let Some((parent, name)) = self.make_parents(path)
                && self.child(parent, name) == Ok(None)
            {
                let ino = self.place(parent, name, Content::Placed(bytes).into());
                self.placed.insert(path.into(), ino);
            }
        }
        for path in &folder.returns {
            self.make_parents(path);
        }
        self.show_hidden(&hidden);
    }

    /// Returns the directory of `path` and its last name, unless a file or `/in` is in the way.
    fn make_parents<'a>(&mut self, path: &'a str) -> Option<(Ino, &'a str)> {
        let (directories, name) = path.rsplit_once('/').unwrap_or(("", path));
        let mut parent = ROOT;
        for name in directories.split_terminator('/') {
            let path_len = self.directory(parent).ok()?.path_len_of(name);
            parent = match self.child(parent, name).ok()? {
                Some(IN) => return None,
                Some(ino) => ino,
                None => self.place(parent, name, Kind::new_directory(parent, path_len)),
            };
        }
        self.directory(parent).ok().map(|_| (parent, name))
    }

    pub(super) fn place(&mut self, parent: Ino, name: &str, kind: Kind) -> Ino {
        // Its twin under `/in` has paid. A rename returns the old name's bytes.
        let ino = self.insert(kind, name.len() as u64);
        self.attach(parent, name, ino);
        ino
    }

    /// The entries of a directory that a listing shows. That of a working folder lacks what only
    /// the sandbox has.
    pub(in crate::wasi) fn entries(&self, directory: Ino) -> impl Iterator<Item = (&str, Ino)> {
        let is_empty = |ino| self.directory(ino).is_ok_and(|own| own.children.is_empty());
        let is_shown = move |&(_, ino): &(&str, Ino)| match ino {
            IN => !self.has_folder,
            OUT | TMP => !self.has_folder || !is_empty(ino),
            _ => true,
        };
        let children = self.directory(directory).into_iter();
        children
            .flat_map(|directory| &directory.children)
            .map(|(name, &ino)| (&**name, ino))
            .filter(is_shown)
    }

    /// Like [`collect`](Self::collect), for a task with a working folder.
    pub(in crate::wasi) fn collect_folder(
        mut self,
        returns: &[String],
        bytes_max: u64,
    ) -> Option<(Vec<CollectedFile>, Option<Flaw>)> {
        let (empty, mut outputs): (Vec<_>, Vec<_>) = (self.changed_entries(returns)?.into_iter())
            .filter(|(path, _)| !is_within(path, EMPTY_FOLDERS))
            .partition(|(_, ino)| self.directory(*ino).is_ok());
        let empty = String::from_iter(empty.iter().flat_map(|(path, _)| [path, "\n"]));
        let lens = outputs.iter().map(|(_, ino)| self.node(*ino).kind.len());
        if lens.sum::<u64>() + empty.len() as u64 > bytes_max {
            return None;
        }
        let is_gone = |path: &&String| self.find(ROOT, path).is_err();
        let is_missing = |root: &&String| {
            is_gone(root) && !outputs.iter().any(|(path, _)| is_within(path, root))
        };
        let removed = self.placed.keys().find(is_gone).cloned();
        let missing = returns.iter().find(is_missing).cloned();
        let mut flaw = removed.map(Flaw::Removed).or(missing.map(Flaw::NotWritten));
        // By names, so that a file comes directly before those that need it as their directory.
        outputs.sort_by(|(a, _), (b, _)| a.split('/').cmp(b.split('/')));
        let mut files: Vec<CollectedFile> = Vec::new();
        for (path, ino) in outputs {
            let bytes = self.take_bytes(ino);
            match files.last().filter(|last| is_within(&path, &last.path)) {
                Some(last) if last.path == path && last.bytes == bytes => {}
                Some(last) => _ = flaw.get_or_insert_with(|| Flaw::Twice(last.path.clone())),
                None => files.push(CollectedFile { path, bytes }),
            }
        }
        if !empty.is_empty() {
            files.push(CollectedFile {
                path: EMPTY_FOLDERS.into(),
                bytes: empty.into_bytes(),
            });
        }
        files.sort_unstable_by(|a, b| a.path.cmp(&b.path));
        Some((files, flaw))
    }

    /// The files and returned empty directories of the result, with their paths there. `None` if
    /// there are too many.
    fn changed_entries(&self, returns: &[String]) -> Option<Vec<(String, Ino)>> {
        let mut files = Vec::new();
        let mut path = String::new();
        let mut open = vec![(0, self.entries(ROOT))];
        while let Some((len, entries)) = open.last_mut() {
            path.truncate(*len);
            let Some((name, ino)) = entries.next() else {
                open.pop();
                continue;
            };
            path.push_str(name);
            if self.entries(ino).next().is_some() {
                path.push('/');
                open.push((path.len(), self.entries(ino)));
                continue;
            }
            if self.withheld_len(ino).is_some() {
                continue;
            }
            let is_new_file = match &self.node(ino).kind {
                Kind::File(Content::Placed(_)) => self.placed.get(&path) != Some(&ino),
                kind => matches!(kind, Kind::File(_)),
            };
            if returns.iter().any(|root| is_within(&path, root)) {
                files.push((path.clone(), ino));
            } else if is_new_file && !is_within(&path, "tmp") {
                files.push((path.strip_prefix("out/").unwrap_or(&path).into(), ino));
            }
            if files.len() > limits::TREE_FILES_MAX {
                return None;
            }
        }
        Some(files)
    }

    fn take_bytes(&mut self, ino: Ino) -> Vec<u8> {
        match self.nodes.remove(&ino).map(|node| node.kind) {
            Some(Kind::File(Content::Written(chunks))) => chunks.into_vec(),
            Some(Kind::File(Content::Placed(bytes))) => bytes.to_vec(),
            _ => unreachable!("a file outside `/in` has one name, and is written or placed"),
        }
    }
}
