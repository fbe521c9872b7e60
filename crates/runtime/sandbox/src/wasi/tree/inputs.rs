//! The files under `/in`: those of the task's tree, and its input if that has a name.

use super::node::{Content, Directory, Ino};
use super::{IN, NODE_BYTES, Nodes};
use crate::contents::Contents;
use crate::shared_bytes::SharedBytes;
use pocketmesh_types::{TaskFolder, tree::Tree, working_folder::HIDDEN_NAMES};
use std::sync::Arc;

/// The files under `/in`. Their contents are shared, not copied.
#[derive(Debug)]
pub(in crate::wasi) struct Inputs {
    tree: Arc<Tree>,
    contents: Contents,
    /// Name and content of the task's input, if it has a name.
    named: Option<(String, SharedBytes)>,
    pub(in crate::wasi) folder: Option<TaskFolder>,
}

impl Inputs {
    /// The inputs of a task: the files of `tree`, and `stdin` under `name` if that is not empty.
    /// Returns `None` if the contents do not match the tree.
    pub(in crate::wasi) fn new(
        tree: &Arc<Tree>,
        contents: &Contents,
        name: &str,
        stdin: &SharedBytes,
        folder: Option<TaskFolder>,
    ) -> Option<Self> {
        let named = (!name.is_empty()).then(|| (name.to_owned(), stdin.clone()));
        let inputs = Self {
            tree: Arc::clone(tree),
            contents: contents.clone(),
            named,
            folder,
        };
        contents.fits(tree).then_some(inputs)
    }

    /// How much of the memory limit they take.
    pub(in crate::wasi) fn bytes(&self) -> u64 {
        let (name, len) = self
            .named
            .as_ref()
            .map_or(("", 0), |(name, bytes)| (name, bytes.len() as u64));
        input_bytes(&self.tree, name, len)
    }

    /// Creates the files under `/in`, in the order of the tree, and then the working folder.
    pub(super) fn build(&self, nodes: &mut Nodes) {
        // The directories that contain the previous file.
        let mut open: Vec<Ino> = Vec::new();
        let mut before = "";
        for (file, bytes) in self
            .tree
            .files()
            .iter()
            .zip(self.contents.files(&self.tree))
        {
            if self.hides(&file.path) {
                continue;
            }
            let start = shared(before, &file.path);
            open.truncate(file.path[..start].matches('/').count());
            let (directories, name) = file.path[start..]
                .rsplit_once('/')
                .unwrap_or(("", &file.path[start..]));
            for directory in directories.split_terminator('/') {
                let parent = open.last().copied().unwrap_or(IN);
                open.push(add(nodes, parent, directory, Directory::new(parent, false)));
            }
            add(
                nodes,
                open.last().copied().unwrap_or(IN),
                name,
                Content::Input(bytes),
            );
            before = &file.path;
        }
        if let Some((name, bytes)) = &self.named {
            add(nodes, IN, name, Content::Stdin(bytes.clone()));
        }
        if let Some(folder) = &self.folder {
            let paths = self.tree.files().iter().map(|file| file.path.as_str());
            nodes.lay_out(folder, paths.zip(self.contents.files(&self.tree)));
        }
    }

    /// Whether the task's input has the name of this file, or of a directory that contains it. The
    /// lists of hidden entries are only for the sandbox.
    fn hides(&self, path: &str) -> bool {
        let top = path.split('/').next().unwrap_or_default();
        self.named.as_ref().is_some_and(|(name, _)| top == name)
            || (self.folder.is_some() && top == HIDDEN_NAMES)
    }
}

/// How much of its memory limit a task's files under `/in` take.
///
/// They count as much as if the program had made them, hidden files included. `input_len` is the
/// length of the task's input, which counts only if it has a name.
pub fn input_bytes(tree: &Tree, input_name: &str, input_len: u64) -> u64 {
    let mut before = "";
    let mut sum = 0u64;
    for file in tree.files() {
        // Files are sorted by path. A directory that does not contain the previous file is new.
        let names = file.path[shared(before, &file.path)..].split('/');
        let nodes = names
            .map(|name| NODE_BYTES + name.len() as u64)
            .sum::<u64>();
        sum = sum.saturating_add(nodes).saturating_add(file.content.len);
        before = &file.path;
    }
    match input_name.len() as u64 {
        0 => sum,
        name => sum
            .saturating_add(NODE_BYTES + name)
            .saturating_add(input_len),
    }
}

fn add(nodes: &mut Nodes, directory: Ino, name: &str, kind: impl Into<super::Kind>) -> Ino {
    let ino = nodes.insert(kind, 0);
    nodes.attach(directory, name, ino);
    ino
}

/// The length of the path of directories that two paths have in common, including the last `/`.
fn shared(before: &str, path: &str) -> usize {
    let same = before
        .bytes()
        .zip(path.bytes())
        .take_while(|(a, b)| a == b)
        .count();
    path.as_bytes()[..same]
        .iter()
        .rposition(|&byte| byte == b'/')
        .map_or(0, |at| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_directories_end_at_a_slash() {
        for (before, path, length) in [
            ("", "a/b", 0),
            ("a/b", "a/c", 2),
            ("a/bc/d", "a/bd/d", 2),
            ("a/b/c", "a/b/d/e", 4),
            ("a-b", "a/b", 0),
        ] {
            assert_eq!(shared(before, path), length, "{before} {path}");
        }
    }
}
