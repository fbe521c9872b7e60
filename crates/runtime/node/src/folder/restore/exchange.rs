//! Exchanges the entries of a data folder for those of a copied backup, by renames alone.
//!
//! The path of the copy says how far that is, so the next attempt goes on after any kill:
//!
//! | the copy is | next step |
//! | --- | --- |
//! | `restore.partial/waiting` | none: the folder is unchanged, and the copy can go |
//! | `restoring/waiting` | the outgoing entries move into `restoring` |
//! | `restoring/entering` | what the folder lacks moves out of the copy |
//! | gone | `restoring` becomes `before-restore-NUMBER` |

use crate::folder::{entry_of, has_entries_inside};
use pocketmesh_home::layout::{self, Entry, Restore};
use pocketmesh_io::atomic_file::{create_folder, sync_folder};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

const WAITING: &str = "waiting";
const ENTERING: &str = "entering";

/// The exchange in a data folder that the caller has locked.
#[derive(Debug, Clone, Copy)]
pub struct Exchange<'a>(pub &'a Path);

impl Exchange<'_> {
    /// Returns an empty folder for the copy.
    pub fn begin(self) -> io::Result<PathBuf> {
        self.discard()?;
        let copy = layout::PARTIAL_RESTORE.path(self.0).join(WAITING);
        create_folder(&copy)?;
        Ok(copy)
    }

    /// Removes a copy that was not committed.
    pub fn discard(self) -> io::Result<()> {
        let partial = layout::PARTIAL_RESTORE.path(self.0);
        if partial.try_exists()? {
            fs::remove_dir_all(partial)?;
        }
        Ok(())
    }

    /// From here on the folder does not open, until [`finish`](Self::finish) has succeeded.
    pub fn commit(self) -> io::Result<()> {
        fs::rename(
            layout::PARTIAL_RESTORE.path(self.0),
            layout::RESTORING.path(self.0),
        )
    }

    /// Takes the remaining steps. Returns the folder with the outgoing entries.
    pub fn finish(self) -> io::Result<PathBuf> {
        sync_folder(self.0)?;
        self.finish_with(move_durably)
    }

    fn finish_with(
        self,
        mut rename: impl FnMut(&Path, &Path) -> io::Result<()>,
    ) -> io::Result<PathBuf> {
        let aside = layout::RESTORING.path(self.0);
        let waiting = aside.join(WAITING);
        let entering = aside.join(ENTERING);
        if waiting.try_exists()? {
            for path in self.outgoing(&waiting) {
                // An entry inside another one has left with it.
                if path.symlink_metadata().is_ok() {
                    rename(&path, &aside.join(self.name_of(&path)))?;
                }
            }
            rename(&waiting, &entering)?;
        }
        if entering.try_exists()? {
            let mut names = self.lacking(&entering, Path::new(""))?;
            names.sort_by_key(|name| name == Path::new(layout::VERSION.name));
            for name in names {
                rename(&entering.join(&name), &self.0.join(&name))?;
            }
            fs::remove_dir_all(&entering)?;
        }
        let mut numbered =
            (1..=u32::MAX).map(|number| layout::BEFORE_RESTORE.member(self.0, number));
        let free = numbered
            .find(|path| path.symlink_metadata().is_err())
            .unwrap_or_default();
        rename(&aside, &free)?;
        Ok(free)
    }

    /// The paths that make way for the backup's `copy`. The version leaves first and returns last,
    /// so that an older release does not open the folder in between either.
    pub fn outgoing(self, copy: &Path) -> Vec<PathBuf> {
        let mut paths: Vec<_> = layout::all()
            .iter()
            .flat_map(|entry| self.outgoing_of(entry, copy))
            .collect();
        paths.sort_by_key(|path| *path != layout::VERSION.path(self.0));
        paths
    }

    fn outgoing_of(self, entry: &Entry, copy: &Path) -> Vec<PathBuf> {
        match entry.restore {
            Restore::Kept => Vec::new(),
            Restore::Replaced => entry.find(self.0),
            Restore::Repaired => {
                let damaged = entry.check(self.0).into_iter().map(|damage| damage.path);
                damaged
                    .filter(|path| copy.join(self.name_of(path)).exists())
                    .collect()
            }
        }
    }

    /// The relative paths below `folder` that `copy` has and the data folder lacks.
    fn lacking(self, copy: &Path, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let mut names = Vec::new();
        for file in fs::read_dir(copy.join(folder))? {
            let name = folder.join(file?.file_name());
            let present = self.0.join(&name);
            // The files of one entry belong together, and are not mixed with older ones.
            let is_merged = has_entries_inside(&name) || entry_of(&name).is_none();
            match present.symlink_metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => names.push(name),
                Err(error) => return Err(error),
                Ok(_) if is_merged && present.is_dir() && copy.join(&name).is_dir() => {
                    names.extend(self.lacking(copy, &name)?);
                }
                Ok(_) => {}
            }
        }
        Ok(names)
    }

    fn name_of(self, path: &Path) -> &Path {
        path.strip_prefix(self.0).expect("it is in the data folder")
    }
}

fn move_durably(from: &Path, to: &Path) -> io::Result<()> {
    let [source, target] = [from, to].map(|path| path.parent().expect("it is in a folder"));
    create_folder(target)
        .and_then(|()| fs::rename(from, to))
        .and_then(|()| sync_folder(target))
        .and_then(|()| sync_folder(source))
        .map_err(|error| {
            let text = format!(
                "failed to move {} to {}: {error}",
                from.display(),
                to.display()
            );
            io::Error::new(error.kind(), text)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_home::{Home, OpenError};

    /// A file's name, and its text in the folder, in the backup, afterwards, and set aside.
    const FILES: [[&str; 5]; 14] = [
        ["version", "9", "8", "8", "9"],
        ["journal", "new", "old", "old", "new"],
        ["journal.7", "new", "", "", "new"],
        ["index/db", "new", "", "", "new"],
        ["blobs/aa/1", "", "old", "old", ""],
        ["blobs/partial/2", "new", "", "", "new"],
        ["device.json", "damaged", "old", "damaged", ""],
        ["native/a/1", "new", "", "new", ""],
        ["proofs/a", "new", "", "", "new"],
        ["lent.json", "{}", "", "{}", ""],
        ["measures.json", "", "{}", "{}", ""],
        ["addresses.json", "damaged", "[]", "[]", "damaged"],
        ["notes/a", "new", "old", "new", ""],
        ["notes/b", "", "old", "old", ""],
    ];

    fn write(path: &Path, text: &str) {
        if !text.is_empty() {
            fs::create_dir_all(path.parent().expect("a folder")).expect("made");
            fs::write(path, text).expect("written");
        }
    }

    #[test]
    fn an_exchange_that_stops_at_any_step_ends_the_same() {
        for steps in 0..u32::MAX {
            let root = tempfile::tempdir().expect("a folder");
            let dir = root.path();
            let exchange = Exchange(dir);
            let copy = exchange.begin().expect("begun");
            for [name, present, backup, ..] in FILES {
                write(&dir.join(name), present);
                write(&copy.join(name), backup);
            }
            exchange.commit().expect("committed");
            let mut left = steps;
            let first = exchange.finish_with(|from, to| {
                left = left.checked_sub(1).ok_or(io::ErrorKind::StorageFull)?;
                move_durably(from, to)
            });
            if first.is_err() {
                assert!(matches!(Home::open(dir), Err(OpenError::Restoring(_))));
                exchange.finish().expect("finished");
            }
            for [name, _, _, after, aside] in FILES {
                let read =
                    |folder: &Path| fs::read_to_string(folder.join(name)).unwrap_or_default();
                assert_eq!(read(dir), after, "{name}, {steps} steps");
                assert_eq!(
                    read(&dir.join("before-restore-1")),
                    aside,
                    "{name}, {steps} steps"
                );
            }
            if first.is_ok() {
                break;
            }
        }
    }
}
