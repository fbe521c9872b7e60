//! The file or folder of this machine that gets stored files. All calls block.

use super::names::{Names, in_the_way};
use crate::{
    listing::Found,
    paths::{self, Kind},
    put::Root,
};
use pocketmesh_api::storage::StoredFile;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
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
    names: RefCell<Names>,
    /// Those inside `top` that are known to exist, and to be no links.
    folders: RefCell<HashSet<PathBuf>>,
}

impl<'a> Target<'a> {
    pub fn new(found: &'a Found, top: &'a Path) -> Self {
        Self {
            found,
            top,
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

    /// Creates a stored folder. Until it is stamped, its owner can write to it, and others have no
    /// more rights than they will have then.
    pub fn open_folder(&self, folder: &StoredFile) -> io::Result<PathBuf> {
        let inside = self.inside(folder)?;
        self.create_folder(&inside)?;
        let place = self.top.join(inside);
        if let Some(mode) = folder.mode {
            // Some file systems have no modes.
            let _ = fs::set_permissions(&place, Permissions::from_mode(mode & 0o755 | OWNER_BITS));
        }
        Ok(place)
    }

    fn inside(&self, file: &StoredFile) -> io::Result<PathBuf> {
        let start = self.found.folder.as_ref().map_or(0, String::len);
        paths::local(&file.path[start..])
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
            if !is_made && !self.found.has(&path) {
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

/// An object of S3 has only the time at which it was stored.
fn time_of(file: &StoredFile) -> (i64, u32) {
    let stored = file.stored.unwrap_or_default().0;
    file.modified
        .unwrap_or(((stored / 1000) as i64, (stored % 1000) as u32 * 1_000_000))
}

pub fn stamp(place: &Path, file: &StoredFile) -> io::Result<()> {
    // We do not store owners. With set-id bits, a program would run as the restoring user.
    let bits = if Kind::of(file) == Kind::Folder {
        0o7777
    } else {
        0o1777
    };
    if let Some(mode) = file.mode.filter(|_| Kind::of(file) != Kind::Link) {
        // FAT and the shared storage of Android have no modes.
        let _ = fs::set_permissions(place, Permissions::from_mode(mode & bits));
    }
    let (tv_sec, nanos) = time_of(file);
    let time = Timespec {
        tv_sec,
        tv_nsec: nanos as _,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    Ok(utimensat(CWD, place, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}
