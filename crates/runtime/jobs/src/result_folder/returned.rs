//! Writes the paths of `--return` below a job's working folder, and the files that tasks have added
//! to a sent one. specs/protocol/sent.md §4.

mod changes;
mod paths;
mod tally;

use crate::{
    attempts,
    result_folder::{
        misses::Misses,
        task_files::{self, EntryWriter},
    },
};
use changes::{Changes, Places};
use futures::StreamExt;
pub use paths::is_returned;
use paths::{content_of, is_written_since};
use pocketmesh_api::{Client, ResultScope, TaskFiles, result::LIST_FILES};
use pocketmesh_cli::{outcome::Error, system::fresh_folder::FreshFolder};
use pocketmesh_types::folder::{self, Entry, Folder};
use pocketmesh_types::{UnixTime, text::quoted};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
pub use tally::Returned;

/// Fails if something else is where `path` needs a folder or a file. The owner's link to a folder
/// will do.
pub fn check_place(folder: &Path, path: &str) -> Result<(), Error> {
    let place = folder.join(path);
    if place.is_symlink() && place.is_file() {
        return Err(Error::usage(format!(
            "cannot return {path:?}, which is a link to a file: name that file, or remove the link"
        )));
    }
    let mut above = Path::new(path).ancestors().skip(1);
    let is_in_the_way = |above: &&Path| {
        let place = folder.join(above);
        place.symlink_metadata().is_ok() && !place.is_dir()
    };
    match above.find(is_in_the_way) {
        None => Ok(()),
        Some(other) => Err(Error::usage(format!(
            "cannot return {path:?}: {other:?} is no folder; remove it, or name another path"
        ))),
    }
}

/// Fails if a task that runs in an empty folder would return `path`, and the owner has data there.
/// Nothing would show that it meant to append to that, or to remove it.
pub fn check_free(path: &str) -> Result<(), Error> {
    let has_data = match fs::read_dir(path) {
        Ok(mut entries) => entries.next().is_some(),
        Err(_) => fs::metadata(path).is_ok_and(|about| about.len() > 0),
    };
    if has_data {
        return Err(Error::usage(format!(
            "cannot return {path:?}: it exists, and a job without --send cannot see it; add \
             `--send {}`, or remove it",
            quoted(path)
        )));
    }
    Ok(())
}

/// Whether a link leads to a returned path. Any other would let a task point at the owner's files.
fn leads_into(roots: &[String], link: &str, target: &str) -> bool {
    let mut names = Vec::from_iter(link.split('/'));
    names.pop();
    for name in target.split('/').filter(|name| !matches!(*name, "" | ".")) {
        match name {
            ".." => drop(names.pop()),
            _ => names.push(name),
        }
    }
    Folder::contains_link(link, target) && is_returned(roots, &names.join("/"))
}

/// Whether an earlier command has written this very file. Two tasks may add the same line to a log,
/// so its content alone does not tell.
fn is_written_already(place: &Path, file: &folder::File) -> bool {
    let time = place
        .symlink_metadata()
        .and_then(|about| about.modified())
        .ok();
    time == file.modified.map(|time| UNIX_EPOCH + time)
        && content_of(place).is_ok_and(|content| content == file.content)
}

/// Writes what the tasks that have succeeded return. Nothing is replaced before all has arrived.
/// A task without an attempt counts as begun `since` then.
pub async fn write(
    client: &Client,
    (id, which): (&str, ResultScope),
    folder: &Path,
    since: UnixTime,
    misses: &Misses,
) -> Result<Returned, Error> {
    let fresh = FreshFolder::begin_among(folder)?;
    let mut writer = EntryWriter::new(client, &fresh);
    let mut arrival = Arrival {
        folder,
        replacing: Vec::new(),
        named: BTreeSet::new(),
        added: BTreeMap::new(),
        added_folders: Vec::new(),
        changes: BTreeMap::new(),
        returned: Returned::default(),
    };
    let attempts = attempts::all(client, id, None).await?.into_iter();
    let began = BTreeMap::from_iter(attempts.map(|it| (it.index, it.started)));
    let mut lists = client.call(LIST_FILES, (id, which)).await?;
    while let Some(list) = lists.next().await.transpose()? {
        if !misses.has(list.index) {
            // A sandboxed task has no attempt, nor has a result that a rerun has taken over.
            let began = began.get(&list.index).copied().unwrap_or(since);
            arrival.fetch(&mut writer, list, began).await?;
        }
    }
    writer.finish().await?;
    arrival.finish(fresh)
}

/// The files of a job on their way into its working folder.
struct Arrival<'a> {
    folder: &'a Path,
    /// The returned files, each with the mode that its task has given it.
    replacing: Vec<(String, Option<u32>)>,
    /// The returned paths and the folders above them, below `folder`.
    named: BTreeSet<PathBuf>,
    /// The files that need a free path, each with the index of its task.
    added: BTreeMap<String, u64>,
    added_folders: Vec<(String, u64)>,
    changes: BTreeMap<u64, Changes>,
    returned: Returned,
}

impl Arrival<'_> {
    /// Fetches what one line of a task names.
    async fn fetch(
        &mut self,
        writer: &mut EntryWriter<'_>,
        mut list: TaskFiles,
        began: UnixTime,
    ) -> Result<(), Error> {
        let Self {
            folder, returned, ..
        } = self;
        let index = list.index;
        let roots = std::mem::take(&mut list.returned);
        let above = roots.iter().flat_map(|root| Path::new(root).ancestors());
        self.named.extend(above.map(|path| folder.join(path)));
        let changes = self.changes.entry(index).or_default();
        changes.began = began;
        changes.take_from(&mut list, &roots, folder)?;
        let new = list.files.iter().filter(|file| file.is_added);
        let mut new = BTreeSet::from_iter(new.map(|file| file.path.clone()));
        new.extend(std::mem::take(&mut list.added_folders));
        let left_out_before = returned.left_out;
        for (path, entry) in task_files::entries(list) {
            let place = folder.join(&path);
            let is_added = new.contains(&path) && !is_returned(&roots, &path);
            if let Entry::Link(_) = entry {
                changes.links.insert(path.clone());
            }
            match &entry {
                Entry::Folder if is_added => self.added_folders.push((path, index)),
                Entry::File(file) if is_added => {
                    if is_written_already(&place, file) {
                        returned.written += 1;
                    } else if *self.added.entry(path.clone()).or_insert(index) == index {
                        writer.write(("", &path), &entry).await?;
                    } else {
                        returned.leave_out_added(&path);
                    }
                }
                Entry::File(file) if !is_returned(&roots, &path) => {
                    returned.staying += 1;
                    changes.is_incomplete |= file.content.len > 0;
                }
                _ if !is_returned(&roots, &path) => {}
                Entry::Link(target) if !leads_into(&roots, &path, target) => {
                    task_files::warn_of_link(&path, target);
                    returned.left_out += 1;
                }
                Entry::Link(_) if is_written_since(&place, began) => {
                    returned.leave_out_older(&path);
                }
                Entry::File(file) if is_written_since(&place, began) => {
                    if content_of(&place).is_ok_and(|content| content == file.content) {
                        returned.written += 1;
                    } else {
                        returned.leave_out_older(&path);
                    }
                }
                _ => {
                    writer.write(("", &path), &entry).await?;
                    if let Entry::File(file) = &entry {
                        self.replacing.push((path, file.mode));
                    }
                    returned.written += 1;
                }
            }
        }
        changes.is_incomplete |= returned.left_out > left_out_before;
        Ok(())
    }

    /// Changes the working folder.
    fn finish(mut self, fresh: FreshFolder) -> Result<Returned, Error> {
        for (path, mode) in &self.replacing {
            changes::keep_mode(&self.folder.join(path), &fresh.partial().join(path), *mode)?;
        }
        for (path, index) in std::mem::take(&mut self.added) {
            // This takes the path in one step, because another command may want it too.
            let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
            let reserved = (self.make_folders(parent))
                .and_then(|()| File::create_new(self.folder.join(&path)));
            if reserved.is_err() {
                fresh.remove(&path)?;
            }
            self.count_added(path, index, reserved.is_ok());
        }
        for (path, index) in std::mem::take(&mut self.added_folders) {
            let is_made = folder::is_path(&path) && self.make_folders(&path).is_ok();
            self.count_added(path, index, is_made);
        }
        let partial = fresh.partial().to_owned();
        let places = Places {
            folder: self.folder,
            partial: &partial,
            named: &self.named,
        };
        fresh.sync()?;
        // First, because a file may take the place of a folder.
        for changes in self.changes.values() {
            changes.set_modes_of_files(&places)?;
            changes.remove(&places, &mut self.returned);
        }
        fresh.merge(&self.named)?;
        for changes in self.changes.values() {
            changes.set_modes_of_folders(&places)?;
        }
        Ok(self.returned)
    }

    /// Makes a folder and those above it. Only the named ones may be links.
    fn make_folders(&self, path: &str) -> io::Result<()> {
        let mut place = self.folder.to_owned();
        for name in path.split_terminator('/') {
            place.push(name);
            if place.is_symlink() && !self.named.contains(&place) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            fs::create_dir_all(&place)?;
        }
        Ok(())
    }

    fn count_added(&mut self, path: String, index: u64, was_free: bool) {
        let changes = self.changes.entry(index).or_default();
        if was_free {
            self.returned.written += 1;
            changes.add(path);
        } else {
            self.returned.leave_out_added(&path);
            changes.is_incomplete = true;
        }
    }
}
