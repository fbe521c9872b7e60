//! What a run is asked to store, and where.

use super::tree::Root;
use crate::{
    Error, Keep, Result, Store,
    listing::{self, Cursor, View},
    paths,
};
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, Default)]
pub struct Options {
    /// An absolute path. With `path`, it names a series of snapshots.
    pub source: PathBuf,
    /// Its path in the storage, as a person has typed it. The default is its name.
    pub path: Option<String>,
    pub mode: Mode,
    pub delete: bool,
    pub exclude: Vec<String>,
    pub exclude_from: Vec<PathBuf>,
    /// Whether to read files that the file system calls untouched.
    pub checksum: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// It changes the stored folder as a person has asked, and records no snapshot.
    #[default]
    Put,
    /// It records a snapshot, and spares stored files that are not its own. Without a choice of
    /// what to keep, that of the run before holds.
    Backup(Option<Keep>),
    /// A backup that removes nothing where `Put` would ask.
    Unattended,
}

/// The folders of the daemon on this machine.
#[derive(Debug, Clone)]
pub struct Folders {
    /// For the caches of compared files.
    pub seen: PathBuf,
    /// Releases without snapshots have a file here for each backup that holds removals back.
    pub held: PathBuf,
    /// Where it keeps the files of others, without links in its path.
    pub kept: Option<PathBuf>,
    pub is_data_folder: fn(&Path) -> bool,
}

impl Folders {
    pub(super) fn is_of_peer(&self, folder: &Path) -> bool {
        self.kept.as_deref() == Some(folder) || (self.is_data_folder)(folder)
    }

    pub(super) fn held_file(&self, top: &str) -> PathBuf {
        self.held.join(blake3::hash(top.as_bytes()).to_string())
    }
}

impl Options {
    pub(super) async fn root(&self, store: &dyn Store, folders: &Folders) -> Result<Root> {
        let place = self.source.canonicalize()?;
        let name = self.source.file_name().or(place.file_name());
        let name = paths::stored(name.unwrap_or_default());
        let path = self.path.as_deref().map_or(&*name, paths::typed);
        if paths::local(path).is_none() {
            return Err(Error::Usage(format!(
                "{path} is not a valid path: leave out `.`, `..` and doubled slashes"
            )));
        }
        if place.ancestors().any(|it| folders.is_of_peer(it))
            || !(place.is_dir() || place.is_file())
        {
            let source = self.source.display();
            return Err(Error::Usage(format!(
                "{source} is a peer's data, or neither a file nor a folder: name another"
            )));
        }
        // A pattern such as `*.txt` may have become two names.
        let second = self
            .path
            .as_ref()
            .and_then(|it| Path::new(it).canonicalize().ok());
        if second.is_some_and(|it| it.is_file() && it != place) {
            return Err(Error::Usage(format!(
                "{path} is another file here: put each by itself, or write storage:{path}"
            )));
        }
        let present = &View::default();
        let folder = paths::folder(path);
        let mut inside = Cursor::under(store, &folder, present);
        let top = match place.is_dir() {
            true => folder,
            false if path == folder || inside.next().await?.is_some() => folder + &name,
            false => path.into(),
        };
        for (end, _) in top.match_indices('/') {
            if let Some(file) = listing::file(store, &top[..end], present).await? {
                let path = file.path;
                return Err(Error::Usage(format!(
                    "{path} is a stored file: name another path"
                )));
            }
        }
        Ok(Root { place, top })
    }
}
