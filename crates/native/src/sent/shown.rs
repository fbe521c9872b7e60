//! Where one task finds the sent files. specs/protocol/sent.md §2.
//!
//! A folder, and whatever its owner has named by an absolute path, is mounted at that path. A
//! relative path is also mounted in the task's folder. A link would not do there: `find`, `tar`
//! and `grep -r` would take it for empty, and succeed.

use super::cache::Part;
use crate::{
    checkpoints,
    confinement::view::{self, View},
    files::{self, Temporary},
    folder::{OUT, TEMPORARY},
    task::{FAILED, Fault},
};
use pocketmesh_types::native::plain_path;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, Metadata},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Each mount takes longer than the one before. Beyond so many, small files are copied.
const CHEAP_MOUNTS_MAX: usize = 200;
const COPIED_BYTES_MAX: u64 = 16 << 20;

#[derive(Default)]
pub struct Shown {
    /// Paths in a cell, each with the file or folder of this device that it shows.
    mounts: BTreeMap<PathBuf, PathBuf>,
    /// The relative paths. An empty one means the whole working folder.
    relative: BTreeMap<PathBuf, Target>,
    /// What stands for them in the task's folder, unless the task returns it.
    placed: BTreeSet<PathBuf>,
    /// They stay while the task holds them.
    trees: Vec<Arc<Temporary>>,
}

struct Target {
    /// Its absolute path for its owner.
    at: PathBuf,
    /// Its path for the daemon.
    source: PathBuf,
}

impl Shown {
    /// Adds files of this device's own job, which stay where they are.
    pub fn add_in_place(&mut self, part: &Part) -> Result<(), Fault> {
        for (path, place) in &part.places {
            let source = Path::new("/").join(place).canonicalize();
            self.add(path, place, source.map_err(|_| Fault::changed(place))?);
        }
        Ok(())
    }

    /// Adds files of a cache.
    pub fn add_tree(&mut self, part: &Part, tree: Arc<Temporary>) -> Result<(), Fault> {
        let root = tree.path().canonicalize()?;
        for (path, place) in &part.places {
            let source = root.join(place);
            // Bubblewrap would follow a link to the files of this device.
            if !source.canonicalize().is_ok_and(|real| real == source) {
                let why = format!("{path:?} is not among the sent files");
                return Err(Fault::Task(FAILED, why));
            }
            self.add(path, place, source);
        }
        self.trees.push(tree);
        Ok(())
    }

    pub fn placed(&self) -> &BTreeSet<PathBuf> {
        &self.placed
    }

    pub fn show_in(&self, view: &mut View) -> io::Result<()> {
        let mut outer: Option<&Path> = None;
        for (at, source) in &self.mounts {
            // The outer folder has it already, and its links could lead a mount anywhere.
            if !outer.is_some_and(|outer| at.starts_with(outer)) {
                view.show_sent(source, at)?;
                outer = Some(at);
            }
        }
        Ok(())
    }

    /// Prepares the relative paths in the task's folder `here`, and the folders for the paths that
    /// it `returns`. The task gets copies of those to change. Nothing else may write there before
    /// the task begins, because a link could then lead a mount anywhere.
    pub fn place_in(&mut self, here: &Path, returns: &[String]) -> Result<(), Fault> {
        for path in returns {
            files::create_parents(here, path.as_ref()).map_err(|error| {
                let why = format!("cannot make the folder for {path:?}: {error}");
                Fault::unless_shortage(error, |_| Fault::Task(FAILED, why))
            })?;
        }
        let mut open = Vec::from_iter(std::mem::take(&mut self.relative).into_iter().rev());
        while let Some((path, target)) = open.pop() {
            if path.ancestors().any(|above| self.placed.contains(above)) {
                continue;
            }
            let about = target.source.symlink_metadata()?;
            match here.join(&path).symlink_metadata() {
                // The task writes into this folder, so each entry is placed by itself.
                Ok(existing) if existing.is_dir() => open.extend(target.entries(&path)?),
                // A file of the job has this path.
                Ok(_) => {}
                Err(_) if returns.iter().any(|returned| path.starts_with(returned)) => {
                    target.copy_to(here, &path, &about)?;
                    open.extend(target.entries(&path)?);
                }
                Err(_) => self.place(here, path, target, &about)?,
            }
        }
        Ok(())
    }

    fn place(
        &mut self,
        here: &Path,
        path: PathBuf,
        target: Target,
        about: &Metadata,
    ) -> io::Result<()> {
        let is_copied = self.mounts.len() >= CHEAP_MOUNTS_MAX && about.len() <= COPIED_BYTES_MAX;
        if about.is_symlink() {
            // It is in a mounted folder, where its target has its meaning.
            files::symlink(here, &path, &target.at)?;
        } else if about.is_file() && is_copied {
            target.copy_to(here, &path, about)?;
        } else if about.is_file() || about.is_dir() {
            match about.is_dir() {
                true => files::create_folder(here, &path)?,
                false => drop(files::create(here, &path)?),
            }
            let at = Path::new(view::TASK).join(&path);
            self.mounts.insert(at, target.source);
        }
        self.placed.insert(path);
        Ok(())
    }

    fn add(&mut self, path: &str, place: &str, source: PathBuf) {
        let at = Path::new("/").join(place);
        if path.starts_with('/') || source.is_dir() {
            self.mounts.insert(at.clone(), source.clone());
        }
        if !path.starts_with('/') {
            let path = plain_path(path).unwrap_or_default();
            self.relative.insert(path.into(), Target { at, source });
        }
    }
}

impl Target {
    /// What is in it if it is a folder, for a task that finds it at `path`.
    fn entries(&self, path: &Path) -> io::Result<Vec<(PathBuf, Self)>> {
        let mut entries = Vec::new();
        if self.source.symlink_metadata()?.is_dir() {
            for entry in fs::read_dir(&self.source)? {
                let name = entry?.file_name();
                let target = Self {
                    at: self.at.join(&name),
                    source: self.source.join(&name),
                };
                entries.push((path.join(name), target));
            }
        }
        // A task has these folders for itself.
        let own = [OUT, TEMPORARY, checkpoints::FOLDER].map(Path::new);
        entries.retain(|(path, _)| !own.contains(&path.as_path()));
        Ok(entries)
    }

    /// Copies a file or a link, or makes an empty folder.
    fn copy_to(&self, here: &Path, path: &Path, about: &Metadata) -> io::Result<()> {
        if about.is_symlink() {
            files::symlink(here, path, &fs::read_link(&self.source)?)
        } else if about.is_file() {
            let mut copy = files::create(here, path)?;
            io::copy(&mut File::open(&self.source)?, &mut copy)?;
            copy.set_modified(about.modified()?)?;
            copy.set_permissions(about.permissions())
        } else if about.is_dir() {
            files::create_folder(here, path)
        } else {
            Ok(())
        }
    }
}
