//! Finds the files of a `SRC:DST`, each with its place under `/in`.

use crate::{
    input_files::file::{FILE, InputFile, blob_of},
    sources::{empty_folder, known_len, pattern, unreadable::cannot_read},
};
use pocketmesh_cli::{outcome::Error, system::whole_file};
use pocketmesh_inputs::walk::{Links, Walk};
use pocketmesh_types::limits::TREE_FILES_MAX;
use pocketmesh_types::tree::{self, TreeError};
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

/// Adds all files of one `SRC:DST` to `files`.
pub(super) fn walk(placement: &Placement, files: &mut Vec<InputFile>) -> Result<(), Error> {
    let source = &placement.source;
    if let Some(text) = source.to_str().filter(|text| pattern::is_pattern(text))
        && source.symlink_metadata().is_err()
    {
        return walk_matches(text, &placement.place, files);
    }
    if blob_of(source).is_some() {
        return add_unread(placement, files);
    }
    let metadata = fs::metadata(source).map_err(|error| {
        cannot_read(source, &error).advise("write `\\:` for a colon that belongs to a name")
    })?;
    if metadata.file_type().is_fifo() {
        // Opening it here would take its content from the upload.
        return add_unread(placement, files);
    }
    if !metadata.is_dir() {
        return add(source, place_of_file(placement)?, &metadata, files);
    }
    let before = files.len();
    walk_folder(source, &placement.place, files)?;
    if files.len() == before {
        return Err(empty_folder(source));
    }
    Ok(())
}

/// Adds the files of a folder, below the place `at`.
fn walk_folder(folder: &Path, at: &str, files: &mut Vec<InputFile>) -> Result<(), Error> {
    let root = fs::canonicalize(folder).map_err(|error| cannot_read(folder, &error))?;
    for entry in Walk::new(folder, Links::Follow) {
        let entry = entry.map_err(|error| cannot_read(&error.path, &error.cause))?;
        let path = entry.path();
        if entry.path_is_symlink() {
            check_link(path, &root)?;
        }
        if !entry.file_type().is_dir() {
            let inside = path
                .strip_prefix(folder)
                .expect("a walk stays in its folder");
            let metadata = fs::metadata(path).map_err(|error| cannot_read(path, &error))?;
            add(path, place(at, inside.as_os_str(), path)?, &metadata, files)?;
        }
    }
    Ok(())
}

/// Fails if a link leads out of the folder with the canonical path `root`. Workers could otherwise
/// read a file that nobody has named.
fn check_link(link: &Path, root: &Path) -> Result<(), Error> {
    let target = fs::canonicalize(link).map_err(|error| cannot_read(link, &error))?;
    if target.starts_with(root) {
        return Ok(());
    }
    Err(Error::usage(format!(
        "{} is a symbolic link that leads out of the folder, to {}: add that with an -i of its own",
        link.display(),
        target.display()
    )))
}

/// Adds a source whose length only the upload will tell.
fn add_unread(placement: &Placement, files: &mut Vec<InputFile>) -> Result<(), Error> {
    files.push(InputFile {
        place: place_of_file(placement)?,
        path: placement.source.clone(),
        len: None,
    });
    Ok(())
}

/// Adds the files that match a pattern. Each keeps its name, in the folder `place`.
fn walk_matches(text: &str, place: &str, files: &mut Vec<InputFile>) -> Result<(), Error> {
    let matches = pattern::files(text)?;
    if matches.is_empty() {
        return Err(Error::usage(format!(
            "no file matches the pattern {text}: check it with `ls`"
        )));
    }
    for source in matches {
        let placement = Placement {
            source,
            place: place.into(),
            is_folder: true,
        };
        walk(&placement, files)?;
    }
    Ok(())
}

fn place_of_file(placement: &Placement) -> Result<String, Error> {
    if !placement.is_folder {
        return Ok(placement.place.clone());
    }
    let name = placement.source.file_name().ok_or_else(|| {
        Error::usage(format!(
            "{} has no name: write one after the colon",
            placement.source.display()
        ))
    })?;
    place(&placement.place, name, &placement.source)
}

/// The place of `path`, called `name`, in the folder `folder` under `/in`.
fn place(folder: &str, name: &std::ffi::OsStr, path: &Path) -> Result<String, Error> {
    let shown = path.display();
    let name = name.to_str().ok_or_else(|| {
        Error::usage(format!(
            "cannot place {shown} under /in: its name is not UTF-8, so rename it"
        ))
    })?;
    let place = if folder.is_empty() {
        name.to_owned()
    } else {
        format!("{folder}/{name}")
    };
    match tree::is_path(&place) {
        true => Ok(place),
        false => Err(Error::usage(format!(
            "cannot place {shown} under /in: {}",
            TreeError::Path(place)
        ))),
    }
}

fn add(
    path: &Path,
    place: String,
    metadata: &Metadata,
    files: &mut Vec<InputFile>,
) -> Result<(), Error> {
    let shown = path.display();
    if !metadata.is_file() {
        return Err(Error::usage(format!(
            "{shown} is neither a file nor a folder: leave it out"
        )));
    }
    whole_file::check("the input", &shown, metadata.len(), FILE)?;
    if files.len() == TREE_FILES_MAX {
        return Err(Error::usage(format!(
            "there are more than {TREE_FILES_MAX} files for /in: put them into an archive that \
             the program reads"
        )));
    }
    fs::File::open(path).map_err(|error| cannot_read(path, &error))?;
    files.push(InputFile {
        place,
        path: path.into(),
        len: known_len(path, metadata),
    });
    Ok(())
}

/// One `SRC:DST` of `-i`: a file or folder, and its place under `/in`.
#[derive(Debug, PartialEq, Eq)]
pub struct Placement {
    pub(super) source: PathBuf,
    /// Relative to `/in`, with `/` as separator; empty for `/in` itself.
    pub(super) place: String,
    /// Whether `place` is a folder, in which a file keeps its own name.
    pub(super) is_folder: bool,
}

impl Placement {
    /// Parses DST. It is relative to `/in`, and names a folder if it is empty, is `.`, or ends with
    /// `/`.
    pub fn new(source: &Path, place: &OsStr) -> Result<Self, Error> {
        let shown = place.display();
        let text = place
            .to_str()
            .ok_or_else(|| Error::usage(format!("{shown}: a path under /in must be UTF-8")))?;
        if text.starts_with('/') {
            return Err(Error::usage(format!(
                "{shown}: the path after the colon is relative to /in: remove the leading `/`"
            )));
        }
        let names: Vec<&str> = text
            .split('/')
            .filter(|name| !matches!(*name, "" | "."))
            .collect();
        let is_folder = matches!(text.rsplit('/').next(), None | Some("" | "."));
        let place = names.join("/");
        if !place.is_empty() && !tree::is_path(&place) {
            return Err(Error::usage(format!(
                "cannot place {} under /in: {}; change DST",
                source.display(),
                TreeError::Path(place)
            )));
        }
        Ok(Self {
            source: source.into(),
            place,
            is_folder,
        })
    }

    /// The source with its own place, which is `.` for `/in` itself. `None` unless the source is
    /// one file or folder.
    pub fn whole(&self) -> Option<(PathBuf, String)> {
        let place = match self.source.metadata().ok()? {
            about if about.is_file() => place_of_file(self).ok()?,
            about if !about.is_dir() => return None,
            _ if self.place.is_empty() => ".".into(),
            _ => self.place.clone(),
        };
        Some((self.source.clone(), place))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::OsStr;
    use std::os::unix::fs::symlink;
    use std::path::PathBuf;

    struct Tree(tempfile::TempDir);

    impl Tree {
        fn new(files: &[&str]) -> Self {
            let tree = Self(tempfile::tempdir().expect("a folder"));
            for file in files {
                let path = tree.at(file);
                fs::create_dir_all(path.parent().expect("a folder")).expect("made");
                fs::write(path, file).expect("written");
            }
            tree
        }

        fn at(&self, path: &str) -> PathBuf {
            self.0.path().join(path)
        }

        fn places(&self, source: &str, place: &str) -> Result<Vec<String>, String> {
            let mut files = Vec::new();
            let placement = Placement::new(&self.at(source), OsStr::new(place)).expect("a place");
            walk(&placement, &mut files).map_err(|error| error.message().to_owned())?;
            Ok(files.into_iter().map(|file| file.place).collect())
        }
    }

    #[test]
    fn a_file_goes_to_its_place_or_into_that_folder() {
        let tree = Tree::new(&["a.txt"]);
        for (place, expected) in [
            ("", "a.txt"),
            (".", "a.txt"),
            ("x", "x"),
            ("x/y", "x/y"),
            ("x/", "x/a.txt"),
        ] {
            assert_eq!(
                tree.places("a.txt", place),
                Ok(vec![expected.into()]),
                "{place:?}"
            );
        }
    }

    #[test]
    fn a_folders_files_go_to_its_place_in_order() {
        let tree = Tree::new(&["data/b", "data/a/z", "data/a/y", "data/.hidden"]);
        assert_eq!(tree.places("data", "").expect("found"), ["a/y", "a/z", "b"]);
        assert_eq!(
            tree.places("data", "x/").expect("found"),
            ["x/a/y", "x/a/z", "x/b"]
        );
        assert_eq!(tree.places("data/.", "x").expect("found").len(), 4);
    }

    #[test]
    fn links_within_the_folder_are_followed() {
        let tree = Tree::new(&["data/a/x", "data/b"]);
        symlink("../b", tree.at("data/a/link")).expect("linked");
        symlink("a", tree.at("data/c")).expect("linked");
        assert_eq!(
            tree.places("data", "").expect("found"),
            ["a/link", "a/x", "b", "c/link", "c/x"]
        );
        symlink("data", tree.at("named")).expect("linked");
        assert_eq!(
            tree.places("named", "")
                .expect("a person may name a link")
                .len(),
            5
        );
    }

    #[test]
    fn links_that_leave_the_folder_dangle_or_loop_are_refused() {
        for (target, expected) in [
            ("..", "leads out"),
            ("../secret", "leads out"),
            ("none", "no such file"),
            (".", "contains it"),
        ] {
            let tree = Tree::new(&["data/a", "secret"]);
            symlink(target, tree.at("data/link")).expect("linked");
            let error = tree.places("data", "").expect_err(target);
            assert!(error.contains(expected), "{error}");
            assert!(error.contains("data/link"), "{error}");
        }
    }

    #[test]
    fn anything_but_files_and_folders_is_refused() {
        let tree = Tree::new(&["data/a"]);
        let _socket =
            std::os::unix::net::UnixListener::bind(tree.at("data/socket")).expect("bound");
        assert!(
            tree.places("data", "")
                .expect_err("a socket")
                .contains("neither a file nor a folder")
        );
        assert!(
            tree.places("data/socket", "x")
                .expect_err("a socket")
                .contains("neither a file nor a folder")
        );
        assert!(
            tree.places("none", "x")
                .expect_err("nothing")
                .contains("no such file")
        );
        fs::create_dir(tree.at("empty")).expect("made");
        assert!(
            tree.places("empty", "x")
                .expect_err("empty")
                .contains("no file in the folder")
        );
    }

    #[test]
    fn names_that_are_not_portable_are_refused() {
        use std::os::unix::ffi::OsStrExt;
        for name in [b"a\\b".as_slice(), b"a\nb", b"a\xff"] {
            let tree = Tree::new(&["data/a"]);
            fs::write(tree.at("data").join(OsStr::from_bytes(name)), "x").expect("written");
            tree.places("data", "").expect_err("no name");
        }
    }

    #[test]
    fn too_many_files_are_refused_early() {
        let tree = Tree::new(&[]);
        (0..=TREE_FILES_MAX).for_each(|n| fs::write(tree.at(&n.to_string()), "").expect("written"));
        assert!(
            tree.places(".", "")
                .expect_err("too many")
                .contains("more than 4096 files")
        );
    }
}
