//! Finds the files that match a pattern, as a shell does.
//!
//! `*`, `?` and `[…]` match within one name, and `**` any number of folders. None of them matches a
//! name that begins with a dot, unless the pattern has that dot. Links are matched, but `**` does
//! not enter linked folders, which could form a loop. `{a,b}` stands for each of its words, and a
//! backslash takes the next character as it is.

use crate::sources::unreadable::cannot_read;
use glob::Pattern;
use pocketmesh_cli::outcome::Error;
use pocketmesh_inputs::walk::is_hidden;
use pocketmesh_types::limits::SOURCES_PER_JOB_MAX;
use std::collections::BTreeSet;
use std::fs::{self, DirEntry};
use std::path::{Path, PathBuf};

/// The most patterns that braces stand for. Their number grows exponentially with the braces.
const ALTERNATIVES_MAX: usize = SOURCES_PER_JOB_MAX;
/// The longest pattern. Each alternative is a copy of it. *Guess*: four of the longest paths.
const PATTERN_BYTES_MAX: usize = 16 << 10;

/// How a shell writes a set of characters, and how [`Pattern`] does.
const SPELLINGS: [(&str, &str); 7] = [
    ("[^", "[!"),
    ("[:alnum:]", "0-9A-Za-z"),
    ("[:alpha:]", "A-Za-z"),
    ("[:digit:]", "0-9"),
    ("[:lower:]", "a-z"),
    ("[:upper:]", "A-Z"),
    ("[:xdigit:]", "0-9A-Fa-f"),
];

/// One name of a pattern, between two slashes.
#[derive(Debug)]
enum Step {
    /// This name only.
    Name(String),
    /// All names that match. The flag says whether they may begin with a dot.
    Any(Pattern, bool),
    /// `**`: this folder and all folders below it.
    Folders,
}

/// Whether a path that does not exist may be a pattern.
pub fn is_pattern(text: &str) -> bool {
    text.contains(['*', '?', '[', '{', '\\'])
}

/// The files that match `pattern`, sorted, and at most one more than a job may have.
pub fn files(pattern: &str) -> Result<BTreeSet<PathBuf>, Error> {
    let mut found = BTreeSet::new();
    for pattern in alternatives(pattern)? {
        add_files(&pattern, &mut found)?;
    }
    Ok(found)
}

/// The patterns that result from each choice of the words in braces.
fn alternatives(whole: &str) -> Result<Vec<String>, Error> {
    let mut open = vec![whole.to_owned()];
    let mut done = Vec::new();
    while let Some(pattern) = open.pop() {
        if pattern.len() > PATTERN_BYTES_MAX || open.len() + done.len() >= ALTERNATIVES_MAX {
            return Err(Error::usage(format!(
                "the pattern {whole:.80} has more than {} KiB or {ALTERNATIVES_MAX} alternatives: \
                 use `*`, or name a folder",
                PATTERN_BYTES_MAX >> 10
            )));
        }
        if let Some((start, after)) = pattern.split_once('}')
            && let Some((before, words)) = start.rsplit_once('{')
            && words.contains(',')
            && !before.ends_with('\\')
        {
            open.extend(
                words
                    .split(',')
                    .map(|word| format!("{before}{word}{after}")),
            );
        } else {
            done.push(pattern);
        }
    }
    Ok(done)
}

fn add_files(pattern: &str, found: &mut BTreeSet<PathBuf>) -> Result<(), Error> {
    let mut steps: Vec<Step> = pattern
        .split('/')
        .filter(|name| !name.is_empty())
        .map(step)
        .collect();
    // Such a pattern matches only folders, and a folder stands for all files in it.
    if pattern.ends_with('/') {
        steps.push(Step::Folders);
    }
    if matches!(steps.last(), Some(Step::Folders)) {
        steps.push(step("*"));
    }
    // Two of them in a row match the same files as one, but would search each folder many times.
    steps.dedup_by(|a, b| matches!((a, b), (Step::Folders, Step::Folders)));
    let start = if pattern.starts_with('/') { "/" } else { "" };
    search(Path::new(start), &steps, found)
}

fn step(name: &str) -> Step {
    if name == "**" {
        return Step::Folders;
    }
    // A shell takes several stars within a name for one, and an unclosed bracket for itself.
    let mut squeezed = translated(name);
    while squeezed.contains("**") {
        squeezed = squeezed.replace("**", "*");
    }
    let pattern = Pattern::new(&squeezed).or_else(|_| Pattern::new(&squeezed.replace('[', "[[]")));
    match pattern {
        Ok(pattern) if is_pattern(name) => Step::Any(pattern, name.starts_with('.')),
        _ => Step::Name(name.into()),
    }
}

/// Rewrites a shell's pattern for [`Pattern`].
fn translated(name: &str) -> String {
    let mut text = String::new();
    let mut characters = name.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => text += &Pattern::escape(&characters.next().unwrap_or('\\').to_string()),
            _ => text.push(character),
        }
    }
    let spellings = SPELLINGS.iter();
    spellings.fold(text, |text, (theirs, ours)| text.replace(theirs, ours))
}

/// Adds the files below `path` that match all `steps`.
fn search(path: &Path, steps: &[Step], found: &mut BTreeSet<PathBuf>) -> Result<(), Error> {
    if found.len() > SOURCES_PER_JOB_MAX {
        return Ok(());
    }
    let Some((step, rest)) = steps.split_first() else {
        if !path.is_dir() {
            found.insert(path.into());
        }
        return Ok(());
    };
    match step {
        Step::Name(name) => {
            let next = path.join(name);
            // A link that leads nowhere is matched too, so that its error is not lost.
            if fs::symlink_metadata(&next).is_ok() {
                search(&next, rest, found)?;
            }
        }
        Step::Any(pattern, with_hidden) => {
            for entry in entries(path)? {
                let name = entry.file_name();
                if (*with_hidden || !is_hidden(&name)) && pattern.matches(&name.to_string_lossy()) {
                    search(&path.join(name), rest, found)?;
                }
            }
        }
        Step::Folders => {
            search(path, rest, found)?;
            for entry in entries(path)? {
                let name = entry.file_name();
                if !is_hidden(&name) && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    search(&path.join(name), steps, found)?;
                }
            }
        }
    }
    Ok(())
}

/// What a folder contains. Nothing if `path` is a file.
fn entries(path: &Path) -> Result<Vec<DirEntry>, Error> {
    let folder = if path.is_empty() {
        Path::new(".")
    } else {
        path
    };
    if !folder.is_dir() {
        return Ok(Vec::new());
    }
    let entries = fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    entries.map_err(|error| cannot_read(folder, &error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::symlink;

    /// A folder with these files, and what patterns match in it.
    struct Place(tempfile::TempDir);

    impl Place {
        fn new(files: &[&str]) -> Self {
            let place = Self(tempfile::tempdir().expect("a folder"));
            for file in files {
                let path = place.0.path().join(file);
                fs::create_dir_all(path.parent().expect("a folder")).expect("made");
                fs::write(path, file).expect("written");
            }
            place
        }

        fn matching(&self, pattern: &str) -> Vec<String> {
            let root = self.0.path();
            let found = files(&format!("{}/{pattern}", root.display())).expect("searched");
            let relative = found.iter().map(|path| path.strip_prefix(root));
            relative
                .map(|path| path.expect("it is inside").to_string_lossy().into_owned())
                .collect()
        }
    }

    #[test]
    fn patterns_match_what_they_match_in_a_shell() {
        let place = Place::new(&[
            "a.txt",
            "b.txt",
            "c.csv",
            ".d.txt",
            ".txt",
            "10:30.txt",
            "x[1.txt",
            "in/e.txt",
            "in/deep/f.txt",
            ".git/g.txt",
        ]);
        let cases: [(&str, &[&str]); 19] = [
            ("?.txt", &["a.txt", "b.txt"]),
            ("[!a]*.csv", &["c.csv"]),
            ("*.csv", &["c.csv"]),
            ("[ab]**.txt", &["a.txt", "b.txt"]),
            (".*.txt", &[".d.txt"]),
            ("10:*", &["10:30.txt"]),
            ("x[1*", &["x[1.txt"]),
            ("*/e.txt", &["in/e.txt"]),
            ("in/*", &["in/e.txt"]),
            ("in/**", &["in/deep/f.txt", "in/e.txt"]),
            ("**/*.csv", &["c.csv"]),
            ("**/**/[ef].txt", &["in/deep/f.txt", "in/e.txt"]),
            ("a.txt/*", &[]),
            ("[^a].txt", &["b.txt"]),
            ("[[:digit:]]*", &["10:30.txt"]),
            ("[bc].{txt,csv}", &["b.txt", "c.csv"]),
            ("{a,in/{e,z}}.txt", &["a.txt", "in/e.txt"]),
            (r"x\[1.txt", &["x[1.txt"]),
            ("in/*/", &["in/deep/f.txt"]),
        ];
        for (pattern, expected) in cases {
            assert_eq!(place.matching(pattern), expected, "{pattern}");
        }
    }

    #[test]
    fn links_are_matched_and_never_form_a_loop() {
        let place = Place::new(&["in/a.txt"]);
        let root = place.0.path();
        symlink("a.txt", root.join("in/link.txt")).expect("linked");
        symlink("..", root.join("in/loop")).expect("linked");
        symlink("in", root.join("other")).expect("linked");
        assert_eq!(place.matching("**/*.txt"), ["in/a.txt", "in/link.txt"]);
        assert_eq!(
            place.matching("other/*.txt"),
            ["other/a.txt", "other/link.txt"]
        );
    }

    #[test]
    fn names_that_are_not_utf8_are_found() {
        let place = Place::new(&["a"]);
        let name = OsStr::from_bytes(b"\xff.txt");
        fs::write(place.0.path().join(name), "x").expect("written");
        assert_eq!(place.matching("*.txt").len(), 1);
    }
}
