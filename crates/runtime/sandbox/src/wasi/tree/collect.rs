//! Collects the files that a task left in `/out` and in `/`, sorted by path. Empty directories are
//! dropped.

use super::node::{Content, Ino, Kind};
use super::{IN, Nodes, OUT, ROOT, TMP};
use crate::task::CollectedFile;
use pocketmesh_types::limits;

impl Nodes {
    /// The files of the result. Returns `None` if there are too many, or if they have more than
    /// `bytes_max` bytes in total.
    pub(in crate::wasi) fn collect(mut self, bytes_max: u64) -> Option<Vec<CollectedFile>> {
        let mut files = self.outputs()?;
        let bytes = files
            .iter()
            .map(|(_, ino)| self.node(*ino).kind.len())
            .sum::<u64>();
        if bytes > bytes_max {
            return None;
        }
        files.sort_unstable();
        let taken =
            files
                .into_iter()
                .filter_map(|(path, ino)| match self.nodes.remove(&ino)?.kind {
                    Kind::File(Content::Written(chunks)) => Some(CollectedFile {
                        path,
                        bytes: chunks.into_vec(),
                    }),
                    _ => None,
                });
        Some(taken.collect())
    }

    /// The paths of all files, relative to `/out` or `/`. `None` if there are too many. Besides the
    /// results, this needs memory for one path only, however deep the directories are.
    fn outputs(&self) -> Option<Vec<(String, Ino)>> {
        let mut files = Vec::new();
        let mut path = String::new();
        let out = &self.directory(OUT).ok()?.children;
        let mut open = vec![(0, self.directory(ROOT).ok()?.children.iter())];
        while let Some((len, children)) = open.last_mut() {
            path.truncate(*len);
            let Some((name, &ino)) = children.next() else {
                open.pop();
                continue;
            };
            let is_in_root = open.len() == 1;
            match ino {
                IN | TMP => continue,
                OUT => {
                    open.push((0, out.iter()));
                    continue;
                }
                // Two files cannot have the same path, and `/out` is where results belong.
                _ if is_in_root && out.contains_key(name) => continue,
                _ => {}
            }
            if !path.is_empty() {
                path.push('/');
            }
            path.push_str(name);
            match &self.node(ino).kind {
                Kind::Directory(directory) => open.push((path.len(), directory.children.iter())),
                Kind::File(_) if files.len() == limits::TREE_FILES_MAX => return None,
                Kind::File(_) => files.push((path.clone(), ino)),
            }
        }
        Some(files)
    }
}
