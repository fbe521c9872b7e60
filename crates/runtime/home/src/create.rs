//! Creates a data folder: a peer's configuration, network and identity.
//!
//! The files are written under the folder's lock, because several processes may try at once. The
//! key comes last: it turns the folder into a peer. Whatever else an owner keeps there is left
//! alone.

use crate::{
    EditError, Home, KeyError, Seed,
    config::{self, Config, ConfigError, DEFAULT_NETWORK},
    export,
    folder::{CONFIG, Folder, KEY, LAYOUT, NETWORK, OpenError, VERSION},
    key,
};
use pocketmesh_io::atomic_file::{self, Access};
use pocketmesh_store::{FolderLock, LockError};
use std::ffi::{OsStr, OsString};
use std::fs::{self, Permissions};
use std::io;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Files that an interrupted `init` may have left.
const LEFT_BY_INIT: [&str; 4] = [CONFIG, NETWORK, VERSION, "lock"];
/// Above the well-known ports, and below those that systems assign by themselves.
pub(super) const PORTS: std::ops::Range<u16> = 20_000..32_000;
/// The number of random ports that are tried. If none of them is free, the first port of the range
/// is used without a check.
const PORT_TRIES: usize = 32;

/// Options for a new data folder.
#[derive(Debug, Clone, Default)]
pub struct InitOptions {
    /// The network's name. The default is that of the configuration which the owner has put into
    /// the folder, or [`DEFAULT_NETWORK`].
    pub network: Option<String>,
    /// Whether this device cannot seal its executors. The peer then starts as private, unless the
    /// owner's configuration has that setting.
    pub is_unsealed: bool,
}

/// Why a folder could not be initialised. A failed `init` can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    #[error("{} is already a pocketmesh data folder", .0.display())]
    Already(PathBuf),
    #[error(
        "{} is not empty and not a pocketmesh data folder: choose another with --data-dir",
        .0.display()
    )]
    NotEmpty(PathBuf),
    /// The folder is a peer's that has lost its key, or has a configuration that cannot be used.
    #[error(transparent)]
    Unusable(#[from] OpenError),
    /// The network's name is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(
        "this system cannot seal the sandbox, so set `provide.private` in the configuration: {0}"
    )]
    NotPrivate(#[source] EditError),
    /// The key could not be created.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// Another process uses the folder.
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error("failed to create the data folder {dir}: {error}", dir = .0.display(), error = .1)]
    Io(PathBuf, #[source] io::Error),
}

impl Home {
    /// Creates a new peer in `dir`, with its configuration, network and identity.
    pub fn init(dir: impl Into<PathBuf>, options: InitOptions) -> Result<Self, InitError> {
        let dir = dir.into();
        Self::check_new(&dir, &options)?;
        Self::init_locked(&FolderLock::acquire(dir)?, options)
    }

    /// Fails if no peer can be created in `dir`. Changes nothing, not even by locking the folder.
    pub fn check_new(dir: &Path, options: &InitOptions) -> Result<(), InitError> {
        if let Some(network) = &options.network {
            config::check_network(network)?;
        }
        if Self::is_initialised(dir) {
            return Err(InitError::Already(dir.into()));
        }
        Folder(dir).require_undamaged()?;
        let names = names_in(dir).map_err(|error| InitError::Io(dir.into(), error))?;
        let is_known = |name: &OsString| {
            is_half_written(name) || LEFT_BY_INIT.iter().any(|known| name == known)
        };
        if !names.iter().all(is_known) {
            return Err(InitError::NotEmpty(dir.into()));
        }
        prepared_config(dir, options.network.as_deref())?;
        Ok(())
    }

    /// The same as [`init`](Self::init) in a folder that the caller has locked, and keeps for its
    /// daemon.
    pub fn init_locked(lock: &FolderLock, options: InitOptions) -> Result<Self, InitError> {
        Self::create(lock, options, &Seed::draw()?)
    }

    /// Creates a peer in `dir` with the identity and the network of an exported key.
    pub fn import_key(dir: &Path, path: &Path, is_unsealed: bool) -> Result<Self, InitError> {
        let (network, seed) = export::read(path)?;
        let options = InitOptions {
            network: Some(network),
            is_unsealed,
        };
        Self::check_new(dir, &options)?;
        Self::create(&FolderLock::acquire(dir.to_owned())?, options, &seed)
    }

    fn create(lock: &FolderLock, options: InitOptions, seed: &Seed) -> Result<Self, InitError> {
        let dir = lock.path();
        // Another process may have created a peer just before the folder was locked.
        Self::check_new(dir, &options)?;
        let io_error = |error| InitError::Io(dir.into(), error);
        remove_half_written(dir).map_err(io_error)?;
        fs::set_permissions(dir, Permissions::from_mode(0o700)).map_err(io_error)?;
        let write = |name: &str, text: &str| {
            atomic_file::replace(&dir.join(name), text.as_bytes(), Access::Owner).map_err(io_error)
        };
        let config = match prepared_config(dir, options.network.as_deref())? {
            Some(config) => config,
            None => {
                let network = options.network.as_deref().unwrap_or(DEFAULT_NETWORK);
                let text = Config::template(network, free_port());
                write(CONFIG, &text)?;
                Config::parse(&text)?
            }
        };
        write(NETWORK, &config.network)?;
        write(VERSION, &format!("{LAYOUT}\n"))?;
        let mut home = Self::new(dir.into(), config);
        if options.is_unsealed && !sets_private(&home.config_text()?) {
            home.change_setting("provide.private", Some("true"))
                .map_err(InitError::NotPrivate)?;
        }
        key::write_secret(&dir.join(KEY), seed.bytes())?;
        Ok(home)
    }
}

/// Whether the text of a configuration sets `provide.private`, to either value.
fn sets_private(text: &str) -> bool {
    toml_edit::Document::parse(text).is_ok_and(|file| {
        let provide = file.get("provide");
        provide.is_some_and(|provide| provide.get("private").is_some())
    })
}

/// The names in a folder. Empty if there is no such folder.
fn names_in(dir: &Path) -> io::Result<Vec<OsString>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?
            .map(|entry| entry.map(|entry| entry.file_name()))
            .collect(),
    }
}

/// Whether this is a temporary file of an `init` that was killed.
fn is_half_written(name: &OsStr) -> bool {
    LEFT_BY_INIT
        .iter()
        .chain([&KEY])
        .any(|known| atomic_file::is_left_over(name, known))
}

fn remove_half_written(dir: &Path) -> io::Result<()> {
    names_in(dir)?
        .iter()
        .filter(|name| is_half_written(name))
        .try_for_each(|name| fs::remove_file(dir.join(name)))
}

/// The configuration that an owner has put into the folder beforehand, perhaps as a link or a
/// mounted file. `None` if there is none. One with a mistake, or for another network, is an error:
/// it must not be replaced, because its owner has written it.
fn prepared_config(dir: &Path, network: Option<&str>) -> Result<Option<Config>, OpenError> {
    if !Folder(dir).has(CONFIG) {
        return Ok(None);
    }
    let config = Folder(dir).config()?;
    match network {
        Some(wanted) if wanted != config.network => Err(OpenError::OtherNetwork {
            dir: dir.into(),
            actual: config.network,
            wanted: wanted.into(),
        }),
        _ => Ok(Some(config)),
    }
}

/// Picks a port that nobody listens on. If it finds none, the daemon will report the conflict.
fn free_port() -> u16 {
    let draw = || {
        PORTS.start
            + (getrandom::u32().unwrap_or_default() % u32::from(PORTS.end - PORTS.start)) as u16
    };
    let free = |port: &u16| TcpListener::bind(("0.0.0.0", *port)).is_ok();
    std::iter::repeat_with(draw)
        .take(PORT_TRIES)
        .find(free)
        .unwrap_or(PORTS.start)
}
