//! Repeats in the owner's folder what tasks have done besides writing files: their removals and
//! modes. specs/protocol/sent.md §4.
//!
//! A lender may name any path. Only the job says where a removal counts.

use crate::result_folder::returned::{
    paths::{content_of, is_returned, is_written_since},
    tally::Returned,
};
use pocketmesh_api::{TaskFiles, files::Seen};
use pocketmesh_cli::{format::terminal::one_line, outcome::Error, output};
use pocketmesh_types::{Output, UnixTime, folder};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::mem::take;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

const PERMISSIONS: u32 = 0o777;

/// Where the changes go.
pub struct Places<'a> {
    pub folder: &'a Path,
    /// Has the tasks' files until they go there.
    pub partial: &'a Path,
    /// The returned paths and the folders above them, below `folder`. Only these may be links.
    pub named: &'a BTreeSet<PathBuf>,
}

/// What one task has done.
#[derive(Default)]
pub struct Changes {
    pub began: UnixTime,
    removed: BTreeMap<PathBuf, Seen>,
    modes: BTreeMap<String, u32>,
    /// The same for paths that the job does not name, and that are free.
    new_modes: BTreeMap<String, u32>,
    /// The links that it returns. No mode is set through them.
    pub links: BTreeSet<String>,
    /// The files and empty folders that it has added outside of its returned paths.
    added: BTreeSet<String>,
    /// Whether one of its files is left out, or stays with the job. That may be made of a removed one.
    pub is_incomplete: bool,
}

impl Changes {
    /// Takes them out of a line of the task, which returns these `roots` to `folder`.
    pub fn take_from(
        &mut self,
        list: &mut TaskFiles,
        roots: &[String],
        folder: &Path,
    ) -> Result<(), Error> {
        for (path, seen) in take(&mut list.removed) {
            if !(folder::is_path(&path) && is_returned(roots, &path)) {
                return Err(Error::failed(format!(
                    "task {} has removed {path:?}, which it cannot return",
                    list.index
                )));
            }
            self.removed.insert(path.into(), seen);
        }
        let modes = take(&mut list.modes).into_iter();
        for (path, mode) in modes.filter(|(path, _)| folder::is_path(path)) {
            if is_returned(roots, &path) {
                self.modes.insert(path, mode);
            } else if folder.join(&path).symlink_metadata().is_err() {
                self.new_modes.insert(path, mode);
            }
        }
        Ok(())
    }

    /// Notes a path that the task has added, and that was free.
    pub fn add(&mut self, path: String) {
        self.added.insert(path);
    }

    /// Removes what is still as the task saw it.
    pub fn remove(&self, places: &Places<'_>, returned: &mut Returned) {
        // In this order, a folder is empty when its turn comes.
        for (path, seen) in self.removed.iter().rev() {
            let place = places.folder.join(path);
            let about = places.about(path);
            // An earlier command has removed it, and may have put something else there.
            let Some(about) = about.filter(|it| it.is_dir() == (*seen == Seen::Folder)) else {
                continue;
            };
            let removal = if self.is_incomplete {
                Err(io::Error::other(
                    "another file of that task has not come back; name that with `--return`",
                ))
            } else if is_written_since(&place, self.began) || !is_as_seen(&place, &about, seen) {
                Err(io::Error::other("it has changed since"))
            } else if about.is_dir() {
                fs::remove_dir(&place)
            } else {
                fs::remove_file(&place)
            };
            match removal {
                Ok(()) => returned.removed += 1,
                Err(error) => {
                    output::note(one_line(&format!(
                        "warning: kept {path:?}, which a task has removed: {error}"
                    )));
                    returned.kept += 1;
                }
            }
        }
    }

    /// Call this before the files go to their places, so that none is ever more open than it should.
    pub fn set_modes_of_files(&self, places: &Places<'_>) -> Result<(), Error> {
        // An added file is never a program.
        for (path, mode) in self.modes(0o666) {
            let place = places.partial.join(path);
            if place.symlink_metadata().is_ok_and(|it| it.is_file()) {
                set_mode(&place, mode | 0o400)?;
            }
        }
        Ok(())
    }

    /// Call this afterwards, because a folder may become read-only.
    pub fn set_modes_of_folders(&self, places: &Places<'_>) -> Result<(), Error> {
        let is_linked = |path: &str| {
            let mut way = Path::new(path).ancestors().filter_map(Path::to_str);
            way.any(|above| self.links.contains(above))
        };
        for (path, mode) in self.modes(PERMISSIONS).filter(|(path, _)| !is_linked(path)) {
            let place = places.folder.join(path);
            let about = places.about(path.as_ref());
            let is_named_link = places.named.contains(&place) && place.is_dir();
            if about.is_some_and(|about| about.is_dir() || is_named_link) {
                set_mode(&place, mode | 0o500)?;
            }
        }
        Ok(())
    }

    /// The modes that count. Those outside of the returned paths keep only the `allowed` bits.
    fn modes(&self, allowed: u32) -> impl Iterator<Item = (&String, u32)> {
        let is_own = |path: &String| {
            let folder = format!("{path}/");
            let next = self.added.range(folder.clone()..).next();
            self.added.contains(path) || next.is_some_and(|next| next.starts_with(&folder))
        };
        let new = self.new_modes.iter().filter(move |(path, _)| is_own(path));
        let named = self.modes.iter().map(|(path, mode)| (path, *mode));
        named.chain(new.map(move |(path, mode)| (path, mode & allowed)))
    }
}

impl Places<'_> {
    /// What the owner has at a path. `None` also if the way there leads through a link that the job
    /// does not name, or that a task returns.
    fn about(&self, path: &Path) -> Option<Metadata> {
        let is_detour = |above: &Path| {
            let place = self.folder.join(above);
            place.is_symlink()
                && (!self.named.contains(&place) || self.partial.join(above).is_symlink())
        };
        let mut way = path.ancestors().skip(1).filter(|above| !above.is_empty());
        let about = self.folder.join(path).symlink_metadata().ok();
        about.filter(|_| !way.any(is_detour))
    }
}

/// Gives the `new` file the mode of the one at `place`, as writing into that would. A task's `mode`
/// counts if it is another.
pub fn keep_mode(place: &Path, new: &Path, mode: Option<u32>) -> Result<(), Error> {
    let old = place.symlink_metadata().ok().filter(Metadata::is_file);
    match old.map(|old| old.mode() & PERMISSIONS) {
        Some(old) if mode.is_none_or(|mode| mode == old) => set_mode(new, old),
        _ => Ok(()),
    }
}

fn set_mode(place: &Path, mode: u32) -> Result<(), Error> {
    let set = fs::set_permissions(place, Permissions::from_mode(mode & PERMISSIONS));
    set.or_else(|error| match error.kind() {
        // Some file systems keep no modes.
        ErrorKind::Unsupported | ErrorKind::PermissionDenied => Ok(()),
        _ => Err(Error::failed(format!(
            "cannot set the mode of {}: {error}",
            place.display()
        ))),
    })
}

fn is_as_seen(place: &Path, about: &Metadata, seen: &Seen) -> bool {
    match *seen {
        Seen::Folder => about.is_dir(),
        Seen::Link(ref target) => fs::read_link(place).is_ok_and(|now| now == Path::new(target)),
        Seen::Content { blob, len } => {
            about.is_file() && content_of(place).is_ok_and(|now| now == Output { id: blob, len })
        }
        Seen::Stamp { len, modified_ns } => {
            let nanos = i128::from(about.mtime()) * 1_000_000_000 + i128::from(about.mtime_nsec());
            about.len() == len && folder::time_from_nanos(nanos).as_nanos() == modified_ns.into()
        }
    }
}
