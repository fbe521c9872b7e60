//! Lists what a folder stands for as an input.
//!
//! Hidden files are mostly secrets, such as `.env`, or copies, such as `.ipynb_checkpoints`. So
//! they are left out, except where the rest of the folder would not work without them: in installed
//! software, and in a Zarr store. A folder that is written `FOLDER/.` keeps all, as for `cp -r`.

use std::{
    ffi::OsStr,
    io,
    path::{Path, PathBuf},
};
pub use walkdir::DirEntry;
use walkdir::WalkDir;

/// Hidden names that are a part of their folder: Zarr's metadata, and the libraries of a wheel.
const PARTS: [&str; 6] = [
    ".zarray",
    ".zattrs",
    ".zgroup",
    ".zmetadata",
    ".libs",
    ".dylibs",
];
/// The names of folders that a package manager fills.
const PACKAGE_FOLDERS: [&str; 3] = ["site-packages", "dist-packages", "node_modules"];
/// What marks a folder as a conda environment, or as an installed package of R.
const SOFTWARE_MARKS: [&str; 2] = ["conda-meta", "Meta/package.rds"];

/// What a walk does with the symbolic links in a folder. It always follows the folder's own path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Links {
    /// A link is an entry of its own.
    Keep,
    /// A link stands for its target. One that leads nowhere, or in a circle, is an error.
    Follow,
}

/// A path that a walk cannot read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {cause}", path.display())]
pub struct Error {
    /// The path, beginning with that of the folder.
    pub path: PathBuf,
    /// What the system has answered.
    pub cause: io::Error,
}

/// Yields all that is below a folder, sorted by name, and each folder before its entries.
pub struct Walk {
    root: PathBuf,
    entries: walkdir::IntoIter,
    is_whole: bool,
    left_out: Vec<PathBuf>,
}

impl Walk {
    /// Reads nothing yet. Nothing is below a file.
    pub fn new(folder: &Path, links: Links) -> Self {
        // This drops the `/.`, which would otherwise be in the name of each file.
        let root = PathBuf::from_iter(folder.components());
        let entries = WalkDir::new(&root)
            .min_depth(1)
            .follow_links(links == Links::Follow)
            .sort_by_file_name()
            .into_iter();
        Self {
            root,
            entries,
            is_whole: is_whole(folder),
            left_out: Vec::new(),
        }
    }

    /// Does not enter the folder that was yielded last.
    pub fn skip_folder(&mut self) {
        self.entries.skip_current_dir();
    }

    /// The hidden files and folders that the walk has passed so far.
    pub fn left_out(&self) -> &[PathBuf] {
        &self.left_out
    }

    fn leaves_out(&self, path: &Path) -> bool {
        !self.is_whole
            && path.file_name().is_some_and(is_hidden)
            && path != self.root
            && !is_needed(path)
    }

    fn error(&self, error: walkdir::Error) -> Error {
        let path = error.path().unwrap_or(&self.root).to_owned();
        let cause = error.into_io_error().unwrap_or_else(|| {
            io::Error::other("it is a symbolic link to a folder that contains it")
        });
        Error { path, cause }
    }
}

impl Iterator for Walk {
    type Item = Result<DirEntry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.entries.next()?.map_err(|error| self.error(error)) {
                Ok(entry) if self.leaves_out(entry.path()) => {
                    if entry.file_type().is_dir() {
                        self.skip_folder();
                    }
                    self.left_out.push(entry.into_path());
                }
                // The lock file of an editor may be a link that leads nowhere.
                Err(error) if self.leaves_out(&error.path) => self.left_out.push(error.path),
                found => return Some(found),
            }
        }
    }
}

/// Whether the name of a file or folder begins with a dot.
pub fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// Whether a folder is written `FOLDER/.`, which names its hidden files too.
pub fn is_whole(folder: &Path) -> bool {
    folder.as_os_str().as_encoded_bytes().ends_with(b"/.")
}

/// Whether a path is hidden or lies in a hidden folder, judged by its names alone. A walk also
/// heeds the marks of installed software, which a task could leave in a folder to reveal the rest.
pub fn has_hidden_name(path: &Path) -> bool {
    let names = path.iter().map(Path::new);
    names
        .take_while(|name| !is_called(name, &PACKAGE_FOLDERS))
        .any(|name| is_hidden(name.as_os_str()) && !is_called(name, &PARTS))
}

/// Whether the files around a hidden one depend on it.
fn is_needed(hidden: &Path) -> bool {
    // The named folder may be only a part of an installation, or a link into one.
    let folder = hidden.parent().map(Path::canonicalize).and_then(Result::ok);
    is_called(hidden, &PARTS) || folder.is_some_and(|folder| folder.ancestors().any(is_software))
}

fn is_software(folder: &Path) -> bool {
    is_called(folder, &PACKAGE_FOLDERS)
        || SOFTWARE_MARKS.iter().any(|mark| folder.join(mark).exists())
}

fn is_called(path: &Path, names: &[&str]) -> bool {
    let name = path.file_name().and_then(OsStr::to_str);
    name.is_some_and(|name| names.contains(&name))
}
