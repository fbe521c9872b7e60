//! The data folder of a daemon that is about to start.
//!
//! It is locked before anything is created in it, and stays locked. So two daemons that start at
//! once cannot get in each other's way, and one that fails to start removes only what it has made.

use pocketmesh_cli::{context::Context, outcome::Error, unsealed};
use pocketmesh_home::{Home, InitError, InitOptions, confirm_network};
use pocketmesh_node::{lock_folder, open_in_network};
use pocketmesh_store::FolderLock;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::Path;

/// A locked data folder.
#[derive(Debug)]
pub struct Folder {
    pub home: Home,
    pub lock: FolderLock,
    /// Set if this process has created the peer.
    created: Option<Created>,
}

/// A peer that was just created.
#[derive(Debug)]
struct Created {
    /// What the folder contained before. `None` if there was no folder.
    before: Option<Vec<OsString>>,
}

impl Folder {
    /// Locks and opens the data folder. Creates a peer if there is none, so that `daemon` works
    /// without `init`.
    pub async fn open(context: &Context, network: Option<&str>) -> Result<Self, Error> {
        let dir = &context.dir;
        let before = names_in(dir).map_err(|error| cannot_read(dir, &error))?;
        let options = InitOptions {
            network: network.map(Into::into),
            is_unsealed: !Home::is_initialised(dir) && unsealed::is_unsealed(),
        };
        // Locking creates a file, which a folder of something else must not get.
        match Home::check_new(dir, &options) {
            Ok(()) | Err(InitError::Already(_)) => {}
            Err(error) => return Err(error.into()),
        }
        let lock = lock_folder(dir).await.map_err(Error::failed)?;
        if Home::is_initialised(dir) {
            let home = match network {
                Some(network) => open_in_network(&lock, network)?,
                None => context.home()?,
            };
            return Ok(Self {
                home,
                lock,
                created: None,
            });
        }
        let home = Home::init_locked(&lock, options)?;
        if network.is_some() {
            confirm_network(&home)?;
        }
        context.note(format!("created a new peer in {}", dir.display()));
        unsealed::note_new_peer(context, &home);
        Ok(Self {
            home,
            lock,
            created: Some(Created { before }),
        })
    }

    /// Saves the setting that `--private` stands for.
    pub fn make_private(&mut self, context: &Context) -> Result<(), Error> {
        if !self.home.config().provide.private {
            let _lock = context.lock_settings();
            self.home.change_setting("provide.private", Some("true"))?;
        }
        Ok(())
    }

    /// Adds addresses to the bootstrap list. Returns those that could not be saved.
    pub fn remember(&mut self, context: &Context, addresses: Vec<String>) -> Vec<String> {
        let mut unsaved = Vec::new();
        for address in addresses {
            let _lock = context.lock_settings();
            if let Err(error) = self.home.bootstrap_add(&address) {
                context.note(format!(
                    "warning: the next start will not know {address}: {error}"
                ));
                unsaved.push(address);
            }
        }
        unsaved
    }

    /// Removes the peer if this process has created it. Call this if its daemon has failed to
    /// start: then nothing has happened in the folder yet.
    pub fn remove_new(&self, context: &Context) {
        let Some(Created { before }) = &self.created else {
            return;
        };
        let dir = self.home.dir();
        let removed = match before {
            None => fs::remove_dir_all(dir),
            Some(names) => remove_all_but(dir, names),
        };
        if removed.is_ok() {
            context.note(format!("removed the unused peer in {}", dir.display()));
        }
    }
}

fn names_in(dir: &Path) -> io::Result<Option<Vec<OsString>>> {
    if !dir.exists() {
        return Ok(None);
    }
    let names = fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.file_name()));
    names.collect::<io::Result<_>>().map(Some)
}

fn remove_all_but(dir: &Path, kept: &[OsString]) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if kept.contains(&entry.file_name()) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn cannot_read(dir: &Path, error: &io::Error) -> Error {
    Error::failed(format!(
        "cannot read the data folder {}: {error}; name another with --data-dir",
        dir.display()
    ))
}
