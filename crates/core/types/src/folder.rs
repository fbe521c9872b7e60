//! A folder of a native task: a [`Tree`] that may also have modes, times, links and empty folders,
//! and many more files. specs/protocol/sent.md §1.
//!
//! Its list is a text with one line for each entry, sorted by path. If a tree can say the same, it
//! is the list of that tree, which every release reads.

use crate::{
    Output, Tree, limits,
    tree::{self, TreeError},
};
use alloc::{collections::BTreeMap, format, string::String, vec::Vec};
use core::{fmt::Write as _, ops::Bound, time::Duration};

/// How the name of a folder begins in which a result is being written. No job sends it.
pub const PARTIAL_PREFIX: &str = ".pocketmesh-";
/// The folder in a task's list with the files that it has added to a sent working folder.
pub const ADDED: &str = ".pocketmesh-added";
/// The first line of a list that is not that of a tree.
const HEADER: &str = "pocketmesh folder 1\n";
/// The bits of a mode that travel. Without the others, no file can run as its owner.
const PERMISSIONS: u32 = 0o777;

/// Entries by their paths, which are relative and have `/` between names. Only a folder has
/// entries below it, so no path leads through a link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Folder(BTreeMap<String, Entry>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    File(File),
    /// A symbolic link with this target, which may lead anywhere.
    Link(String),
    /// A folder needs no entry if it has others below it.
    Folder,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct File {
    pub content: Output,
    /// `None` for the mode that a new file usually gets.
    pub mode: Option<u32>,
    /// When it was last written, since 1970. `None` if that does not matter.
    pub modified: Option<Duration>,
}

impl File {
    /// A file with this mode, as the system reports it.
    pub fn new(content: Output, mode: u32) -> Self {
        let is_usual = mode & 0o755 == 0o644;
        Self {
            content,
            mode: (!is_usual).then_some(mode & PERMISSIONS),
            modified: None,
        }
    }
}

/// Whether a folder may contain this path.
pub fn is_path(path: &str) -> bool {
    let is_name = |name: &str| {
        (1..=limits::NAME_BYTES_MAX).contains(&name.len()) && name != "." && name != ".."
    };
    is_text(path) && path.split('/').all(is_name)
}

/// Whether a path or the target of a link fits into a line of a list.
pub fn is_text(text: &str) -> bool {
    (1..=limits::PATH_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control)
}

/// Whether `path` is `folder`, or lies below it.
pub fn is_within(path: &str, folder: &str) -> bool {
    let rest = path.strip_prefix(folder);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The folders above a path, the outermost first.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

impl Folder {
    /// Fails if a path is not valid, or lies below a file or a link.
    pub fn new(entries: BTreeMap<String, Entry>) -> Result<Self, TreeError> {
        let is_leaf = |path| entries.get(path).is_some_and(|it| *it != Entry::Folder);
        let mut bytes = 0_u64;
        for (path, entry) in &entries {
            if !is_path(path) || matches!(entry, Entry::Link(target) if !is_text(target)) {
                return Err(TreeError::Path(path.clone()));
            }
            if parents(path).any(is_leaf) {
                return Err(TreeError::Twice(path.clone()));
            }
            if let Entry::File(file) = entry {
                bytes = bytes
                    .checked_add(file.content.len)
                    .ok_or(TreeError::TooLarge)?;
            }
        }
        Ok(Self(entries))
    }

    pub fn entries(&self) -> &BTreeMap<String, Entry> {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The files with their paths, sorted by path.
    pub fn files(&self) -> impl Iterator<Item = (&str, &File)> {
        self.0.iter().filter_map(|(path, entry)| match entry {
            Entry::File(file) => Some((path.as_str(), file)),
            Entry::Link(_) | Entry::Folder => None,
        })
    }

    /// The contents of the files, in the same order.
    pub fn contents(&self) -> impl Iterator<Item = Output> {
        self.files().map(|(_, file)| file.content)
    }

    /// The total length of all files.
    pub fn bytes(&self) -> u64 {
        self.contents().map(|content| content.len).sum()
    }

    /// The entry at a path, and all below it.
    pub fn within(&self, path: &str) -> impl Iterator<Item = (&String, &Entry)> {
        // `0` is the character that follows `/`.
        let (first, end) = (format!("{path}/"), format!("{path}0"));
        let below = (Bound::Included(first), Bound::Excluded(end));
        let own = self.0.get_key_value(path);
        own.into_iter().chain(self.0.range(below))
    }

    /// Whether a link at `path` stays inside, whichever other links it leads through.
    ///
    /// Its target may only climb at its beginning. After a link, `..` could lead anywhere.
    pub fn contains_link(path: &str, target: &str) -> bool {
        let names = || target.split('/').filter(|name| !matches!(*name, "" | "."));
        let climbs = names().take_while(|name| *name == "..").count();
        !target.starts_with('/')
            && climbs <= parents(path).count()
            && names().skip(climbs).all(|name| name != "..")
    }

    /// The files alone, without their modes and times. Fails if a tree cannot hold them.
    fn to_tree(&self) -> Result<Tree, TreeError> {
        if self.files().count() > limits::TREE_FILES_MAX {
            return Err(TreeError::TooMany);
        }
        let files = self.files().map(|(path, file)| tree::File {
            path: path.into(),
            content: file.content,
        });
        Tree::new(files.collect())
    }

    /// The list, whose hash names the folder.
    pub fn to_text(&self) -> String {
        let is_plain = |entry: &Entry| matches!(entry, Entry::File(file) if file.mode.is_none() && file.modified.is_none());
        if self.0.values().all(is_plain)
            && let Ok(tree) = self.to_tree()
        {
            return tree.to_text();
        }
        let mut text = String::from(HEADER);
        for (path, entry) in &self.0 {
            // Writing to a string cannot fail.
            let _ = match entry {
                Entry::File(file) => {
                    let Output { id, len } = file.content;
                    let mode = file.mode.map_or("-".into(), |mode| format!("{mode:o}"));
                    let time = file.modified.map_or("-".into(), text_of_time);
                    writeln!(text, "{path}\tfile\t{id} {len} {mode} {time}")
                }
                Entry::Link(target) => writeln!(text, "{path}\tlink\t{target}"),
                Entry::Folder => writeln!(text, "{path}\tfolder\t"),
            };
        }
        text
    }

    /// Parses the list of a folder, or that of a tree.
    pub fn from_text(text: &str) -> Result<Self, TreeError> {
        let Some(lines) = text.strip_prefix(HEADER) else {
            return Tree::from_text(text).map(Self::from);
        };
        let mut entries = BTreeMap::new();
        for (number, line) in (2..).zip(lines.split_terminator('\n')) {
            let (path, entry) = entry_of(line).ok_or(TreeError::Line(number))?;
            if entries.insert(path.into(), entry).is_some() {
                return Err(TreeError::Twice(path.into()));
            }
        }
        Self::new(entries)
    }
}

impl From<Tree> for Folder {
    fn from(tree: Tree) -> Self {
        let entries = tree.files().iter().map(|file| {
            let plain = File {
                content: file.content,
                ..File::default()
            };
            (file.path.clone(), Entry::File(plain))
        });
        Self(entries.collect())
    }
}

fn entry_of(line: &str) -> Option<(&str, Entry)> {
    let (path, rest) = line.split_once('\t')?;
    let entry = match rest.split_once('\t')? {
        ("file", about) => Entry::File(file_of(about)?),
        ("link", target) => Entry::Link(target.into()),
        ("folder", "") => Entry::Folder,
        _ => return None,
    };
    Some((path, entry))
}

fn file_of(about: &str) -> Option<File> {
    let [id, len, mode, time] = Vec::from_iter(about.split(' '))[..] else {
        return None;
    };
    let content = Output {
        id: id.parse().ok()?,
        len: len.parse().ok()?,
    };
    let mode = match mode {
        "-" => None,
        digits => Some(u32::from_str_radix(digits, 8).ok()? & PERMISSIONS),
    };
    let modified = match time {
        "-" => None,
        text => Some(time_of(text)?),
    };
    Some(File {
        content,
        mode,
        modified,
    })
}

fn text_of_time(time: Duration) -> String {
    format!("{}.{:09}", time.as_secs(), time.subsec_nanos())
}

/// Parses seconds, with nine decimals or none.
fn time_of(text: &str) -> Option<Duration> {
    let (seconds, nanos) = text.split_once('.').unwrap_or((text, "000000000"));
    // More seconds would overflow the system's clock.
    let seconds = seconds.parse::<u32>().ok()?;
    let nanos = nanos.parse().ok().filter(|_| nanos.len() == 9)?;
    Some(Duration::new(seconds.into(), nanos))
}

/// The time that a list can hold for so many nanoseconds since 1970.
pub fn time_from_nanos(nanos: i128) -> Duration {
    Duration::from_nanos(nanos.clamp(0, i128::from(u32::MAX) * 1_000_000_000) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(mode: u32) -> Entry {
        Entry::File(File::new(Output::of(b"a"), mode))
    }

    fn folder(entries: &[(&str, Entry)]) -> Result<Folder, TreeError> {
        let entries = entries
            .iter()
            .map(|(path, it)| ((*path).into(), it.clone()));
        Folder::new(entries.collect())
    }

    #[test]
    fn plain_files_have_the_list_of_a_tree_and_all_others_round_trip() {
        let plain = folder(&[("a", file(0o644)), ("b/c", file(0o664))]).expect("valid");
        assert!(Tree::from_text(&plain.to_text()).is_ok());
        let link = Entry::Link("/usr/bin/a b".into());
        let rich = [("a\\b", file(0o750)), ("e", Entry::Folder), ("l", link)];
        let rich = folder(&rich).expect("valid");
        assert!(Tree::from_text(&rich.to_text()).is_err());
        for folder in [plain, rich, Folder::default()] {
            assert_eq!(Folder::from_text(&folder.to_text()), Ok(folder));
        }
    }

    #[test]
    fn a_time_has_nine_decimals_or_none() {
        let time = Duration::new(7, 50);
        assert_eq!(time_of(&text_of_time(time)), Some(time));
        assert_eq!(time_of("7"), Some(Duration::from_secs(7)));
        assert_eq!([time_of("7.5"), time_of("4294967296")], [None; 2]);
    }

    #[test]
    fn no_list_has_a_set_user_id_bit_or_a_path_through_a_link() {
        assert_eq!(file(0o104_755), file(0o755));
        let honest = folder(&[("a", file(0o755))]).expect("valid");
        let forged = honest.to_text().replace(" 755 ", " 6755 ");
        assert_eq!(Folder::from_text(&forged), Ok(honest));
        for lines in [
            "l\tlink\t/etc\nl/passwd\tfolder\t\n",
            "../a\tfolder\t\n",
            "/a\tfolder\t\n",
            "a\tfolder\t\na\tlink\tb\n",
            "a\tlink\t\n",
            "a\tpipe\t\n",
        ] {
            assert!(Folder::from_text(&format!("{HEADER}{lines}")).is_err());
        }
    }

    #[test]
    fn a_path_has_only_its_own_entries_within_it() {
        let paths = ["a", "a-b", "a.b/c", "a/b", "a/c/d", "a0", "ab"];
        let all = folder(&paths.map(|path| (path, Entry::Folder))).expect("valid");
        let within = Vec::from_iter(all.within("a").map(|(path, _)| path.as_str()));
        assert_eq!(within, ["a", "a/b", "a/c/d"]);
    }

    #[test]
    fn a_link_is_contained_unless_it_could_leave() {
        for target in ["b", "./b/c", "../x", "../../x/"] {
            assert!(Folder::contains_link("a/b/l", target), "{target}");
        }
        for target in ["/etc", "../../../x", "here/../../x", "b/.."] {
            assert!(!Folder::contains_link("a/b/l", target), "{target}");
        }
    }
}
