//! The folders and links that lead to the paths of a job. specs/protocol/sent.md §1.
//!
//! A task has the same links as its owner, so `realpath` gives the same answer.

use crate::files;
use pocketmesh_inputs::walk::{Links, Walk};
use pocketmesh_types::{
    Native, Output,
    folder::{self, Entry, File},
    native::plain_path,
};
use std::{collections::BTreeMap, fs, os::unix::fs::MetadataExt, path::Path};

/// As in Linux.
const LINKS_MAX: usize = 40;

/// The layout of a job, while its owner's daemon reads it.
#[derive(Default)]
pub struct Layout(BTreeMap<String, Entry>);

impl Layout {
    /// Adds this device's top folders, in which a task's lookups count as misses.
    pub fn add_top_folders(&mut self, native: &Native) {
        for entry in fs::read_dir("/").into_iter().flatten().flatten() {
            let name = entry.file_name().into_string().unwrap_or_default();
            if entry.path().is_dir() && may_show(native, &name) {
                // A link shows as a folder, unless a path of the job leads through it.
                self.0.entry(name).or_insert(Entry::Folder);
            }
        }
    }

    /// Adds the way to a place, and returns its real one. A task has folders of its own in place of
    /// the system's, so a link that leads there stands for its target.
    pub fn follow(&mut self, native: &Native, place: &str) -> String {
        let by_parent = |layout: &mut Self| {
            let (parent, name) = place.rsplit_once('/')?;
            Some(format!("{}/{name}", layout.try_follow(native, parent)?))
        };
        let real = self.try_follow(native, place).or_else(|| by_parent(self));
        real.unwrap_or_else(|| place.into())
    }

    /// Adds the name of a hidden file or folder whose content stays here.
    pub fn withhold(&mut self, path: &Path) {
        let place = path.to_str().and_then(plain_path);
        let Some((place, about)) = place.zip(path.symlink_metadata().ok()) else {
            return;
        };
        let content = Output {
            len: about.len(),
            ..Output::default()
        };
        let entry = match about.is_dir() {
            true => Entry::Folder,
            false => Entry::File(File {
                modified: Some(files::modified(&about)),
                ..File::new(content, about.mode())
            }),
        };
        self.0.entry(place).or_insert(entry);
    }

    /// Adds the names of what the owner has at a returned path. Without them, a task that appends to
    /// a file there would replace it. Folders for which `is_skipped` holds are not entered.
    pub fn withhold_returned(&mut self, at: &Path, is_skipped: impl Fn(&Path) -> bool) {
        if at.ancestors().any(|it| it.is_dir() && is_skipped(it)) {
            return;
        }
        self.withhold(at);
        let mut walk = Walk::new(at, Links::Keep);
        while let Some(entry) = walk.next() {
            // A local run could not read it either.
            let Ok(entry) = entry else { continue };
            let path = entry.path();
            if entry.file_type().is_dir() && is_skipped(path) {
                walk.skip_folder();
            } else if !self.add_link(path) {
                self.withhold(path);
            }
        }
        for hidden in walk.left_out() {
            self.withhold(hidden);
        }
    }

    pub fn into_entries(self) -> BTreeMap<String, Entry> {
        self.0
    }

    /// Says whether there is a link that a list can hold.
    fn add_link(&mut self, path: &Path) -> bool {
        let place = path.to_str().and_then(plain_path);
        let target = fs::read_link(path)
            .ok()
            .and_then(|it| it.into_string().ok());
        let Some((place, target)) = place.zip(target.filter(|it| folder::is_text(it))) else {
            return false;
        };
        self.0.insert(place, Entry::Link(target));
        true
    }

    fn try_follow(&mut self, native: &Native, place: &str) -> Option<String> {
        let mut way = BTreeMap::new();
        let mut may_be_shown = true;
        let real = resolve(place, |step| {
            let path = Path::new("/").join(step);
            let Ok(target) = fs::read_link(&path) else {
                if path.is_dir() {
                    way.insert(step.to_owned(), Entry::Folder);
                }
                return None;
            };
            let target = target.into_string().unwrap_or_default();
            may_be_shown &= folder::is_text(&target) && may_show(native, step);
            way.insert(step.to_owned(), Entry::Link(target.clone()));
            Some(target)
        });
        let real = real.filter(|real| may_be_shown && may_show(native, real))?;
        self.0.extend(way);
        Some(real)
    }
}

/// The real place of `place`. `target_of` gets each step, and says whether that is a link. `None` if
/// links lead in a circle.
pub fn resolve(place: &str, mut target_of: impl FnMut(&str) -> Option<String>) -> Option<String> {
    let mut ahead = Vec::from_iter(place.rsplit('/').map(String::from));
    let mut real = Vec::new();
    let mut links = 0;
    while let Some(name) = ahead.pop() {
        match name.as_str() {
            "" | "." => {}
            ".." => drop(real.pop()),
            _ => {
                real.push(name);
                let Some(target) = target_of(&real.join("/")) else {
                    continue;
                };
                links += 1;
                if links > LINKS_MAX {
                    return None;
                }
                real.truncate(if target.starts_with('/') {
                    0
                } else {
                    real.len() - 1
                });
                ahead.extend(target.rsplit('/').map(String::from));
            }
        }
    }
    Some(real.join("/"))
}

/// Whether a task may find something of its owner's at this place.
pub fn may_show(native: &Native, place: &str) -> bool {
    native.place_of(&format!("/{place}")).is_ok()
}

/// The place of the folder in which the tasks of a job that sends files run.
pub fn working_place(native: &Native) -> Result<String, String> {
    let folder = &native.working_folder;
    let place = plain_path(folder).filter(|place| place == "tmp" || may_show(native, place));
    place.ok_or_else(|| {
        format!("no task can run in {folder:?}, which belongs to the system: use another folder")
    })
}
