//! Writes the paths of `--return` below a job's working folder, and the files that tasks have added
//! to a sent one. specs/protocol/sent.md §4.

use super::{misses::Misses, task_files};
use crate::outcome::Error;
use crate::system::fresh_folder::FreshFolder;
use crate::{format::terminal::one_line, job::attempts, output};
use futures::StreamExt;
use pocketmesh_api::{Client, ResultScope, result::LIST_FILES};
use pocketmesh_types::folder::{self, Entry, Folder, is_within};
use pocketmesh_types::{BlobId, Hash, Output, UnixTime};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// How many files, links and empty folders were returned.
#[derive(Debug, Clone, Copy, Default)]
pub struct Returned {
    pub written: u64,
    /// The links that lead to no returned path, and the files that would replace newer work.
    pub left_out: u64,
}

impl Returned {
    fn leave_out_added(&mut self, path: &str) {
        output::note(one_line(&format!(
            "warning: left out a task's new file {path:?}, because that path is taken: give each \
             task a file of its own, and fetch this one with `job get -o DIR`"
        )));
        self.left_out += 1;
    }
}

/// Fails if something else is where `path` needs a folder. The owner's link to one will do.
pub fn check_place(folder: &Path, path: &str) -> Result<(), Error> {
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

/// Whether a path lies in one of the `roots` that its task returns.
pub fn is_returned(roots: &[String], path: &str) -> bool {
    roots.iter().any(|root| is_within(path, root))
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

fn is_written_since(file: &Path, time: UnixTime) -> bool {
    let about = file.symlink_metadata().ok().filter(Metadata::is_file);
    let written = about.and_then(|about| about.modified().ok());
    // A time in the future says nothing.
    written
        .is_some_and(|at| at > UNIX_EPOCH + Duration::from_millis(time.0) && at.elapsed().is_ok())
}

fn content_of(file: &Path) -> io::Result<Output> {
    let mut hasher = blake3::Hasher::new();
    hasher.update_reader(File::open(file)?)?;
    let id = BlobId(Hash(hasher.finalize().into()));
    let len = hasher.count();
    Ok(Output { id, len })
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

/// Takes a free path in one step, because another command may want it too. Only the `named` folders
/// on the way may be links.
fn reserve(folder: &Path, path: &str, named: &BTreeSet<PathBuf>) -> io::Result<()> {
    for (end, _) in path.match_indices('/') {
        let above = folder.join(&path[..end]);
        if above.is_symlink() && !named.contains(&above) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        fs::create_dir_all(above)?;
    }
    File::create_new(folder.join(path)).map(drop)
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
    let mut returned = Returned::default();
    let attempts = attempts::all(client, id, None).await?.into_iter();
    let began = BTreeMap::from_iter(attempts.map(|it| (it.index, it.started)));
    let mut named = BTreeSet::new();
    let mut added = BTreeSet::new();
    let mut lists = client.call(LIST_FILES, (id, which)).await?;
    while let Some(mut list) = lists.next().await.transpose()? {
        if misses.has(list.index) {
            continue;
        }
        let roots = std::mem::take(&mut list.returned);
        let above = roots.iter().flat_map(|root| Path::new(root).ancestors());
        named.extend(above.map(|path| folder.join(path)));
        // A sandboxed task has no attempt, nor has a result that a rerun has taken over.
        let began = began.get(&list.index).copied().unwrap_or(since);
        let new = list.files.iter().filter(|file| file.is_added);
        let new = BTreeSet::from_iter(new.map(|file| file.path.clone()));
        for (path, entry) in task_files::entries(list) {
            let place = folder.join(&path);
            match &entry {
                Entry::File(file) if new.contains(&path) && !is_returned(&roots, &path) => {
                    if is_written_already(&place, file) {
                        returned.written += 1;
                    } else if added.insert(path.clone()) {
                        task_files::write(client, &fresh, ("", &path), &entry).await?;
                    } else {
                        returned.leave_out_added(&path);
                    }
                }
                _ if !is_returned(&roots, &path) => {}
                Entry::Link(target) if !leads_into(&roots, &path, target) => {
                    task_files::warn_of_link(&path, target);
                    returned.left_out += 1;
                }
                Entry::File(file) if is_written_since(&place, began) => {
                    if content_of(&place).is_ok_and(|content| content == file.content) {
                        returned.written += 1;
                        continue;
                    }
                    output::note(one_line(&format!(
                        "warning: kept {path:?}, which may have changed since its task ran: remove \
                         it and repeat this command, or fetch the task's file with `job get -o DIR`"
                    )));
                    returned.left_out += 1;
                }
                _ => {
                    task_files::write(client, &fresh, ("", &path), &entry).await?;
                    returned.written += 1;
                }
            }
        }
    }
    for path in added {
        if reserve(folder, &path, &named).is_ok() {
            returned.written += 1;
        } else {
            fresh.remove(&path)?;
            returned.leave_out_added(&path);
        }
    }
    fresh.merge(&named)?;
    Ok(returned)
}
