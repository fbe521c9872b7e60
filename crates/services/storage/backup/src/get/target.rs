//! The file or folder of this machine that gets stored files. All calls block.

use super::{
    journal::Journal,
    names::{Names, in_the_way},
    stamp::{Stamper, set_time},
};
use crate::{
    listing::Found,
    paths::{self, Kind},
    put::Root,
};
use pocketmesh_storage_api::storage::StoredFile;
use std::{
    cell::RefCell,
    collections::HashSet,
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};
use walkdir::WalkDir;

const OWNER_BITS: u32 = 0o700;

pub struct Target<'a> {
    found: &'a Found,
    top: &'a Path,
    /// Whether folders that were there get their stored modes too.
    force: bool,
    journal: RefCell<Journal>,
    names: RefCell<Names>,
    /// Those inside `top` that are known to exist, and to be no links.
    folders: RefCell<HashSet<PathBuf>>,
}

impl<'a> Target<'a> {
    pub fn new(found: &'a Found, top: &'a Path, force: bool) -> Self {
        Self {
            found,
            top,
            force,
            journal: RefCell::new(Journal::read(top)),
            names: RefCell::default(),
            folders: RefCell::default(),
        }
    }

    /// Whether anything can lie beside the stored files.
    pub fn has_files(&self) -> bool {
        self.found.folder.is_none()
            || fs::read_dir(self.top).is_ok_and(|mut it| it.next().is_some())
    }

    /// Where a file goes, and what is there. Creates the folders above it.
    pub fn place(&self, file: &StoredFile) -> io::Result<(PathBuf, Option<Metadata>)> {
        if self.found.folder.is_none() {
            self.top.parent().map_or(Ok(()), create_folders)?;
            return Ok((self.top.into(), self.top.symlink_metadata().ok()));
        }
        let inside = self.inside(file)?;
        inside
            .parent()
            .map_or(Ok(()), |it| self.create_folder(it))?;
        let place = self.top.join(inside);
        let there = place.symlink_metadata().ok();
        if there.is_some() {
            self.names.borrow_mut().check(&place)?;
        }
        Ok((place, there))
    }

    fn stored_folders(&self) -> impl Iterator<Item = &'a StoredFile> {
        let folders = self
            .found
            .files
            .iter()
            .filter(|it| Kind::of(it) == Kind::Folder);
        folders.filter(|it| it.problem.is_none())
    }

    fn name_of<'f>(&self, file: &'f StoredFile) -> &'f str {
        &file.path[self.found.folder.as_ref().map_or(0, String::len)..]
    }

    /// Notes which of the stored folders are not there yet.
    pub fn begin(&self) -> io::Result<()> {
        let is_missing = |it: &&StoredFile| {
            self.inside(it)
                .is_ok_and(|it| self.top.join(it).symlink_metadata().is_err())
        };
        let missing = Vec::from_iter(self.stored_folders().filter(is_missing));
        if missing.is_empty() {
            return Ok(());
        }
        create_folders(self.top)?;
        let names = missing.into_iter().map(|it| self.name_of(it).to_owned());
        self.journal.borrow_mut().add(names)
    }

    fn may_change(&self, folder: &StoredFile) -> bool {
        self.force || self.journal.borrow().has(self.name_of(folder))
    }

    /// Forgets which folders were created, unless a repeated command must open one of them again.
    pub fn end(&self, is_whole: bool) -> io::Result<()> {
        let is_closed =
            |it: &StoredFile| it.mode.is_some_and(|mode| mode & OWNER_BITS != OWNER_BITS);
        if self.found.folder.is_none() || (!is_whole && self.stored_folders().any(is_closed)) {
            return Ok(());
        }
        self.journal.borrow().remove()
    }

    /// Gives a folder what is stored of it, as far as it may.
    pub fn close_folder(
        &self,
        folder: &StoredFile,
        place: &Path,
        stamper: &Stamper,
    ) -> io::Result<()> {
        if self.may_change(folder) {
            return stamper.stamp(place, folder);
        }
        // The folder may belong to somebody else.
        let _ = set_time(place, folder);
        Ok(())
    }

    /// Creates a stored folder. Until it is stamped, its owner can write to it, and others have no
    /// more rights than they will have then.
    pub fn open_folder(&self, folder: &StoredFile) -> io::Result<PathBuf> {
        let inside = self.inside(folder)?;
        self.create_folder(&inside)?;
        let place = self.top.join(inside);
        if let Some(mode) = folder.mode.filter(|_| self.may_change(folder)) {
            // Until the folder has its group and its ACL, the group's bits may mean other people.
            let bits = if folder.attributes.is_some() {
                0o700
            } else {
                0o755
            };
            // Some file systems have no modes.
            let _ = fs::set_permissions(&place, Permissions::from_mode(mode & bits | OWNER_BITS));
        }
        Ok(place)
    }

    fn inside(&self, file: &StoredFile) -> io::Result<PathBuf> {
        paths::local(self.name_of(file))
            .filter(|_| paths::is_file(&file.path) || file.len == 0)
            .ok_or_else(|| io::Error::other("no file can have this name; fetch it through S3"))
    }

    fn create_folder(&self, inside: &Path) -> io::Result<()> {
        if self.folders.borrow().contains(inside) {
            return Ok(());
        }
        if let Some(parent) = inside.parent() {
            self.create_folder(parent)?;
            self.names
                .borrow_mut()
                .create_folder(&self.top.join(inside))?;
        } else {
            create_folders(self.top)?;
        }
        self.folders.borrow_mut().insert(inside.into());
        Ok(())
    }

    /// The files and topmost folders that are not stored, each with the path that it would have.
    pub fn others(&self) -> Vec<(PathBuf, String)> {
        let Some(top) = self.found.folder.clone() else {
            let logs = paths::LOG_SUFFIXES.map(|suffix| {
                let place = paths::with_suffix(self.top, suffix);
                (place, self.found.files[0].path.clone() + suffix)
            });
            return logs
                .into_iter()
                .filter(|(place, _)| place.exists())
                .collect();
        };
        let root = Root {
            place: self.top.into(),
            top,
        };
        let folders = self.folders.borrow();
        let listing = |inside| {
            WalkDir::new(self.top.join(inside))
                .min_depth(1)
                .max_depth(1)
        };
        let mut others = Vec::new();
        for entry in folders.iter().flat_map(listing).flatten() {
            let path = root.path_of(entry.path(), entry.file_type().is_dir());
            let is_made = entry
                .path()
                .strip_prefix(self.top)
                .is_ok_and(|it| folders.contains(it));
            if !is_made && !self.found.has(&path) && !self.journal.borrow().is_at(entry.path()) {
                others.push((entry.into_path(), path));
            }
        }
        others.sort();
        others
    }
}

fn create_folders(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder).map_err(|error| {
        folder
            .ancestors()
            .find(|it| it.is_file())
            .map_or(error, in_the_way)
    })
}
