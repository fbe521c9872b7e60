//! The inputs given with `-i`: standard input for the tasks, and files that all of them find under
//! `/in`.

use crate::{
    input_files::{InputFiles, Placement},
    sources::{self, Source, pattern},
};
use pocketmesh_cli::outcome::Error;
use pocketmesh_home::Home;
use pocketmesh_types::{Native, Placeholder, limits::TREE_FILES_MAX, placeholder, tree};
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

/// The name of the task's input under `/in`, without its extension.
const INPUT_NAME: &str = "input";

/// The values of `-i`, parsed.
#[derive(Debug, Default)]
pub struct InputArgs {
    streams: Vec<PathBuf>,
    placements: Vec<Placement>,
}

/// The same, found and checked.
#[derive(Debug)]
pub struct Inputs {
    /// For the tasks' standard input, in order.
    pub streams: Vec<Source>,
    pub files: InputFiles,
    /// The name of a file under `/in` that also holds a task's standard input. Empty unless the
    /// program's arguments contain `{input}`.
    pub name: String,
}

impl InputArgs {
    /// Distinguishes `SRC` from `SRC:DST`. The last colon separates the two, unless the whole
    /// value names or matches a file. A colon after a backslash belongs to a name.
    pub fn new(values: &[PathBuf]) -> Result<Self, Error> {
        let mut args = Self::default();
        for value in values {
            sources::require_local(value)?;
            if value.exists() || is_pattern_with_colon(value) {
                args.streams.push(value.clone());
                continue;
            }
            match split(value) {
                (source, None) => args.streams.push(source),
                (source, Some(_)) if source.as_os_str() == "-" => {
                    return Err(Error::usage(
                        "standard input (`-`) cannot go under /in: save it to a file first",
                    ));
                }
                (source, Some(place)) => {
                    args.placements.push(Placement::new(&source, &place)?);
                }
            }
        }
        Ok(args)
    }

    /// Whether a value of `-i` may name files in one of the `folders`, which are absolute and need
    /// not exist.
    pub fn may_read(value: &Path, folders: &BTreeSet<PathBuf>) -> bool {
        let (source, _) = split(value);
        let is_plain = |part: &&OsStr| !pattern::is_pattern(&part.to_string_lossy());
        [source.as_path(), value].iter().any(|source| {
            let start: PathBuf = source.iter().take_while(is_plain).collect();
            std::path::absolute(Path::new(".").join(start)).is_ok_and(|start| {
                // Paths are ordered by their components, so those within `start` follow it directly.
                let next = folders.range(start.clone()..).next();
                next.is_some_and(|folder| folder.starts_with(&start))
                    || start.ancestors().any(|above| folders.contains(above))
            })
        })
    }

    /// Whether anything goes to the tasks' standard input.
    pub fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    /// Takes out the files and folders that only a native job can carry, with their places.
    pub fn take_large(&mut self) -> Vec<(PathBuf, String)> {
        let memory = Native::default_limits().memory;
        let (mut count, mut bytes) = (0, 0);
        let mut large = Vec::new();
        for placement in std::mem::take(&mut self.placements) {
            // A pattern, a pipe or a blob cannot be sent.
            let Some(whole) = placement.whole() else {
                self.placements.push(placement);
                continue;
            };
            let found = InputFiles::find(std::slice::from_ref(&placement));
            let sums = found.map(|it| (count + it.files().len(), bytes + it.bytes()));
            match sums {
                Ok(sums) if sums.0 <= TREE_FILES_MAX && sums.1 < memory => {
                    (count, bytes) = sums;
                    self.placements.push(placement);
                }
                _ => large.push(whole),
            }
        }
        large
    }

    /// Finds the files for `/in`.
    pub fn files(&self) -> Result<InputFiles, Error> {
        InputFiles::find(&self.placements)
    }

    /// Finds and checks all inputs, for a program with these arguments and `memory` bytes.
    pub fn find(&self, args: &[String], memory: u64) -> Result<Inputs, Error> {
        let streams = sources::inputs(&self.streams)?;
        let is_named = |arg: &String| placeholder::contains(arg, Placeholder::Input);
        let name = if args.iter().any(is_named) {
            input_name(&streams)?
        } else {
            String::new()
        };
        let files = self.files()?;
        files.check_input_name(&name)?;
        files.check_memory(memory)?;
        Ok(Inputs {
            streams,
            files,
            name,
        })
    }
}

impl Inputs {
    /// Fails if a file is in the data folder of any peer. Workers can read a job's input, so a job
    /// file from a stranger could otherwise steal the keys and tokens there.
    pub fn refuse_data_folders(&self) -> Result<(), Error> {
        let streams = self.streams.iter().filter_map(|source| match source {
            Source::File(path) => Some(path),
            Source::Stdin | Source::Blob(_) => None,
        });
        let mut seen = BTreeSet::new();
        let mut parents = BTreeSet::new();
        for path in streams.chain(self.files.files().iter().map(|file| &file.path)) {
            // A symbolic link may lead into a data folder, or from there to a key elsewhere.
            let link = path.is_symlink().then_some(path.as_path());
            let parent = path.parent().filter(|&parent| parents.insert(parent));
            let places = link.into_iter().chain(parent);
            let places = places.map(|place| Path::new(".").join(place));
            for place in places.filter_map(|place| place.canonicalize().ok()) {
                let mut new = place
                    .ancestors()
                    .take_while(|folder| seen.insert(folder.to_path_buf()));
                if new.any(Home::is_data_folder) {
                    return Err(Error::usage(format!(
                        "{} is in a peer's private data folder, and workers can read a job's \
                         input: leave it out",
                        path.display()
                    )));
                }
            }
        }
        Ok(())
    }
}

/// Whether what looks like `SRC:DST` matches files as a whole, as `run 10:30/*.txt` may.
fn is_pattern_with_colon(value: &Path) -> bool {
    let matches = |text| pattern::files(text).is_ok_and(|files| !files.is_empty());
    let text = value.to_str().filter(|text| pattern::is_pattern(text));
    split(value).1.is_some() && text.is_some_and(matches)
}

/// Splits `SRC:DST` at its last colon, except for those in `\:` and in a class like `[:digit:]`.
fn split(value: &Path) -> (PathBuf, Option<OsString>) {
    let bytes = value.as_os_str().as_bytes();
    let is_separator = |&at: &usize| {
        bytes[at] == b':' && !matches!(bytes[at - 1..], [b'\\' | b'[', ..] | [_, _, b']', ..])
    };
    match (1..bytes.len()).rev().find(is_separator) {
        None => (unescaped(bytes).into(), None),
        Some(colon) => (
            unescaped(&bytes[..colon]).into(),
            Some(unescaped(&bytes[colon + 1..])),
        ),
    }
}

/// Replaces `\:` by `:`.
fn unescaped(bytes: &[u8]) -> OsString {
    let mut name = Vec::with_capacity(bytes.len());
    for &byte in bytes {
        if byte == b':' && name.last() == Some(&b'\\') {
            name.pop();
        }
        name.push(byte);
    }
    OsString::from_vec(name)
}

/// `input` with the extension that all sources share, because programs recognise formats by it.
fn input_name(streams: &[Source]) -> Result<String, Error> {
    let mut extensions = streams.iter().map(Source::extension);
    let Some(first) = extensions.next() else {
        return Err(Error::usage(
            "`{input}` in the program's arguments needs an input for the tasks: name one with -i \
             SRC",
        ));
    };
    let name = first.filter(|first| extensions.all(|other| other == Some(first)));
    let name = name
        .map(|extension| format!("{INPUT_NAME}.{extension}"))
        .filter(|name| tree::is_name(name));
    Ok(name.unwrap_or_else(|| INPUT_NAME.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_colon_separates_source_and_place() {
        let cases = [
            ("data", "data", None),
            ("data:x", "data", Some("x")),
            ("data:", "data", Some("")),
            ("a:b:x/y", "a:b", Some("x/y")),
            (":x", ":x", None),
            (r"logs/10\:*.txt", "logs/10:*.txt", None),
            (r"10\:30:at", "10:30", Some("at")),
            (r"data:10\:30", "data", Some("10:30")),
            (r"a\b", r"a\b", None),
        ];
        for (text, source, place) in cases {
            let expected = (source.into(), place.map(Into::into));
            assert_eq!(split(Path::new(text)), expected, "{text}");
        }
    }

    #[test]
    fn urls_are_no_inputs() {
        for url in ["https://example.org/data.csv", "s3://bucket/key:x"] {
            let error = InputArgs::new(&[url.into()]).expect_err(url);
            assert!(error.message().contains("download the file first"), "{url}");
        }
    }

    #[test]
    fn an_existing_file_may_have_a_colon_in_its_name() {
        let root = tempfile::tempdir().expect("a folder");
        let path = root.path().join("10:30.log");
        std::fs::write(&path, "x").expect("written");
        let args = InputArgs::new(&[path, "-".into()]).expect("named");
        assert_eq!((args.streams.len(), args.placements.len()), (2, 0));
    }

    #[test]
    fn a_tasks_input_has_the_extension_that_all_sources_share() {
        let name = |paths: &[&str]| {
            let source = |path: &&str| {
                if *path == "-" {
                    Source::Stdin
                } else {
                    Source::File(path.into())
                }
            };
            input_name(&paths.iter().map(source).collect::<Vec<_>>()).expect("a name")
        };
        assert_eq!(name(&["a.png"]), "input.png");
        assert_eq!(name(&["x/a.png", "y/b.png"]), "input.png");
        assert_eq!(name(&["a.png", "b.jpg"]), "input");
        assert_eq!(name(&["a.png", "b"]), "input");
        assert_eq!(name(&["a.png", "-"]), "input");
        assert_eq!(name(&["-"]), "input");
        assert_eq!(name(&["archive.tar.gz"]), "input.gz");
        assert_eq!(name(&["a.b\\c"]), "input");
        input_name(&[]).expect_err("there is none");
    }
}
