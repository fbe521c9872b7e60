//! Finds the files of this machine that `put` stores.

use crate::{cli::storage::Selection, commands::storage::paths, exit::Error, terminal::one_line};
use ignore::gitignore::{Gitignore, GitignoreBuilder};
use pocketmesh_node::Home;
use pocketmesh_text::Limit;
use pocketmesh_types::limits;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::Metadata,
    path::{Path, PathBuf},
};
use walkdir::WalkDir;

const PATTERNS: Limit = Limit {
    bytes: 1 << 20,
    of: "a file of patterns",
    remedy: "exclude whole folders",
};

/// A file, link or folder of this machine.
pub struct Source {
    pub place: PathBuf,
    pub about: Metadata,
}

impl Source {
    /// The number of bytes to store.
    pub fn size(&self) -> u64 {
        if self.about.is_dir() {
            0
        } else {
            self.about.len()
        }
    }
}

/// What a tree has, by stored path, and what could not be read of it.
#[derive(Default)]
pub struct Tree {
    pub sources: BTreeMap<String, Source>,
    pub problems: Vec<String>,
    /// What is left out by design.
    pub notes: Vec<String>,
    excluded: BTreeSet<String>,
}

impl Tree {
    /// Reads `root`, whose stored path is `top`. It blocks.
    pub fn walk(root: &Path, top: &str, exclusions: &Gitignore) -> Self {
        let mut tree = Self::default();
        let mut entries = WalkDir::new(root).into_iter();
        while let Some(entry) = entries.next() {
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) => {
                    tree.problems.push(error.to_string());
                    continue;
                }
            };
            let is_folder = entry.file_type().is_dir();
            let inside = entry.path().strip_prefix(root).unwrap_or(entry.path());
            let path = top.to_owned() + &paths::stored(inside.as_os_str());
            let path = if is_folder {
                paths::folder(&path)
            } else {
                path
            };
            if entry.depth() > 0 && exclusions.matched(inside, is_folder).is_ignore() {
                tree.excluded.insert(path);
            } else if is_folder && Home::is_data_folder(entry.path()) {
                // It grows with all that is stored.
                tree.skip(entry.path(), "a peer's data folder");
            } else {
                match entry.metadata() {
                    Ok(about) => tree.add(path, entry.into_path(), about),
                    Err(error) => tree.problems.push(error.to_string()),
                }
                continue;
            }
            if is_folder {
                entries.skip_current_dir();
            }
        }
        tree
    }

    fn add(&mut self, path: String, place: PathBuf, about: Metadata) {
        if !(about.is_dir() || about.is_file() || about.is_symlink()) {
            self.skip(&place, "a socket, a pipe or a device");
        } else if path.len() > limits::STORED_PATH_BYTES_MAX
            || about.len() > limits::STORED_FILE_BYTES_MAX
        {
            let shown = place.display();
            self.problems.push(format!(
                "{shown}: a path has at most 4,096 bytes, and a file 1 TiB"
            ));
        } else if !path.is_empty() {
            self.sources.insert(path, Source { place, about });
        }
    }

    fn skip(&mut self, place: &Path, kind: &str) {
        self.notes.push(one_line(&format!(
            "skipped {}: it is {kind}",
            place.display()
        )));
    }

    /// Whether a stored path is gone from this machine. An excluded one is not.
    pub fn lacks(&self, path: &str) -> bool {
        let mut lineage = paths::folders_of(path).chain([path]);
        !self.sources.contains_key(path) && !lineage.any(|it| self.excluded.contains(it))
    }

    /// Whether a stored file has become a folder, or a folder above it has become a file.
    pub fn displaces(&self, path: &str) -> bool {
        self.sources.contains_key(&format!("{path}/"))
            || paths::folders_of(path).any(|it| self.sources.contains_key(it.trim_end_matches('/')))
    }
}

/// Matches paths relative to `root`. Later patterns win, and those of the command line come last.
pub fn exclusions(selection: &Selection, root: &Path) -> Result<Gitignore, Error> {
    let mut builder = GitignoreBuilder::new(".");
    for file in &selection.exclude_from {
        let text = pocketmesh_text::read_file(file, PATTERNS).map_err(Error::usage)?;
        for (number, line) in (1..).zip(text.lines()) {
            add_pattern(&mut builder, line, root)
                .map_err(|error| error.at(&format!("{}:{number}", file.display())))?;
        }
    }
    for pattern in &selection.exclude {
        // An argument is no comment: `#recycle` is a folder.
        let escape = if pattern.starts_with('#') { "\\" } else { "" };
        add_pattern(&mut builder, &format!("{escape}{pattern}"), root)?;
    }
    builder.build().map_err(Error::usage)
}

fn add_pattern(builder: &mut GitignoreBuilder, pattern: &str, root: &Path) -> Result<(), Error> {
    // People also write `./cache`, or the whole path. For git, these would match nothing.
    let whole = pocketmesh_text::expand_home(pattern);
    let inside = whole.strip_prefix(root).or(whole.strip_prefix("."));
    let anchored = inside.ok().map(|inside| format!("/{}", inside.display()));
    for line in anchored.as_deref().into_iter().chain([pattern]) {
        builder
            .add_line(None, line)
            .map_err(|error| Error::usage(format!("{error}; write patterns as in .gitignore")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_to_git_and_paths_work_too() {
        let patterns = [
            "*.tmp",
            "!keep.tmp",
            "/top",
            "build/",
            "./here",
            "/home/a/b",
            "#bin",
        ];
        let selection = Selection {
            exclude: patterns.map(String::from).into(),
            ..Selection::default()
        };
        let exclusions = exclusions(&selection, Path::new("/home")).unwrap();
        let is_excluded = |path: &str| {
            exclusions
                .matched(path.trim_end_matches('/'), path.ends_with('/'))
                .is_ignore()
        };
        for path in ["x/y.tmp", "top", "x/build/", "here", "a/b/", "#bin/"] {
            assert!(is_excluded(path), "{path}");
        }
        for path in ["x/keep.tmp", "x/top", "build", "x/here", "b"] {
            assert!(!is_excluded(path), "{path}");
        }
    }
}
