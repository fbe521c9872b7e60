//! A tree of files, such as a task finds under `/in` and leaves under `/out`.
//!
//! A tree is named by the hash of its list. The list is a text with one line for each file, `HASH
//! LENGTH PATH`, sorted by path. Each tree has exactly one such text, so equal trees have equal
//! ids. The text is a blob like any other.

use crate::{BlobId, Output, limits};
use alloc::{string::String, vec::Vec};
use core::fmt::Write as _;

/// One file of a tree.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct File {
    /// Relative to the root of the tree, with `/` between names.
    pub path: String,
    pub content: Output,
}

/// Files sorted by path. No path is the folder of another.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree(Vec<File>);

/// Why some files or some text do not form a tree.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TreeError {
    /// There are too many files, or their list is too long.
    #[error(
        "there are more than {max} files, or their paths are too long",
        max = limits::TREE_FILES_MAX
    )]
    TooMany,
    #[error(
        "{0:?} is not a valid path: join names by `/`, without `.`, `..` and control characters, \
         and use at most {max} bytes",
        max = limits::PATH_BYTES_MAX
    )]
    Path(String),
    /// Two files have the same path, or a file has the path of a folder.
    #[error("{0:?} appears twice, or is both a file and a folder")]
    Twice(String),
    #[error("the files have too many bytes")]
    TooLarge,
    #[error("line {0} is not a valid line of a file list")]
    Line(usize),
}

/// The longest line without its path: a hash, two spaces, a length of up to 20 digits and a
/// newline.
const LINE_BYTES_MAX: usize = 64 + 2 + 20 + 1;

/// Whether a tree may contain this path.
pub fn is_path(path: &str) -> bool {
    path.len() <= limits::PATH_BYTES_MAX && path.split('/').all(is_name)
}

/// Whether a file or folder may have this name. The rule is the same on every system.
pub fn is_name(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= limits::NAME_BYTES_MAX
        && name != "."
        && name != ".."
        && !name
            .chars()
            .any(|c| c == '/' || c == '\\' || c.is_control())
}

/// Makes an owner's path into one that stays within a folder. It may still be empty, or too long.
pub fn contained(path: &str) -> String {
    let names = path.split('/').filter(|name| !matches!(*name, "" | "."));
    let names = Vec::from_iter(names.map(|name| if name == ".." { "__" } else { name }));
    names
        .join("/")
        .replace(|c: char| c == '\\' || c.is_control(), "_")
}

impl Tree {
    /// Creates a tree from files in any order.
    pub fn new(mut files: Vec<File>) -> Result<Self, TreeError> {
        files.sort_unstable();
        Self::of_sorted(files)
    }

    fn of_sorted(files: Vec<File>) -> Result<Self, TreeError> {
        let list: usize = files
            .iter()
            .map(|file| LINE_BYTES_MAX + file.path.len())
            .sum();
        if files.len() > limits::TREE_FILES_MAX || list as u64 > limits::TREE_BYTES_MAX {
            return Err(TreeError::TooMany);
        }
        if let Some(file) = files.iter().find(|file| !is_path(&file.path)) {
            return Err(TreeError::Path(file.path.clone()));
        }
        let has = |path: &str| {
            files
                .binary_search_by(|file| file.path.as_str().cmp(path))
                .is_ok()
        };
        let is_inside = |file: &&File| {
            file.path
                .match_indices('/')
                .any(|(end, _)| has(&file.path[..end]))
        };
        let twice = files
            .windows(2)
            .find(|pair| pair[0].path == pair[1].path)
            .map(|pair| &pair[0]);
        if let Some(file) = twice.or_else(|| files.iter().find(is_inside)) {
            return Err(TreeError::Twice(file.path.clone()));
        }
        let total = files
            .iter()
            .try_fold(0u64, |sum, file| sum.checked_add(file.content.len));
        total.map(|_| Self(files)).ok_or(TreeError::TooLarge)
    }

    /// The files, sorted by path.
    pub fn files(&self) -> &[File] {
        &self.0
    }

    /// Whether there are no files.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The total length of all files.
    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|file| file.content.len).sum()
    }

    /// The list of files, whose hash names the tree.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for File { path, content } in &self.0 {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{} {} {path}", content.id, content.len);
        }
        text
    }

    /// Parses a list. Accepts only the exact text that [`to_text`](Self::to_text) writes.
    pub fn from_text(text: &str) -> Result<Self, TreeError> {
        let mut files = Vec::new();
        for (number, line) in text.split_terminator('\n').enumerate() {
            if files.len() == limits::TREE_FILES_MAX {
                return Err(TreeError::TooMany);
            }
            files.push(file_of(line).ok_or(TreeError::Line(number + 1))?);
        }
        if let Some(pair) = files
            .windows(2)
            .position(|pair| pair[0].path >= pair[1].path)
        {
            return Err(TreeError::Line(pair + 2));
        }
        let tree = Self::of_sorted(files)?;
        if tree.to_text() == text {
            Ok(tree)
        } else {
            Err(TreeError::Line(tree.0.len()))
        }
    }
}

fn file_of(line: &str) -> Option<File> {
    let (id, rest) = line.split_once(' ')?;
    let (len, path) = rest.split_once(' ')?;
    let id: BlobId = id.parse().ok()?;
    Some(File {
        path: path.into(),
        content: Output {
            id,
            len: len.parse().ok()?,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{format, string::ToString, vec};

    fn file(path: &str, bytes: &[u8]) -> File {
        File {
            path: path.into(),
            content: Output::of(bytes),
        }
    }

    fn tree(paths: &[&str]) -> Result<Tree, TreeError> {
        Tree::new(
            paths
                .iter()
                .map(|path| file(path, path.as_bytes()))
                .collect(),
        )
    }

    #[test]
    fn the_order_of_files_does_not_matter_and_the_list_round_trips() {
        let tree = tree(&["b", "a/c", "a/b", "ä ö"]).expect("a tree");
        assert_eq!(
            tree.files()
                .iter()
                .map(|file| file.path.as_str())
                .collect::<Vec<_>>(),
            ["a/b", "a/c", "b", "ä ö"]
        );
        assert_eq!(Tree::from_text(&tree.to_text()), Ok(tree.clone()));
        assert_eq!(tree.bytes(), 3 + 3 + 1 + 5);
        assert_eq!(Tree::from_text(""), Ok(Tree::default()));
    }

    #[test]
    fn bad_paths_are_refused() {
        let long = "x".repeat(limits::NAME_BYTES_MAX + 1);
        let deep = vec!["x"; limits::PATH_BYTES_MAX].join("/");
        for bad in [
            "", "/a", "a/", "a//b", ".", "..", "a/../b", "a/./b", "a\\b", "a\nb", "a\0b", &long,
            &deep,
        ] {
            assert_eq!(tree(&[bad]), Err(TreeError::Path(bad.into())), "{bad:?}");
        }
    }

    #[test]
    fn each_path_holds_one_file() {
        assert_eq!(tree(&["a", "a"]), Err(TreeError::Twice("a".into())));
        assert_eq!(
            tree(&["a", "a.b", "a/b/c"]),
            Err(TreeError::Twice("a/b/c".into()))
        );
        assert!(tree(&["a-b", "a/b", "ab"]).is_ok());
    }

    #[test]
    fn a_tree_has_exactly_one_text() {
        let good = tree(&["a", "b"]).expect("a tree").to_text();
        let lines: Vec<&str> = good.lines().collect();
        let bad = [
            format!("{}\n{}\n", lines[1], lines[0]),
            good.trim_end().to_string(),
            format!("{good}\n"),
            good.replace(" 1 ", " 01 "),
            good.replace(" 1 ", " +1 "),
            good.to_uppercase(),
            good.replace('\n', "\r\n"),
            format!("{}{}", good, "junk\n"),
        ];
        for text in bad {
            assert!(Tree::from_text(&text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn the_sum_of_lengths_is_bounded() {
        let huge = |path: &str| File {
            path: path.into(),
            content: Output {
                id: BlobId::default(),
                len: u64::MAX,
            },
        };
        assert_eq!(
            Tree::new(vec![huge("a"), huge("b")]),
            Err(TreeError::TooLarge)
        );
    }
}
