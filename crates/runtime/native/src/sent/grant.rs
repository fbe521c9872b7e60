//! Answers the questions of running tasks, within what their job grants. specs/protocol/sent.md §3.
//!
//! A lender can ask whatever a task could, so nothing here trusts the asker. No link is followed.

use super::{
    Folders,
    exchange::{Answer, Found, Kind, Question, READ_BYTES_MAX, Sought, Version},
    hashes::SETTLED_AFTER_MS,
};
use crate::files::{self, Entry};
use pocketmesh_inputs::walk::{has_hidden_name, is_whole};
use pocketmesh_io::is_shortage;
use pocketmesh_types::{
    BlobId, Hash, Native, Output,
    folder::{self, PARTIAL_PREFIX},
};
use rustix::fs::{AtFlags, Dir, FileType, fstat, readlinkat, statat};
use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, io,
    os::{fd::BorrowedFd, unix::fs::FileExt},
    path::{Path, PathBuf},
};

/// Each miss tells a lender that a path exists. Beyond so many, a job's tasks fail unchecked.
const MISSES_MAX: usize = 64;

/// What the tasks of a job may ask about. Both ends derive it from the job.
#[derive(Clone)]
pub struct Grant {
    pub layout: Option<Output>,
    /// The places that are sent on demand, each with whether its hidden files are named too.
    folders: BTreeSet<(String, bool)>,
}

impl Grant {
    pub fn of(job: &Native) -> Self {
        let folders = job.sent.iter().filter_map(|sent| {
            let is_whole = is_whole(sent.paths.first()?.as_ref());
            Some((sent.on_demand.clone()?, is_whole))
        });
        Self {
            layout: job.layout,
            folders: folders.collect(),
        }
    }

    pub fn id(&self) -> BlobId {
        let text = serde_json::json!([self.layout, self.folders]).to_string();
        BlobId::of(text.as_bytes())
    }

    /// The granted folder that has this place, and the way from there.
    fn locate<'a>(&self, place: &'a str) -> Option<(PathBuf, &'a Path)> {
        let mut ways = self.folders.iter().filter_map(|(folder, is_whole)| {
            let below = Path::new(place).strip_prefix(folder).ok()?;
            (*is_whole || !has_hidden_name(below)).then(|| (Path::new("/").join(folder), below))
        });
        ways.next().filter(|_| folder::is_path(place))
    }
}

impl Folders {
    /// Fails only in a shortage, after which the worker asks again.
    pub(super) fn answer(&self, grant: &Grant, question: &Question) -> io::Result<Answer> {
        let place = match question {
            Question::List(place) | Question::Read { place, .. } => place,
            Question::Misses(sought) => return Ok(self.first_miss(grant, sought)),
        };
        let Some((root, below)) = grant.locate(place) else {
            return Ok(Answer::Refused);
        };
        if root.join(below).ancestors().any(self.is_data_folder) {
            return Ok(Answer::Refused);
        }
        if !root.canonicalize().is_ok_and(|real| real == root) {
            return Ok(Answer::Changed);
        }
        let answer = match *question {
            Question::Read {
                version,
                offset,
                len,
                ..
            } => read(&root, below, version, offset, len),
            _ => list(grant, place, &root, below),
        };
        answer.or_else(|error| match error.kind() {
            _ if is_shortage(&error) => Err(error),
            io::ErrorKind::PermissionDenied => Ok(Answer::Refused),
            _ => Ok(Answer::Changed),
        })
    }

    fn first_miss(&self, grant: &Grant, sought: &[Sought]) -> Answer {
        let layout = grant.layout.unwrap_or_default().id;
        let position = sought.iter().position(is_miss);
        let mut misses = self.misses.lock();
        let misses = misses.entry(layout).or_default();
        if misses.len() >= MISSES_MAX {
            return Answer::Refused;
        }
        // Guessing the names of a folder tells as much as guessing its paths.
        misses.extend(
            position.map(|position| {
                Hash::of(serde_json::json!(sought[position]).to_string().as_bytes())
            }),
        );
        match position.filter(|&position| self.is_private(&sought[position].place)) {
            Some(position) => Answer::PrivateMiss(position),
            None => Answer::Miss(position),
        }
    }

    /// Whether a place holds the home folder, or lies in a data folder.
    fn is_private(&self, place: &str) -> bool {
        let home = env::home_dir().and_then(|home| home.canonicalize().ok());
        Path::new("/").join(place).canonicalize().is_ok_and(|real| {
            real.ancestors().any(self.is_data_folder)
                || home.is_some_and(|home| home.starts_with(&real))
        })
    }
}

/// Whether this device has what a task has sought in vain.
fn is_miss(sought: &Sought) -> bool {
    let path = Path::new("/").join(&sought.place);
    let Some(seen) = &sought.seen else {
        return path.symlink_metadata().is_ok();
    };
    fs::read_dir(path)
        .into_iter()
        .flatten()
        .flatten()
        .any(|entry| {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            !seen.contains(&*name) && !name.starts_with(PARTIAL_PREFIX)
        })
}

fn list(grant: &Grant, place: &str, root: &Path, below: &Path) -> io::Result<Answer> {
    let mut folder = Dir::new(files::open_below(root, below)?)?;
    let mut entries = BTreeMap::new();
    while let Some(entry) = folder.read().transpose()? {
        let name = entry.file_name();
        let text = name.to_string_lossy();
        if matches!(&*text, "." | "..") || text.starts_with(PARTIAL_PREFIX) {
            continue;
        }
        let about = match statat(folder.fd()?, name, AtFlags::SYMLINK_NOFOLLOW) {
            // Other programs may remove their temporary files meanwhile.
            Err(rustix::io::Errno::NOENT) => continue,
            stat => Entry::from(&stat?),
        };
        let place = format!("{place}/{text}");
        let is_granted = name.to_str().is_ok() && grant.locate(&place).is_some();
        let kind = match about.kind {
            FileType::Directory if name.to_str().is_ok() => Kind::Folder,
            FileType::Symlink if is_granted => Kind::Link(target_of(folder.fd()?, &text)?),
            FileType::Symlink => Kind::Link(None),
            FileType::RegularFile if is_granted => {
                Kind::File(Some(version_of(place.as_ref(), &about)))
            }
            _ => Kind::File(None),
        };
        let found = Found {
            kind,
            len: about.len,
            mode: about.mode.as_raw_mode() as _,
            modified: folder::time_from_nanos(about.modified_ns),
        };
        entries.insert(text.into_owned(), found);
    }
    Ok(Answer::Entries(entries))
}

fn target_of(folder: BorrowedFd<'_>, link: &str) -> io::Result<Option<String>> {
    Ok(readlinkat(folder, link, Vec::new())?.into_string().ok())
}

fn read(root: &Path, below: &Path, version: Hash, offset: u64, len: usize) -> io::Result<Answer> {
    if len > READ_BYTES_MAX {
        return Ok(Answer::Refused);
    }
    let file = files::open(root, below)?;
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, offset)?;
    // Afterwards, so that a write during the read shows too.
    let path = root.join(below);
    let place = path.strip_prefix("/").unwrap_or(&path);
    if version_of(place, &Entry::from(&fstat(&file)?)).id == version {
        Ok(Answer::Bytes(bytes))
    } else {
        Ok(Answer::Changed)
    }
}

/// Hashing the content would read a whole file of which a task may want one line.
fn version_of(place: &Path, about: &Entry) -> Version {
    let stamp = (about.inode, about.len, about.modified_ns, about.changed_ns);
    let age_ms = i128::from(pocketmesh_io::now().0) - about.changed_ns / 1_000_000;
    Version {
        id: Hash::of(format!("{} {stamp:?}", place.display()).as_bytes()),
        is_settled: age_ms > SETTLED_AFTER_MS.into(),
    }
}
