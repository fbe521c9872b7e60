//! The terms of the owner's loans. specs/protocol/confinement.md §1.

use crate::{
    confinement::WORK,
    files::{self, Temporary},
};
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeSet,
    env, fs, io,
    path::{Path, PathBuf},
};

/// Room for PyTorch with its libraries for a GPU, twice. *Guess*.
const DEFAULT_DISK_BYTES: u64 = 20 << 30;
/// The part of a data folder with the Python environments of each borrower.
const PACKAGES: &str = "native/packages";
/// A task has folders of its own under these names, and the device's would open the confinement.
const RESERVED: [&str; 4] = ["/dev", "/proc", "/sys", "/pocketmesh"];

/// What confined tasks may use, besides the system's programs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Loan {
    /// The name under which the owner has lent to this peer.
    pub name: String,
    /// Tasks read these under the same paths. Each comes from [`paths_of`].
    pub folders: Vec<PathBuf>,
    /// Whether tasks reach other hosts, through a proxy.
    pub network: bool,
    pub gpu: bool,
    pub labels: BTreeSet<String>,
    /// The most bytes that one task may write, that the borrower's packages may take, and that the
    /// folders which it has sent may take.
    pub disk: u64,
    /// Whether the tasks are the owner's own, from which the system's folders hide nothing.
    #[serde(skip)]
    pub is_for_owner: bool,
}

impl Default for Loan {
    fn default() -> Self {
        Self {
            name: String::new(),
            folders: Vec::new(),
            network: false,
            gpu: false,
            labels: BTreeSet::new(),
            disk: DEFAULT_DISK_BYTES,
            is_for_owner: false,
        }
    }
}

/// Removes a former borrower's Python environments, while no daemon runs.
pub fn remove_environments(dir: &Path, peer: &PeerId) -> io::Result<()> {
    files::remove(&environments(dir, peer))
}

/// Python environments that no task can find any more. Dropping this deletes them, which may take
/// seconds.
pub struct Discarded {
    _folder: Temporary,
}

/// Takes a peer's environments out of use in one step, so that its next task gets whole ones.
pub fn discard_environments(dir: &Path, peer: &PeerId) -> io::Result<Option<Discarded>> {
    let environments = environments(dir, peer);
    if !environments.exists() {
        return Ok(None);
    }
    let folder = Temporary::new_in(&dir.join(WORK))?;
    fs::rename(environments, folder.path().join("packages"))?;
    Ok(Some(Discarded { _folder: folder }))
}

/// The space that a peer's environments take.
pub fn bytes_of_environments(dir: &Path, peer: &PeerId) -> io::Result<u64> {
    files::size(&environments(dir, peer))
}

/// The peers that have environments or sent folders here.
pub fn users(dir: &Path) -> impl Iterator<Item = PeerId> {
    let folders = [PACKAGES, crate::sent::CACHES].map(|name| dir.join(name));
    folders.into_iter().flat_map(|folder| peers_in(&folder))
}

/// The peers after which the entries of a folder are named.
pub fn peers_in(folder: &Path) -> Vec<PeerId> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    let peers = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    peers.collect()
}

/// Removes the folders that a peer has sent, while no daemon runs.
pub fn remove_folders(dir: &Path, peer: &PeerId) -> io::Result<()> {
    files::remove(&crate::sent::cache_of(dir, peer))
}

/// What a loan records of a folder: its real path, and the named one if that leads through a link.
pub fn paths_of(dir: &Path, folder: &Path) -> Result<Vec<PathBuf>, String> {
    let mut paths = vec![check_folder(dir, folder)?];
    // After a link, `..` would mean another folder for a task.
    if let Ok(named) = std::path::absolute(folder)
        && named != paths[0]
        && named.to_str().is_some()
        && named.iter().all(|name| name != "..")
    {
        // Without a `/` at its end.
        paths.push(named.components().collect());
    }
    Ok(paths)
}

/// The real path of a folder that the owner wants to name, or why no task may read it.
pub fn check_folder(dir: &Path, folder: &Path) -> Result<PathBuf, String> {
    let refused = |why: &str| format!("cannot lend {}: {why}", folder.display());
    let real = fs::read_dir(folder)
        .and_then(|_| folder.canonicalize())
        .map_err(|error| refused(&format!("{error}; name a folder that you can read")))?;
    let home = env::home_dir().and_then(|home| home.canonicalize().ok());
    let is_too_wide = ["/", "/etc", "/run", "/tmp"]
        .map(Path::new)
        .contains(&&*real);
    let why = if dir.canonicalize().is_ok_and(|dir| real.starts_with(dir)) {
        "it is part of the data folder; move the files elsewhere"
    } else if is_too_wide || home.is_some_and(|home| home.starts_with(&real)) {
        "it holds your private files; name a folder inside it"
    } else if RESERVED.iter().any(|reserved| real.starts_with(reserved)) {
        "it belongs to the system; name a folder with programs or data"
    } else if real.to_str().is_none() {
        "its path is not in UTF-8; rename it"
    } else {
        return Ok(real);
    };
    Err(refused(why))
}

pub(crate) fn environments(dir: &Path, peer: &PeerId) -> PathBuf {
    dir.join(PACKAGES).join(peer.to_string())
}
